/** Says what a plan destroys, and what it does not cover. */

import { countText } from "../../lib/text/format.ts";
import { type ChangeSet, gapText, leftOutText, type Step } from "../../undo/index.ts";
import { Button, Notice } from "../components/index.ts";
import { PlainText } from "../keys/display.tsx";
import { OmissionNotices, toOmissions } from "../keys/omissions.tsx";
import { ChangeSetHeading } from "./change-set.tsx";
import type { Preview } from "./run-undo.ts";
import { ShortList } from "./short-list.tsx";
import { keysText } from "./step-list.tsx";

/** Sums up the harm, which the list of keys may spread over more than one screen. */
export function Harm({ writes }: { readonly writes: readonly Step[] }) {
  const deletedCount = writes.filter(({ action }) => action === "delete").length;
  const discarding = writes.filter(({ laterAuthors }) => laterAuthors !== undefined);
  const authors = [...new Set(discarding.flatMap(({ laterAuthors = [] }) => laterAuthors))];
  const parts = [
    deletedCount > 0 && `deletes ${keysText(deletedCount)}`,
    discarding.length > 0 &&
      `discards later changes to ${keysText(discarding.length)} by ${authors.join(", ")}`,
  ].filter(Boolean);
  // The notice stays if there is no harm, so that the checkboxes do not move under the pointer.
  return (
    <Notice tone={parts.length > 0 ? "warning" : "neutral"}>
      <PlainText text={`This undo ${parts.join(" and ") || "deletes no key"}.`} />
    </Notice>
  );
}

interface LimitationsProps {
  readonly preview: Preview;
  /** If set, each neighbour has a button that calls this. */
  readonly onUndo?: (set: ChangeSet) => void;
}

export function Limitations({ preview, onUndo }: LimitationsProps) {
  const { gaps, precedingGap, laterGaps, unstampedCount, excluded, earlierDeletions } = preview;
  const lines = [
    ...gaps.map(leftOutText),
    precedingGap &&
      `The change set may have begun earlier, but the changes ${gapText(precedingGap)} can no longer be read.`,
    ...laterGaps.map(
      (gap) =>
        `The later changes ${gapText(gap)} can no longer be read, so this undo may discard one without naming it.`,
    ),
    preview.busyKeys.length > 0 &&
      `Not included: ${countText(preview.busyKeys.length, "busy key")} that the same transactions wrote. To undo those writes too, choose them under "Busy keys".`,
    preview.nearbyBusyKeys.length > 0 &&
      'Not included: busy keys that the same author rewrote at that time. If their values are wrong too, limit the list to that period and choose them under "Busy keys".',
    unstampedCount > 0 &&
      `Not included: ${countText(unstampedCount, "change")} whose author or time is not recorded.`,
  ];
  return (
    <>
      {lines.map(
        (line) =>
          line && (
            <Notice key={line} tone="warning">
              {line}
            </Notice>
          ),
      )}
      <OmissionNotices omissions={toOmissions([], excluded)} />
      {earlierDeletions.map(({ text, command }) => (
        <Notice key={command} tone="warning">
          {text} <code>{command}</code>.
        </Notice>
      ))}
      <Neighbours sets={preview.neighbours} onUndo={onUndo} />
    </>
  );
}

function Neighbours({
  sets,
  onUndo,
}: {
  readonly sets: readonly ChangeSet[];
  readonly onUndo: LimitationsProps["onUndo"];
}) {
  const [first] = sets;
  if (first === undefined) return null;
  const { operation, note } = first.stamp;
  const guess =
    note === undefined ? "by the same author at about that time" : "with the same author and note";
  return (
    <Notice tone="warning">
      <details class="neighbours" open={onUndo !== undefined}>
        <summary>
          Not included: {countText(sets.length, "other change set")}{" "}
          {operation ? "with the ID of this operation" : guess}
        </summary>
        <ShortList items={sets}>
          {(set) => (
            <li key={set.id}>
              <ChangeSetHeading set={set} />
              {onUndo && (
                <Button icon="restore" onClick={() => onUndo(set)}>
                  Undo…
                </Button>
              )}
            </li>
          )}
        </ShortList>
      </details>
    </Notice>
  );
}
