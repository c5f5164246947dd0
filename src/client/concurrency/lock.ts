/** A held lock with its signal, fencing token and fenced writes, and the two ways of acquiring one. */

import { View } from "../keys/view.ts";
import {
  type ConditionOptions,
  type CreateOptions,
  type Deleted,
  deleteKeys,
  type WriteOptions,
  type Written,
  writeKey,
} from "../keys/write.ts";
import { type Bytes, checkBytes, checkKey, checkTarget, type KeyTarget, toByteString } from "../kv/key.ts";
import type { TxnResult } from "../kv/results.ts";
import { type Txn, toTxnRequest } from "../kv/txn.ts";
import { type WriteCallOptions, writeCallOptionKinds } from "../options.ts";
import type { Scope } from "../scope.ts";
import { checkArgument, checkOptions, kinds } from "../validate.ts";
import { acquire, checkName, type LockOptions, lockOptionKinds } from "./acquire.ts";
import { type AtomicOptions, runAtomic } from "./atomic.ts";
import { fenceScope, runFenced } from "./fenced-kv.ts";
import type { QueueEntry } from "./queue-entry.ts";
import { prefixOfView, type Transaction } from "./transaction.ts";

/** Implements `client.lock()`. */
export async function acquireLock(scope: Scope, name: string, options: LockOptions): Promise<Lock> {
  return new Lock(await acquireEntry(scope, "lock", name, options));
}

/** Implements `client.withLock()`. */
export async function runWithLock<T>(
  scope: Scope,
  name: string,
  callback: (lock: Lock) => T | Promise<T>,
  options: LockOptions,
): Promise<T> {
  checkArgument("withLock", "the second argument", callback, kinds.callback);
  const entry = await acquireEntry(scope, "withLock", name, options);
  return entry.runAndLeave(() => callback(new Lock(entry)), options.signal);
}

function acquireEntry(
  scope: Scope,
  operation: "lock" | "withLock",
  name: string,
  options: LockOptions,
): Promise<QueueEntry> {
  checkName(operation, name);
  checkOptions(operation, options, lockOptionKinds);
  const onRetry = scope.parts.warnings.retryListener(operation, options);
  return acquire({ scope, name, operation, title: "the lock", onRetry }, "", options);
}

/**
 * A lock that this client has acquired, with {@link Namespace.withLock} or {@link Namespace.lock}.
 *
 * A lock can be lost at any time, for example during a network partition. Stop the protected work when
 * {@link Lock.signal | signal} is aborted. Pass {@link Lock.token | token} to other systems.
 *
 * Write to the store with the methods of the lock. They take the same arguments and return the same results as
 * those of the lock's {@link Namespace}, but are fenced: the server applies a write only if the lock is still
 * held. Otherwise, the method rejects with a {@link LockLostError}. A write whose outcome is unknown may still be
 * applied, but not after the lock has passed to another holder.
 */
export class Lock implements AsyncDisposable {
  /** The key that this client created to acquire the lock, such as `nightly/694d7c3f1a2b0c04`. */
  readonly key: string;
  /**
   * The fencing token: the create revision of the key. Every later holder has a higher one, unless the cluster
   * is created again, or restored without a jump of its revision.
   */
  readonly token: number;
  /** The id of the lease that the lock's key is attached to. */
  readonly leaseId: bigint;
  /**
   * A signal that is aborted when the lock is released or lost, with a {@link LockLostError} as its `reason`. It
   * is also aborted when a shutdown begins. Fenced writes then keep working until the lock is released.
   *
   * It is aborted before another contender can acquire the lock, unless another client deletes the key or
   * revokes the lease. In those cases it is aborted when a watch reports the deletion. After a restore,
   * it is aborted when the client has reconnected. With etcd, that happens only if the backup does not contain the key.
   *
   * `aborted` and `throwIfAborted()` check the clock, so they are accurate even while the event loop is
   * blocked. Listeners cannot run during that time.
   */
  readonly signal: AbortSignal;
  readonly #entry: QueueEntry;

  /** @internal Wraps a lock or election key that has reached the front of its queue. */
  constructor(entry: QueueEntry) {
    this.#entry = entry;
    this.key = entry.key;
    this.token = entry.revision;
    this.leaseId = entry.lease.id;
    this.signal = entry.signal;
  }

  /**
   * The time until the server could expire the lock's lease, in milliseconds. After the lock's signal is aborted,
   * this is the time left to stop the protected work. It is 0 once the lock's key is known to have been deleted.
   */
  get remainingMs(): number {
    return this.#entry.isDeleted ? 0 : this.#entry.lease.remainingMs;
  }

  /**
   * Writes a key as {@link Namespace.put} does, if the lock is still held. By default, the key outlives the lock.
   *
   * @param key - The key, within the namespace of the lock. A key in the lock's queue, under `name + "/"`, is a `TypeError`.
   * @param value - The value.
   * @param options - The TTL, the expected revision, the note, timeout and cancellation.
   * @returns The revision of the write.
   * @throws {@link LockLostError} if the lock is no longer held. Nothing was written.
   */
  put(key: Bytes, value: Bytes, options: WriteOptions = {}): Promise<Written> {
    return this.#write("put", key, value, options);
  }

  /**
   * Creates a key as {@link Namespace.create} does, if the lock is still held.
   *
   * @param key - The key, within the namespace of the lock. A key in the lock's queue, under `name + "/"`, is a `TypeError`.
   * @param value - The value.
   * @param options - The TTL, the note, timeout and cancellation.
   * @returns The revision of the write.
   * @throws {@link LockLostError} if the lock is no longer held. Nothing was written.
   */
  create(key: Bytes, value: Bytes, options: CreateOptions = {}): Promise<Written> {
    return this.#write("create", key, value, options);
  }

  /**
   * Deletes a key or a range of keys as {@link Namespace.delete} does, if the lock is still held.
   *
   * @param target - A key or a range, within the namespace of the lock.
   * @param options - The expected revision of a single key, the note, timeout and cancellation.
   * @returns The number of deleted keys.
   * @throws {@link LockLostError} if the lock is no longer held. Nothing was deleted.
   */
  async delete(target: KeyTarget, options: ConditionOptions = {}): Promise<Deleted> {
    const call = this.#callName("delete");
    checkTarget(call, target);
    return runFenced(this.#entry, call, target, (scope) => deleteKeys(scope, target, options));
  }

  /**
   * Sends a transaction as {@link Namespace.txn} does, if the lock is still held.
   *
   * @param txn - The conditions and the two lists of operations.
   * @param options - The note, timeout and cancellation.
   * @returns Which branch ran, and the results of its operations. `succeeded` reports only the caller's own conditions.
   * @throws {@link LockLostError} if the lock is no longer held. Neither branch has run.
   */
  async txn(txn: Txn, options: WriteCallOptions = {}): Promise<TxnResult> {
    const call = this.#callName("txn");
    const request = toTxnRequest(txn, call);
    checkOptions(call, options, writeCallOptionKinds);
    return runFenced(this.#entry, call, this.#entry.queue.name, ({ kv }) => kv.commit(request, options));
  }

  /**
   * Returns a copy of a view whose `put`, `create`, `update` and `delete` are applied only if the lock is still held.
   * Otherwise, they reject with a {@link LockLostError}. To fence a transaction, use {@link Lock.atomic | atomic}.
   *
   * @typeParam T - The type of the values that are read.
   * @typeParam Input - The type of the values that are written.
   * @param view - A view of the same client, whose prefix is inside the namespace of the lock.
   * @returns The view with fenced writes.
   * @throws TypeError if the view belongs to another client, lies outside the namespace or in the queue of the lock, or
   *   is already fenced.
   *
   * @example
   * ```ts
   * const states = client.view("export-states/", text);
   * await client.withLock("export-lock", (lock) => lock.view(states).put("orders", "done"));
   * ```
   */
  view<T, Input>(view: View<T, Input>): View<T, Input> {
    const call = this.#callName("view");
    const prefix = prefixOfView(call, this.#entry.queue.scope, view);
    this.#checkOutsideQueue(call, prefix.bytes);
    const { scope, codec } = view.parts;
    return new View(fenceScope(this.#entry, call, scope, prefix), codec);
  }

  /**
   * Runs a function as a transaction, as {@link Namespace.atomic} does. It commits only if the lock is still held.
   *
   * @typeParam T - The type of the function's result.
   * @param body - The function. It can run several times, so it should have no other side effects.
   * @param options - The note, the timeout of all attempts together, and cancellation.
   * @returns The result of the run that was committed.
   * @throws {@link LockLostError} if the lock is no longer held. Nothing was written.
   *
   * @example
   * ```ts
   * const run = await client.withLock("payroll-lock", (lock) =>
   *   lock.atomic(async (tx) => {
   *     const next = Number((await tx.get("payroll-runs"))?.string() ?? 0) + 1;
   *     tx.put("payroll-runs", String(next));
   *     return next;
   *   }),
   * );
   * console.log(run); // => 1
   * ```
   */
  atomic<T>(body: (tx: Transaction) => T | Promise<T>, options: AtomicOptions = {}): Promise<T> {
    const { scope, name } = this.#entry.queue;
    return runFenced(this.#entry, this.#callName("atomic"), name, (_, guard) =>
      runAtomic(scope, body, options, guard),
    );
  }

  /**
   * Aborts the signal and then deletes the key, so that the next contender acquires the lock. Call this after
   * the protected work has stopped, even if the lock was lost. Further calls only wait for the first.
   *
   * @throws {@link MetaStoreError} if the lock was still held and the server did not confirm the deletion. The
   *   key then expires with its lease. With the `lease` option, the client keeps trying to delete it.
   */
  release(): Promise<void> {
    return this.#entry.leave();
  }

  /** Releases the lock at the end of an `await using` block. See {@link Lock.release | release}. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.release();
  }

  async #write(method: "put" | "create", key: Bytes, value: Bytes, options: WriteOptions): Promise<Written> {
    const call = this.#callName(method);
    checkKey(call, key);
    checkBytes(call, "the value", value);
    this.#checkOutsideQueue(call, toByteString(key));
    return runFenced(this.#entry, call, key, (scope) => writeKey(scope, method, key, value, options));
  }

  #checkOutsideQueue(call: string, key: string): void {
    const { name, title } = this.#entry.queue;
    if (key.startsWith(toByteString(`${name}/`)))
      throw new TypeError(
        `${call}: the keys under ${JSON.stringify(`${name}/`)} are the queue of ${title}, which a write would block; use keys outside that prefix, or another name for ${title}`,
      );
  }

  /** Returns the name of a method for error messages, such as `lock.put` or `leadership.put`. */
  #callName(method: string): string {
    return `${this.#entry.queue.title === "the lock" ? "lock" : "leadership"}.${method}`;
  }
}
