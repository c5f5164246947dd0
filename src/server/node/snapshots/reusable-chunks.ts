/**
 * Speeds up writing a Raft snapshot (snapshotter.ts) by copying key-value data from the previous snapshot
 * file instead of serializing it again.
 */

import type { MaybeAsyncIterable } from "../../util/maybe-promise.ts";

/**
 * Copies the already encoded key-value data from the previous snapshot file into the next snapshot, which is
 * cheaper than encoding it again. Create one instance for each new snapshot.
 */
export class ReusableChunks {
  /** The error from reading the previous snapshot, if any. */
  failure: unknown;
  readonly #open: () => Promise<{ readonly chunks: AsyncIterable<Uint8Array> }>;
  readonly #headChunks: number;

  /**
   * Prepares to copy the key-value data of the previous snapshot file into a new snapshot.
   * @param open - Opens the previous snapshot file as a sequence of chunks.
   * @param headChunks - Number of chunks to skip at the start of that file. They hold metadata and leases.
   */
  constructor(open: () => Promise<{ readonly chunks: AsyncIterable<Uint8Array> }>, headChunks: number) {
    this.#open = open;
    this.#headChunks = headChunks;
  }

  /**
   * Yields the chunks of a new snapshot file, reusing the key-value data of the previous snapshot.
   * @param chunks - The newly encoded chunks: metadata and leases, followed by new key-value data.
   * @param headChunks - Number of metadata and lease chunks. The reused data is inserted after them.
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
