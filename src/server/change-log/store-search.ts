/**
 * Searches the revisions of a query that are still in the store.
 *
 * The store can be read only forwards, so it is searched in windows of revisions. They start with one revision, and grow. If the
 * query has only a few keys, lookups of those keys show which revisions need no search.
 */

import {
  type ChangeRecord,
  isInRunUpTo,
  isRepeatedRoutine,
  isSingleKey,
  PageCollector,
  type PageQuery,
  type Span,
} from "../../history/change-files/index.ts";
import { earlierPutCountOf, isUnchanged, overwriteCountOf, ROUTINE_OVERWRITES } from "../../history/index.ts";
import type { ByteString } from "../../lib/bytes.ts";
import type { ChangeReader } from "../mvcc/index.ts";
import type { VersionedRecord } from "../storage/index.ts";

const WINDOW_GROWTH = 4;
const WINDOW_REVISIONS_MAX = 4_096;
/** Maximum number of keys that are looked up. */
const KEYS_MAX = 256;
/** Number of revisions whose search costs about as much as one lookup. */
const LOOKUP_REVISIONS = 16;

export class StoreSearch {
  readonly #query: PageQuery;
  readonly #page: PageCollector;
  readonly #pause: () => Promise<void>;
  #windowRevisions = 1;
  /** The query's keys, each with the revision at which the search next needs it. It is empty if lookups do not pay. */
  #stops: Map<ByteString, number | undefined> | undefined;

  constructor(query: PageQuery, page: PageCollector, pause: () => Promise<void>) {
    this.#query = query;
    this.#page = page;
    this.#pause = pause;
  }

  /** Searches the first revisions of `rest` in the order of the query, and returns them. */
  async advance(reader: ChangeReader, rest: Span): Promise<Span> {
    const { ranges, isOldestFirst } = this.#query;
    const first = (count: number): Span =>
      isOldestFirst
        ? { from: rest.from, to: Math.min(rest.to, rest.from + count - 1) }
        : { from: Math.max(rest.from, rest.to - count + 1), to: rest.to };
    if (!this.#page.needsOtherKeys) {
      const [range] = ranges;
      if (!isOldestFirst && ranges.length === 1 && range !== undefined && isSingleKey(range))
        return await this.#searchKey(reader, range.key, rest);
      const count = await this.#countSkippable(reader, rest);
      if (count >= LOOKUP_REVISIONS * WINDOW_GROWTH) this.#windowRevisions = 1;
      if (count > 0) return first(count);
    }
    const window = first(this.#windowRevisions);
    this.#windowRevisions = Math.min(this.#windowRevisions * WINDOW_GROWTH, WINDOW_REVISIONS_MAX);
    await this.#searchWindow(reader, window);
    return window;
  }

  async #searchKey(reader: ChangeReader, key: ByteString, rest: Span): Promise<Span> {
    const record = await this.#nextChangeOf(reader, key, rest);
    if (record === undefined) return rest;
    for await (const changes of reader.withPrevious(this.#page.selects(record) ? [record] : []))
      for (const change of changes) this.#page.add(change);
    await this.#pause();
    return { from: record.modRevision, to: rest.to };
  }

  /** Returns the number of revisions at the start of `rest` that are known to have nothing for the query. */
  async #countSkippable(reader: ChangeReader, rest: Span): Promise<number> {
    const { ranges, isOldestFirst } = this.#query;
    const length = rest.to - rest.from + 1;
    this.#stops ??= new Map(
      reader.keysIn(ranges, Math.min(KEYS_MAX, length / LOOKUP_REVISIONS))?.map((key) => [key, undefined]),
    );
    const distanceTo = (revision: number) => (isOldestFirst ? revision - rest.from : rest.to - revision);
    const end = isOldestFirst ? rest.to + 1 : rest.from - 1;
    let count = this.#stops.size === 0 ? 0 : length;
    for (let [key, stop] of this.#stops) {
      if (stop === undefined || distanceTo(stop) < 0) {
        stop = (await this.#nextChangeOf(reader, key, rest))?.modRevision ?? end;
        this.#stops.set(key, stop);
      }
      count = Math.min(count, distanceTo(stop));
      if (count === 0) break;
    }
    return count;
  }

  /** Returns the first change of a key in the order of the query, apart from the writes that the query skips. */
  async #nextChangeOf(reader: ChangeReader, key: ByteString, rest: Span): Promise<ChangeRecord | undefined> {
    const { isOldestFirst = false, skipsRoutine } = this.#query;
    const { last, next } = await reader.bisect(key, rest, () => !isOldestFirst);
    if (!skipsRoutine) return last ?? next;
    const record = await skipUnchanged(reader, last ?? next, rest, isOldestFirst);
    if (record === undefined || !isRepeatedRoutine(record)) return record;
    const end = await this.#findRunEnd(reader, record);
    if (isOldestFirst || end.version === record.version) return end;
    const isEarlier = (other: VersionedRecord) => {
      const change = realChangeAt(other);
      return !(overwriteCountOf(change.streak) > ROUTINE_OVERWRITES && isInRunUpTo(change, record));
    };
    const earlier = await reader.bisect(key, { from: rest.from, to: record.modRevision }, isEarlier);
    return await skipUnchanged(reader, earlier.last, rest, false);
  }

  /** Returns the newest write of a put's run within the query. It does not depend on the page, so no page repeats a run. */
  async #findRunEnd(reader: ChangeReader, put: ChangeRecord): Promise<ChangeRecord> {
    const { to, untilMs } = this.#query;
    const span = { from: put.modRevision, to };
    const isInRun = (other: VersionedRecord) =>
      isInRunUpTo(put, realChangeAt(other)) && !(untilMs && (other.stamp?.timeMs ?? 0) > untilMs);
    const { last } = await reader.bisect(put.key, span, isInRun);
    const end = await skipUnchanged(reader, last, span, false);
    // The put is after the query's period, so the run's end within that period is an earlier one.
    if (end === undefined) return put;
    this.#page.runEnds.set(put.key, end);
    return end;
  }

  async #searchWindow(reader: ChangeReader, window: Span): Promise<void> {
    const { start, hasPrevious, isOldestFirst } = this.#query;
    const page = this.#page;
    // Loading a previous version can be expensive, so the records that fit are chosen first.
    const chosen = hasPrevious ? new PageCollector({ ...this.#query, ranges: [] }) : page;
    const isInPageOrder = isOldestFirst || window.from === window.to;
    const fromSub = start?.revision === window.from ? start.sub : 0;
    for await (const records of reader.records(window.from, window.to, fromSub)) {
      await this.#choose(reader, records, chosen);
      await this.#pause();
      if (isInPageOrder && chosen.next !== undefined) break;
    }
    if (chosen === page) return;
    for await (const changes of reader.withPrevious(chosen.settle().map(({ record }) => record))) {
      for (const change of changes) page.add(change);
      await this.#pause();
      if (page.next !== undefined) break;
    }
    page.endBefore(chosen.next);
  }

  async #choose(
    reader: ChangeReader,
    records: readonly ChangeRecord[],
    chosen: PageCollector,
  ): Promise<void> {
    const page = this.#page;
    const { skipsRoutine } = this.#query;
    const maySkip = (record: ChangeRecord) => skipsRoutine && isRepeatedRoutine(record);
    const isKnownInterior = (record: ChangeRecord) =>
      maySkip(record) && record.version < (page.runEnds.endVersionOf(record) ?? 0);
    for (const record of records.filter((each) => !isKnownInterior(each) && page.selects(each))) {
      if (maySkip(record) && page.runEnds.endVersionOf(record) === undefined)
        await this.#findRunEnd(reader, record);
      if (!isKnownInterior(record)) chosen.add({ record, previous: undefined });
    }
  }
}

/** Returns `put` if it is a real change, and otherwise the key's next or last real change within `span`. */
async function skipUnchanged(
  reader: ChangeReader,
  put: VersionedRecord | undefined,
  { from, to }: Span,
  isForwards: boolean,
): Promise<VersionedRecord | undefined> {
  if (put === undefined || !isUnchanged(put)) return put;
  const { key, modRevision } = put;
  const found = isForwards
    ? (
        await reader.bisect(
          key,
          { from: modRevision, to },
          (other) => isUnchanged(other) && isInRunUpTo(put, other),
        )
      ).next
    : (await reader.bisect(key, { from, to: modRevision }, (other) => !isInRunUpTo(other, put))).last;
  // A streak counts only a limited number of unchanged puts.
  return await skipUnchanged(reader, found, { from, to }, isForwards);
}

/** Returns the real change whose run an unchanged put lies in, so that a binary search can probe any version. */
function realChangeAt(record: VersionedRecord): Pick<ChangeRecord, "createRevision" | "version" | "streak"> {
  const { createRevision, version, streak, lastChange } = record;
  if (lastChange === undefined) return isUnchanged(record) ? { createRevision, version, streak: 0 } : record;
  return { createRevision, version: version - earlierPutCountOf(streak) - 1, streak: lastChange.streak };
}
