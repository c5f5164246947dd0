/** A queue of waiting calls in which cancelled calls cannot pile up. */

/** Number of entries below which the list is not searched for cancelled calls. */
const PURGE_LENGTH_MIN = 16;

export interface Cancellable {
  readonly isCancelled: boolean;
}

export interface Waiter {
  readonly call: Cancellable;
  /** Ends the wait. `isGranted` is false if the call was cancelled. */
  resume(isGranted: boolean): void;
}

/**
 * Keeps waiters in order of arrival. Whenever the list has doubled, the cancelled waiters are resumed and removed, so
 * their number stays proportional to that of the others.
 *
 * Cancellation is polled, because a listener would also cancel the call of an HTTP client that has half-closed its
 * connection and still reads.
 */
export class WaitList<T extends Waiter = Waiter> {
  #waiters: T[] = [];
  #purgeLength = PURGE_LENGTH_MIN;

  add(waiter: T): void {
    if (this.#waiters.push(waiter) >= this.#purgeLength) this.purge();
  }

  /** Resumes and removes all cancelled waiters. */
  purge(): void {
    const all = this.#waiters;
    this.#waiters = all.filter(({ call }) => !call.isCancelled);
    this.#purgeLength = Math.max(PURGE_LENGTH_MIN, 2 * this.#waiters.length);
    for (const waiter of all) if (waiter.call.isCancelled) waiter.resume(false);
  }

  /** The oldest waiter that is not cancelled, or undefined if there is none. */
  get first(): T | undefined {
    while (this.#waiters[0]?.call.isCancelled) this.#waiters.shift()?.resume(false);
    return this.#waiters[0];
  }

  /** Removes and returns the oldest waiter that is not cancelled. */
  takeFirst(): T | undefined {
    return this.first && this.#waiters.shift();
  }

  /** Removes and returns the waiter with the lowest rank that is not cancelled. Among equals, the newest is taken. */
  takeLowest(rankOf: (waiter: T) => number): T | undefined {
    this.purge();
    let lowest = { index: 0, rank: Number.POSITIVE_INFINITY };
    for (const [index, waiter] of this.#waiters.entries()) {
      const rank = rankOf(waiter);
      if (rank <= lowest.rank) lowest = { index, rank };
    }
    return this.#waiters.splice(lowest.index, 1)[0];
  }
}
