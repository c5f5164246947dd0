import type { ByteString } from "../../../lib/bytes.ts";
import type { VersionedRecord } from "../engine.ts";

/** Approximate memory use of a record in addition to its key and value, in bytes. */
const OVERHEAD_BYTES = 256;

/**
 * A size-limited cache of the newest records of recently used keys.
 *
 * It approximates LRU with two generations. Used records go into the young generation. When that reaches half
 * the size limit, the old generation is dropped and the young one becomes old. Evicting entries one by one
 * from the front of a Map would be slow, because each eviction iterates over the slots of the entries deleted
 * before it.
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
