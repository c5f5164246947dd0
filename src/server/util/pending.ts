/** Delivers the result of a request to one listener at a lower cost than a promise, with which a put takes 5 % more CPU time. */

import { assert } from "../../lib/assert.ts";
import { type ConnectionBoundary, currentBoundary } from "../../lib/exceptions/connection-boundary.ts";

/**
 * Receives the result of an asynchronous operation. Either `onValue` or `onError` is called, exactly once.
 */
export interface PendingListener<T> {
  onValue(value: T): void;
  onError(error: Error): void;
}

/**
 * A lightweight promise with a single listener, used on the request path to avoid allocating several promises
 * per request.
 *
 * The listener is called synchronously from `resolve()` or `reject()`, whereas a promise would call it in a
 * later microtask. It runs inside the boundary of the connection that registered it, so its exceptions do not
 * reach the applier. A `Pending` can also be awaited.
 */
export class Pending<T> implements PromiseLike<T> {
  #listener: PendingListener<T> | undefined = undefined;
  #boundary: ConnectionBoundary | undefined = undefined;
  #convert: ((value: never) => T) | undefined = undefined;
  #value: T | undefined = undefined;
  #error: Error | undefined = undefined;
  #isSettled = false;

  /**
   * Registers a function that converts the result before it is delivered. If `convert` throws, the operation fails with
   * that error. To avoid an allocation, this returns the same object with a new result type.
   *
   * Call this at most once, before registering a listener, and use only the returned value afterwards.
   */
  map<U>(convert: (value: T) => U): Pending<U> {
    const mapped = this as unknown as Pending<U>;
    mapped.#convert = convert as (value: never) => U;
    if (this.#isSettled && this.#error === undefined) mapped.#accept(this.#value);
    return mapped;
  }

  /**
   * Registers the listener that receives the result. There can be only one, and calling `then()` or
   * `promise()` also counts as registering it.
   */
  listen(listener: PendingListener<T>): void {
    assert(
      this.#listener === undefined,
      "listen() was called twice on the same pending result, which supports only one listener",
    );
    this.#listener = listener;
    this.#boundary = currentBoundary();
    if (this.#isSettled) this.#notify();
  }

  /**
   * Completes the pending operation with a value and notifies its listener. Does nothing if the operation has
   * already completed or failed.
   */
  resolve(value: unknown): void {
    if (this.#isSettled) return;
    this.#isSettled = true;
    this.#accept(value);
    if (this.#listener !== undefined) this.#notify();
  }

  reject(error: Error): void {
    if (this.#isSettled) return;
    this.#isSettled = true;
    this.#error = error;
    if (this.#listener !== undefined) this.#notify();
  }

  promise(): Promise<T> {
    return new Promise((resolve, reject) => this.listen({ onValue: resolve, onError: reject }));
  }

  then<R = T, S = never>(
    onValue?: ((value: T) => R | PromiseLike<R>) | null,
    onError?: ((error: unknown) => S | PromiseLike<S>) | null,
  ): Promise<R | S> {
    return this.promise().then(onValue, onError);
  }

  #accept(value: unknown): void {
    try {
      this.#value = this.#convert === undefined ? (value as T) : this.#convert(value as never);
    } catch (error) {
      this.#error = error instanceof Error ? error : new Error(String(error));
    }
  }

  #notify(): void {
    if (this.#boundary === undefined) Pending.#callListener(this);
    else this.#boundary.run(Pending.#callListener<T>, this);
  }

  static #callListener<T>(pending: Pending<T>): void {
    if (pending.#error === undefined) pending.#listener?.onValue(pending.#value as T);
    else pending.#listener?.onError(pending.#error);
  }
}
