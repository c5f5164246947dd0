/** Shows the plan of an undo and its result. Both start with the keys that are restored, and then list those that are not. */

import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { countText } from "../../lib/text/format.ts";
import { isWrite, type UndoStep } from "../../undo/index.ts";
import { ErrorNotice, Notice } from "../components/index.ts";
import { DiffLines, KeyText } from "../keys/display.tsx";
import { OmissionNotices } from "../keys/omissions.tsx";
import { Author } from "../keys/stamp.tsx";
import { ChangedKey, PAGE_KEYS, Pager } from "./change-set.tsx";
import type { Plan } from "./read-plan.ts";
import { isQuotaError, type Outcome } from "./write-plan.ts";

export const keysText = (count: number) => countText(count, "key");

export const writesOf = (steps: readonly UndoStep[]) => steps.filter(({ action }) => isWrite(action));

interface PlanProps {
  readonly plan: Plan;
  /** The variant of the plan that the user has chosen. */
  readonly steps: readonly UndoStep[];
}

export function PlanView({ plan, steps, children }: PlanProps & { readonly children: ComponentChildren }) {
  const writes = writesOf(steps);
  const unchangedCount = steps.filter(({ action }) => action === "unchanged").length;
  return (
    <>
      <Limitations plan={plan} steps={writes} />
      {writes.length === 0 && <Notice tone="neutral">There is nothing to restore.</Notice>}
      <Steps steps={writes} isOpen>
        Restore {keysText(writes.length)}
        <span class="muted">{actionsText(writes)}</span>
      </Steps>
      <SkippedSteps plan={plan} steps={steps} keep="Keep" skip="Skip" />
      {unchangedCount > 0 && (
        <p class="muted">Already as before the change set: {keysText(unchangedCount)}.</p>
      )}
      {children}
    </>
  );
}

/** Returns the number of keys with each action, so that a long list hides no deletion. */
function actionsText(writes: readonly UndoStep[]): string {
  const parts = ["create", "overwrite", "delete"].flatMap((action) => {
    const count = writes.filter((step) => step.action === action).length;
    return count === 0 ? [] : `${action} ${count}`;
  });
  return ` (${parts.join(", ")})`;
}

export function ResultView({ plan, steps, outcome }: PlanProps & { readonly outcome: Outcome }) {
  const { restored, changed, expired, unknownCount, error } = outcome;
  const remainingCount =
    writesOf(steps).length - restored.length - changed.length - expired.length - unknownCount;
  const isFull = isQuotaError(error);
  return (
    <>
      {(restored.length > 0 || unknownCount === 0) && (
        <Notice tone={restored.length > 0 ? "good" : "neutral"} icon="check">
          <strong>Restored {keysText(restored.length)}.</strong>
        </Notice>
      )}
      {unknownCount > 0 && (
        <Notice tone="warning">
          <strong>The outcome for {keysText(unknownCount)} is unknown,</strong> because the member did not
          confirm the write. Undo the change set again to see what remains.
        </Notice>
      )}
      {remainingCount > 0 && (
        <Notice tone="warning">
          <strong>Not restored yet: {keysText(remainingCount)}.</strong>{" "}
          {isFull ? <QuotaSteps /> : "Undo the change set again to continue."}
        </Notice>
      )}
      {error !== undefined && !isFull && <ErrorNotice error={error} />}
      <Limitations plan={plan} steps={restored} />
      <SkippedSteps plan={plan} steps={steps} keep="Kept" skip="Skipped" />
      <Steps steps={changed}>Kept {keysText(changed.length)} that changed after the plan was read</Steps>
      <Steps steps={expired}>
        Skipped {keysText(expired.length)} whose lease ended after the plan was read
      </Steps>
    </>
  );
}

function QuotaSteps() {
  return (
    <>
      A quota is full, so the undo has made its deletions first. To finish:
      <ol>
        <li>
          An administrator runs <code>metastore compact now</code>, or raises the quota.
        </li>
        <li>Undo this change set again.</li>
      </ol>
    </>
  );
}

/** Says why the undo may not cover the whole mistake. */
function Limitations({ plan: { set, omissions }, steps }: PlanProps) {
  const doubtful = steps.filter(({ isWantedSelected }) => isWantedSelected);
  const isIncomplete =
    set.isPartial || omissions.compactRevision !== undefined || Boolean(omissions.gaps?.length);
  return (
    <>
      <OmissionNotices omissions={omissions} />
      {isIncomplete && (
        <Notice tone="warning">
          This change set may have more changes than could be read. The undo covers only the changes that were
          found.
        </Notice>
      )}
      <Steps steps={doubtful}>
        Check {keysText(doubtful.length)} whose restored value has the same author and note, and may be part
        of the mistake
      </Steps>
    </>
  );
}

/** Lists the kept keys by the author of their later change, and the keys that are skipped because of a lease. */
function SkippedSteps({
  plan,
  steps,
  keep,
  skip,
}: PlanProps & { readonly keep: string; readonly skip: string }) {
  const byAuthor = new Map<string | undefined, UndoStep[]>();
  for (const step of steps.filter(({ action }) => action === "conflict")) {
    const group = byAuthor.get(step.laterAuthor) ?? [];
    group.push(step);
    byAuthor.set(step.laterAuthor, group);
  }
  const leased = steps.filter(({ action }) => action === "leased");
  return (
    <>
      {[...byAuthor].map(([author, kept]) => (
        <Steps key={author} steps={kept}>
          {keep} {keysText(kept.length)} changed later <Author stamp={plan.authors.get(author) ?? {}} />
        </Steps>
      ))}
      <Steps steps={leased}>
        {skip} {keysText(leased.length)} with a lease, such as a lock or a registration
      </Steps>
    </>
  );
}

interface StepsProps {
  readonly steps: readonly UndoStep[];
  readonly isOpen?: boolean;
  /** The title. */
  readonly children: ComponentChildren;
}

/** A list of keys that can be expanded, with the diff from the current to the earlier value of each. */
function Steps({ steps, isOpen = false, children }: StepsProps) {
  const [wanted, setOffset] = useState(0);
  if (steps.length === 0) return null;
  const offset = wanted < steps.length ? wanted : 0;
  return (
    <details class="plan" open={isOpen}>
      <summary>{children}</summary>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: scrolling with the keyboard requires the focus. */}
      <ul key={offset} class="change-set-diffs" tabIndex={0}>
        {steps.slice(offset, offset + PAGE_KEYS).map((step) => (
          <Step key={step.key} step={step} />
        ))}
      </ul>
      <Pager offset={offset} count={steps.length} onMove={setOffset} />
    </details>
  );
}

function Step({ step: { key, action, current, wanted } }: { readonly step: UndoStep }) {
  const now = current === undefined ? "Missing now" : "Current value";
  const earlier = wanted === undefined ? "missing before the change set" : "value before the change set";
  return (
    <li class="field">
      {isWrite(action) ? <ChangedKey bytes={key} label={action} /> : <KeyText bytes={key} />}
      <DiffLines label={`${now} → ${earlier}`} before={current?.value ?? ""} after={wanted?.value ?? ""} />
    </li>
  );
}
