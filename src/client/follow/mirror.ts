/**
 * Implements `mirror()`: a local copy of one key, or of the keys under a prefix, that stays current and is read
 * synchronously.
 */

import { type ByteString, EMPTY, toBytes, toUtf8 } from "../../lib/bytes.ts";
import { TIMER_MS_MAX } from "../../lib/clock.ts";
import { grpcCode } from "../../lib/errors.ts";
import { callSafely, Emitter } from "../emitter.ts";
import { closedText, MetaStoreError } from "../errors.ts";
import { type Decoder, decodeEntry, type InvalidValueOptions } from "../keys/codec.ts";
import type { InvalidValueError } from "../keys/errors.ts";
import { freezeDeeply } from "../keys/plain.ts";
import { type Bytes, type KeyTarget, rangeOf, toByteString, toInterval, toPrefixBytes } from "../kv/key.ts";
import { type CallOptions, callOptionKinds, type RetryOptions } from "../options.ts";
import type { Scope } from "../scope.ts";
import { abortWith, onAbort } from "../transport/abort.ts";
import { checkArgument, checkOptions, kinds, type OptionKinds } from "../validate.ts";
import { Feed, type FeedBatch, type FeedChange } from "./feed.ts";
import type { ValueChange } from "./follow.ts";
import { Freshness } from "./freshness.ts";

/** Options of {@link Namespace.mirror} and {@link View.mirror}. */
export interface MirrorOptions extends RetryOptions, InvalidValueOptions {
  /**
   * Maximum size of the mirrored data, in bytes: the keys, the values as they are stored, and 200 bytes per
   * key. A key with an invalid value counts too, without that value. A mirror that would exceed it fails
   * with the code `"RESOURCE_EXHAUSTED"`.
   *
   * @defaultValue 64 MiB
   */
  readonly maxBytes?: number | undefined;
  /**
   * Interval between the small linearizable reads that keep {@link Mirror.staleMs} low, in milliseconds. The
   * mirrors of a client share these reads.
   *
   * @defaultValue `1000`
   */
  readonly probeIntervalMs?: number | undefined;
  /**
   * Maximum duration of the initial load, in milliseconds. The error has the last failure, if any, as its `cause`.
   *
   * @defaultValue No limit: the load waits until the cluster is available
   */
  readonly timeoutMs?: number | undefined;
  /** Aborting this signal cancels the initial load, or closes the mirror if it is already loaded. */
  readonly signal?: AbortSignal | undefined;
}

const mirrorOptionKinds: OptionKinds<MirrorOptions> = {
  maxBytes: kinds.above0,
  probeIntervalMs: kinds.above0,
  onInvalid: kinds.callback,
  onRetry: kinds.callback,
  timeoutMs: kinds.above0,
  signal: kinds.signal,
};

/**
 * The events of a {@link Mirror}, with the arguments of their listeners.
 *
 * @typeParam T - The type of the decoded values.
 */
export interface MirrorEvents<T> {
  /**
   * A key has changed. If several keys changed together, as in a transaction, the mirror already contains all of
   * those changes.
   */
  change: [change: ValueChange<T>];
  /**
   * A value could not be decoded, and its key keeps the last valid value. If there is no listener, the error becomes
   * a process warning. A mirror with the option `onInvalid` does not emit this event.
   */
  invalid: [error: InvalidValueError];
  /**
   * The mirror has stopped for good, for example because it exceeded `maxBytes` or lost its permission. If
   * there is no listener, the error becomes an uncaught exception.
   */
  error: [error: Error];
}

/** Approximate memory that a mirror uses for one key besides the key and its value, in bytes. */
const entryOverheadBytes = 200;

interface Stored<T> {
  readonly value: T;
  readonly bytes: number;
}

/**
 * A local copy of one key, or of the keys under a prefix. Create it with {@link Namespace.mirror}.
 *
 * Reads are synchronous and never show a partly applied transaction or reload. The mirror keeps its data during
 * outages and catches up afterwards, even after a compaction or a restore from a backup. All readers share the
 * decoded values, so their arrays and plain objects are frozen.
 *
 * In a mirror of a prefix, keys do not include the prefix, and the key that equals the prefix is skipped. A mirror of one
 * key holds that key under the name that was passed to `mirror()`.
 *
 * @typeParam T - The type of the decoded values.
 */
export class Mirror<T> extends Emitter<MirrorEvents<T>> implements Iterable<[string, T]>, AsyncDisposable {
  readonly #scope: Scope;
  readonly #target: KeyTarget;
  /** The key of a mirror of one key, and undefined in a mirror of a prefix. */
  readonly #onlyKey: ByteString | undefined;
  /** The bytes that the mirror removes from the start of each key. */
  readonly #prefix: ByteString;
  readonly #codec: Decoder<T>;
  readonly #maxBytes: number;
  readonly #onInvalid: InvalidValueOptions["onInvalid"];
  readonly #freshness: Freshness;
  readonly #ended = new AbortController();
  readonly #loaded = Promise.withResolvers<void>();
  readonly #entries = new Map<ByteString, Stored<T>>();
  /**
   * Changes that are not visible to readers of the local copy yet. They are held back until a whole revision, or a
   * full read of the range, can be applied atomically.
   */
  readonly #staged = new Map<ByteString, { readonly change: ValueChange<T>; readonly bytes: number }>();
  /**
   * The keys whose latest value could not be decoded. They count towards `maxBytes`, because the client still
   * tracks them.
   */
  readonly #invalidKeys = new Set<ByteString>();
  #invalidBytes = 0;
  #bytes = 0;
  #stagedBytes = 0;
  #isLoaded = false;
  /** The latest failure after which the mirror tried again, and its time on the client's clock. */
  #lastRetry: { readonly error: MetaStoreError; readonly atMs: number } | undefined;

  private constructor(scope: Scope, target: KeyTarget, codec: Decoder<T>, options: MirrorOptions) {
    super();
    this.#scope = scope;
    this.#target = target;
    const range = rangeOf(target);
    const { key: firstKey } = toInterval(target);
    this.#onlyKey = range === undefined ? firstKey : undefined;
    this.#prefix = range === undefined ? EMPTY : toPrefixBytes("mirror", range);
    this.#codec = codec;
    this.#maxBytes = options.maxBytes ?? 64 * 1024 * 1024;
    this.#onInvalid = options.onInvalid;
    // Reading one key is cheap, whereas the server counts all keys of a range. The user may read the first key.
    const read = async (signal: AbortSignal): Promise<number> =>
      (await scope.kv.range(toBytes(firstKey), { countOnly: true, signal })).header.revision;
    const readRevision = (signal: AbortSignal) => scope.parts.revisionReader.revision(read, signal);
    this.#freshness = new Freshness(scope.clock, readRevision, options.probeIntervalMs ?? 1_000);
    this.signal.addEventListener("abort", () => {
      const text = scope.closing.aborted
        ? closedText
        : "the mirror was aborted before it had loaded the keys";
      this.#loaded.reject(this.#error(grpcCode.canceled, text, this.#lastFailure ?? this.signal.reason));
    });
    abortWith(this.#ended, options.signal, scope.closing);
  }

  /** @internal Creates a mirror, and resolves once the initial load has finished. */
  static async open<T>(
    scope: Scope,
    target: KeyTarget,
    codec: Decoder<T>,
    options: MirrorOptions,
  ): Promise<Mirror<T>> {
    checkOptions("mirror", options, mirrorOptionKinds);
    scope.assertOutsideAtomic("mirror");
    // `staleMs` depends on progress notifications. A server withholds them from a whole stream while any watch
    // on that stream is catching up or waits for a future revision.
    const mirror = new Mirror(scope.withOwnWatchStream(), target, codec, options);
    const timeoutMs = Math.min(options.timeoutMs ?? TIMER_MS_MAX, TIMER_MS_MAX);
    const timer = scope.clock.after(timeoutMs, () => {
      const text = `the initial load did not finish within ${timeoutMs} ms (keys read: ${mirror.#staged.size})`;
      mirror.#fail(mirror.#timeoutError(text, "raise timeoutMs, or check that the cluster is available"));
    });
    mirror
      .#run(scope.parts.warnings.retryListener("mirror", options))
      .catch((error: Error) => mirror.#fail(error));
    await mirror.#loaded.promise.finally(() => timer.cancel());
    return mirror;
  }

  /** The number of keys. */
  get size(): number {
    return this.#entries.size;
  }

  /**
   * The revision of the store that the mirror reflects. It also advances when only other keys change, and it
   * can decrease after a restore.
   */
  get revision(): number {
    return this.#freshness.revision;
  }

  /**
   * An upper bound on the age of the data, in milliseconds: the mirror has processed every write that was
   * completed longer ago than this. It normally stays below `probeIntervalMs` plus a few round trips. It
   * grows while the mirror cannot confirm that it is current, and after it has stopped.
   */
  get staleMs(): number {
    return this.#freshness.staleMs;
  }

  /** Aborted when the mirror stops following the store. After a failure, its `reason` is the error. */
  get signal(): AbortSignal {
    return this.#ended.signal;
  }

  /**
   * Returns the value of a key.
   *
   * @param key - The key, without the mirror's prefix.
   * @returns The decoded value, or undefined if the key does not exist or the mirror has no valid value for it.
   * @throws TypeError if this is a mirror of one key, and `key` is another one.
   */
  get(key: Bytes): T | undefined {
    return this.#entries.get(this.#nameOf("get", key))?.value;
  }

  /**
   * Checks whether a key exists.
   *
   * @param key - The key, without the mirror's prefix.
   * @returns True if the mirror has a value for the key.
   * @throws TypeError if this is a mirror of one key, and `key` is another one.
   */
  has(key: Bytes): boolean {
    return this.#entries.has(this.#nameOf("has", key));
  }

  /**
   * Iterates over the keys and values as they are at the time of the call, in no particular order.
   *
   * @returns An iterator over `[key, value]` pairs, which later changes do not affect.
   */
  entries(): IterableIterator<[string, T]> {
    return Array.from(this.#entries, ([key, { value }]): [string, T] => [toUtf8(key), value]).values();
  }

  /**
   * Iterates over the keys as they are at the time of the call, in no particular order.
   *
   * @returns An iterator that later changes do not affect.
   */
  keys(): IterableIterator<string> {
    return Array.from(this.#entries.keys(), (key) => toUtf8(key)).values();
  }

  /**
   * Iterates over the values as they are at the time of the call, in the order of {@link Mirror.keys | keys}.
   *
   * @returns An iterator that later changes do not affect.
   */
  values(): IterableIterator<T> {
    return Array.from(this.#entries.values(), ({ value }) => value).values();
  }

  /**
   * Iterates like {@link Mirror.entries | entries}.
   *
   * @returns An iterator over `[key, value]` pairs.
   */
  [Symbol.iterator](): IterableIterator<[string, T]> {
    return this.entries();
  }

  /**
   * Waits until the mirror has processed every write up to a revision, for example to read your own write. The
   * revision does not have to have changed a key of the mirror.
   *
   * @param revision - The revision, such as that of a write.
   * @param options - Timeout and cancellation. The default timeout is the client's `timeoutMs`.
   * @throws {@link MetaStoreError} with the code `"DEADLINE_EXCEEDED"` after the timeout, or `"CANCELLED"` if the
   *   signal is aborted or the mirror stops first. `cause` is the reason, such as a lost connection.
   * @throws TypeError if an argument has the wrong type or an option is unknown.
   *
   * @example
   * ```ts
   * await using modes = await client.mirror("modes/");
   * const { revision } = await client.put("modes/checkout", "open");
   * await modes.waitFor(revision);
   * console.log(modes.get("checkout")); // => open
   * ```
   */
  async waitFor(revision: number, options: CallOptions = {}): Promise<void> {
    checkArgument("mirror.waitFor", "the revision", revision, kinds.whole);
    checkOptions("mirror.waitFor", options, callOptionKinds);
    if (this.revision >= revision) return;
    const { signal, timeoutMs = this.#scope.parts.timeoutMs } = options;
    const ended = new AbortController();
    const result = Promise.withResolvers<void>();
    const position = () =>
      `the mirror is at revision ${this.revision} and has not reached revision ${revision}`;
    const stopListening = onAbort(ended.signal, () => {
      const text = `${position()}, because ${this.signal.aborted ? "it has stopped" : "the wait was aborted"}`;
      result.reject(this.#error(grpcCode.canceled, text, ended.signal.reason));
    });
    const timer = this.#scope.clock.after(timeoutMs, () => {
      const advice = "check that the revision is from this cluster, or raise timeoutMs";
      result.reject(this.#timeoutError(`${position()} within ${timeoutMs} ms`, advice));
    });
    const stopWaiting = this.#freshness.whenReached(revision, () => result.resolve());
    abortWith(ended, this.signal, signal);
    try {
      await result.promise;
    } finally {
      timer.cancel();
      stopWaiting();
      stopListening();
      ended.abort();
    }
  }

  /** Stops following the store. The last data stays readable. Closing the client also closes its mirrors. */
  close(): void {
    this.#ended.abort();
  }

  /** Closes the mirror at the end of an `await using` block. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.close();
  }

  /** Returns the name under which `key` is held. A mirror of one key rejects others, because it can never have them. */
  #nameOf(method: string, key: Bytes): ByteString {
    const name = toByteString(key);
    if (!this.#entries.has(name))
      this.#scope.parts.warnings.checkRelativeKey(
        `mirror.${method}`,
        this.#prefix || this.#scope.viewPrefix,
        name,
      );
    if (this.#onlyKey === undefined || name === this.#onlyKey) return name;
    const [own, given] = [this.#onlyKey, name].map((each) => JSON.stringify(toUtf8(each)));
    throw new TypeError(
      `mirror.${method}: the mirror holds only the key ${own}, not ${given}; call ${method}(${own}), or mirror a prefix that ends in "/"`,
    );
  }

  async #run(reportRetry: (error: MetaStoreError) => void): Promise<void> {
    const onRetry = (error: MetaStoreError): void => {
      this.#lastRetry = { error, atMs: this.#scope.clock.nowMs() };
      reportRetry(error);
    };
    const feed = new Feed(this.#scope, "mirror", this.#target, this.signal, onRetry, this.#freshness);
    for await (const batch of feed.batches()) {
      if (batch.type !== "synced") for (const change of batch.changes) await this.#stage(change);
      if (this.signal.aborted) return;
      if (batch.type !== "listed") this.#commit(batch);
    }
  }

  async #stage({ type, kv }: FeedChange): Promise<void> {
    const key = kv.message.key.slice(this.#prefix.length) as ByteString;
    // Imports from other stores create such a key for each folder, with an empty value.
    if (key === EMPTY) return;
    const entry =
      type === "put"
        ? await decodeEntry(this.#scope, this.#codec, "mirror", kv, this.#reportInvalid)
        : undefined;
    if (this.signal.aborted) return;
    if (this.#invalidKeys.delete(key)) this.#invalidBytes -= key.length + entryOverheadBytes;
    const isInvalid = type === "put" && entry === undefined;
    if (isInvalid) {
      this.#invalidKeys.add(key);
      this.#invalidBytes += key.length + entryOverheadBytes;
    }
    if (entry !== undefined) {
      freezeDeeply(entry.value);
      const bytes = key.length + kv.message.value.length + entryOverheadBytes;
      this.#setStaged(key, { type: "put", ...entry, key: toUtf8(key) }, bytes);
    } else if (!isInvalid || this.#onInvalid !== undefined) {
      this.#setStaged(key, { type: "delete", key: toUtf8(key), revision: kv.revision }, 0);
    }
    this.#checkSize(this.#stagedBytes);
  }

  #setStaged(key: ByteString, change: ValueChange<T>, bytes: number): void {
    this.#stagedBytes += bytes - (this.#staged.get(key)?.bytes ?? 0);
    this.#staged.set(key, { change, bytes });
  }

  readonly #reportInvalid = (error: InvalidValueError): void => {
    if (this.signal.aborted) return;
    const onInvalid = this.#onInvalid;
    if (onInvalid !== undefined) callSafely(() => onInvalid(error));
    else if (!this.#isLoaded) throw error;
    else if (this.listenerCount("invalid") > 0) this.emitSafely("invalid", error);
    else process.emitWarning(error);
  };

  /**
   * Applies the buffered changes to the mirror's data in one synchronous step, and then emits them as events.
   */
  #commit(batch: FeedBatch): void {
    let total = this.#bytes + this.#stagedBytes;
    for (const key of this.#staged.keys()) total -= this.#entries.get(key)?.bytes ?? 0;
    this.#checkSize(total);
    const changes: ValueChange<T>[] = [];
    for (const [key, { change, bytes }] of this.#staged) {
      if (change.type === "put") this.#entries.set(key, { value: change.value, bytes });
      if (change.type === "put" || this.#entries.delete(key)) changes.push(change);
    }
    this.#staged.clear();
    this.#stagedBytes = 0;
    this.#bytes = total;
    if (batch.type === "synced") this.#freshness.listed(batch.revision, batch.startedAtMs);
    else this.#freshness.reached(batch.revision);
    this.#isLoaded = true;
    this.#loaded.resolve();
    for (const change of changes) if (!this.signal.aborted) this.emitSafely("change", change);
  }

  #checkSize(validBytes: number): void {
    const bytes = validBytes + this.#invalidBytes;
    if (bytes <= this.#maxBytes) return;
    const text = `the data needs at least ${bytes} bytes, but maxBytes is ${this.#maxBytes}; raise maxBytes or mirror a narrower prefix`;
    throw this.#error(grpcCode.resourceExhausted, text);
  }

  #fail(error: Error): void {
    if (this.signal.aborted) return;
    this.#loaded.reject(error);
    this.#ended.abort(error);
    if (this.#isLoaded) this.emitSafely("error", error);
  }

  /** The latest failure, unless the mirror has been current since then. */
  get #lastFailure(): MetaStoreError | undefined {
    const { error, atMs = 0 } = this.#lastRetry ?? {};
    return this.#isLoaded && this.staleMs < this.#scope.clock.nowMs() - atMs ? undefined : error;
  }

  #timeoutError(text: string, advice: string): MetaStoreError {
    const cause = this.#lastFailure;
    const detail = cause === undefined ? advice : `the last failure was: ${cause.message}`;
    return this.#error(grpcCode.deadlineExceeded, `${text}; ${detail}`, cause);
  }

  #error(grpc: number, message: string, cause?: unknown): MetaStoreError {
    return new MetaStoreError({
      grpc,
      message,
      endpoint: "",
      operation: "mirror",
      key: this.#scope.fullKey(this.#target),
      cause,
    });
  }
}
