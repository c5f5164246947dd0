/**
 * Flow control for log replication. It limits how much the leader sends to a follower before the follower
 * acknowledges it.
 */

import { assert } from "../../../lib/assert.ts";

/**
 * Minimum number of acknowledged append messages before the arrays that track in-flight appends are copied to
 * drop them.
 */
const DROPPED_MIN = 64;

/**
 * A sliding window of the unacknowledged appends to one peer, used for flow control. It stores each append's
 * last index and size, oldest first. The count limit is strict, but one append may exceed the byte limit.
 * Corresponds to `Inflights` in etcd-io/raft.
 */
export class Inflights {
  readonly #countMax: number;
  readonly #bytesMax: number;
  #indexes: number[] = [];
  #sizes: number[] = [];
  /** Array position of the oldest append message that the peer has not acknowledged yet. */
  #start = 0;
  #bytes = 0;

  constructor(countMax: number, bytesMax: number) {
    this.#countMax = countMax;
    this.#bytesMax = bytesMax;
  }

  get count(): number {
    return this.#indexes.length - this.#start;
  }

  get isFull(): boolean {
    return this.count >= this.#countMax || this.#bytes >= this.#bytesMax;
  }

  /** Records a sent append whose last entry is `index`. Indexes must be added in ascending order. */
  add(index: number, bytes: number): void {
    assert(
      !this.isFull,
      "cannot send another append message: the peer's limit on in-flight appends has been reached",
    );
    this.#indexes.push(index);
    this.#sizes.push(bytes);
    this.#bytes += bytes;
  }

  /**
   * Stops tracking the append messages that the peer has acknowledged: those whose last entry is at or before
   * `index`.
   */
  freeThrough(index: number): void {
    while (this.#start < this.#indexes.length && this.#indexes[this.#start]! <= index) {
      this.#bytes -= this.#sizes[this.#start]!;
      this.#start++;
    }
    if (this.#start === this.#indexes.length) {
      this.clear();
    } else if (this.#start >= DROPPED_MIN && this.#start * 2 >= this.#indexes.length) {
      this.#indexes = this.#indexes.slice(this.#start);
      this.#sizes = this.#sizes.slice(this.#start);
      this.#start = 0;
    }
  }

  clear(): void {
    this.#indexes.length = 0;
    this.#sizes.length = 0;
    this.#start = 0;
    this.#bytes = 0;
  }
}
