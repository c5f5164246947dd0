/**
 * Supports the watch option `prev_kv`, with which each event also carries the value that the key had before
 * the change.
 */

import type { ByteString } from "../../lib/bytes.ts";
import type { PreviousSource } from "../mvcc/index.ts";
import type { EngineView, VersionedRecord } from "../storage/index.ts";

/**
 * Looks up the previous values (`prev_kv`) for watch events, and counts their size per revision. One revision can
 * delete more data than fits in memory, so the caller must check `isOverLimit` before it looks up more.
 */
export class PreviousValues implements PreviousSource {
  /** Previous values that were loaded from disk. If set, lookups use them instead of the store. */
  view: EngineView | undefined = undefined;
  /** The previous value (`prev_kv`) for the next event, if the caller already has it. Setting it saves a lookup. */
  known: VersionedRecord | undefined = undefined;
  readonly #source: PreviousSource;
  readonly #pinnedRevision: number | undefined;
  readonly #bytesMax: number;
  /** The revision at which previous values (`prev_kv`) for watch events were last looked up. */
  #revision = 0;
  #bytes = 0;

  /** If `pinnedRevision` is given, values back to that revision are available even after a later compaction. */
  constructor(source: PreviousSource, bytesMax: number, pinnedRevision?: number) {
    this.#pinnedRevision = pinnedRevision;
    this.#source = source;
    this.#bytesMax = bytesMax;
  }

  get compactRevision(): number {
    const { compactRevision } = this.#source;
    return Math.min(compactRevision, this.#pinnedRevision ?? compactRevision);
  }

  /** Returns whether the previous values looked up for the revision of `record` exceed their size limit. */
  isOverLimit(record: VersionedRecord): boolean {
    return record.modRevision - 1 === this.#revision && this.#bytes > this.#bytesMax;
  }

  at(key: ByteString, revision: number): VersionedRecord | undefined {
    if (revision !== this.#revision) {
      this.#revision = revision;
      this.#bytes = 0;
    }
    const record = this.known ?? (this.view ?? this.#source).at(key, revision);
    if (record !== undefined) this.#bytes += record.key.length + record.value.length;
    return record;
  }
}
