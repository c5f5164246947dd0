/**
 * Counts the keys, live bytes and history under the prefixes that have a quota. Each member counts for itself, and no
 * command's result depends on a count. See "Usage per prefix" in ../DESIGN.md.
 */

import { type ByteString, compare, keyAfter, prefixEnd } from "../../../lib/bytes.ts";
import { RequestError } from "../../../lib/errors.ts";
import { costOf, type Engine, type KeyInterval, type VersionedRecord } from "../../storage/index.ts";
import { runSliced } from "../../util/time-slicing.ts";
import { fetch } from "../range/range-read.ts";
import type { RevisionWindow } from "../revision.ts";

/** The parts of `Store` that a count needs. */
interface CountedStore extends RevisionWindow {
  readonly epoch: number;
  readonly isWriting: boolean;
  pin(): () => void;
}

const HISTORY_ROWS_MAX = 256;
/** Number of records that a count reads before it yields to the event loop. */
const PAGE_RECORDS = 1_024;
/** Limit on the keys and values that a count loads from disk for one page, in bytes. */
const PAGE_BYTES_MAX = 8 * 1_048_576;

/** The bytes that were put in consecutive spans of revisions, oldest first. */
class HistoryRows {
  rows: { lastRevision: number; bytes: number }[] = [];
  totalBytes = 0;

  add(revision: number, bytes: number): void {
    this.totalBytes += bytes;
    this.#append(revision, bytes, this.totalBytes / (HISTORY_ROWS_MAX / 2));
    if (this.rows.length <= HISTORY_ROWS_MAX) return;
    // Any two neighbours then exceed the size limit together, which leaves about half of the rows.
    const { rows } = this;
    this.rows = [];
    for (const row of rows)
      this.#append(row.lastRevision, row.bytes, this.totalBytes / (HISTORY_ROWS_MAX / 4));
  }

  #append(lastRevision: number, bytes: number, rowBytesMax: number): void {
    const last = this.rows.at(-1);
    if (last !== undefined && (last.lastRevision === lastRevision || last.bytes + bytes <= rowBytesMax)) {
      last.lastRevision = lastRevision;
      last.bytes += bytes;
    } else this.rows.push({ lastRevision, bytes });
  }

  dropUpTo(revision: number): void {
    while (this.rows[0] !== undefined && this.rows[0].lastRevision <= revision) {
      this.totalBytes -= this.rows[0].bytes;
      this.rows.shift();
    }
  }
}

/** The usage of one prefix. Sizes are those of `costOf`. A number is meaningless until it has been counted. */
export class PrefixUsage {
  readonly prefix: ByteString;
  keys = 0;
  liveBytes = 0;
  /** Which numbers are valid. A count first determines `keys` and `liveBytes`, and then the history. */
  counted: "nothing" | "live" | "all" = "nothing";
  history = new HistoryRows();
  readonly #store: RevisionWindow;

  constructor(prefix: ByteString, store: RevisionWindow) {
    this.prefix = prefix;
    this.#store = store;
  }

  /** Size of the puts after the compact revision. It includes all of a row that a compaction has passed in part. */
  get historyBytes(): number {
    this.history.dropUpTo(this.#store.compactRevision);
    return this.history.totalBytes;
  }
}

/** Keeps a `PrefixUsage` up to date for each of a set of prefixes, none of which starts with another. */
export class UsageCounter {
  readonly #store: CountedStore;
  readonly #engine: Engine;
  readonly #yieldControl: () => Promise<void>;
  /** In ascending order of prefix. */
  #usages: readonly PrefixUsage[] = [];

  constructor(store: CountedStore, engine: Engine, yieldControl: () => Promise<void>) {
    this.#store = store;
    this.#engine = engine;
    this.#yieldControl = yieldControl;
  }

  /** Replaces the set of prefixes. A prefix that was already in the set keeps its usage. */
  track(prefixes: Iterable<ByteString>): void {
    const known = new Map(this.#usages.map((usage) => [usage.prefix, usage]));
    this.#usages = [...prefixes]
      .sort(compare)
      .map((prefix) => known.get(prefix) ?? new PrefixUsage(prefix, this.#store));
  }

  /** Returns the usage of the prefix that `key` starts with, if there is one. */
  find(key: ByteString): PrefixUsage | undefined {
    const usages = this.#usages;
    let low = 0;
    for (let high = usages.length; low < high;) {
      const middle = (low + high) >>> 1;
      if (usages[middle]!.prefix <= key) low = middle + 1;
      else high = middle;
    }
    return low > 0 && key.startsWith(usages[low - 1]!.prefix) ? usages[low - 1] : undefined;
  }

  /** Counts a put or a deletion. `previous` is the live version that it replaces, if any. */
  recordChange(record: VersionedRecord, previous: VersionedRecord | undefined): void {
    const usage = this.find(record.key);
    if (usage === undefined) return;
    if (previous !== undefined) {
      usage.keys--;
      usage.liveBytes -= costOf(previous);
    }
    if (record.tombstone) return;
    const bytes = costOf(record);
    usage.keys++;
    usage.liveBytes += bytes;
    usage.history.dropUpTo(this.#store.compactRevision);
    usage.history.add(record.modRevision, bytes);
  }

  /** Whether `count` has work to do and can begin. It cannot begin in the middle of a write. */
  get isCountDue(): boolean {
    return !this.#store.isWriting && this.#usages.some(({ counted }) => counted !== "all");
  }

  /**
   * Counts the prefixes that are not counted yet, in time slices. It reads the current revision, while `recordChange`
   * adds the later changes. Call this only if `isCountDue`, and not while another count is running.
   *
   * @param onProgress - Called whenever a prefix has been counted further.
   * @throws RequestError `leaderChanged` if a snapshot replaces the store's contents in the meantime.
   */
  async count(onProgress: () => void): Promise<void> {
    const { currentRevision, compactRevision, epoch } = this.#store;
    const usages = this.#usages.filter(({ counted }) => counted !== "all");
    for (const usage of usages) {
      usage.history = new HistoryRows();
      if (usage.counted !== "nothing") continue;
      usage.keys = 0;
      usage.liveBytes = 0;
    }
    const endSlice = async (): Promise<void> => {
      await this.#yieldControl();
      if (epoch !== this.#store.epoch) throw new RequestError("leaderChanged");
    };
    const unpin = this.#store.pin();
    try {
      for (const usage of usages.filter(({ counted }) => counted === "nothing")) {
        await this.#countLive(usage, currentRevision, endSlice);
        onProgress();
      }
      await this.#countHistory(usages, compactRevision, currentRevision, endSlice);
      onProgress();
    } finally {
      unpin();
    }
  }

  async #countLive(usage: PrefixUsage, revision: number, endSlice: () => Promise<void>): Promise<void> {
    const end = prefixEnd(usage.prefix);
    let start = usage.prefix;
    for (let limit = PAGE_RECORDS; ;) {
      const records = await this.#readPage({ start, end }, revision, limit);
      await endSlice();
      if (records === undefined) {
        limit = Math.ceil(limit / 4);
        continue;
      }
      const bytes = records.reduce((sum, record) => sum + costOf(record), 0);
      usage.keys += records.length;
      usage.liveBytes += bytes;
      if (records.length < limit) break;
      start = keyAfter(records.at(-1)!.key);
      if (bytes < PAGE_BYTES_MAX / 4) limit = Math.min(PAGE_RECORDS, limit * 2);
    }
    usage.counted = "live";
  }

  /** Returns the first `limit` keys of the interval, or undefined if they are too large to load together. */
  async #readPage(
    interval: KeyInterval,
    revision: number,
    limit: number,
  ): Promise<readonly VersionedRecord[] | undefined> {
    const { loader } = this.#engine;
    const readSet = [{ kind: "range", interval, revision, limit, isCounted: false } as const];
    try {
      const view =
        (await loader?.view(readSet, false, limit > 1 ? PAGE_BYTES_MAX : undefined)) ?? this.#engine;
      return (await runSliced(fetch(view, interval, revision, limit, false), this.#yieldControl)).records;
    } catch (error) {
      if (limit > 1 && error instanceof RequestError && error.code === "responseTooLarge") return undefined;
      throw error;
    }
  }

  /** Reads the history once for all the prefixes, because it is ordered by revision and not by key. */
  async #countHistory(
    usages: readonly PrefixUsage[],
    afterRevision: number,
    revision: number,
    endSlice: () => Promise<void>,
  ): Promise<void> {
    const earlier = new Map(usages.map((usage) => [usage, new HistoryRows()]));
    const cursor = this.#engine.records(Math.max(0, afterRevision) + 1, revision);
    try {
      for (let isLast = false; !isLast;) {
        const records = await cursor.next(PAGE_RECORDS);
        await endSlice();
        isLast = records.length === 0;
        for (const record of records) {
          const usage = record.tombstone ? undefined : this.find(record.key);
          if (usage !== undefined) earlier.get(usage)?.add(record.modRevision, costOf(record));
        }
      }
    } finally {
      cursor.close();
    }
    for (const [usage, history] of earlier) {
      for (const { lastRevision, bytes } of usage.history.rows) history.add(lastRevision, bytes);
      usage.history = history;
      usage.counted = "all";
    }
  }
}
