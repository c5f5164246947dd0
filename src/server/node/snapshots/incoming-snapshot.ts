/**
 * Lets a follower abandon the download of the leader's snapshot partway through. snapshot-transfer.ts creates
 * one instance for each download.
 */

/**
 * A snapshot that this member is downloading from the leader. The download stops if the member no longer
 * needs the snapshot.
 */
export class IncomingSnapshot {
  /** The term of the leader that sends the snapshot. */
  readonly term: number;
  readonly #isNeeded: () => boolean;
  readonly #ended = Promise.withResolvers<void>();
  /**
   * Settles when the next chunk of the snapshot arrives from the leader. Cancelling the download rejects it.
   */
  #next: PromiseWithResolvers<IteratorResult<Uint8Array>> | undefined;
  #isReplaced = false;

  constructor(term: number, isNeeded: () => boolean) {
    this.term = term;
    this.#isNeeded = isNeeded;
  }

  /**
   * Yields the chunks of an incoming snapshot. Throws if the download is cancelled, or if a chunk arrives
   * when the snapshot is no longer needed. For example, a new leader may have caught this member up from its
   * log in the meantime.
   */
  async *chunks(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void, undefined> {
    const iterator = chunks[Symbol.asyncIterator]();
    try {
      while (!this.#isReplaced) {
        const next = Promise.withResolvers<IteratorResult<Uint8Array>>();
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
   * Aborts the download of the snapshot without waiting for the leader's next chunk. Resolves once this
   * member has stopped writing the snapshot to disk.
   */
  cancel(): Promise<void> {
    this.#isReplaced = true;
    this.#next?.reject(notNeeded());
    return this.#ended.promise;
  }

  /**
   * Signals that this member is no longer writing the downloaded snapshot to disk, because the download has
   * completed, has failed or was aborted.
   */
  end(): void {
    this.#ended.resolve();
  }
}

function notNeeded(): Error {
  return new Error("snapshot is no longer needed: the member has caught up from the log or has a new leader");
}
