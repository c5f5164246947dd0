/** Remembers which key-value pairs `follow()` or `mirror()` has delivered, as hashes instead of values. */

import { createHash } from "node:crypto";
import { type ByteString, EMPTY } from "../../lib/bytes.ts";
import { KeyValue } from "../kv/key-value.ts";

/** Length of the digest of one key-value pair, in bytes. */
const digestBytes = 16;

/**
 * A digest for each key of a range. A digest covers the value as well as the metadata, because a restored
 * store can use a revision again for a different value.
 */
export class Digests {
  readonly #byKey = new Map<ByteString, string>();

  get size(): number {
    return this.#byKey.size;
  }

  keys(): Iterable<ByteString> {
    return this.#byKey.keys();
  }

  /** Returns true if exactly this key-value pair is recorded. */
  has(kv: KeyValue): boolean {
    return this.#byKey.get(kv.message.key) === digestOf(kv);
  }

  /** Records a key-value pair. Returns true if it differs from the one that was recorded for its key. */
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
