/** A key-value store that forgets nothing. It is the reference for the change log, and shares only the definition of a streak with it. */

import type {
  ChangeRecord,
  Interval,
  PageQuery,
  StoredChange,
} from "../../../../src/history/change-files/index.ts";
import {
  deletionCauses,
  isRoutine,
  isUnchanged,
  lastChangeOf,
  streakAfter,
} from "../../../../src/history/index.ts";
import { type ByteString, EMPTY, OPEN_END } from "../../../../src/lib/bytes.ts";

export type Write =
  | { readonly kind: "put"; readonly key: ByteString; readonly value: ByteString; readonly lease: bigint }
  | ({ readonly kind: "delete" } & Interval);

export class ChangeModel {
  /** Every change, oldest first. */
  readonly changes: StoredChange[] = [];
  readonly #current = new Map<ByteString, ChangeRecord>();

  /** Applies the writes of one transaction, which have the revision `modRevision` if they change anything. */
  apply(writes: readonly Write[], modRevision: number, stamp: ChangeRecord["stamp"]): void {
    let sub = 0;
    for (const write of writes) {
      const keys = write.kind === "put" ? [write.key] : [...this.#current.keys()].filter(isIn(write)).sort();
      for (const key of keys) {
        const previous = this.#current.get(key);
        const tombstone = write.kind === "delete";
        const cause = tombstone && write.rangeEnd !== EMPTY && previous?.lease ? deletionCauses.range : 0;
        const streak = tombstone ? cause : streakAfter(previous, write, stamp);
        const record = {
          key,
          modRevision,
          sub: sub++,
          createRevision: tombstone ? 0 : (previous?.createRevision ?? modRevision),
          version: tombstone ? 0 : (previous?.version ?? 0) + 1,
          value: tombstone ? EMPTY : write.value,
          lease: tombstone ? 0n : write.lease,
          tombstone,
          stamp,
          streak,
          ...(isUnchanged({ streak }) && { lastChange: lastChangeOf(previous!, stamp!) }),
        };
        this.changes.push({ record, previous });
        if (tombstone) this.#current.delete(key);
        else this.#current.set(key, record);
      }
    }
  }

  /** Returns all pages of a query's result. The notes must be single words. */
  select(query: PageQuery): StoredChange[] {
    const { from, to, ranges, only, authors, note, operation, sinceMs, untilMs } = query;
    const shown = (record: ChangeRecord) => (query.keysOnly ? { ...record, value: EMPTY } : record);
    const direction = query.isOldestFirst ? 1 : -1;
    return this.changes
      .filter(
        ({ record: { key, modRevision, tombstone, stamp } }) =>
          modRevision >= from &&
          modRevision <= to &&
          ranges.some((range) => isIn(range)(key)) &&
          (only === undefined || tombstone === (only === "delete")) &&
          (authors === undefined || authors.includes(stamp!.author)) &&
          (note === undefined || note === stamp!.note) &&
          (operation === undefined || operation === (stamp!.operation?.split(":")[0] ?? "none")) &&
          (sinceMs === undefined || stamp!.timeMs >= sinceMs) &&
          (untilMs === undefined || stamp!.timeMs <= untilMs),
      )
      .sort((left, right) => direction * (left.record.modRevision - right.record.modRevision))
      .map(({ record, previous }) => ({
        record: shown(record),
        previous: query.hasPrevious && previous ? shown(previous) : undefined,
      }));
  }

  /** Returns whether a put is unchanged, or lies between two routine writes of its key, the later of which is within a query. */
  isInterior(
    { record: { key, modRevision, streak } }: StoredChange,
    { to, untilMs = Number.POSITIVE_INFINITY }: PageQuery,
  ): boolean {
    if (isUnchanged({ streak })) return true;
    const records = this.changes
      .map(({ record }) => record)
      .filter((record) => !isUnchanged(record))
      .filter((record) => record.key === key && record.modRevision <= to && record.stamp!.timeMs <= untilMs);
    const at = records.findIndex((record) => record.modRevision === modRevision);
    return [at - 1, at, at + 1].every((index) => isRoutine(records[index] ?? {}));
  }

  /** Returns the keys of a range as they were at a revision, in key order. */
  rangeAt(range: Interval, revision: number): ChangeRecord[] {
    const last = new Map<ByteString, ChangeRecord>();
    for (const { record } of this.changes) if (record.modRevision <= revision) last.set(record.key, record);
    return [...last.values()]
      .filter(({ key, tombstone }) => !tombstone && isIn(range)(key))
      .sort((left, right) => (left.key < right.key ? -1 : 1));
  }
}

function isIn({ key: start, rangeEnd }: Interval): (key: ByteString) => boolean {
  return (key) =>
    rangeEnd === EMPTY ? key === start : key >= start && (rangeEnd === OPEN_END || key < rangeEnd);
}

/** Returns one line with every field of a record, so that records from different sources can be compared. */
export function describeRecord(record: ChangeRecord): string {
  const { key, modRevision, sub, createRevision, version, value, lease, tombstone, stamp } = record;
  const origin = stamp && [
    stamp.authorKind,
    stamp.author,
    stamp.timeMs,
    stamp.note,
    stamp.operation,
    record.streak ?? 0,
  ];
  return [
    `${modRevision}.${sub}`,
    tombstone ? "delete" : "put",
    key,
    value,
    createRevision,
    version,
    lease,
    origin,
  ].join(" ");
}

export function describeChange({ record, previous }: StoredChange): string {
  return `${describeRecord(record)} after ${previous && describeRecord(previous)}`;
}
