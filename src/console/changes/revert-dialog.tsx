/** The dialog that shows the plan of a revert, its progress and its result. */

import { useEffect, useState } from "preact/hooks";
import { noteProblemOf } from "../../lib/rest/stamp.ts";
import type { Identity, RevisionSummary } from "../../lib/rest/types.ts";
import { formatSize } from "../../lib/text/format.ts";
import { hasCode } from "../api.ts";
import { Button, Dialog, ErrorNotice, LoadingState, Meter, Notice, type Tone } from "../components/index.ts";
import { KeyText } from "../keys/display.tsx";
import { changes } from "../keys/live.ts";
import { isAllowed } from "../keys/model/access.ts";
import { type Bytes, hexOf } from "../keys/model/bytes.ts";
import { Author, NoteField } from "../keys/stamp.tsx";
import { useSession } from "../session.ts";
import { Store, useStore } from "../store.ts";
import { listChanges } from "./requests.ts";
import { type Item, isWrite, PLAN_BYTES_MAX, PLAN_KEYS_MAX, PlanTooLargeError, Revert } from "./revert.ts";
import { keysText, RevisionHeading, totalOf } from "./revision.tsx";

interface Pending {
  readonly user: string | undefined;
  readonly summary: RevisionSummary;
  readonly prefix: Bytes;
  readonly note: string;
  readonly step: "planning" | "planned" | "replanned" | "writing" | "stopping" | "stopped" | "finished";
  readonly revert?: Revert;
  /** Number of keys outside the prefix that the revision changed. Absent if the user may not read all keys. */
  readonly outsideCount?: number | undefined;
  readonly error?: unknown;
}

/** Number of keys that a group of the plan lists at first, and adds on request. */
const SHOWN_KEYS = 200;

/** The state of the open dialog. It is global, so that the plan and its outcomes survive an expired token. */
const pending = new Store<Pending | undefined>(undefined);
const update = (fields: Partial<Pending>) => pending.set(pending.value && { ...pending.value, ...fields });

/** Opens the dialog, and reads the plan for reverting the keys under `prefix` that a revision changed. */
export async function startRevert(
  identity: Identity,
  summary: RevisionSummary,
  prefix: Bytes,
): Promise<void> {
  const { revision } = summary;
  const start: Pending = {
    user: identity.user,
    summary,
    prefix,
    note: `Revert revision ${revision}`,
    step: "planning",
  };
  pending.set(start);
  const plan = async (): Promise<Partial<Pending>> => {
    if (totalOf(summary) > PLAN_KEYS_MAX) throw new PlanTooLargeError();
    const canCount = prefix !== "" && isAllowed(identity, "read", { path: "", isFolder: true });
    const whole = canCount ? (await listChanges("", "all", revision + 1, 1)).revisions[0] : undefined;
    const revert = await Revert.plan(revision, prefix, identity.user);
    return { revert, outsideCount: whole && totalOf(whole) - totalOf(summary) };
  };
  const result = await plan().catch((error) => ({ error }));
  if (pending.value === start) update({ ...result, step: "planned" });
}

async function write(revert: Revert, note: string): Promise<void> {
  update({ step: "writing", error: undefined });
  // The update renders the progress.
  const shouldContinue = () => {
    update({});
    return pending.value?.step === "writing";
  };
  const result = await revert.write(note, shouldContinue).then(
    (step) => ({ step }),
    (error) => ({ step: "stopped" as const, error }),
  );
  update(result);
  changes.set({});
}

/** Shows the dialog if the current user has started a revert and the console is in edit mode. */
export function PendingRevert() {
  const { identity, isEditing } = useSession();
  const state = useStore(pending);
  if (state === undefined || state.user !== identity.user) return null;
  if (isEditing) return <RevertDialog state={state} identity={identity} />;
  return (
    <div class="pending-write">
      <Notice tone="warning">
        Your revert of revision {state.summary.revision} is not finished. Switch on edit mode to continue.
      </Notice>
    </div>
  );
}

function RevertDialog({ state, identity }: { readonly state: Pending; readonly identity: Identity }) {
  const { summary, step, revert, note, error } = state;
  const isBusy = step === "writing" || step === "stopping";
  const hasStarted = revert?.hasStarted ?? false;
  const isUnfinished = isBusy || (hasStarted && step !== "finished");
  useEffect(() => {
    if (!isUnfinished) return;
    const warn = (event: Event) => event.preventDefault();
    addEventListener("beforeunload", warn);
    return () => removeEventListener("beforeunload", warn);
  }, [isUnfinished]);

  const remaining = revert?.remaining ?? [];
  const hasWork = remaining.length > 0 || revert?.isUnconfirmed === true;
  const forbidden = isBusy
    ? []
    : remaining.filter(({ key }) => !isAllowed(identity, "write", { path: key, isFolder: false }));
  const close = () => (isBusy ? update({ step: "stopping" }) : pending.set(undefined));
  const actions = (
    <>
      <Button
        variant={step === "finished" ? "primary" : "default"}
        isBusy={step === "stopping"}
        onClick={close}
      >
        {isBusy ? "Stop" : hasWork && !hasStarted ? "Cancel" : "Close"}
      </Button>
      {revert && (hasWork || isBusy) && (
        <Button
          variant="primary"
          isBusy={isBusy}
          disabled={forbidden.length > 0 || noteProblemOf(note) !== undefined}
          onClick={() => write(revert, note)}
        >
          {isBusy
            ? "Reverting"
            : revert.isUnconfirmed
              ? "Check and continue"
              : hasStarted
                ? "Continue"
                : `Revert ${keysText(remaining.length)}`}
        </Button>
      )}
    </>
  );
  const title = `Revert revision ${summary.revision}${hasStarted || isBusy ? "" : "?"}`;
  return (
    // A changed plan and a result get a new dialog element, which moves the focus away from the confirming button.
    <Dialog key={isBusy ? "writing" : step} title={title} actions={actions} isWide onClose={close}>
      <RevisionHeading summary={summary} />
      {step === "planning" && <LoadingState label="Reading the plan…" />}
      {revert === undefined && error !== undefined && <PlanError state={state} />}
      {revert && (
        <>
          {isBusy ? <Progress revert={revert} /> : <Status state={state} revert={revert} />}
          {error !== undefined && <ErrorNotice error={error} />}
          {forbidden.length > 0 && (
            <Notice tone="bad">
              Your roles do not allow you to change {keysText(forbidden.length)} of this plan, such as{" "}
              <KeyText bytes={forbidden[0]!.key} />.
            </Notice>
          )}
          <Scope state={state} />
          {!isBusy && <Groups items={revert.items} />}
          {hasWork && (
            <NoteField
              note={note}
              disabled={isBusy || hasStarted}
              onChange={(text) => update({ note: text })}
            />
          )}
        </>
      )}
    </Dialog>
  );
}

function PlanError({ state: { error, summary, prefix } }: { readonly state: Pending }) {
  if (hasCode(error, "revision-compacted"))
    return <Notice tone="bad">A compaction has removed the values from before this revision.</Notice>;
  if (!(error instanceof PlanTooLargeError)) return <ErrorNotice error={error} />;
  // The CLI reads only the escape sequence \xNN.
  const text = prefix.replace(/[^ -~]|\\/g, (byte) => `\\x${hexOf(byte)}`);
  const quoted = /^[\w./-]*$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
  return (
    <>
      <Notice tone="warning">
        The console reverts at most {keysText(PLAN_KEYS_MAX)} and {formatSize(PLAN_BYTES_MAX)} at once. This
        command has no such limit, and also shows its plan first:
      </Notice>
      <pre class="command">
        {`metastore revert ${summary.revision} ${text.startsWith("-") ? "-- " : ""}${quoted}`.trim()}
      </pre>
    </>
  );
}

/** Says what happens to the keys that the revision changed outside the prefix of the view. */
function Scope({ state: { prefix, outsideCount } }: { readonly state: Pending }) {
  if (prefix === "" || outsideCount === 0) return null;
  return (
    <Notice tone={outsideCount === undefined ? "neutral" : "warning"}>
      This revert covers only the keys under <KeyText bytes={prefix} />.{" "}
      {outsideCount === undefined
        ? "If the revision changed other keys, they stay as they are."
        : `It leaves out ${keysText(outsideCount)} that the revision changed elsewhere. To revert everything, clear the prefix in the view.`}
    </Notice>
  );
}

const appliedCountOf = ({ items }: Revert) => items.filter(({ outcome }) => outcome === "applied").length;

function Progress({ revert }: { readonly revert: Revert }) {
  const [done, total] = [appliedCountOf(revert), revert.items.filter(isWrite).length];
  return (
    <div class="field" role="status">
      Reverted {done.toLocaleString("en")} of {keysText(total)}…
      <Meter share={done / total} />
    </div>
  );
}

function Status({ state: { step }, revert }: { readonly state: Pending; readonly revert: Revert }) {
  const { items, revisions, remaining } = revert;
  if (!revert.hasStarted) {
    return (
      <>
        {step === "replanned" && (
          <Notice tone="warning">
            <strong>The plan has changed.</strong> Nothing was written. Review it again.
          </Notice>
        )}
        <p>
          {step === "stopped" && "Nothing was written. "}
          {remaining.length === 0
            ? "There is nothing to revert."
            : revert.isOneTransaction
              ? "The revert is one transaction. Later changes are kept."
              : "The revert needs several transactions, so clients can see it partly applied. Later changes are kept."}
        </p>
      </>
    );
  }
  const unknownCount = items.filter(({ outcome }) => outcome === "unknown").length;
  const skippedCount = items.filter((item) => !isWrite(item) && item.action !== "unchanged").length;
  const isComplete = unknownCount + skippedCount + remaining.length === 0;
  return (
    <Notice tone={isComplete ? "good" : "warning"} icon={isComplete ? "check" : "alert"}>
      <strong>
        {revisions.length === 0 ? "No write is confirmed." : `Reverted ${keysText(appliedCountOf(revert))}`}
        {revisions.length === 1 && ` in revision ${revisions[0]}.`}
        {revisions.length > 1 &&
          ` in ${revisions.length} revisions, from ${revisions[0]} to ${revisions.at(-1)}.`}
      </strong>
      {skippedCount > 0 && ` Skipped ${keysText(skippedCount)}.`}
      {unknownCount > 0 && ` The outcome for ${keysText(unknownCount)} is unknown.`}
      {remaining.length > 0 && ` Stopped with ${keysText(remaining.length)} not written.`}
    </Notice>
  );
}

type GroupName = Item["action"] | "created" | "overwritten" | "deleted" | "unknown";

/** The groups in the order of their display, each with its tone, title and explanation. */
const groups: Record<GroupName, readonly [Tone, string, string]> = {
  unknown: ["bad", "Unknown outcome", "The write may or may not have been applied."],
  conflict: ["warning", "Conflict", "Skipped. Changed again after this revision."],
  tooLarge: ["bad", "Too large", "Skipped. A transaction with this value exceeds the member's limit."],
  leased: ["neutral", "Has a lease", "Skipped. Belongs to a running process, for example as a lock."],
  created: ["good", "Created", ""],
  overwritten: ["accent", "Overwritten", ""],
  deleted: ["bad", "Deleted", ""],
  create: ["good", "To create", "Deleted by this revision."],
  overwrite: ["accent", "To overwrite", "Gets its earlier value back."],
  delete: ["bad", "To delete", "Created by this revision."],
  unchanged: ["neutral", "Unchanged", "Already as before this revision."],
};

function groupOf({ action, outcome }: Item): GroupName {
  if (outcome !== "applied") return outcome ?? action;
  return action === "create" ? "created" : action === "delete" ? "deleted" : "overwritten";
}

function Groups({ items }: { readonly items: readonly Item[] }) {
  return (
    <div class="plan">
      {(Object.keys(groups) as GroupName[]).map((name) => (
        <Group key={name} name={name} items={items.filter((item) => groupOf(item) === name)} />
      ))}
    </div>
  );
}

function Group({ name, items }: { readonly name: GroupName; readonly items: readonly Item[] }) {
  const [shownCount, setShownCount] = useState(SHOWN_KEYS);
  if (items.length === 0) return null;
  const [tone, title, explanation] = groups[name];
  return (
    <section class={`plan-group tone-${tone}`} aria-label={title}>
      <p>
        <span class="dot" />{" "}
        <strong>
          {title}: {keysText(items.length)}
        </strong>{" "}
        <span class="small muted">{explanation}</span>
      </p>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: scrolling with the keyboard requires the focus. */}
      <ul tabIndex={0}>
        {items.slice(0, shownCount).map(({ key, later }) => (
          <li key={key}>
            <KeyText bytes={key} />{" "}
            {name === "conflict" && later && (
              <span class="small">
                <span class="muted">
                  {later.type === "put" ? "written" : "deleted"} at revision {later.revision}
                </span>{" "}
                <Author stamp={later} />
              </span>
            )}
          </li>
        ))}
        {items.length > shownCount && (
          <li>
            <Button onClick={() => setShownCount(5 * shownCount)}>Show more</Button>
          </li>
        )}
      </ul>
    </section>
  );
}
