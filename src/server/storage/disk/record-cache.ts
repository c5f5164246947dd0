/** The read cache of the disk (RocksDB) engine. It saves a database lookup for keys that are used often. */

import type { ByteString } from "../../../lib/bytes.ts";
import type { VersionedRecord } from "../engine.ts";

/** Approximate memory use of a record in addition to its key and value, in bytes. */
const OVERHEAD_BYTES = 256;

/**
 * A size-limited cache of the newest records of recently used keys.
 *
 * It approximates LRU with two maps, young and old. Used records go into the young map. When that map reaches
 * half the size limit, it replaces the old map and a new young map is started. Evicting single entries from
 * the front of a Map would be slow, because V8 steps over all previously deleted slots each time.
 */
export class RecordCache {
  readonly #sizeBytesMax: number;
  #young = new Map<ByteString, VersionedRecord>();
  #old = new Map<ByteString, VersionedRecord>();
  #youngSizeBytes = 0;

  constructor(sizeBytesMax: number) {
    this.#sizeBytesMax = sizeBytesMax;
  }

  get(key: ByteString): VersionedRecord | undefined {
    const young = this.#young.get(key);
    if (young !== undefined) return young;
    const old = this.#old.get(key);
    if (old !== undefined) this.#add(old);
    return old;
  }

  set(record: VersionedRecord): void {
    // Do not cache a very large record, which would evict most of the others.
    if (costOf(record) > this.#sizeBytesMax / 16) this.delete(record.key);
    else this.#add(record);
  }

  delete(key: ByteString): void {
    const young = this.#young.get(key);
    if (young !== undefined) {
      this.#young.delete(key);
      this.#youngSizeBytes -= costOf(young);
    }
    this.#old.delete(key);
  }

  #add(record: VersionedRecord): void {
    const previous = this.#young.get(record.key);
    if (previous !== undefined) this.#youngSizeBytes -= costOf(previous);
    this.#young.set(record.key, record);
    this.#youngSizeBytes += costOf(record);
    if (this.#youngSizeBytes <= this.#sizeBytesMax / 2) return;
    this.#old = this.#young;
    this.#young = new Map();
    this.#youngSizeBytes = 0;
  }
}

function costOf({ key, value }: VersionedRecord): number {
  return key.length + value.length + OVERHEAD_BYTES;
}
