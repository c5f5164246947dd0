/** Tells the user of `undo` what a plan leaves out. */

import type { Gap } from "../../lib/api/change-query.ts";
import { toBytes } from "../../lib/bytes.ts";
import { countText, wrap } from "../../lib/text/format.ts";
import { type ChangeSet, gapText, leftOutText, type UndoPlan } from "../../undo/index.ts";
import { longerHistoryAdvice } from "../cli/cluster/longer-history.ts";
import type { Connected } from "../cli/connected.ts";
import { keyText } from "../cli/output/escape.ts";
import type { Output } from "../cli/output/output.ts";
import { noteText } from "../cli/output/stamp-text.ts";
import { canPrompt, confirm } from "../cli/terminal/confirm.ts";
import { LINE_COLUMNS } from "../plan/index.ts";
import { actionText, headlineOf, periodText } from "./change-set-text.ts";
import { redoWarnings } from "./moved-period.ts";
import { gapError } from "./omissions.ts";
import { commandLineFor } from "./selection-arguments.ts";

/** Maximum number of other sets or notes that a warning names. */
export const NAMED_MAX = 5;

/** Returns a function whose first call names another endpoint with a longer history, if the user has one. */
export function longerHistoryNotice(connected: Connected, out: Output): () => Promise<void> {
  let isCalled = false;
  return async () => {
    if (isCalled) return;
    isCalled = true;
    const advice = await longerHistoryAdvice(connected);
    if (advice !== undefined) out.notice(`To examine more changes, ${advice}.`);
  };
}

/** @throws CommandError (exit code 8) if the user cannot be asked, and has not agreed with --skip-gaps. */
export async function acceptGaps(
  out: Output,
  gaps: readonly Gap[],
  flags: { readonly yes: boolean; readonly "skip-gaps": boolean },
  beforeQuestion: () => Promise<void>,
): Promise<void> {
  const details = gaps.map(leftOutText).flatMap(wrapped);
  if (flags["skip-gaps"]) for (const line of details) out.notice(line);
  else if (flags.yes || !canPrompt())
    throw gapError(gaps, "to undo the changes that can be read, add --skip-gaps");
  else {
    await beforeQuestion();
    await confirm({ action: "leave those out", details, yes: false });
  }
}

/** @param suggest - Adapts a command to the program's name and the connection flags. */
export function warningsOf(planned: UndoPlan, suggest: (command: string) => string): string[] {
  const {
    redoneSpan,
    precedingGap,
    laterGaps,
    notes,
    neighbours,
    busyKeys,
    nearbyBusyKeys,
    earlierDeletions,
  } = planned;
  const [note, ...otherNotes] = notes.slice(0, NAMED_MAX + 1).map((each) => `"${noteText({ note: each })}"`);
  const lines = [
    ...redoWarnings(redoneSpan),
    ...(precedingGap
      ? [
          `The change set may have begun earlier, but the changes ${gapText(precedingGap)} can no longer be read.`,
        ]
      : []),
    ...laterGaps.map(
      (gap) =>
        `The later changes ${gapText(gap)} can no longer be read, so this undo may discard one without naming it.`,
    ),
  ].flatMap(wrapped);
  // A note is not wrapped, because its author could then choose the start of a line.
  if (note !== undefined)
    lines.push(
      `Selected the note ${note}${otherNotes.length > 0 ? `, and not ${otherNotes.join(" or ")}` : ""}.`,
    );
  lines.push(...neighbourLines(neighbours, suggest));
  if (busyKeys.length > 0)
    lines.push(
      `Not included: ${countText(busyKeys.length, "busy key")} that the same transactions wrote.`,
      ...busyKeys.slice(0, NAMED_MAX).map(({ key, spans }) => {
        const revisions = spans.map(({ from, to }) => `${from}..${to}`).join();
        return `To undo those writes too: ${suggest(commandLineFor({ match: [key] }, "undo", revisions))}`;
      }),
    );
  if (nearbyBusyKeys.length > 0)
    lines.push(
      "Not included: busy keys that the same author rewrote at that time, such as:",
      `  ${nearbyBusyKeys.map((key) => keyText(toBytes(key))).join(", ")}`,
      "If their values are wrong too, undo that period with --all, --by and --since.",
    );
  return [...lines, ...earlierDeletions.map(({ text, command }) => `${text} "${suggest(command)}".`)];
}

function wrapped(sentence: string): string[] {
  return wrap(sentence, "", LINE_COLUMNS).split("\n");
}

/** The command lists the sets instead of undoing them, because only the user knows whether they belong to the mistake. */
function neighbourLines(sets: readonly ChangeSet[], suggest: (command: string) => string): string[] {
  const [first] = sets;
  if (first === undefined) return [];
  const { operation, note } = first.stamp;
  const guess =
    note === undefined ? "by the same author at about that time" : "with the same author and note";
  const more = sets.slice(NAMED_MAX);
  return [
    `Not included: ${countText(sets.length, "other change set")} ${operation ? "with the ID of this operation" : guess}:`,
    ...sets
      .slice(0, NAMED_MAX)
      .flatMap((set) => [
        `  ${set.id}  ${periodText(set)}`,
        `    ${operation ? headlineOf(set) : actionText(set)}`,
      ]),
    ...(operation ? [`To undo a set too: ${suggest("metastore undo ID")}`] : []),
    ...(more.length > 0
      ? [
          `  and ${more.length} more; to list them: ${suggest(`metastore log ${more.at(-1)?.from}..${more[0]?.to}`)}`,
        ]
      : []),
  ];
}
