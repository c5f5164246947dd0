/**
 * The interface between the MVCC store (mvcc/) and the storage engines. An engine holds each version of a key
 * until a compaction removes it. MemoryEngine keeps the versions in memory. DiskEngine keeps them in RocksDB
 * and must prefetch what a command reads, because commands run synchronously.
 */

import type { LastChange } from "../../history/index.ts";
import { type ByteString, OPEN_END } from "../../lib/bytes.ts";
import type { Steps } from "../util/time-slicing.ts";

/**
 * One change to one key: a put or a deletion (tombstone). `modRevision` is the revision of the change, and
 * `sub` is its position within that revision. A tombstone has no value, version, createRevision or lease.
 * Records are immutable, so responses can use them without copying.
 */
export interface VersionedRecord {
  readonly key: ByteString;
  readonly modRevision: number;
  readonly sub: number;
  readonly createRevision: number;
  readonly version: number;
  readonly value: ByteString;
  readonly lease: bigint;
  readonly tombstone: boolean;
  /** Absent if the change was made before the cluster recorded stamps, or was restored from a backup without history. */
  readonly stamp?: RecordStamp | undefined;
  /** How a put continues the puts before it, from `streakAfter` in src/history/streak.ts. It is kept and omitted with the stamp. */
  readonly streak?: number | undefined;
  /** Set on an unchanged put while the run before it can continue. It is kept and omitted with the stamp too. */
  readonly lastChange?: LastChange | undefined;
}

/** Who made a change, when and why. Many records can share one stamp. It is not part of any hash or etcd response. */
export interface RecordStamp {
  /** The position of the kind in `authorKinds`, starting at 1. */
  readonly authorKind: number;
  /** The author in UTF-8, in at most `limits.authorBytesMax` bytes. */
  readonly author: ByteString;
  /** The commit time in milliseconds since the Unix epoch, or 0 if it is unknown. */
  readonly timeMs: number;
  /** The note in UTF-8, in at most `limits.noteBytesMax` bytes. */
  readonly note: ByteString;
  /** The value of the header `metastore-operation`. Absent for a write without an operation. */
  readonly operation?: ByteString;
}

/**
 * Creates a record from a single object literal, so that V8 stores all its fields inline. A record without a stamp has
 * no field for one, and none for a streak.
 */
export function recordOf(
  fields: Omit<VersionedRecord, "tombstone" | "stamp">,
  tombstone: boolean,
  stamp: RecordStamp | undefined,
): VersionedRecord {
  const { key, modRevision, sub, createRevision, version, value, streak = 0, lastChange } = fields;
  // Most keys have no lease. Share one bigint zero instead of keeping one per record.
  const lease = fields.lease === 0n ? 0n : fields.lease;
  if (stamp === undefined) return { key, modRevision, sub, createRevision, version, value, lease, tombstone };
  // Once a field has held a number above 31 bits, V8 boxes it in all objects of that shape. Such records get the larger shape.
  return lastChange === undefined && streak === (streak | 0)
    ? { key, modRevision, sub, createRevision, version, value, lease, tombstone, stamp, streak }
    : { key, modRevision, sub, createRevision, version, value, lease, tombstone, stamp, streak, lastChange };
}

/**
 * Result of a range read: the records in key order, and the total number of keys in the range regardless of
 * the limit. The total may be too low if the caller said that it does not need it.
 */
export interface RangeRead {
  readonly records: VersionedRecord[];
  readonly count: number;
}

/** Returns a negative number if `left` comes first, and a positive one otherwise. No two keys are equal in an order. */
export type RecordOrder = (left: VersionedRecord, right: VersionedRecord) => number;

/** Describes which records of a range a filtered or sorted read needs: the first `limit` that pass a filter. */
export interface RangeSelection {
  /** A text that is equal for two selections only if they load the same data from any range. */
  readonly name: string;
  readonly accepts: (record: VersionedRecord) => boolean;
  /** The order in which the limit applies, or undefined for key order. */
  readonly order: RecordOrder | undefined;
  /** Maximum number of records, or 0 for all. */
  readonly limit: number;
}

/**
 * Result of a read with a `RangeSelection`. `count` includes the keys that the filter rejects. If the selection has an
 * order, the caller must sort the records.
 */
export interface SelectedRead extends RangeRead {
  /** True if the limit excluded a record that passes the filter. */
  readonly hasMore: boolean;
  /**
   * Number of keys in the range up to and including the last record. Valid only for a selection in key order, outside
   * a write.
   */
  readonly coveredCount: number;
}

/**
 * A page with the first live keys of a key range at the current revision. It is empty only if the range has
 * no keys.
 */
export interface KeyPage {
  readonly records: readonly VersionedRecord[];
  /** True if this page of keys is the last one in the requested key range. */
  readonly isLast: boolean;
}

/**
 * A key range [start, end) in etcd's notation. An empty `end` means the single key `start`, and "\0" means no
 * upper bound.
 */
export interface KeyInterval {
  readonly start: ByteString;
  readonly end: ByteString;
}

export function isBeforeEnd(key: ByteString, end: ByteString): boolean {
  return end === OPEN_END || key < end;
}

/** Default number of keys that one step of a range read fetches or copies. They take less than a millisecond. */
export const keysPerStepMax = 5_000;

/**
 * Reads keys synchronously, either directly from a storage engine or from data that was loaded from disk in
 * advance.
 */
export interface EngineView {
  /** Number of keys in one step of a long range read. */
  readonly keysPerStep: number;
  /** Returns the newest record of `key`, or undefined if the key does not exist. */
  latest(key: ByteString): VersionedRecord | undefined;
  /** Returns the record of `key` at `revision`, or undefined if the key did not exist then. */
  at(key: ByteString, revision: number): VersionedRecord | undefined;
  /** Returns the newest record of `key` with modRevision <= revision, which may be a tombstone. */
  newest(key: ByteString, revision: number): VersionedRecord | undefined;
  /**
   * Returns the live keys of the interval at `revision` in key order, at most `limit` of them (0 means all).
   * `count` is the total number regardless of the limit.
   */
  range(interval: KeyInterval, revision: number, limit: number): RangeRead;
  /**
   * Returns the selected records of a range at `revision`, without holding the others in memory. The range must not be
   * a single key. Otherwise the conditions of `rangeSliced` apply.
   */
  select(
    interval: KeyInterval,
    revision: number,
    selection: RangeSelection,
    isCounted?: boolean,
  ): Steps<SelectedRead>;
  /** Returns the number of keys that existed in the key range at `revision`. */
  count(interval: KeyInterval, revision: number): number;
  /**
   * Reads the keys in a range, yielding to the event loop periodically. Writes made in the meantime are
   * ignored. Only the memory engine has this method and its counterpart for counting keys.
   *
   * The caller must prevent compactions above `revision` until the read finishes. Pass false as `isCounted`
   * if the total key count is not needed.
   */
  rangeSliced?(interval: KeyInterval, revision: number, limit: number, isCounted?: boolean): Steps<RangeRead>;
  countSliced?(interval: KeyInterval, revision: number): Steps<number>;
}

/**
 * Describes a key or range that the storage engine should load from disk before it is read.
 *
 * `revision` is the revision to read, or undefined for the current one. `limit` is the maximum number of
 * keys, where 0 means all.
 */
export type PrefetchRequest =
  | {
      readonly kind: "key";
      readonly key: ByteString;
      readonly revision: number | undefined;
      /**
       * An optional hint that speeds up the lookup of an old version: the sub-revision of the write that
       * replaced that version. The write must be at `revision + 1`.
       */
      readonly nextSub?: number | undefined;
      /** True if the record may lack its value. Only for `viewKeys`. */
      readonly isKeysOnly?: boolean;
    }
  | {
      readonly kind: "range";
      readonly interval: KeyInterval;
      readonly revision: number | undefined;
      readonly limit: number;
      /**
       * If true, the storage engine may load only the keys of the range and omit their values. Set this only
       * if the request writes nothing before it reads the range.
       */
      readonly isKeysOnly?: boolean;
      /**
       * If false, the storage engine may stop counting the keys in the range once there are more than
       * `limit`. Set it to false only for read-only requests.
       */
      readonly isCounted?: boolean;
      /** If set, the range is loaded for `select` instead of `range`. `limit` must be that of the selection. */
      readonly selection?: RangeSelection | undefined;
    }
  | { readonly kind: "count"; readonly interval: KeyInterval; readonly revision: number | undefined }
  /** Requests the first `limit` live keys of a range, or fewer if their values are large. */
  | {
      readonly kind: "page";
      readonly interval: KeyInterval;
      readonly revision: undefined;
      readonly limit: number;
    };

export type KeyPrefetchRequest = PrefetchRequest & { readonly kind: "key" };

/**
 * Minimum number of individually requested keys that the storage engine prefetches from disk in one batch,
 * even if they exceed its memory limit.
 */
export const keysLoadedMin = 32;

/**
 * Loads keys from disk in advance, so that they can then be read synchronously. Only a storage engine that
 * keeps data on disk needs this.
 */
export interface EngineLoader {
  /**
   * Prefetches from disk the keys and ranges that the next Raft commands will use. They can then be read
   * synchronously until the next call.
   *
   * @param readSet - The keys and ranges to load. Each key that will be written must be included, and being in
   *   a range with a limit is not enough.
   * @returns The number of items loaded, counted from the start of `readSet`. If memory runs short, a list of
   *   single keys is loaded in part (at least `keysLoadedMin` keys), and any other list returns 0.
   */
  load(readSet: readonly PrefetchRequest[]): Promise<number>;
  /** Returns the size of the keys and ranges that the latest load for a command has read, including what it discarded. */
  scannedBytes?(): number;
  /**
   * Starts a large write that is applied over several event-loop iterations. Call this after the write has
   * appended its first records, and before it yields to the event loop.
   */
  beginIncrementalWrite(): IncrementalWrite;
  /** Approximate limit on the memory that one response may use for the records it loads, in bytes. */
  readonly responseBytesMax: number;
  /**
   * Loads the keys and ranges in `readSet` from disk, and returns a synchronous reader for that data.
   *
   * @param isForResponse - If true, the size limit also covers single keys read from disk, not just ranges.
   * @param bytesMax - The size limit. Its default and maximum is `responseBytesMax`. An explicit limit also covers
   *   the records that a selection discards, so that it limits the duration of the read too.
   * @throws RequestError if the data exceeds the size limit.
   */
  view(readSet: readonly PrefetchRequest[], isForResponse?: boolean, bytesMax?: number): Promise<EngineView>;
  /**
   * Loads the requested keys from disk until a memory limit is reached. Returns a synchronous reader for the
   * loaded keys (`view`) and how many were loaded (`count`).
   */
  viewKeys(
    readSet: readonly KeyPrefetchRequest[],
  ): Promise<{ readonly view: EngineView; readonly count: number }>;
  /**
   * Returns, for each record of `page`, the version that its key had in the preceding revision, or undefined if
   * the key did not exist. Returns undefined instead of the list unless all of these versions are in memory.
   *
   * @param page - Consecutive records of the history, as a `RecordCursor` returns them.
   */
  cachedPrevious?(page: readonly VersionedRecord[]): readonly (VersionedRecord | undefined)[] | undefined;
}

/**
 * A write to the storage engine that is applied in steps, so that it can be of any size. Each step loads
 * existing data from disk and then appends new records. If the process crashes before end() is called, the
 * whole write is discarded.
 */
export interface IncrementalWrite {
  /**
   * Loads from disk the data for the next step of a large write: one key range, part of one, or at most
   * `keysLoadedMin` single keys. If a range is too large for a response, a RequestError is thrown later, when
   * the range is read.
   */
  load(readSet: readonly PrefetchRequest[]): Promise<void>;
  /**
   * Completes a large write that was applied in several steps. Call this after all of its changes are
   * appended and the state machine has marked its command as applied.
   */
  end(): void;
  /** Abandons a partly applied write. The engine is unusable afterwards. */
  fail(error: Error): void;
}

/** A cursor that reads the stored key versions in revision order. */
export interface RecordCursor {
  /**
   * Returns the next batch of roughly `countMax` key versions or fewer. The batch is empty when none are
   * left. If the cursor must read from disk, it returns a promise that must settle before the next call.
   */
  next(countMax: number): readonly VersionedRecord[] | Promise<readonly VersionedRecord[]>;
  /**
   * Frees the resources of this history cursor, such as a database iterator. Call this exactly once, even after
   * an error.
   */
  close(): void;
}

/** A cursor that returns, in batches, the key versions that a given compaction does not remove. */
export interface KeptCursor {
  /**
   * Reads up to `scannedMax` more key versions from the history, and returns only those that survive the
   * compaction for which this cursor was created. `isLast` is true once the cursor has reached its end.
   */
  next(scannedMax: number): { readonly records: readonly VersionedRecord[]; readonly isLast: boolean };
}

/**
 * Stores the versioned records underneath the MVCC store. The interface deals in records rather than raw
 * bytes, so that the memory engine and the disk engine can each use the layout that suits them.
 *
 * Contract (tested by test/contract/engine-suite.ts):
 * - E1: append() takes records in ascending (modRevision, sub) order and makes them visible to all reads
 *   immediately.
 * - E2: A read at revision R sees each key's newest record with modRevision <= R. A tombstone reads as a
 *   missing key.
 * - E3: Compaction at R removes exactly the records that a newer record with modRevision <= R supersedes, and
 *   the tombstones with modRevision < R. It never changes the result of a read at or above R. (In one rare
 *   case, the disk engine leaves a superseded tombstone for the next compaction; see DESIGN.md.)
 * - E4: records() returns ascending (modRevision, sub) order, also during appends and compaction.
 * - E5: An engine with a loader serves only the most recently loaded read set. Any other read is a
 *   programming error.
 */
export interface Engine extends EngineView {
  /** Prefetches data before it is read. Undefined for an engine that keeps all data in memory. */
  readonly loader: EngineLoader | undefined;
  /**
   * Returns how many keys a read of the key range would have to examine. Set `isHistorical` for a read at a
   * past revision. The disk engine returns only a lower bound, because this method does not read from disk.
   * The result can differ between members.
   */
  countVisitedKeys(interval: KeyInterval, isHistorical: boolean): number;
  /** Returns the live and deleted keys of a range, unless there are more than `countMax`. Only the memory engine has this method. */
  storedKeys?(interval: KeyInterval, countMax: number): ByteString[] | undefined;
  /**
   * Returns the first `limit` existing keys of a key range, so that a write can process a large range in
   * parts. `limit` must be at least 1. The disk engine returns fewer keys if their values are large.
   */
  page(interval: KeyInterval, limit: number): KeyPage;
  /**
   * Stores the key changes of one write transaction. A large transaction may pass its changes in several
   * calls.
   */
  append(records: readonly VersionedRecord[]): void;
  /**
   * Returns a cursor over the records with fromRevision <= modRevision <= toRevision. The cursor may or may
   * not return records that a concurrent compaction removes. After reaching the end, it continues with
   * records appended later. It ends when the engine's contents are replaced.
   *
   * @param fromSub - The sub-revision at which to start within `fromRevision`. Default: 0.
   */
  records(fromRevision: number, toRevision: number, fromSub?: number): RecordCursor;
  /**
   * Returns a cursor over the key versions from `fromRevision` to `toRevision`, leaving out those that a
   * compaction at `revision` removes. The cursor can be used while that compaction runs. Only the memory
   * engine has this method.
   */
  kept?(fromRevision: number, toRevision: number, revision: number): KeptCursor;
  /**
   * Performs the next step of compacting the key history up to `revision`. One step examines about
   * `recordsMax` records. Returns true when the compaction is finished. If a compaction to a lower revision
   * is in progress, it is extended to `revision`.
   */
  compactStep(revision: number, recordsMax: number): boolean | Promise<boolean>;
  /** Returns the key and record counts, and the sizes that the quota and the Status RPC use. */
  stats(): EngineStats;
  /**
   * Returns the storage used, in bytes. The disk engine estimates the size of its files, and the memory
   * engine reports the size of all stored key versions.
   */
  storedBytes(): number;
  /**
   * Frees the records of an engine that keeps them in memory, before a snapshot is loaded. Until a replacement is
   * committed, reads throw the RequestError `leaderChanged`, and `stats` keeps its last result.
   */
  release?(): void;
  /** Starts loading a snapshot. The engine's contents stay unchanged until commit(). */
  beginReplacement(): EngineReplacement;
}

/**
 * Receives the records of a snapshot that will replace the storage engine's contents. The received records
 * are discarded unless commit() is called.
 */
export interface EngineReplacement {
  /**
   * Adds key versions from the snapshot being loaded. Across all calls, they must arrive in the order in
   * which they were originally written. If a promise is returned, await it before the next call.
   */
  append(records: readonly VersionedRecord[]): void | Promise<void>;
  /**
   * Finishes loading a snapshot into the storage engine. Call this after the last append() and before
   * commit().
   * @param yieldControl - Called during long work, to let the event loop run.
   */
  prepare(yieldControl: () => Promise<void>): Promise<void>;
  /** Atomically replaces the storage engine's contents with the received snapshot. Call this only once. */
  commit(): void;
}

export interface EngineStats {
  readonly liveKeys: number;
  readonly records: number;
  /**
   * Size of all stored key versions in bytes, including those that a compaction could remove. The storage
   * quota applies to this number. The memory engine and the disk engine compute it in the same way.
   */
  readonly sizeBytes: number;
  /**
   * Total size in bytes of the latest versions of all existing keys. This is roughly what would remain after
   * a compaction at the current revision.
   */
  readonly sizeInUseBytes: number;
}
