/**
 * Supports the watch option `prev_kv`, with which each event also carries the value that the key had before
 * the change.
 */

import type { ByteString } from "../../lib/bytes.ts";
import type { PreviousSource } from "../mvcc/index.ts";
import type { VersionedRecord } from "../storage/index.ts";

/**
 * Looks up the previous values (`prev_kv`) of events, one revision at a time, with a size limit per revision.
 *
 * A single revision can delete more data than fits in memory. Previous values beyond `bytesMax` are omitted,
 * as if they had been compacted.
 */
export class PreviousValues implements PreviousSource {
  readonly #source: PreviousSource;
  readonly #bytesMax: number;
  /**
   * The revision at which previous values (`prev_kv`) are currently being read. The count of bytes read
   * restarts whenever this revision changes.
   */
  #revision = 0;
  #bytes = 0;

  constructor(source: PreviousSource, bytesMax: number) {
    this.#source = source;
    this.#bytesMax = bytesMax;
  }

  get compactRevision(): number {
    return this.#source.compactRevision;
  }

  /**
   * Returns whether the size limit for previous values (`prev_kv`) has been exceeded for one write. Its
   * remaining watch events then get no previous value. `revision` is the revision just before that write.
   */
  isOverLimit(revision: number): boolean {
    return revision === this.#revision && this.#bytes > this.#bytesMax;
  }

  at(key: ByteString, revision: number): VersionedRecord | undefined {
    if (this.isOverLimit(revision)) return undefined;
    if (revision !== this.#revision) {
      this.#revision = revision;
      this.#bytes = 0;
    }
    const record = this.#source.at(key, revision);
    if (record !== undefined) this.#bytes += record.key.length + record.value.length;
    return this.isOverLimit(revision) ? undefined : record;
  }
}
