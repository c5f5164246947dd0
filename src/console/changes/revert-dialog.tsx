/** The dialog that reverts a revision, or shows the command if the console cannot do so. */

import { useState } from "preact/hooks";
import type { RevisionSummary } from "../../lib/api/rest-types.ts";
import { noteProblemOf } from "../../lib/api/stamp.ts";
import { hasCode } from "../api.ts";
import { Button, Dialog, ErrorNotice, LoadingState, Notice } from "../components/index.ts";
import { KeyText } from "../keys/display.tsx";
import { changes } from "../keys/live.ts";
import { isAllowed } from "../keys/model/access.ts";
import type { Bytes } from "../keys/model/bytes.ts";
import { NoteField } from "../keys/stamp.tsx";
import { useSession } from "../session.ts";
import { useResource } from "../use-resource.ts";
import { listChanges } from "./requests.ts";
import { type Item, type Obstacle, planRevert, revertCommand, writeRevert } from "./revert.ts";
import { keysText, RevisionHeading, totalOf } from "./revision.tsx";

interface RevertProps {
  readonly summary: RevisionSummary;
  readonly prefix: Bytes;
  readonly onClose: () => void;
}

/** What happened after the user confirmed the plan. */
interface Result {
  readonly revision?: number;
  readonly obstacle?: Obstacle;
  readonly error?: unknown;
  /** True if the transaction was sent and may have been applied. */
  readonly isUnconfirmed?: boolean;
}

const obstacleTexts: Record<Obstacle, string> = {
  tooLarge: "The revert does not fit in one transaction.",
  changed: "A key was changed again after this revision.",
  leased: "A key in this revision has or had a lease.",
  compacted: "This member no longer has the earlier values. The command says which changes are missing.",
};

async function revert(
  { summary, prefix }: RevertProps,
  items: readonly Item[],
  note: string,
): Promise<Result> {
  // The conditions of a transaction cannot detect that a key was created and deleted again.
  const current = await planRevert(summary, prefix);
  if (typeof current === "string") return { obstacle: current };
  // A cluster that was restored from a backup can have other changes at the same revision.
  if (JSON.stringify(current) !== JSON.stringify(items)) return { obstacle: "changed" };
  try {
    const written = await writeRevert(items, note);
    return written === "tooLarge" ? { obstacle: written } : { revision: written };
  } catch (error) {
    // Even a rejection can belong to a copy that the browser has resent after the first one was applied.
    return {
      isUnconfirmed: true,
      ...(hasCode(error, "precondition-failed") ? { obstacle: "changed" } : { error }),
    };
  }
}

export function RevertDialog(props: RevertProps) {
  const { summary, prefix, onClose } = props;
  const { identity } = useSession();
  const [note, setNote] = useState(`Revert revision ${summary.revision}`);
  const [isBusy, setBusy] = useState(false);
  const [result, setResult] = useState<Result>();
  const plan = useResource(async () => {
    const canCount = prefix !== "" && isAllowed(identity, "read", { path: "", isFolder: true });
    const whole = canCount ? (await listChanges("", "all", summary.revision + 1, 1)).revisions[0] : undefined;
    return {
      writes: await planRevert(summary, prefix),
      outsideCount: whole && totalOf(whole) - totalOf(summary),
    };
  }, []);
  const { writes, outsideCount } = plan.data ?? {};
  const items = result === undefined && Array.isArray(writes) ? writes : undefined;
  const obstacle = typeof writes === "string" ? writes : result?.obstacle;
  const error = plan.error ?? result?.error;
  const forbidden = items?.find(({ key }) => !isAllowed(identity, "write", { path: key, isFolder: false }));
  const submit = async () => {
    setBusy(true);
    setResult(await revert(props, items!, note).catch((error) => ({ error })));
    setBusy(false);
    changes.set({});
  };
  const actions = (
    <>
      <Button disabled={isBusy} onClick={onClose}>
        {items ? "Cancel" : "Close"}
      </Button>
      {items && (
        <Button
          variant="primary"
          isBusy={isBusy}
          disabled={forbidden !== undefined || noteProblemOf(note) !== undefined}
          onClick={submit}
        >
          Revert {keysText(items.length)}
        </Button>
      )}
    </>
  );
  const title = `Revert revision ${summary.revision}${items ? "?" : ""}`;
  return (
    // A plan and a result each get a new dialog element, which moves the focus and announces the title.
    <Dialog key={title} title={title} actions={actions} isWide onClose={() => isBusy || onClose()}>
      <RevisionHeading summary={summary} />
      {writes === undefined && error === undefined && <LoadingState label="Reading the plan…" />}
      {result?.revision !== undefined && (
        <Notice tone="good" icon="check">
          Reverted {keysText(totalOf(summary))} in revision {result.revision}.
        </Notice>
      )}
      {result?.isUnconfirmed && (
        <Notice tone="warning">
          <strong>The revert was not confirmed.</strong> The list of changes shows whether it was applied.
        </Notice>
      )}
      {error !== undefined && <ErrorNotice error={error} />}
      {obstacle && (
        <>
          <p>
            <strong>{obstacleTexts[obstacle]}</strong> Use this command, which shows its plan first and keeps
            later changes:
          </p>
          <pre class="command">{revertCommand(summary.revision, prefix)}</pre>
        </>
      )}
      {forbidden && (
        <Notice tone="bad">
          Your roles do not allow you to change <KeyText bytes={forbidden.key} />.
        </Notice>
      )}
      {(items || obstacle) && prefix !== "" && outsideCount !== 0 && (
        <Notice tone={outsideCount === undefined ? "neutral" : "warning"}>
          This revert covers only the keys under <KeyText bytes={prefix} />.{" "}
          {outsideCount === undefined
            ? "If the revision changed other keys, they stay as they are."
            : `It leaves out ${keysText(outsideCount)} that the revision changed elsewhere. To revert everything, clear the prefix in the view.`}
        </Notice>
      )}
      {items && (
        <>
          <Plan items={items} />
          <NoteField note={note} disabled={isBusy} onChange={setNote} />
        </>
      )}
    </Dialog>
  );
}

const tones = { create: "good", overwrite: "accent", delete: "bad" } as const;

function Plan({ items }: { readonly items: readonly Item[] }) {
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: scrolling with the keyboard requires the focus.
    <ul class="revision-keys plan" aria-label="Plan" tabIndex={0}>
      {items.map(({ key, wanted, modRevision }) => {
        const action = wanted === null ? "delete" : modRevision === 0 ? "create" : "overwrite";
        return (
          <li key={key} class="changed-key">
            <span class={`small tone-${tones[action]}`}>{action}</span> <KeyText bytes={key} />
          </li>
        );
      })}
    </ul>
  );
}
