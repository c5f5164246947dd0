/**
 * Computes the hash of the key-value history for the HashKV RPC and for corruption checks. The result equals
 * etcd's (server/storage/mvcc/hash.go in etcd) for the same history, once etcd has finished compacting.
 */

import type { Engine, EngineView, VersionedRecord } from "../storage/index.ts";
import { crc32c } from "../util/crc32c.ts";
import { type RecordPage, viewOf } from "./range/pagination.ts";
import { encodedBytesMax, encodeRecord } from "./storage-encoding.ts";

const BUFFER_BYTES = 65_536;
const SLICE_RECORDS_MAX = 256;
const SLICE_BYTES_MAX = 262_144;
/**
 * Name of the bbolt bucket that holds etcd's keys. etcd hashes this name before the records, so MetaStore
 * does too.
 */
const BUCKET_NAME = "key";

/**
 * Describes which part of the key-value history to hash: everything up to `revision`, given that the store
 * was compacted at `compactRevision`.
 */
export interface HashScope {
  readonly compactRevision: number;
  readonly revision: number;
  /**
   * Whether the hash computation assumes that a compaction keeps the deletion markers (tombstones) written at exactly
   * the compaction's revision. "recent" means that it does, and "none" that it does not. The HashKV RPC uses "none",
   * and the hash computed during a compaction uses "recent".
   */
  readonly keptTombstones: "none" | "recent";
}

/** Computes a CRC-32C over many records, reusing one encoding buffer. */
class RecordHash {
  readonly #buffer = Buffer.allocUnsafe(BUFFER_BYTES);
  #filled: number;
  #checksum = 0;

  constructor() {
    this.#filled = this.#buffer.write(BUCKET_NAME, "latin1");
  }

  add(record: VersionedRecord): void {
    const needed = encodedBytesMax(record);
    if (this.#filled + needed > BUFFER_BYTES) this.#flush();
    if (needed > BUFFER_BYTES) {
      const large = Buffer.allocUnsafe(needed);
      this.#checksum = crc32c(large.subarray(0, encodeRecord(record, large, 0)), this.#checksum);
    } else {
      this.#filled = encodeRecord(record, this.#buffer, this.#filled);
    }
  }

  digest(): number {
    this.#flush();
    return this.#checksum;
  }

  #flush(): void {
    this.#checksum = crc32c(this.#buffer.subarray(0, this.#filled), this.#checksum);
    this.#filled = 0;
  }
}

/**
 * Computes the CRC-32C of the key-value history up to a revision, with each record encoded as etcd stores it.
 * Yields to the event loop after every 256 records or 256 KiB.
 *
 * A compaction at `scope.compactRevision` may still be running; it does not affect the result. The caller
 * must prevent any later compaction from starting (see Compactor.pin).
 */
export async function hashRecords(
  engine: Engine,
  scope: HashScope,
  yieldControl: () => Promise<void>,
): Promise<number> {
  const timeSlice = new TimeSlice(yieldControl);
  const keepsAny = await keepsAnyRecord(engine, scope, timeSlice);
  const hash = new RecordHash();
  const lookupRevision = (record: VersionedRecord): number | undefined => {
    if (record.modRevision > scope.compactRevision || record.tombstone) return undefined;
    return keepsAny ? scope.revision : scope.compactRevision;
  };
  for await (const { records, view } of viewedPages(engine, 0, scope.revision, lookupRevision)) {
    for (const record of records) {
      if (isHashed(record, view, scope, keepsAny)) hash.add(record);
      if (timeSlice.isFullWith(record)) await timeSlice.end();
    }
  }
  return hash.digest();
}

/**
 * Decides when hashing must yield to the event loop, by counting the records and bytes hashed since the last
 * yield.
 */
class TimeSlice {
  readonly #yieldControl: () => Promise<void>;
  #records = 0;
  #bytes = 0;

  constructor(yieldControl: () => Promise<void>) {
    this.#yieldControl = yieldControl;
  }

  isFullWith(record: VersionedRecord): boolean {
    this.#records++;
    this.#bytes += record.key.length + record.value.length;
    return this.#records >= SLICE_RECORDS_MAX || this.#bytes >= SLICE_BYTES_MAX;
  }

  async end(): Promise<void> {
    this.#records = 0;
    this.#bytes = 0;
    await this.#yieldControl();
  }
}

interface ViewedPage {
  readonly records: RecordPage;
  /** Gives synchronous access to the versions of this batch's keys. They may lack their values. */
  readonly view: EngineView;
}

/**
 * Yields the key-value history between the revisions `from` and `to` in batches. Each batch comes with an
 * object that can look up the batch's keys without waiting for the disk.
 */
async function* viewedPages(
  engine: Engine,
  from: number,
  to: number,
  lookupRevision: (record: VersionedRecord) => number | undefined,
): AsyncGenerator<ViewedPage> {
  const cursor = engine.records(from, to);
  try {
    for (;;) {
      const next = cursor.next(SLICE_RECORDS_MAX);
      let rest = next instanceof Promise ? await next : next;
      if (rest.length === 0) return;
      while (rest.length > 0) {
        const { loader } = engine;
        const viewed = loader === undefined ? undefined : await viewOf(loader, rest, lookupRevision, true);
        const count = viewed?.count ?? rest.length;
        yield { records: rest.slice(0, count), view: viewed?.view ?? engine };
        rest = rest.slice(count);
      }
    }
  } finally {
    cursor.close();
  }
}

/**
 * Returns whether any key version would survive a compaction at the revision being hashed. This matters
 * because etcd computes the hash differently if none survives, and MetaStore's hash must equal etcd's.
 */
async function keepsAnyRecord(engine: Engine, scope: HashScope, timeSlice: TimeSlice): Promise<boolean> {
  let to = scope.revision;
  for (let count = SLICE_RECORDS_MAX; to >= 0; count *= 2) {
    const from = Math.max(0, to - count);
    for await (const { records, view } of viewedPages(engine, from, to, () => scope.revision)) {
      for (const record of records) {
        if (isKept(record, view, scope)) return true;
        if (timeSlice.isFullWith(record)) await timeSlice.end();
      }
    }
    to = from - 1;
  }
  return false;
}

function isHashed(record: VersionedRecord, view: EngineView, scope: HashScope, keepsAny: boolean): boolean {
  if (record.modRevision > scope.compactRevision) return true;
  // Older etcd versions remove a tombstone at the compact revision and newer ones keep it, but none hashes
  // it.
  if (record.tombstone) return false;
  if (keepsAny) return isKept(record, view, scope);
  return isNewest(record, view, scope.compactRevision);
}

function isKept(record: VersionedRecord, view: EngineView, scope: HashScope): boolean {
  if (!isNewest(record, view, scope.revision)) return false;
  return !record.tombstone || (scope.keptTombstones === "recent" && record.modRevision === scope.revision);
}

/**
 * Returns whether `record` is the newest version of its key as of `revision`. The record must have been
 * written at or before that revision.
 */
function isNewest(record: VersionedRecord, view: EngineView, revision: number): boolean {
  const newest = view.newest(record.key, revision);
  return newest?.modRevision === record.modRevision && newest.sub === record.sub;
}
