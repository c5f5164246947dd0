import type { ByteString } from "../../lib/bytes.ts";
import { leaseCostBytes } from "../mvcc/index.ts";
import type { StateChunk, StateMeta } from "../state/index.ts";
import { costOf, type VersionedRecord } from "../storage/index.ts";

/** The newest record of a key whose lease is not in the backup. etcd serves such a key, and it never expires. */
export type OrphanedKey = Pick<VersionedRecord, "key" | "lease" | "modRevision" | "sub">;

/** Counts what the chunks hold, and sees whether they are in order. */
export class Census {
  keys = 0;
  records = 0;
  /** Size of the records and leases as the storage quota counts it. */
  storeBytes = 0;
  readonly leases = new Set<bigint>();
  readonly orphans = new Map<ByteString, OrphanedKey>();
  readonly #meta: StateMeta;
  /**
   * Keys alive in the part of the history that compaction is still at work on: of it records are missing. Undefined
   * when compaction has finished: then it holds one record for each key that is alive there.
   */
  readonly #compacted: Set<ByteString> | undefined;
  #modRevision = 0;
  #sub = 0;

  constructor(meta: StateMeta) {
    this.#meta = meta;
    if (meta.finishedCompactRevision < meta.compactRevision) this.#compacted = new Set();
  }

  /** What is wrong with the chunk; undefined when nothing is. */
  add(chunk: StateChunk): string | undefined {
    for (const { id } of chunk.leases) this.leases.add(id);
    this.storeBytes += chunk.leases.length * leaseCostBytes;
    for (const record of chunk.records) {
      const { key, lease, modRevision, sub } = record;
      if (
        this.records > 0 &&
        (modRevision < this.#modRevision || (modRevision === this.#modRevision && sub <= this.#sub))
      ) {
        return `record ${modRevision}/${sub} follows ${this.#modRevision}/${this.#sub}`;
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
