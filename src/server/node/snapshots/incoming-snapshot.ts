/**
 * Lets a follower abandon the download of the leader's snapshot partway through. snapshot-transfer.ts creates
 * one instance for each download.
 */

import { createDeferred, type Deferred } from "../../../lib/async/deferred.ts";

/** A snapshot that is being received. Reading it stops as soon as the member no longer needs it. */
export class IncomingSnapshot {
  /** The term of the leader that sends the snapshot. */
  readonly term: number;
  readonly #isNeeded: () => boolean;
  readonly #ended = createDeferred<void>();
  /** The pending read of the snapshot's next chunk. */
  #next: Deferred<IteratorResult<Uint8Array>> | undefined;
  #isReplaced = false;

  constructor(term: number, isNeeded: () => boolean) {
    this.term = term;
    this.#isNeeded = isNeeded;
  }

  /**
   * Yields the chunks of an incoming snapshot, and throws once the snapshot is cancelled or no longer needed.
   * For example, a new leader may have caught this member up from its log in the meantime.
   */
  async *chunks(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void, undefined> {
    const iterator = chunks[Symbol.asyncIterator]();
    try {
      while (!this.#isReplaced) {
        const next = createDeferred<IteratorResult<Uint8Array>>();
        this.#next = next;
        iterator.next().then(next.resolve, next.reject);
        const { done, value } = await next.promise;
        if (done === true) return;
        if (!this.#isNeeded()) throw notNeeded();
        yield value;
      }
      throw notNeeded();
    } finally {
      // Do not await this, because it settles only after a chunk that may never arrive.
      iterator.return?.().catch(() => undefined);
    }
  }

  /**
   * Aborts the snapshot transfer, without waiting for the sender's next chunk. Resolves once `end` has been
   * called.
   */
  cancel(): Promise<void> {
    this.#isReplaced = true;
    this.#next?.reject(notNeeded());
    return this.#ended.promise;
  }

  /** Reports that the receiver has finished or stopped writing this snapshot to disk. */
  end(): void {
    this.#ended.resolve();
  }
}

function notNeeded(): Error {
  return new Error("snapshot is no longer needed: the member has caught up from the log or has a new leader");
}
