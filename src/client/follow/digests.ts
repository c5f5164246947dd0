/** Remembers which key-value pairs `follow()` or `mirror()` has delivered, as hashes instead of values. */

import { createHash } from "node:crypto";
import { type ByteString, EMPTY } from "../../lib/bytes.ts";
import { KeyValue } from "../kv/key-value.ts";

/** Length of the digest of one key-value pair, in bytes. */
const digestBytes = 16;

/**
 * Stores a hash of each key's value and metadata, to detect which keys have changed without keeping their values.
 * Comparing revisions is not enough, because a store that was restored from a backup reuses revisions.
 */
export class Digests {
  readonly #byKey = new Map<ByteString, string>();

  get size(): number {
    return this.#byKey.size;
  }

  keys(): Iterable<ByteString> {
    return this.#byKey.keys();
  }

  /** Returns true if the hash stored for this key matches the given value and metadata. */
  has(kv: KeyValue): boolean {
    return this.#byKey.get(kv.message.key) === digestOf(kv);
  }

  /** Stores the hash of a key-value pair. Returns true if the key is new or its hash has changed. */
  put(kv: KeyValue): boolean {
    const digest = digestOf(kv);
    const isChanged = this.#byKey.get(kv.message.key) !== digest;
    this.#byKey.set(kv.message.key, digest);
    return isChanged;
  }

  delete(key: ByteString): void {
    this.#byKey.delete(key);
  }
}

function digestOf({ message }: KeyValue): string {
  return createHash("sha256")
    .update(`${message.createRevision} ${message.modRevision} ${message.version} ${message.lease} `)
    .update(message.value, "latin1")
    .digest()
    .toString("latin1", 0, digestBytes);
}

/** Returns the key-value pair that a watch would report for the deletion of `key` at `revision`. */
export function tombstone(key: ByteString, revision: number): KeyValue {
  return new KeyValue({ key, value: EMPTY, createRevision: 0, modRevision: revision, version: 0, lease: 0n });
}
