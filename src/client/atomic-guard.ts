/**
 * Enforces the one rule of `atomic()`: its function reads and writes only through `tx`. A call through the client would
 * see another snapshot, or write immediately, and would lose updates only under contention. Rejecting the call makes
 * the mistake fail in the first test.
 */

import { AsyncLocalStorage } from "node:async_hooks";

/** The methods of `tx` that replace the operations of the client and of its low-level API. */
const replacements: Readonly<Record<string, readonly string[]>> = {
  get: ["get"],
  list: ["list"],
  put: ["put"],
  create: ["get", "put"],
  update: ["update"],
  delete: ["delete"],
  txn: ["get", "put"],
  "KV/Range": ["get", "list"],
  "KV/Put": ["put"],
  "KV/DeleteRange": ["delete"],
  "KV/Txn": ["get", "put"],
};

/** Knows which code was started by a running function of `atomic()`. Each client has one. */
export class AtomicGuard {
  readonly #currentAttempt = new AsyncLocalStorage<object | undefined>();
  /** A timer or a listener keeps its attempt for ever, so only the attempts in this set count. */
  readonly #runningAttempts = new Set<object | undefined>();

  /** Runs the function of one attempt. Its calls through the client are rejected until the result has settled. */
  async during<T>(work: () => Promise<T>): Promise<T> {
    const attempt = {};
    this.#runningAttempts.add(attempt);
    try {
      return await this.#currentAttempt.run(attempt, work);
    } finally {
      this.#runningAttempts.delete(attempt);
    }
  }

  /** Runs `work` as code that belongs to no attempt. So do the sockets, timers and promises that it creates. */
  outside<T>(work: () => T): T {
    return this.#isInside ? this.#currentAttempt.run(undefined, work) : work();
  }

  /**
   * Throws a TypeError if the calling code belongs to a running attempt.
   *
   * @param operation - The name of the method, such as `"get"` or `"lock.put"`, or the path of an RPC.
   * @param isOfView - Whether the method is that of a view.
   */
  assertOutside(operation: string, isOfView = false): void {
    if (!this.#isInside) return;
    const name = operation.replace(/^\/\w+\./, "");
    throw new TypeError(
      `${name}: a call through the client is not part of the transaction, so it is not allowed inside atomic(); ${adviceFor(name, isOfView)}`,
    );
  }

  get #isInside(): boolean {
    return this.#runningAttempts.size > 0 && this.#runningAttempts.has(this.#currentAttempt.getStore());
  }
}

function adviceFor(operation: string, isOfView: boolean): string {
  const wayOut =
    "wrap the call, and any loop over its result, in tx.outside(() => ...) if it is meant to be independent";
  const method = operation.replace(/^(lock|leadership)\./, "");
  if (method === "atomic") return `pass tx to the inner function, or ${wayOut}`;
  const owner = isOfView ? "tx.view(view)" : "tx";
  const calls = replacements[method]?.map((each) => `${owner}.${each}()`).join(" and ");
  if (calls === undefined) return `move it out of the function, or ${wayOut}`;
  return `use ${calls}${method === operation ? "" : " inside lock.atomic()"}, or ${wayOut}`;
}
