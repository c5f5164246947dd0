/** A map from keys to small values that has bounded memory. It forgets the keys that have not been set for the longest time. */

import type { ByteString } from "../../lib/bytes.ts";

/** Memory for each of the two generations, which is enough for about 20,000 keys. */
const GENERATION_BYTES = 4 * 1024 * 1024;
const ENTRY_BYTES = 160;

export class RecentKeys<Value> {
  #young = new Map<ByteString, Value>();
  #old = new Map<ByteString, Value>();
  #youngBytes = 0;

  /** True if further keys will displace others. */
  get isFull(): boolean {
    return this.#old.size > 0;
  }

  get(key: ByteString): Value | undefined {
    return this.#young.get(key) ?? this.#old.get(key);
  }

  set(key: ByteString, value: Value): void {
    const { size } = this.#young;
    if (this.#young.set(key, value).size > size) this.#youngBytes += ENTRY_BYTES + key.length;
    if (this.#youngBytes < GENERATION_BYTES) return;
    this.#old = this.#young;
    this.#young = new Map();
    this.#youngBytes = 0;
  }
}
