import { createDeferred, type Deferred } from "../../../lib/async/deferred.ts";

/** A snapshot on its way in, for as long as it is needed. */
export class IncomingSnapshot {
  /** Of the leader that sends it. */
  readonly term: number;
  readonly #isNeeded: () => boolean;
  readonly #ended = createDeferred<void>();
  /** The chunk that is waited for. */
  #next: Deferred<IteratorResult<Uint8Array>> | undefined;
  #isReplaced = false;

  constructor(term: number, isNeeded: () => boolean) {
    this.term = term;
    this.#isNeeded = isNeeded;
  }

  /**
   * Another leader may send what this one no longer had in its log, and the member catch up by that. Or it has a snapshot too:
   * raft would throw this one away at its end.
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
      // Not waited for: it ends behind a chunk that may never come.
      iterator.return?.().catch(() => undefined);
    }
  }

  /** Resolves when it has ended, at once where it only waits for its sender. */
  cancel(): Promise<void> {
    this.#isReplaced = true;
    this.#next?.reject(notNeeded());
    return this.#ended.promise;
  }

  /** Nothing of it is being written any more. */
  end(): void {
    this.#ended.resolve();
  }
}

function notNeeded(): Error {
  return new Error("the member has caught up by the log, or has another leader");
}
