/**
 * Helpers for results that are usually available synchronously. The in-memory engine returns plain values and
 * the disk engine may return promises; these helpers avoid allocating a promise in the first case.
 */

/** A value, or a promise of one. */
export type MaybePromise<T> = T | Promise<T>;

/** A synchronous or asynchronous sequence of items. */
export type MaybeAsyncIterable<T> = Iterable<T> | AsyncIterable<T>;

/**
 * Passes `value` to `next` and returns the result. If `value` is a promise, waits for it first; otherwise
 * `next` runs synchronously.
 */
export function andThen<T, U>(value: MaybePromise<T>, next: (value: T) => MaybePromise<U>): MaybePromise<U> {
  return value instanceof Promise ? value.then(next) : next(value);
}

/**
 * Calls `onError` if `value` is a promise that rejects. The value or the rejection is passed on to the caller
 * unchanged.
 */
export function tapError<T>(value: MaybePromise<T>, onError: (error: unknown) => void): MaybePromise<T> {
  if (!(value instanceof Promise)) return value;
  return value.catch((error: unknown) => {
    onError(error);
    throw error;
  });
}

/**
 * Flat-maps a synchronous or asynchronous sequence with `each`, then appends the items that `finish` returns.
 * The result is synchronous if `items` is. Ending the iteration early also closes `items`.
 */
export function flatMap<T, U>(
  items: MaybeAsyncIterable<T>,
  each: (item: T) => Iterable<U>,
  finish: () => Iterable<U>,
): MaybeAsyncIterable<U> {
  return Symbol.iterator in items ? flatMapSync(items, each, finish) : flatMapAsync(items, each, finish);
}

function* flatMapSync<T, U>(
  items: Iterable<T>,
  each: (item: T) => Iterable<U>,
  finish: () => Iterable<U>,
): Generator<U> {
  for (const item of items) yield* each(item);
  yield* finish();
}

async function* flatMapAsync<T, U>(
  items: AsyncIterable<T>,
  each: (item: T) => Iterable<U>,
  finish: () => Iterable<U>,
): AsyncGenerator<U> {
  for await (const item of items) yield* each(item);
  yield* finish();
}
