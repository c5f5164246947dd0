/** Gathers statistics about a backup while it is being read. */

import type { ByteString } from "../../lib/bytes.ts";
import { leaseCostBytes } from "../mvcc/index.ts";
import type { StateChunk, StateMeta } from "../state/index.ts";
import { costOf, type VersionedRecord } from "../storage/index.ts";

/**
 * Identifies a key in a backup whose lease is missing from that backup. etcd keeps such a key and never
 * expires it.
 */
export type OrphanedKey = Pick<VersionedRecord, "key" | "lease" | "modRevision" | "sub">;

/**
 * Counts the keys, records and leases in a backup's chunks, and checks that the records are in revision
 * order.
 */
export class ChunkStats {
  keys = 0;
  records = 0;
  /** Size of the records and leases as the storage quota counts it. */
  storeBytes = 0;
  readonly leases = new Set<bigint>();
  readonly orphans = new Map<ByteString, OrphanedKey>();
  readonly #meta: StateMeta;
  /**
   * The keys counted so far among the records at or below the compact revision. A backup taken during a
   * compaction can hold several such versions of one key, and the key must be counted only once.
   */
  readonly #compacted: Set<ByteString> | undefined;
  #modRevision = 0;
  #sub = 0;

  constructor(meta: StateMeta) {
    this.#meta = meta;
    if (meta.finishedCompactRevision < meta.compactRevision) this.#compacted = new Set();
  }

  /**
   * Adds one chunk of a backup's leases and records to the statistics. Returns an error text if the records
   * are not in revision order.
   */
  add(chunk: StateChunk): string | undefined {
    for (const { id } of chunk.leases) this.leases.add(id);
    this.storeBytes += chunk.leases.length * leaseCostBytes;
    for (const record of chunk.records) {
      const { key, lease, modRevision, sub } = record;
      if (
        this.records > 0 &&
        (modRevision < this.#modRevision || (modRevision === this.#modRevision && sub <= this.#sub))
      ) {
        return `the key version at revision ${modRevision} (sub-revision ${sub}) is out of order: it follows revision ${this.#modRevision} (sub-revision ${this.#sub})`;
      }
      this.#modRevision = modRevision;
      this.#sub = sub;
      this.records++;
      this.storeBytes += costOf(record);
      this.#count(record);
      if (lease !== 0n && !this.leases.has(lease)) this.orphans.set(key, { key, lease, modRevision, sub });
      else if (this.orphans.size > 0) this.orphans.delete(key);
    }
    return undefined;
  }

  #count({ key, modRevision, version, tombstone }: VersionedRecord): void {
    if (modRevision > this.#meta.compactRevision) {
      if (tombstone) this.keys--;
      else if (version === 1) this.keys++;
    } else if (this.#compacted === undefined) {
      if (!tombstone) this.keys++;
    } else if (tombstone) {
      if (this.#compacted.delete(key)) this.keys--;
    } else if (!this.#compacted.has(key)) {
      this.#compacted.add(key);
      this.keys++;
    }
  }
}
