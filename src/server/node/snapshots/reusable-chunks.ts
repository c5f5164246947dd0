/**
 * An optimization for taking local snapshots (snapshotter.ts). Key versions that are already in the previous
 * snapshot file do not have to be serialized again.
 */

import type { MaybeAsyncIterable } from "../../../lib/async/maybe-promise.ts";

/**
 * Copies the record chunks of the previous snapshot file into the next snapshot, which is cheaper than
 * encoding them again. An instance can be used once.
 */
export class ReusableChunks {
  /** The error from reading the previous snapshot, if any. */
  failure: unknown;
  readonly #open: () => Promise<{ readonly chunks: AsyncIterable<Uint8Array> }>;
  readonly #headChunks: number;

  /**
   * Prepares to copy the key-value chunks of the previous snapshot file.
   * @param open - Opens that file.
   * @param headChunks - Number of chunks (metadata and leases) that precede the key-value records in it.
   */
  constructor(open: () => Promise<{ readonly chunks: AsyncIterable<Uint8Array> }>, headChunks: number) {
    this.#open = open;
    this.#headChunks = headChunks;
  }

  /**
   * Yields a complete new snapshot: the first `headChunks` of `chunks` (metadata and leases), then the
   * key-value chunks copied from the previous snapshot, then the rest of `chunks`.
   */
  async *continuedBy(chunks: MaybeAsyncIterable<Uint8Array>, headChunks: number): AsyncGenerator<Uint8Array> {
    let passed = 0;
    for await (const chunk of chunks) {
      if (passed++ === headChunks) yield* this.#read();
      yield chunk;
    }
    if (passed === headChunks) yield* this.#read();
  }

  async *#read(): AsyncGenerator<Uint8Array> {
    let passed = 0;
    try {
      const { chunks } = await this.#open();
      for await (const chunk of chunks) if (passed++ >= this.#headChunks) yield chunk;
    } catch (error) {
      this.failure = error;
      throw error;
    }
  }
}
