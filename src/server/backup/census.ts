import type { ByteString } from "../../lib/bytes.ts";
import type { StateChunk, StateMeta } from "../state/index.ts";
import type { VersionedRecord } from "../storage/index.ts";

/** Counts what the chunks hold, and sees whether they are in order. */
export class Census {
  keys = 0;
  records = 0;
  leases = 0;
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
    this.leases += chunk.leases.length;
    for (const record of chunk.records) {
      const { modRevision, sub } = record;
      if (
        this.records > 0 &&
        (modRevision < this.#modRevision || (modRevision === this.#modRevision && sub <= this.#sub))
      ) {
        return `record ${modRevision}/${sub} follows ${this.#modRevision}/${this.#sub}`;
      }
      this.#modRevision = modRevision;
      this.#sub = sub;
      this.records++;
      this.#count(record);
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
