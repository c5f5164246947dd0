/**
 * Software transactional memory. A function reads from one snapshot and buffers its writes. The writes are then
 * committed on the condition that no key that the function read has changed, and the function runs again if
 * one has.
 */

import { type ByteString, EMPTY } from "../../lib/bytes.ts";
import { TIMER_MS_MAX } from "../../lib/clock.ts";
import { grpcCode } from "../../lib/errors.ts";
import { MetaStoreError } from "../errors.ts";
import { decodeEntry, json } from "../keys/codec.ts";
import { allKeys, type Bytes, checkBytes, checkKey, KeyRange, toByteString } from "../kv/key.ts";
import { KeyValue } from "../kv/key-value.ts";
import type { Compare, RequestOp } from "../kv/messages.ts";
import { compare, op } from "../kv/txn.ts";
import { type WriteCallOptions, writeCallOptionKinds } from "../options.ts";
import type { Scope } from "../scope.ts";
import { abortWith, onAbort, pause, unlessAborted } from "../transport/abort.ts";
import { conflictBackoffMs } from "../transport/backoff.ts";
import { checkArgument, checkOptions, kinds } from "../validate.ts";

/** Options of {@link Namespace.atomic}. */
export interface AtomicOptions extends Pick<WriteCallOptions, "note"> {
  /**
   * Maximum duration of all attempts together, including the time spent in the function, in milliseconds. Each
   * request is also limited by the client's `timeoutMs`.
   *
   * @defaultValue `60000`
   */
  readonly timeoutMs?: number;
  /** Cancels the transaction when it is aborted. A commit that was already sent may still be applied. */
  readonly signal?: AbortSignal;
}

/** Conditions that fence a transaction, such as that a lock is still held. */
export interface Guard {
  /** At least one comparison, with keys relative to the transaction's scope. They are added to every commit. */
  readonly conditions: readonly Compare[];
  /** Returns the error with which the transaction fails if a condition does not hold. Nothing was written. */
  readonly error: () => Error;
}

/** Options of {@link Transaction.put} and {@link Transaction.putJson}. */
export interface TransactionPutOptions {
  /**
   * The id of the lease to attach the key to.
   *
   * @defaultValue `0n`, which detaches the key from any lease
   */
  readonly lease?: bigint;
}

/**
 * The reads and writes of one attempt of {@link Namespace.atomic}.
 *
 * All reads see the store at the same revision, together with the transaction's own writes. Writes are
 * buffered until the function passed to `atomic()` returns. After that, every method fails with a
 * `TypeError`.
 */
export class Transaction {
  readonly #scope: Scope;
  readonly #signal: AbortSignal;
  readonly #reads = new Map<ByteString, Promise<KeyValue | undefined>>();
  readonly #conditions: Compare[] = [];
  readonly #writes = new Map<ByteString, RequestOp>();
  /**
   * The revision at which this run of an `atomic()` transaction reads all keys. The first read determines it,
   * and concurrent reads wait for it.
   */
  #revision: Promise<number> | undefined;
  #isSnapshotLost = false;
  #isEnded = false;

  /** @internal Creates an empty transaction. Only `client.atomic()` calls this. */
  constructor(scope: Scope, signal: AbortSignal) {
    this.#scope = scope;
    this.#signal = signal;
  }

  /**
   * Reads a key.
   *
   * @param key - The key.
   * @returns The key-value pair, or undefined if the key does not exist. If this transaction has written the
   *   key, the revisions and the version of the pair are 0.
   * @throws {@link MetaStoreError} if the read fails.
   */
  async get(key: Bytes): Promise<KeyValue | undefined> {
    const id = this.#checkUse("get", key);
    const write = this.#writes.get(id);
    if (write?.case === "put") {
      const { value, lease } = write.request;
      return new KeyValue({ key: id, value, lease, createRevision: 0, modRevision: 0, version: 0 });
    }
    if (write !== undefined) return undefined;
    if (!this.#reads.has(id)) this.#reads.set(id, this.#read(new KeyRange(id, EMPTY)));
    return this.#reads.get(id);
  }

  /**
   * Reads a key and parses its value as JSON.
   *
   * @typeParam T - The type that the value is assumed to have. It is not checked.
   * @param key - The key.
   * @returns The parsed value, or undefined if the key does not exist.
   * @throws {@link InvalidValueError} if the value is not valid JSON.
   * @throws {@link MetaStoreError} if the read fails.
   */
  async getJson<T = unknown>(key: Bytes): Promise<T | undefined> {
    const kv = await this.get(key);
    return kv && (await decodeEntry(this.#scope, json<T>(), "atomic", kv)).value;
  }

  /**
   * Writes a key when the transaction commits.
   *
   * @param key - The key.
   * @param value - The value.
   * @param options - The lease to attach.
   * @throws TypeError if an argument has the wrong type or an option is unknown.
   */
  put(key: Bytes, value: Bytes, options: TransactionPutOptions = {}): void {
    checkBytes("tx.put", "the value", value);
    checkOptions("tx.put", options, { lease: kinds.id });
    this.#writes.set(this.#checkUse("put", key), op.put(key, value, options));
  }

  /**
   * Writes a key with a value in JSON when the transaction commits.
   *
   * @param key - The key.
   * @param value - The value, which is serialized immediately.
   * @param options - The lease to attach.
   * @throws TypeError if the value cannot be represented in JSON, or another argument is invalid.
   */
  putJson(key: Bytes, value: unknown, options: TransactionPutOptions = {}): void {
    this.#checkUse("putJson", key);
    checkOptions("tx.putJson", options, { lease: kinds.id });
    let encoded: Bytes;
    try {
      encoded = json().encode(value);
    } catch (cause) {
      throw new TypeError(`tx.putJson: ${(cause as Error).message}`, { cause });
    }
    this.put(key, encoded, options);
  }

  /**
   * Deletes a key when the transaction commits.
   *
   * @param key - The key.
   * @throws TypeError if `key` is not a single key.
   */
  delete(key: Bytes): void {
    this.#writes.set(this.#checkUse("delete", key), op.delete(key));
  }

  /**
   * @internal Runs the function passed to `atomic()` once, and commits its writes. Returns undefined if the
   * function has to run again.
   */
  async attempt<T>(
    body: (tx: Transaction) => T | Promise<T>,
    note: string | undefined,
    guard: Guard | undefined,
  ): Promise<{ readonly result: T } | undefined> {
    let result: T;
    try {
      result = await unlessAborted((async () => body(this))(), this.#signal);
    } catch (error) {
      if (this.#isSnapshotLost) return undefined;
      throw error;
    } finally {
      this.#isEnded = true;
    }
    // The function may have caught the error of a read, and then it has not seen the whole snapshot.
    if (this.#isSnapshotLost) return undefined;
    if (this.#writes.size > 0 && (await this.#commit(note, guard))) return { result };
    if (guard !== undefined) await this.#assertHolds(guard);
    // Without writes, the transaction takes effect at its snapshot and needs no commit.
    return this.#writes.size === 0 ? { result } : undefined;
  }

  async #assertHolds({ conditions, error }: Guard): Promise<void> {
    // etcd lets a lagging member serve a transaction that has only comparisons. The read makes it linearizable.
    const read = op.range(new KeyRange(conditions[0]!.key, EMPTY), { countOnly: true });
    const request = { compare: [...conditions], success: [read], failure: [] };
    if (!(await this.#scope.kv.commit(request, { signal: this.#signal })).succeeded) throw error();
  }

  async #read(key: KeyRange): Promise<KeyValue | undefined> {
    const signal = this.#signal;
    const read = (revision: number) => this.#scope.kv.range(key, { revision, signal });
    try {
      const pending = this.#revision === undefined ? read(0) : this.#revision.then(read);
      this.#revision ??= pending.then(({ header }) => header.revision);
      this.#revision.catch(() => undefined);
      const [kv] = (await pending).kvs;
      this.#conditions.push(compare.modRevision(key).equals(kv?.modRevision ?? 0));
      return kv;
    } catch (error) {
      if (error instanceof MetaStoreError && error.etcdCode === "compacted") this.#isSnapshotLost = true;
      throw error;
    }
  }

  async #commit(note: string | undefined, guard: Guard | undefined): Promise<boolean> {
    const conditions = [...(guard?.conditions ?? []), ...this.#conditions];
    const request = { compare: conditions, success: [...this.#writes.values()], failure: [] };
    try {
      return (await this.#scope.kv.commit(request, { signal: this.#signal, note })).succeeded;
    } catch (error) {
      if (!(error instanceof MetaStoreError) || error.etcdCode !== "tooManyOps") throw error;
      // The advice is appended afterwards, because `etcdCode` is derived from the server's exact text.
      const explained = error.with({ operation: "atomic", key: this.#scope.fullKey(allKeys) });
      explained.message += `: the function read ${this.#conditions.length} keys and wrote ${request.success.length}, and each count must be within the server's --max-txn-ops (default 128); split the transaction or raise the limit`;
      throw explained;
    }
  }

  /**
   * Returns the key as a byte string. Throws a TypeError if the key is invalid, or if the function that
   * `atomic()` gave this transaction to has already ended.
   */
  #checkUse(method: string, key: Bytes): ByteString {
    if (this.#isEnded)
      throw new TypeError(
        `tx.${method}: the transaction has ended; use tx only until the function passed to atomic() returns`,
      );
    checkKey(`tx.${method}`, key);
    return toByteString(key);
  }
}

/** Runs `body` as a serializable transaction, and repeats it after each conflict. */
export async function runAtomic<T>(
  scope: Scope,
  body: (tx: Transaction) => T | Promise<T>,
  options: AtomicOptions,
  guard?: Guard,
): Promise<T> {
  checkArgument("atomic", "the first argument", body, kinds.callback);
  checkOptions("atomic", options, writeCallOptionKinds);
  const timeoutMs = Math.min(options.timeoutMs ?? 60_000, TIMER_MS_MAX);
  const ended = new AbortController();
  const { signal } = ended;
  if (options.signal?.aborted) ended.abort();
  const stopListening = onAbort(options.signal, () => ended.abort());
  const timer = scope.clock.after(timeoutMs, () => ended.abort());
  let attempts = 0;
  try {
    while (!signal.aborted) {
      attempts += 1;
      const startedAtMs = scope.clock.nowMs();
      const outcome = await new Transaction(scope, signal).attempt(body, options.note, guard);
      if (outcome !== undefined) return outcome.result;
      await backOff(scope, conflictBackoffMs(attempts, scope.clock.nowMs() - startedAtMs), signal);
    }
  } catch (error) {
    const isUnknown = error instanceof MetaStoreError && error.outcome === "unknown";
    if (isUnknown || !signal.aborted) throw error;
  } finally {
    timer.cancel();
    stopListening();
  }
  const isCanceled = options.signal?.aborted === true;
  throw new MetaStoreError({
    grpc: isCanceled ? grpcCode.canceled : grpcCode.deadlineExceeded,
    message: isCanceled
      ? "the transaction was aborted and wrote nothing"
      : `the transaction did not commit within ${timeoutMs} ms (attempts: ${attempts}) and wrote nothing; raise timeoutMs or reduce contention on its keys`,
    endpoint: "",
    cause: options.signal?.reason,
  });
}

/** Waits before the next attempt. The wait ends early when the client begins to close, so as not to delay it. */
async function backOff({ clock, closing }: Scope, delayMs: number, signal: AbortSignal): Promise<void> {
  const woken = new AbortController();
  abortWith(woken, signal, closing.aborted ? undefined : closing);
  await pause(clock, delayMs, woken.signal);
  woken.abort();
}
