/** Reads changes with the versions that they replaced, for the change log and its queries. */

import {
  type Interval,
  isSingleKey,
  type Span,
  type StoredChange,
} from "../../history/change-files/index.ts";
import type { ByteString } from "../../lib/bytes.ts";
import type { Engine, VersionedRecord } from "../storage/index.ts";
import { prefetchAtRevision } from "./prefetch.ts";
import { PageReader, type RecordPage, viewOf } from "./range/pagination.ts";

export const PAGE_RECORDS_MAX = 512;

/**
 * Unlike other reads, this one is not limited by the compact revision, because it reads what a compaction is about to remove.
 * Its methods throw the RequestError `leaderChanged` once a snapshot has replaced the store.
 */
export class ChangeReader {
  /** Lets compactions proceed. */
  readonly close: () => void;
  readonly #engine: Engine;
  readonly #assertCurrent: () => void;
  readonly #nextPageSize: () => number;

  constructor(engine: Engine, unpin: () => void, assertCurrent: () => void, nextPageSize: () => number) {
    this.#nextPageSize = nextPageSize;
    this.close = unpin;
    this.#engine = engine;
    this.#assertCurrent = assertCurrent;
  }

  /** Yields the records of the revisions `from` to `to` in pages, oldest first. The first revision starts at `fromSub`. */
  async *records(from: number, to: number, fromSub = 0): AsyncGenerator<RecordPage, void> {
    const reader = new PageReader(this.#engine.records(from, to, fromSub));
    try {
      for (;;) {
        const page = await reader.next(this.#nextPageSize());
        this.#assertCurrent();
        if (page.length === 0) return;
        yield page;
      }
    } finally {
      reader.close();
    }
  }

  /** Returns keys that include all those of the ranges that have records, unless there are too many or the engine cannot list them. */
  keysIn(ranges: readonly Interval[], countMax: number): ByteString[] | undefined {
    const keys: ByteString[] = [];
    for (const range of ranges) {
      const listed = isSingleKey(range)
        ? []
        : this.#engine.storedKeys?.({ start: range.key, end: range.rangeEnd }, countMax);
      if (listed === undefined || keys.push(range.key, ...listed) > countMax) return undefined;
    }
    return keys;
  }

  /**
   * Returns the last record of a key in a span that is early, and the next one, by a binary search. It needs only one lookup if all
   * are early. No early record may follow one that is not.
   */
  async bisect(key: ByteString, span: Span, isEarly: (record: VersionedRecord) => boolean) {
    let last: VersionedRecord | undefined;
    let next: VersionedRecord | undefined;
    for (let { from, to } = span, probe = to; from <= to; probe = from + Math.floor((to - from) / 2)) {
      const record = await this.lastRecord(key, probe);
      if (record === undefined || record.modRevision < from) from = probe + 1;
      else if (isEarly(record)) [last, from] = [record, probe + 1];
      else [next, to] = [record, record.modRevision - 1];
    }
    return { last, next };
  }

  /** Returns the last put or deletion of a key at or before `revision`. */
  async lastRecord(key: ByteString, revision: number): Promise<VersionedRecord | undefined> {
    const view = (await this.#engine.loader?.view([prefetchAtRevision(key, revision)])) ?? this.#engine;
    this.#assertCurrent();
    return view.newest(key, revision);
  }

  /** Yields the records in their order, each with its previous version. The batches are limited by memory. */
  withPrevious(records: RecordPage): AsyncGenerator<StoredChange[], void> {
    return this.#lookUp(records, previousRevisionOf, (record, previous) => ({ record, previous }));
  }

  /** Yields the records in their order, each with the version that its key has at `revision`. */
  withLater(
    records: RecordPage,
    revision: number,
  ): AsyncGenerator<[VersionedRecord, VersionedRecord | undefined][], void> {
    return this.#lookUp(
      records,
      () => revision,
      (record, later) => [record, later],
    );
  }

  async *#lookUp<T>(
    records: RecordPage,
    revisionOf: (record: VersionedRecord) => number | undefined,
    pair: (record: VersionedRecord, found: VersionedRecord | undefined) => T,
  ): AsyncGenerator<T[], void> {
    const { loader } = this.#engine;
    for (let start = 0; start < records.length;) {
      const page = records.slice(start, start + this.#nextPageSize());
      const loaded = loader && (await viewOf(loader, page, revisionOf));
      this.#assertCurrent();
      const view = loaded?.view ?? this.#engine;
      const count = loaded?.count ?? page.length;
      yield page.slice(0, count).map((record) => {
        const revision = revisionOf(record);
        return pair(record, revision === undefined ? undefined : view.at(record.key, revision));
      });
      start += count;
    }
  }
}

/** Returns the revision at which to read the version that a record replaced, or undefined if the record created its key. */
function previousRevisionOf({ createRevision, modRevision }: VersionedRecord): number | undefined {
  return createRevision === modRevision ? undefined : modRevision - 1;
}
