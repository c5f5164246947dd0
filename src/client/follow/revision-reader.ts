/** Lets all mirrors of a client share the linearizable reads with which they check that they are current. */

import { closedError, MetaStoreError } from "../errors.ts";
import { onAbort } from "../transport/abort.ts";

/** Returns the store's revision from a linearizable read of a key that the caller may read. */
export type ReadRevision = (signal: AbortSignal) => Promise<number>;

interface Waiter {
  readonly read: ReadRevision;
  readonly result: PromiseWithResolvers<number>;
}

/**
 * Makes one read at a time on behalf of all callers that are waiting. A caller never joins a read that has already
 * been sent, because that read may miss a write that completed before the call.
 */
export class RevisionReader {
  readonly #queued = new Set<Waiter>();
  /** The read in flight, and the callers that still wait for it. */
  #current: { readonly waiters: Set<Waiter>; readonly abandoned: AbortController } | undefined;

  /** Returns the store's revision at some time after the call. Rejects as soon as `signal` is aborted. */
  async revision(read: ReadRevision, signal: AbortSignal): Promise<number> {
    if (signal.aborted) throw closedError();
    const waiter = { read, result: Promise.withResolvers<number>() };
    const stopListening = onAbort(signal, () => {
      waiter.result.reject(closedError());
      this.#queued.delete(waiter);
      if (this.#current?.waiters.delete(waiter) && this.#current.waiters.size === 0)
        this.#current.abandoned.abort();
    });
    this.#queued.add(waiter);
    if (this.#current === undefined) void this.#serve();
    return waiter.result.promise.finally(stopListening);
  }

  async #serve(): Promise<void> {
    while (this.#queued.size > 0) {
      const [first] = this.#queued;
      const waiters = new Set(this.#queued);
      this.#queued.clear();
      this.#current = { waiters, abandoned: new AbortController() };
      try {
        const revision = await first!.read(this.#current.abandoned.signal);
        for (const { result } of waiters) result.resolve(revision);
      } catch (error) {
        // The user may still read the keys of the other callers.
        const isOwn = error instanceof MetaStoreError && error.etcdCode === "permissionDenied";
        for (const waiter of waiters) {
          if (isOwn && waiter !== first) this.#queued.add(waiter);
          else waiter.result.reject(error as Error);
        }
      }
    }
    this.#current = undefined;
  }
}
