/** Typed views, which encode and decode the values under one key prefix. */

import { toUtf8 } from "../../lib/bytes.ts";
import { TIMER_MS_MAX } from "../../lib/clock.ts";
import { grpcCode } from "../../lib/errors.ts";
import { MetaStoreError } from "../errors.ts";
import { followValues, type Synced, type ValueChange, type ViewFollowOptions } from "../follow/follow.ts";
import { Mirror, type MirrorOptions } from "../follow/mirror.ts";
import { allKeys, type Bytes, toByteString } from "../kv/key.ts";
import { op } from "../kv/txn.ts";
import { type CallOptions, sharedDeadline, type WriteCallOptions, writeCallOptionKinds } from "../options.ts";
import type { Scope } from "../scope.ts";
import { abortWith, onAbort, pause } from "../transport/abort.ts";
import { conflictBackoffMs } from "../transport/backoff.ts";
import { checkArgument, checkOptions, kinds } from "../validate.ts";
import {
  type Codec,
  decodeEntry,
  type Entry,
  type InvalidValueOptions,
  invalidValueOptionKinds,
} from "./codec.ts";
import { checkAt } from "./commit-times.ts";
import { encodeInput, encodeUpdate } from "./conversion.ts";
import { ConflictError } from "./errors.ts";
import { type AsyncList, type ListOptions, listOptionKinds, readPages, toAsyncList } from "./list.ts";
import { type GetOptions, getOptionKinds, readKey } from "./read.ts";
import {
  type ConditionOptions,
  type CreateOptions,
  checkWriteOptions,
  commitIf,
  type Deleted,
  deleteKeys,
  type WriteOptions,
  type Written,
  writeKey,
} from "./write.ts";

/**
 * Options of {@link View.update}. `timeoutMs` covers all attempts together, including the time spent in the
 * function.
 *
 * @typeParam Input - The type of the values that are written.
 */
export interface UpdateOptions<Input> extends WriteCallOptions {
  /**
   * The value to start from if the key does not exist. It must be valid, like a value for {@link View.put}.
   *
   * @defaultValue The update fails if the key does not exist
   */
  readonly initial?: Input;
}

/** Options of {@link View.get}. */
export interface ViewGetOptions extends GetOptions, InvalidValueOptions {}

/** Options of {@link View.list}. A key that is passed to `onInvalid` counts towards `limit`. */
export interface ViewListOptions extends Omit<ListOptions, "keysOnly">, InvalidValueOptions {}

/**
 * The keys under one prefix, with values of one type. Create it with {@link Namespace.view}.
 *
 * Keys are given and returned without the prefix. Every method that reads or writes a value fails with an
 * {@link InvalidValueError} if the codec rejects the value, unless a read is given
 * {@link InvalidValueOptions.onInvalid | onInvalid}. The methods otherwise fail like the methods of {@link Namespace} with
 * the same names.
 *
 * To use a view in a transaction, pass it to {@link Transaction.view}.
 *
 * @typeParam T - The type of the values that are read.
 * @typeParam Input - The type of the values that are written. With a schema, this is its input type, in
 *   which fields with defaults are optional.
 */
export class View<T, Input = T> {
  readonly #scope: Scope;
  readonly #codec: Codec<T, Input>;

  /** @internal Creates a typed view of the keys under one prefix, whose values `codec` encodes and decodes. */
  constructor(scope: Scope, codec: Codec<T, Input>) {
    this.#scope = scope;
    this.#codec = codec;
  }

  /** @internal The prefix and the codec, for transactions. */
  get parts(): { readonly scope: Scope; readonly codec: Codec<T, Input> } {
    return { scope: this.#scope, codec: this.#codec };
  }

  /**
   * Reads and decodes one key.
   *
   * @param key - The key, without the view's prefix.
   * @param options - The revision and consistency of the read, the handling of an invalid value, timeout and cancellation.
   * @returns The value and its revision, or undefined if the key does not exist.
   */
  async get(key: Bytes, options: ViewGetOptions = {}): Promise<Entry<T> | undefined> {
    checkOptions("get", options, { ...getOptionKinds, ...invalidValueOptionKinds });
    const { onInvalid, ...getOptions } = options;
    const kv = await readKey(this.#scope, key, getOptions);
    return kv && decodeEntry(this.#scope, this.#codec, "get", kv, onInvalid);
  }

  /**
   * Encodes and stores a value, creating the key or replacing its value.
   *
   * The value is the schema's input, whereas reads return its output. To change a stored value, use
   * {@link View.update | update}.
   *
   * @param key - The key, without the view's prefix.
   * @param value - The value, before any defaults and conversions of a schema.
   * @param options - The TTL, the expected revision, timeout and cancellation.
   * @returns The revision of the write.
   * @throws {@link ConflictError} if the key does not have the revision `ifRevision`.
   * @throws {@link InvalidValueError} if the value is invalid, has a field that the schema drops, or would differ on
   *   each read.
   */
  put(key: Bytes, value: Input, options: WriteOptions = {}): Promise<Written> {
    return this.#write("put", key, value, options);
  }

  /**
   * Encodes and stores a value if the key does not exist.
   *
   * @param key - The key, without the view's prefix.
   * @param value - The value, before any defaults and conversions of a schema.
   * @param options - The TTL, timeout and cancellation.
   * @returns The revision of the write.
   * @throws {@link ExistsError} if the key exists.
   */
  create(key: Bytes, value: Input, options: CreateOptions = {}): Promise<Written> {
    return this.#write("create", key, value, options);
  }

  /**
   * Replaces a value with the result of a function, without overwriting concurrent changes. If another client
   * changes the key first, the function is called again with the newer value. The key keeps its lease.
   *
   * The function receives the value as it is stored, which is the schema's input, and returns the new input. Spread
   * the stored value into the result to keep the fields that the schema does not know. The second argument is the
   * value as reads return it, with the schema's defaults.
   *
   * @param key - The key, without the view's prefix.
   * @param change - Computes the new value. It can run several times, so it should have no side effects.
   * @param options - The value to start from if the key does not exist, timeout and cancellation.
   * @returns The new value and its revision.
   * @throws {@link NotFoundError} if the key does not exist and `initial` is not given.
   * @throws {@link InvalidValueError} if the stored value is invalid, or if {@link View.put | put} would reject the
   *   result. Dropped fields that are already stored are accepted.
   * @throws {@link ConflictError} if the key still changes concurrently when the timeout is about to expire.
   * @throws {@link OutcomeUnknownError} if the write may have been applied. Such a write is never retried.
   *
   * @example
   * ```ts
   * import { z } from "zod";
   *
   * const counters = client.view("counters/", json(z.number()));
   * const { value } = await counters.update("visits", (count) => count + 1, { initial: 0 });
   * console.log(value); // => 1
   * ```
   */
  async update(
    key: Bytes,
    change: (stored: Input, decoded: T) => Input | Promise<Input>,
    options: UpdateOptions<Input> = {},
  ): Promise<Entry<T>> {
    this.#scope.checkKey("update", key);
    checkArgument("update", "the second argument", change, kinds.callback);
    checkOptions("update", options, { ...writeCallOptionKinds, initial: kinds.any });
    const scope = this.#scope;
    const codec = this.#codec;
    const callOptions = sharedDeadline(options, scope.parts);
    const attempt = async (): Promise<Entry<T>> => {
      const kv = (await scope.kv.range(key, callOptions())).kvs[0];
      const compute = () =>
        encodeUpdate({ scope, codec, operation: "update", key }, kv, change, options.initial);
      const { bytes, value } = await withinLimits(scope, "the update function", compute, callOptions());
      const put = op.put(key, bytes, { keepLease: kv !== undefined });
      const writeOptions = { ...callOptions(), note: options.note, operation: options.operation };
      const { header } = await commitIf(scope, "update", key, kv?.revision ?? 0, put, writeOptions);
      return { key: toUtf8(toByteString(key)), value, revision: header.revision };
    };
    return scope.run("update", key, async () => {
      for (let round = 1; ; round++) {
        const startedAtMs = scope.clock.nowMs();
        try {
          return await attempt();
        } catch (error) {
          const isOwnConflict = error instanceof ConflictError && error.key === scope.fullKey(key);
          // A write that starts just before the deadline would time out with an unknown outcome.
          const spareMs = callOptions().timeoutMs - lastAttemptMs;
          if (!isOwnConflict || spareMs <= 0) throw error;
          const delayMs = Math.min(conflictBackoffMs(round, scope.clock.nowMs() - startedAtMs), spareMs / 4);
          await pauseAfterConflict(scope, delayMs, options.signal);
        }
      }
    });
  }

  /**
   * Deletes one key. Deleting a key that does not exist is not an error.
   *
   * @param key - The key, without the view's prefix.
   * @param options - The expected revision, timeout and cancellation.
   * @returns The number of deleted keys, which is 0 or 1.
   * @throws {@link ConflictError} if the key does not have the revision `ifRevision`.
   */
  async delete(key: Bytes, options: ConditionOptions = {}): Promise<Deleted> {
    this.#scope.checkKey("delete", key);
    return this.#scope.run("delete", key, () => deleteKeys(this.#scope, key, options));
  }

  /**
   * Reads and decodes all keys of the view at one revision, in pages.
   *
   * @param options - The revision, the number of keys, the handling of invalid values, the page size, the timeout of
   *   each page, and cancellation.
   * @returns The entries, in ascending key order.
   */
  list(options: ViewListOptions = {}): AsyncList<Entry<T>> {
    const { keysOnly: _, ...optionKinds } = listOptionKinds;
    checkOptions("list", options, { ...optionKinds, ...invalidValueOptionKinds });
    checkAt("list", options);
    const { onInvalid, ...listOptions } = options;
    const { scope, codec } = this.parts;
    return toAsyncList(async function* () {
      for await (const { kvs } of readPages(scope, "list", allKeys, listOptions)) {
        for (const kv of kvs) {
          const entry = await decodeEntry(scope, codec, "list", kv, onInvalid);
          if (entry !== undefined) yield entry;
        }
      }
    });
  }

  /**
   * Yields a `put` event for each existing key of the view, then a `synced` event, and then each later change. It
   * works like {@link Namespace.follow}, but decodes the values.
   *
   * @param options - The handling of invalid values, and cancellation.
   * @returns An iterator that ends when the loop is left, the signal is aborted or the client is closed.
   * @throws {@link InvalidValueError} from the iterator if the codec rejects a value and `onInvalid` is not set.
   */
  follow(options: ViewFollowOptions = {}): AsyncGenerator<ValueChange<T> | Synced, void, undefined> {
    return followValues(this.#scope, this.#codec, options);
  }

  /**
   * Loads the keys of the view into a local copy, which then follows their changes. It works like {@link Namespace.mirror}
   * with the prefix and the codec of the view.
   *
   * @param options - The size limit, the handling of invalid values, timeout and cancellation.
   * @returns The mirror, once it is loaded. Close it when it is no longer needed.
   * @throws {@link InvalidValueError} if the codec rejects a value and `onInvalid` is not set.
   *
   * @example
   * ```ts
   * const banners = client.view("banners/", text);
   * await banners.put("home", "sale");
   * await using current = await banners.mirror();
   * console.log(current.get("home")); // => sale
   * ```
   */
  mirror(options: MirrorOptions = {}): Promise<Mirror<T>> {
    return Mirror.open(this.#scope, allKeys, this.#codec, options);
  }

  async #write(
    operation: "put" | "create",
    key: Bytes,
    value: Input,
    options: WriteOptions,
  ): Promise<Written> {
    this.#scope.checkKey(operation, key);
    const scope = this.#scope;
    return scope.run(operation, key, async () => {
      checkWriteOptions(operation, options);
      const callOptions = sharedDeadline(options, scope.parts);
      const encode = () => encodeInput({ scope, codec: this.#codec, operation, key }, value);
      const bytes = await withinLimits(scope, "the codec", encode, callOptions());
      return writeKey(scope, operation, key, bytes, { ...options, ...callOptions() });
    });
  }
}

/** Waits before the next attempt. The wait ends early when the client begins to close, so as not to delay it. */
export async function pauseAfterConflict(
  scope: Scope,
  delayMs: number,
  signal: AbortSignal | undefined,
): Promise<void> {
  const { clock, closing, parts } = scope;
  const woken = new AbortController();
  abortWith(woken, signal, closing.aborted ? parts.destroyed : closing);
  await pause(clock, delayMs, woken.signal);
  woken.abort();
}

/** Minimum time before the deadline that `update` needs in order to try again after a conflict, in milliseconds. */
const lastAttemptMs = 250;

/**
 * Runs the application's update function or codec, which `subject` names in errors. Stops waiting for it when the timeout
 * expires, the signal is aborted or the client is destroyed.
 */
function withinLimits<T>(
  { clock, parts: { destroyed } }: Scope,
  subject: string,
  run: () => Promise<T>,
  { timeoutMs, signal }: CallOptions & { readonly timeoutMs: number },
): Promise<T> {
  let cleanUp = (): void => undefined;
  return new Promise<T>((resolve, reject) => {
    const fail = (grpc: number, what: string) => () => {
      const message = `${what} while ${subject} was still running; nothing was written`;
      reject(new MetaStoreError({ grpc, message, endpoint: "" }));
    };
    const cancel = fail(grpcCode.canceled, "the call was aborted");
    const close = fail(grpcCode.canceled, "the client was closed");
    if (signal?.aborted) return cancel();
    if (destroyed.aborted) return close();
    const timer = clock.after(
      Math.min(timeoutMs, TIMER_MS_MAX),
      fail(grpcCode.deadlineExceeded, "the call timed out"),
    );
    const removers = [onAbort(signal, cancel), onAbort(destroyed, close)];
    cleanUp = () => {
      timer.cancel();
      for (const remove of removers) remove();
    };
    run().then(resolve, reject);
  }).finally(() => cleanUp());
}
