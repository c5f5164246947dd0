/** Limits how much of a budget each user can hold or wait for, so that one user's backlog does not delay the others. */

import { ByteSemaphore } from "../../util/byte-semaphore.ts";

export class UserShares {
  readonly #shareBytes: number;
  readonly #shares = new Map<string, { readonly semaphore: ByteSemaphore; callCount: number }>();

  constructor(shareBytes: number) {
    this.#shareBytes = shareBytes;
  }

  /** Calls `work` with the user's semaphore, which exists only while the user has calls in flight. */
  async withShareOf<T>(user: string, work: (share: ByteSemaphore) => Promise<T>): Promise<T> {
    const share = this.#shares.get(user) ?? { semaphore: new ByteSemaphore(this.#shareBytes), callCount: 0 };
    this.#shares.set(user, share);
    share.callCount++;
    try {
      return await work(share.semaphore);
    } finally {
      if (--share.callCount === 0) this.#shares.delete(user);
    }
  }
}
