/**
 * A **caveat** is what the user has to know about a plan besides its steps. This file has every kind and its words. The adapters only
 * escape and lay out a {@link CaveatText}, so a new kind needs an entry here and the stage that finds it.
 */

import { commonFolderOf, gapText, patternOf, THINNED_TEXT } from "../history/index.ts";
import type { Gap, Span } from "../lib/api/change-query.ts";
import type { JsonStamp } from "../lib/api/stamp.ts";
import type { ByteString } from "../lib/text/byte-string.ts";
import { countText } from "../lib/text/format.ts";
import type { BusyRun } from "./change-sets/busy-runs.ts";
import { EARLIER_MINUTES, type EarlierDeletions } from "./change-sets/cascades/select-deletion.ts";
import { type ChangeSet, PAUSE_MS_MAX } from "./change-sets/change-set.ts";
import { hullOf } from "./change-sets/undone.ts";
import { type Command, commandFor, originWordsOf, type Word } from "./command.ts";
import type { Ambiguity } from "./kube-policy/readings.ts";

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

interface Keys {
  readonly keys: readonly ByteString[];
}

/** Keys, each with the revision of the change that the plan leaves out. */
interface KeyRevisions {
  readonly revisions: ReadonlyMap<ByteString, number>;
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
  /** Other sets of the same author. */
  | Kind<"neighbours", "note", { sets: readonly ChangeSet[]; haveSameNote: boolean }>
  /** The sets of other authors that have sent the ID of a chosen operation. */
  | Kind<"neighbours", "incomplete", { sets: readonly ChangeSet[] }>
  /** The entries for the users and roles that a chosen operation has changed. */
  | Kind<"authSets", "incomplete", { ids: readonly string[] }>
  | Kind<"busyKeys", "incomplete", { writes: readonly BusyWrites[] }>
  /** What the author of a chosen set has also written at its time, and no list shows. */
  | Kind<"nearbyBusyKeys", "note" | "incomplete", Keys & { stamp: JsonStamp }>
  | Kind<"leasedKeys", "note", Keys>
  | Kind<"kubernetesKeys", "note", Keys>
  | Kind<"releasedKeys", "note", KeyRevisions>
  /** The keys that chosen runs have created, and that stay. */
  | Kind<"runCreations", "note", KeyRevisions>
  /** The heartbeats and registrations that have been written again since the mistake. */
  | Kind<"rewritten", "note", Keys>
  | Kind<"earlierDeletions", "incomplete", EarlierDeletions>
  /** Kubernetes objects that stay out, because only the user knows which state they should get. */
  | Kind<"ambiguous", "incomplete", Ambiguity>
  | Kind<"periodEdge", "note" | "incomplete", PeriodEdge>
  | Kind<"noChange", "note">;

export interface CaveatText {
  readonly sentence: string;
  /** True if the sentence quotes a note. It must not be wrapped, because the note's author could then choose the start of a line. */
  readonly quotesNote?: boolean;
  /** What the sentence is about. The keys are examples. */
  readonly sets?: readonly ChangeSet[];
  readonly runs?: readonly BusyRun[];
  readonly keys?: readonly ByteString[];
  /** True if the sets are usually harmless, so that their number is enough unless the user asks for more. */
  readonly foldsSets?: boolean;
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
      return neighboursText(caveat);
    case "authSets":
      return {
        sentence: "Not included: the changes to users and roles by the same operation.",
        advice: [{ text: "To undo those too", command: commandFor({}, "undo", caveat.ids.join()) }],
      };
    case "busyKeys":
      return {
        sentence: `Not included: ${countText(caveat.writes.length, "busy key")} that the same transactions wrote.`,
        keys: caveat.writes.slice(0, NAMED_MAX).map(({ key }) => key),
        advice: caveat.writes.slice(0, NAMED_MAX).map(({ key, spans }) => ({
          text: "To undo those writes too",
          command: commandFor({ match: [patternOf(key)] }, "undo", spans.map(rangeText).join()),
        })),
        consoleAdvice: ['To undo those writes too, choose them under "Busy keys".'],
      };
    case "nearbyBusyKeys":
      return {
        sentence: "Not included: busy keys that the same author rewrote at that time.",
        keys: caveat.keys.slice(0, NAMED_MAX),
        advice: [
          { text: "If their values are wrong too", command: commandForBusyKeys(caveat.keys, caveat.stamp) },
        ],
        consoleAdvice: [
          'If their values are wrong too, limit the list to that period and choose them under "Busy keys".',
        ],
      };
    case "leasedKeys":
      return keysText(
        caveat.keys,
        (keys) => `Not included: ${keys} with a lease that the same author held at that time.`,
      );
    case "kubernetesKeys":
      return keysText(
        caveat.keys,
        (keys) => `Not included: ${keys} that Kubernetes wrote as the same author at that time.`,
      );
    case "releasedKeys":
      return {
        ...keysText(
          [...caveat.revisions.keys()],
          (keys) => `Not included: ${keys} with a lease that the same author wrote and then deleted.`,
        ),
        advice: [{ text: "To restore those too", command: commandForChanges(caveat.revisions, true) }],
      };
    case "runCreations":
      return {
        ...keysText(
          [...caveat.revisions.keys()],
          (keys) => `Not deleted: ${keys} that these writes created. Each gets its first value.`,
        ),
        advice: [{ text: "To delete those afterwards", command: commandForChanges(caveat.revisions, false) }],
      };
    case "rewritten":
      return {
        ...keysText(caveat.keys, (keys) => `Left ${keys} that running programs have written again.`),
        advice: [
          { text: "That is right for a heartbeat. A counter that has started again needs --overwrite." },
        ],
        consoleAdvice: [
          "That is right for a heartbeat. Restore a counter that has started again from its history.",
        ],
      };
    case "earlierDeletions":
      return earlierDeletionsText(caveat);
    case "ambiguous":
      return ambiguityText(caveat);
    case "periodEdge":
      return periodEdgeText(caveat);
    case "noChange":
      return { sentence: "The selected writes have changed no key." };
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

/** Returns whether a caveat names changes that the choice may cover, but that the plan could not include. */
export function omitsChosen({ kind }: Caveat): boolean {
  return kind === "gap" || kind === "unstamped";
}

/** Returns whether the user has to read a caveat before the plan, because it limits what was selected or needs consent. */
export function precedesPlan(caveat: Caveat): boolean {
  return omitsChosen(caveat) || caveat.kind === "historyStart" || caveat.effect === "needsConsent";
}

/** Returns whether revisions around the chosen ones cannot be read. */
export function hasGapsAround(caveats: readonly Caveat[]): boolean {
  return ofKind(caveats, "laterGap", "precedingGap").length > 0;
}

/** Returns the change sets that may belong to the same work as the chosen ones. */
export function neighboursIn(caveats: readonly Caveat[]): ChangeSet[] {
  return ofKind(caveats, "neighbours").flatMap(({ sets }) => sets);
}

/** Returns the revisions that an earlier undo took back, if the plan can bring them back. */
export function redoneIn(caveats: readonly Caveat[]): Span | undefined {
  return ofKind(caveats, "redone")[0]?.span;
}

function unreadText(gap: Gap, isChosen: boolean): CaveatText {
  if (gap.thinned) return { sentence: `The changes ${gapText(gap)} ${THINNED_TEXT}.` };
  if (gap.isBeforeGrant)
    return { sentence: `Not examined: the changes ${gapText(gap)}, which need root or an earlier grant.` };
  return {
    sentence: isChosen
      ? `Not examined: the changes ${gapText(gap)}, which can no longer be read.`
      : `The history ${gapText(gap)} is no longer kept.`,
    advice: gap.isStart
      ? [{ text: 'For an older state, use "metastore export" with --archive or --snapshot.' }]
      : [],
  };
}

/** Only the user knows whether a neighbour belongs to the mistake, so no command undoes them all. */
function neighboursText(caveat: Extract<Caveat, { kind: "neighbours" }>): CaveatText {
  const { sets } = caveat;
  const start = `Not included: ${countText(sets.length, "other change set")}`;
  if (caveat.effect === "note") {
    const relation = caveat.haveSameNote
      ? "with the same author and note"
      : "by the same author at about that time";
    return { sentence: `${start} ${relation}.`, sets, foldsSets: true };
  }
  return {
    sentence: `${start} with the ID of this operation.`,
    sets,
    advice: [{ text: "To undo a set too", command: commandFor({}, "undo", "ID") }],
    consoleAdvice: [],
  };
}

function keysText(keys: readonly ByteString[], sentenceFor: (count: string) => string): CaveatText {
  return { sentence: sentenceFor(countText(keys.length, "key")), keys: keys.slice(0, NAMED_MAX) };
}

/** Returns the undo of one change of each key. With many keys, it selects their folder and span, so its plan can have more. */
function commandForChanges(revisions: ReadonlyMap<ByteString, number>, isDeletionsOnly: boolean): Command {
  const keys = [...revisions.keys()];
  const ordered = [...new Set(revisions.values())].sort((left, right) => left - right);
  if (keys.length <= NAMED_MAX) return commandFor({ match: keys.map(patternOf) }, "undo", ordered.join());
  const span = hullOf(ordered.map((revision) => ({ from: revision, to: revision })));
  return commandFor({ prefixes: [keys.reduce(commonFolderOf)], isDeletionsOnly }, "undo", rangeText(span));
}

/** Returns the undo of what an author has written to some keys since a set began. The first of those writes can precede the set. */
function commandForBusyKeys(
  keys: readonly ByteString[],
  { author = "", unverifiedName, time }: JsonStamp,
): Command {
  const filter =
    keys.length <= NAMED_MAX ? { match: keys.map(patternOf) } : { prefixes: [keys.reduce(commonFolderOf)] };
  const since: Word[] = time === undefined ? [] : [["--since", secondText(Date.parse(time) - PAUSE_MS_MAX)]];
  return commandFor(filter, "undo", ["--all"], ["--by", unverifiedName ?? author], ...since);
}

function secondText(timeMs: number): string {
  return new Date(timeMs).toISOString().replace(/\.\d+/, "");
}

function earlierDeletionsText(deletions: EarlierDeletions): CaveatText {
  const { prefix, namespace, count } = deletions;
  const words: Word[] = [
    rangeText(deletions),
    ...(prefix ? [{ key: prefix }] : []),
    ["--kubernetes-namespace", namespace],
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

function ambiguityText({ doubt, keys, readings, filter }: Ambiguity): CaveatText {
  const ageOf = (index: number) =>
    index === 0 ? "oldest" : index === readings.length - 1 ? "newest" : "next";
  if (doubt === "versions")
    return {
      sentence: "Choose a version of an unreadable object, and then repeat this undo for its dependents.",
      keys,
      // A rollback takes the version of its revision without guessing, and obeys the other rules for objects.
      advice: readings.map(({ revision }) => ({
        text: `To restore the version of revision ${revision}`,
        command: commandFor({}, "rollback", ...keys.map((key) => ({ key })), ["--rev", `${revision}`]),
      })),
    };
  return {
    ...keysText(keys, (count) => `Choose which of the deleted objects to restore for ${count}.`),
    advice: readings.map(({ revision, time, ids = "" }, index) => ({
      text: `To restore the ${ageOf(index)}, deleted at ${time ? secondText(Date.parse(time)) : `revision ${revision}`}`,
      command: commandFor(filter, "undo", ids, ...originWordsOf(filter)),
    })),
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
    : { text: command[0] === "undo" ? "To undo those too" : "To list those", command };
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
