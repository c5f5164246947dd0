/**
 * A **caveat** is what the user has to know about a plan besides its steps. This file has every kind and its words. The adapters only
 * escape and lay out a {@link CaveatText}, so a new kind needs an entry here and the stage that finds it.
 */

import { gapText, THINNED_TEXT } from "../history/index.ts";
import type { Gap, Span } from "../lib/api/change-query.ts";
import type { ByteString } from "../lib/text/byte-string.ts";
import { countText } from "../lib/text/format.ts";
import type { BusyRun } from "./change-sets/busy-runs.ts";
import type { ChangeSet } from "./change-sets/change-set.ts";
import { EARLIER_MINUTES, type EarlierDeletions } from "./change-sets/select-deletion.ts";
import { type Command, commandFor } from "./command.ts";

/** Maximum number of sets, keys or other notes that a caveat names. */
export const NAMED_MAX = 5;

/**
 * What follows from a caveat.
 *
 * - `note`: it is only shown.
 * - `incomplete`: the user may expect the undo to include more, so it does not count as a success.
 * - `needsConsent`: the plan is written only if the user accepts it.
 */
export type Effect = "note" | "incomplete" | "needsConsent";

export interface BusyWrites {
  readonly key: ByteString;
  /** The spans in which only the chosen transactions wrote the key. */
  readonly spans: readonly Span[];
}

/** The changes whose recorded times do not show on which side of `--since` or `--until` they were made. */
export interface PeriodEdge extends Span {
  readonly flag: "since" | "until";
  readonly isIncluded: boolean;
  readonly sets: readonly ChangeSet[];
  readonly runs: readonly BusyRun[];
  /** The `undo` or `log` of exactly these changes. */
  readonly command: Command;
}

type Kind<Name extends string, E extends Effect, Data = unknown> = {
  readonly kind: Name;
  readonly effect: E;
} & Readonly<Data>;

export type Caveat =
  /** Chosen revisions that cannot be read, or keys whose wanted values have been thinned. */
  | Kind<"gap", "needsConsent", { gap: Gap }>
  /** The start of the history, which a choice without a start has reached. */
  | Kind<"historyStart", "note", { gap: Gap }>
  | Kind<"precedingGap", "note", { gap: Gap }>
  | Kind<"laterGap", "note", { gap: Gap }>
  /** Changes that lack the author or the time that the filter compares. */
  | Kind<"unstamped", "note", { count: number }>
  /** What an earlier undo took back, if the chosen period lacks some of that and so can bring it back. */
  | Kind<"redone", "note", { span: Span }>
  | Kind<"note", "note", { note: string; otherNotes: readonly string[] }>
  | Kind<"neighbours", "note" | "incomplete", { sets: readonly ChangeSet[] }>
  | Kind<"busyKeys", "incomplete", { writes: readonly BusyWrites[] }>
  | Kind<"nearbyBusyKeys", "note", { keys: readonly ByteString[] }>
  | Kind<"earlierDeletions", "note", EarlierDeletions>
  | Kind<"periodEdge", "note" | "incomplete", PeriodEdge>
  | Kind<"emptyOperation", "note">;

export interface CaveatText {
  readonly sentence: string;
  /** True if the sentence quotes a note. It must not be wrapped, because the note's author could then choose the start of a line. */
  readonly quotesNote?: boolean;
  /** What the sentence is about. The keys are examples. */
  readonly sets?: readonly ChangeSet[];
  readonly runs?: readonly BusyRun[];
  readonly keys?: readonly ByteString[];
  /** True if the sentence has said who made the sets. */
  readonly hasAuthor?: boolean;
  /** What the user can do: a sentence, or the words before a command. */
  readonly advice?: readonly { readonly text: string; readonly command?: Command }[];
  /** Replaces `advice` in the web console, if that has a way of its own. */
  readonly consoleAdvice?: readonly string[];
}

export function caveatText(caveat: Caveat): CaveatText {
  switch (caveat.kind) {
    case "gap":
    case "historyStart":
      return unreadText(caveat.gap, caveat.kind === "gap");
    case "precedingGap":
      return {
        sentence: `The change set may have begun earlier, but the changes ${gapText(caveat.gap)} can no longer be read.`,
      };
    case "laterGap":
      return {
        sentence: `The later changes ${gapText(caveat.gap)} can no longer be read, so this undo may discard one without naming it.`,
      };
    case "unstamped":
      return { sentence: `Left out ${countText(caveat.count, "change")} without a recorded author or time.` };
    case "redone":
      return {
        sentence: `This can bring back changes of the revisions ${rangeText(caveat.span)}, which an earlier undo selected.`,
      };
    case "note": {
      const others = caveat.otherNotes.slice(0, NAMED_MAX).map((note) => `"${note}"`);
      const rest = others.length > 0 ? `, and not ${others.join(" or ")}` : "";
      return { sentence: `Selected the note "${caveat.note}"${rest}.`, quotesNote: true };
    }
    case "neighbours":
      return neighboursText(caveat.sets);
    case "busyKeys":
      return {
        sentence: `Not included: ${countText(caveat.writes.length, "busy key")} that the same transactions wrote.`,
        advice: caveat.writes.slice(0, NAMED_MAX).map(({ key, spans }) => ({
          text: "To undo those writes too",
          command: commandFor({ match: [key] }, "undo", spans.map(rangeText).join()),
        })),
        consoleAdvice: ['To undo those writes too, choose them under "Busy keys".'],
      };
    case "nearbyBusyKeys":
      return {
        sentence: "Not included: busy keys that the same author rewrote at that time.",
        keys: caveat.keys,
        advice: [{ text: "If their values are wrong too, undo that period with --all, --by and --since." }],
        consoleAdvice: [
          'If their values are wrong too, limit the list to that period and choose them under "Busy keys".',
        ],
      };
    case "earlierDeletions":
      return earlierDeletionsText(caveat);
    case "periodEdge":
      return periodEdgeText(caveat);
    case "emptyOperation":
      return { sentence: "The operation has written nothing." };
  }
}

export function ofKind<Name extends Caveat["kind"]>(
  caveats: readonly Caveat[],
  ...kinds: Name[]
): Extract<Caveat, { kind: Name }>[] {
  return caveats.filter((caveat): caveat is Extract<Caveat, { kind: Name }> =>
    kinds.includes(caveat.kind as Name),
  );
}

/** Returns the parts of the chosen period that were not examined. */
export function gapsIn(caveats: readonly Caveat[]): Gap[] {
  return ofKind(caveats, "gap", "historyStart").map(({ gap }) => gap);
}

function unreadText(gap: Gap, isChosen: boolean): CaveatText {
  if (gap.thinned) return { sentence: `The changes ${gapText(gap)} ${THINNED_TEXT}.` };
  return {
    sentence: isChosen
      ? `Not examined: the changes ${gapText(gap)}, which can no longer be read.`
      : `The history ${gapText(gap)} is no longer kept.`,
    advice: gap.isStart
      ? [{ text: 'For an older state, use "metastore export" with --archive or --snapshot.' }]
      : [],
  };
}

/** Only the user knows whether a guessed neighbour belongs to the mistake, so no command undoes them all. */
function neighboursText(sets: readonly ChangeSet[]): CaveatText {
  const { operation, note } = sets[0]?.stamp ?? {};
  const guess =
    note === undefined ? "by the same author at about that time" : "with the same author and note";
  return {
    sentence: `Not included: ${countText(sets.length, "other change set")} ${operation ? "with the ID of this operation" : guess}.`,
    sets,
    hasAuthor: !operation,
    advice: operation ? [{ text: "To undo a set too", command: commandFor({}, "undo", "ID") }] : [],
    consoleAdvice: [],
  };
}

function earlierDeletionsText(deletions: EarlierDeletions): CaveatText {
  const { prefix, namespace, count } = deletions;
  const words = [
    rangeText(deletions),
    ...(prefix ? [{ key: prefix }] : []),
    "--kubernetes-namespace",
    namespace,
  ];
  return {
    sentence: `This leaves out ${countText(count, "object")} of ${namespace} deleted in the ${EARLIER_MINUTES} minutes before the namespace.`,
    advice: [
      {
        text: "To restore those too, then run",
        command: commandFor({ isDeletionsOnly: true }, "undo", ...words),
      },
    ],
  };
}

function periodEdgeText(edge: PeriodEdge): CaveatText {
  const { flag, isIncluded, sets, runs, command } = edge;
  const doubt =
    flag === "until" && !isIncluded
      ? "before --until, and were recorded later"
      : `after --${flag}, in the same second`;
  const advice = isIncluded
    ? { text: `They have the revisions ${rangeText(edge)}. To separate them, use --rev instead of times.` }
    : { text: command[1] === "undo" ? "To undo those too" : "To list those", command };
  return {
    sentence: `${isIncluded ? "Included" : "Not included"}: changes that may be from ${doubt}.`,
    sets,
    runs,
    advice: [advice],
  };
}

function rangeText({ from, to }: Span): string {
  return `${from}..${to}`;
}
