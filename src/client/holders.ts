/**
 * Tracks the application's work under locks and leases, so that a graceful close releases them only after that
 * work has stopped.
 */

import { AsyncLocalStorage } from "node:async_hooks";

/** The holders of one client: running callbacks, and locks or leases that the application has yet to release. */
export class Holders {
  readonly #holders = new Set<object>();
  /** The callbacks, as members of `#holders`, that have started the code which is running now. */
  readonly #callers = new AsyncLocalStorage<readonly { readonly name: string | undefined }[]>();
  readonly #whenNone: (() => void)[] = [];

  /** True if the calling code was started by a callback that has not returned yet. */
  get isInCallback(): boolean {
    return this.#callers.getStore()?.some((holder) => this.#holders.has(holder)) ?? false;
  }

  /** Returns whether one of those callbacks holds the lock or the leadership with this full name. */
  isInCallbackOf(name: string): boolean {
    return this.#callers.getStore()?.some((each) => each.name === name && this.#holders.has(each)) ?? false;
  }

  /** Adds a holder, and returns a function that removes it. */
  add(holder: object = {}): () => void {
    this.#holders.add(holder);
    return () => {
      if (this.#holders.delete(holder) && this.#holders.size === 0) this.clear();
    };
  }

  /** Runs the callback of `withLock()` or `election.run()`, which is a holder until it has returned. */
  async runCallback<T>(callback: () => T | Promise<T>, name?: string): Promise<T> {
    const holder = { name };
    const remove = this.add(holder);
    const outer = this.#callers.getStore()?.filter((each) => this.#holders.has(each)) ?? [];
    try {
      return await this.#callers.run([...outer, holder], callback);
    } finally {
      remove();
    }
  }

  /** Calls `listener` as soon as there is no holder, which may be immediately. */
  whenNone(listener: () => void): void {
    if (this.#holders.size === 0) listener();
    else this.#whenNone.push(listener);
  }

  /** Stops waiting for the holders. */
  clear(): void {
    this.#holders.clear();
    for (const listener of this.#whenNone.splice(0)) listener();
  }
}
