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
   * Creates a source of chunks from the previous snapshot file, which `open` opens.
   * @param headChunks - Number of chunks that precede the records in the previous snapshot.
   */
  constructor(open: () => Promise<{ readonly chunks: AsyncIterable<Uint8Array> }>, headChunks: number) {
    this.#open = open;
    this.#headChunks = headChunks;
  }

  /**
   * Yields the chunks of the new snapshot, and inserts the previous snapshot's record chunks after the first
   * `headChunks` of them.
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
