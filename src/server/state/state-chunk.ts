/** Splits a snapshot of the state machine into chunks, each a `StateChunk` message of `proto/metastore.proto`. */

import { encodeStateChunk, type StateMeta } from "../../codec/index.ts";
import type { LeaseRecord, LeaseView } from "../lease/index.ts";
import { labelBytesOf, type VersionedRecord } from "../storage/index.ts";

export { decodeStateChunk, encodeStateChunk, type StateChunk, type StateMeta } from "../../codec/index.ts";

const CHUNK_BYTES = 262_144;
const LEASES_PER_CHUNK = 5_000;
/** Approximate size of a record in a snapshot chunk, in bytes, excluding its key, its value and the texts of its stamp. */
const RECORD_BYTES = 40;

/** Encodes a state machine snapshot as chunks: first metadata, then leases, then key-value records. */
export class ChunkWriter {
  #head: { readonly meta: StateMeta; readonly leases: Iterable<LeaseRecord> } | undefined;
  #records: VersionedRecord[] = [];
  #recordsBytes = 0;

  /** Number of snapshot chunks (metadata and leases) that precede the key-value records. */
  readonly headChunks: number;

  constructor(meta: StateMeta, { leases, count }: LeaseView) {
    this.#head = { meta, leases };
    this.headChunks = 1 + Math.ceil(count / LEASES_PER_CHUNK);
  }

  /** Adds key-value records to the snapshot and yields the chunks that are now complete. */
  *add(records: readonly VersionedRecord[]): Generator<Buffer> {
    yield* this.#takeHead();
    for (const record of records) {
      this.#records.push(record);
      const { key, value, stamp } = record;
      this.#recordsBytes += key.length + value.length + RECORD_BYTES;
      if (stamp !== undefined) this.#recordsBytes += stamp.author.length + labelBytesOf(stamp);
      if (this.#recordsBytes >= CHUNK_BYTES) yield this.#encode();
    }
  }

  /** Yields the snapshot's remaining chunks. Call this after the last record. */
  *finish(): Generator<Buffer> {
    yield* this.#takeHead();
    if (this.#records.length > 0) yield this.#encode();
  }

  *#takeHead(): Generator<Buffer> {
    if (this.#head === undefined) return;
    const { meta, leases } = this.#head;
    this.#head = undefined;
    yield encodeStateChunk({ meta, leases: [], records: [] });
    let batch: LeaseRecord[] = [];
    for (const lease of leases) {
      batch.push(lease);
      if (batch.length < LEASES_PER_CHUNK) continue;
      yield encodeStateChunk({ meta: undefined, leases: batch, records: [] });
      batch = [];
    }
    if (batch.length > 0) yield encodeStateChunk({ meta: undefined, leases: batch, records: [] });
  }

  #encode(): Buffer {
    const records = this.#records;
    this.#records = [];
    this.#recordsBytes = 0;
    return encodeStateChunk({ meta: undefined, leases: [], records });
  }
}
