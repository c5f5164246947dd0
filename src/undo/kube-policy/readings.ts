/** Describes the objects that stay out because the right result is ambiguous, and what selects each reading. */

import type { Span } from "../../lib/api/change-query.ts";
import type { ByteString } from "../../lib/text/byte-string.ts";
import type { ObjectChange, State } from "../change-sets/cascades/object-state.ts";
import type { Part, Parts } from "../change-sets/choice.ts";
import type { Filter } from "../change-sets/selection.ts";
import type { Life } from "./rivals.ts";

/** Why the undo cannot tell which state an object should get. */
export type Doubt =
  | { readonly kind: "rivals"; readonly readings: readonly Life[] }
  /** Any of these versions of an unreadable object may be the last one without the mark of its deletion. The oldest is the first. */
  | { readonly kind: "versions"; readonly versions: readonly State[] };

export interface Ambiguity {
  readonly doubt: Doubt["kind"];
  readonly keys: readonly ByteString[];
  /** One for each reading, oldest first. The revision is that of the deletion or of the version. */
  readonly readings: readonly {
    readonly revision: number;
    readonly time?: string | undefined;
    /** The IDs that select the deletions of a reading, together with `filter`. A version has none. */
    readonly ids?: string | undefined;
  }[];
  readonly filter: Filter;
}

/** A change of a rival, with the position of that rival among those of its name. */
interface RivalChange {
  readonly change: ObjectChange;
  readonly reading: number;
}

/** @param span - The first and the last revision of the chosen changes of objects. */
export function ambiguitiesOf(doubts: ReadonlyMap<ByteString, Doubt>, parts: Parts, span: Span): Ambiguity[] {
  const ambiguities: Ambiguity[] = [];
  const rivalries = new Map<ByteString, readonly Life[]>();
  for (const [key, doubt] of doubts) {
    if (doubt.kind === "rivals") rivalries.set(key, doubt.readings);
    else ambiguities.push(ambiguityOfVersions(key, doubt.versions));
  }
  return rivalries.size === 0 ? ambiguities : [ambiguityOfRivals(rivalries, parts, span), ...ambiguities];
}

function ambiguityOfVersions(key: ByteString, versions: readonly State[]): Ambiguity {
  const readings = versions.map(({ modRevision }) => ({ revision: modRevision }));
  return { doubt: "versions", keys: [key], readings, filter: {} };
}

/** One command restores the first object of every name, the next one the second, and so on, because a deployment has many objects. */
function ambiguityOfRivals(
  rivalries: ReadonlyMap<ByteString, readonly Life[]>,
  parts: Parts,
  span: Span,
): Ambiguity {
  const changes = [...new Set(rivalries.values())]
    .flatMap((lives) => lives.flatMap((life, reading) => life.map((change) => ({ change, reading }))))
    .sort((left, right) => left.change.revision - right.change.revision);
  const selections = idsByReading(changes, parts) ?? rangesByReading(changes, span);
  const readings = [...Map.groupBy(changes, ({ reading }) => reading)].map(([reading, [first]]) => {
    const { revision, stamp } = (first as RivalChange).change;
    return { revision, time: stamp.time, ids: selections.get(reading)?.join() };
  });
  return { doubt: "rivals", keys: [...rivalries.keys()], readings, filter: filterOf(parts[0]) };
}

/** Returns the user's IDs without those of the other readings, or undefined if the IDs do not separate the readings. */
function idsByReading(changes: readonly RivalChange[], parts: Parts): Map<number, string[]> | undefined {
  const readingsIn = (part: Part) =>
    new Set(
      changes
        .filter(({ change }) => part.includes({ ...change, after: undefined }))
        .map(({ reading }) => reading),
    );
  const ids = parts.flatMap((part) => (part.idText ? { text: part.idText, readings: readingsIn(part) } : []));
  const all = [...new Set(changes.map(({ reading }) => reading))];
  const areSeparate =
    ids.every(({ readings }) => readings.size <= 1) &&
    all.every((reading) => ids.some(({ readings }) => readings.has(reading)));
  if (!areSeparate) return undefined;
  const idsOf = (reading: number) =>
    ids.filter(({ readings }) => readings.size === 0 || readings.has(reading)).map(({ text }) => text);
  return new Map(all.map((reading) => [reading, idsOf(reading)]));
}

/**
 * Divides the chosen revisions among the readings. A range starts where its first rival was created. It therefore has the dependents that
 * were deleted before or after its rivals. Whatever else it has needs no write once the rest of the plan is restored.
 */
function rangesByReading(changes: readonly RivalChange[], span: Span): Map<number, string[]> {
  const starts: { readonly reading: number; readonly from: number }[] = [];
  let previous = 0;
  for (const { change, reading } of changes.filter(({ change }) => change.revision >= span.from)) {
    const from = previous === 0 ? span.from : Math.max(previous + 1, change.before?.createRevision ?? 0);
    if (starts.at(-1)?.reading !== reading) starts.push({ reading, from });
    previous = change.revision;
  }
  const ranges = new Map<number, string[]>();
  for (const [index, { reading, from }] of starts.entries()) {
    const next = starts[index + 1]?.from ?? Math.max(span.to, previous) + 1;
    ranges.set(reading, [...(ranges.get(reading) ?? []), `${from}..${Math.max(from, next - 1)}`]);
  }
  return ranges;
}

function filterOf(part: Part): Filter {
  const filter = { ...part.filter, isDeletionsOnly: true };
  if (part.kind !== "period" || part.namespace === undefined) return filter;
  // --kubernetes-namespace takes only one range.
  return { ...filter, match: [`*/${part.namespace}/*`, `*/namespaces/${part.namespace}`] as ByteString[] };
}
