/**
 * The memory engine's hash table, which finds the history of a key.
 *
 * It hashes the keys itself, and uses the hashes as the keys of its Maps. V8 interns every string that is a key of a Map
 * or Set: it adds the string to one table for the whole process, which each full garbage collection scans without yielding.
 * With millions of keys, that scan would pause the member for hundreds of milliseconds.
 */

import type { ByteString } from "../../lib/bytes.ts";
import { SortedMap } from "../util/sorted-map.ts";
import type { KeyHistory } from "./key-history.ts";

/** Number of Maps. A single one would block the event loop while it grows, for about 200 ms at a million keys. */
const SHARD_COUNT = 256;
/** Maximum size of one Map. Only keys that were chosen for their hashes can reach it. */
const SHARD_KEYS_MAX = 1 << 19;
/** Number of bytes at the end of a key that are hashed. Similar keys usually differ there, and a limit keeps lookups fast. */
const HASHED_BYTES_MAX = 256;
const FNV_PRIME = 0x0100_0193;

type Shard = Map<number, KeyHistory>;

export class KeyTable {
  readonly #shards: Shard[] = Array.from({ length: SHARD_COUNT }, () => new Map());
  /** The keys whose hash was taken by another key, or whose shard was full. */
  readonly #overflow = new SortedMap<KeyHistory>();
  readonly #shardKeysMax: number;

  /** Only tests pass an argument. */
  constructor(shardKeysMax = SHARD_KEYS_MAX) {
    this.#shardKeysMax = shardKeysMax;
  }

  get(key: ByteString): KeyHistory | undefined {
    const hash = hashOf(key);
    const history = this.#shardOf(hash).get(hash);
    return history?.latest.key === key ? history : this.#overflow.get(key);
  }

  /** Adds a history under its key, in place of any other history of that key. */
  add(history: KeyHistory): void {
    const { key } = history.latest;
    const hash = hashOf(key);
    const shard = this.#shardOf(hash);
    const occupant = shard.get(hash);
    const fitsInShard =
      occupant === undefined ? shard.size < this.#shardKeysMax : occupant.latest.key === key;
    if (fitsInShard) shard.set(hash, history);
    else this.#overflow.set(key, history);
  }

  delete(key: ByteString): void {
    const hash = hashOf(key);
    const shard = this.#shardOf(hash);
    if (shard.get(hash)?.latest.key === key) shard.delete(hash);
    // A key is in both places if it was added again after its hash had become free.
    this.#overflow.delete(key);
  }

  #shardOf(hash: number): Shard {
    return this.#shards[(hash ^ (hash >>> 16)) & (SHARD_COUNT - 1)] as Shard;
  }
}

/** Returns the 32-bit FNV-1a hash of the end of a key, with the key's length as the initial value. */
function hashOf(key: ByteString): number {
  let hash = key.length;
  for (let at = Math.max(0, key.length - HASHED_BYTES_MAX); at < key.length; at++)
    hash = Math.imul(hash ^ key.charCodeAt(at), FNV_PRIME);
  return hash;
}
