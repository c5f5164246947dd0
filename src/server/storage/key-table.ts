/**
 * The index with which the in-memory storage engine looks up a single key. Range reads use a separate, sorted
 * index.
 */

import type { ByteString } from "../../lib/bytes.ts";
import type { KeyHistory } from "./key-history.ts";

const SHARD_COUNT = 256;

/**
 * A hash table that maps each key to its revision history. It is split into many small Maps, because a single
 * Map blocks the event loop while it rehashes (about 200 ms at a million keys). A single Map is also limited
 * to 16.7 million entries.
 */
export class KeyTable {
  readonly #shards: Map<ByteString, KeyHistory>[] = Array.from({ length: SHARD_COUNT }, () => new Map());

  get(key: ByteString): KeyHistory | undefined {
    return this.#shardOf(key).get(key);
  }

  set(key: ByteString, history: KeyHistory): void {
    this.#shardOf(key).set(key, history);
  }

  delete(key: ByteString): void {
    this.#shardOf(key).delete(key);
  }

  /**
   * Returns the Map that holds `key`, out of the many small Maps that make up this table. Only the key's
   * length and last four bytes are hashed, because similar keys usually differ at the end.
   */
  #shardOf(key: ByteString): Map<ByteString, KeyHistory> {
    const last = key.length - 1;
    // For a short key, charCodeAt returns NaN, which the integer operations treat as 0.
    const mixed =
      Math.imul(key.charCodeAt(last), 31) ^
      Math.imul(key.charCodeAt(last - 1), 131) ^
      Math.imul(key.charCodeAt(last - 2), 977) ^
      Math.imul(key.charCodeAt(last - 3), 3_571) ^
      key.length;
    return this.#shards[(mixed ^ (mixed >>> 8)) & (SHARD_COUNT - 1)] as Map<ByteString, KeyHistory>;
  }
}
