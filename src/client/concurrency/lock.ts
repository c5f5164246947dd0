/** The object that `client.lock()` returns: a held lock with its signal, fencing token and fenced writes. */

import { type Bytes, checkBytes, checkKey, checkTarget, type KeyTarget } from "../kv/key.ts";
import type { RequestOp } from "../kv/messages.ts";
import type { DeleteOptions, PutOptions } from "../kv/requests.ts";
import type { DeleteResult, PutResult, TxnResult } from "../kv/results.ts";
import { op, TxnBuilder } from "../kv/txn.ts";
import { type WriteCallOptions, writeCallOptionKinds } from "../options.ts";
import type { Scope } from "../scope.ts";
import { checkOptions } from "../validate.ts";
import { acquire, checkName, type LockOptions } from "./acquire.ts";
import { LockLostError } from "./errors.ts";
import type { QueueEntry } from "./queue-entry.ts";

/** Validates the arguments of `client.lock()` and waits for the lock. */
export async function acquireLock(scope: Scope, name: string, options: LockOptions): Promise<Lock> {
  checkName("lock", name);
  return new Lock(await acquire({ scope, name, operation: "lock", title: "the lock" }, "", options));
}

/**
 * A lock that this client has acquired. Create it with {@link Namespace.lock}. Closing the client releases it.
 *
 * A lock can be lost at any time, for example during a network partition. Stop the protected work when
 * {@link Lock.signal | signal} is aborted. Write to the store with the methods of the lock, which are fenced:
 * the server applies them only if the lock is still held. Pass {@link Lock.revision | revision} to other systems.
 */
export class Lock implements AsyncDisposable {
  /** The key that this client created to acquire the lock, such as `nightly/694d7c3f1a2b0c04`. */
  readonly key: string;
  /**
   * The fencing token: the create revision of the key. Every later holder has a higher one, unless a restore
   * from a backup lowers the store's revision.
   */
  readonly revision: number;
  /**
   * A signal that is aborted when the lock is released or lost, with a {@link LockLostError} as its `reason`.
   *
   * It is aborted before another contender can acquire the lock, unless another client deletes the key or
   * revokes the lease. In those cases it is aborted when a watch reports the deletion. If the store is
   * restored from a backup that does not contain the key, it is aborted when the client has reconnected.
   *
   * `aborted` and `throwIfAborted()` check the clock, so they are accurate even while the event loop is
   * blocked. Listeners cannot run during that time.
   */
  readonly signal: AbortSignal;
  readonly #entry: QueueEntry;
  /** The prefix of method names in error messages, as in `lock.put` or `leadership.put`. */
  readonly #kind: "lock" | "leadership";

  /** @internal Wraps a lock or election key that has reached the front of its queue. */
  constructor(entry: QueueEntry) {
    this.#entry = entry;
    this.#kind = entry.queue.operation === "lock" ? "lock" : "leadership";
    this.key = entry.key;
    this.revision = entry.revision;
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
   * Writes a key if the lock is still held. By default, the key has no lease and outlives the lock.
   *
   * @param key - The key, within the namespace of the lock.
   * @param value - The value.
   * @param options - The options of {@link KvClient.put}.
   * @returns The revision of the write in `header.revision`, and the replaced pair if it was requested.
   * @throws {@link LockLostError} if the lock is no longer held. Nothing was written.
   * @throws {@link MetaStoreError} if the call fails. If its `outcome` is `"unknown"`, the write may be
   *   applied, but not after the lock has passed to another holder.
   * @throws TypeError if an argument has the wrong type or an option is unknown.
   */
  async put(key: Bytes, value: Bytes, options: PutOptions & WriteCallOptions = {}): Promise<PutResult> {
    checkKey(`${this.#kind}.put`, key);
    checkBytes(`${this.#kind}.put`, "the value", value);
    return this.#fenced<PutResult>(`${this.#kind}.put`, key, op.put(key, value, options), options);
  }

  /**
   * Deletes a key or a range of keys if the lock is still held.
   *
   * @param target - A key or a range, within the namespace of the lock.
   * @param options - The options of {@link KvClient.delete}.
   * @returns The number of deleted keys, and the deleted pairs if they were requested.
   * @throws {@link LockLostError} if the lock is no longer held. Nothing was deleted.
   * @throws {@link MetaStoreError} if the call fails, as for {@link Lock.put | put}.
   * @throws TypeError if an argument has the wrong type or an option is unknown.
   */
  async delete(target: KeyTarget, options: DeleteOptions & WriteCallOptions = {}): Promise<DeleteResult> {
    checkTarget(`${this.#kind}.delete`, target);
    return this.#fenced<DeleteResult>(`${this.#kind}.delete`, target, op.delete(target, options), options);
  }

  /**
   * Starts building a transaction that runs only if the lock is still held. Otherwise, neither branch runs and
   * `commit()` rejects with a {@link LockLostError}. `succeeded` reports only the caller's own conditions.
   *
   * @param options - Timeout and cancellation of the commit.
   * @returns An empty transaction.
   * @throws TypeError if an option is unknown or has the wrong type.
   */
  txn(options: WriteCallOptions = {}): TxnBuilder {
    checkOptions(`${this.#kind}.txn`, options, writeCallOptionKinds);
    return new TxnBuilder((request) =>
      this.#fenced<TxnResult>(`${this.#kind}.txn`, this.#entry.queue.name, { case: "txn", request }, options),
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

  /**
   * Runs one operation in a transaction that applies it only if this client's key for the lock still exists.
   */
  async #fenced<Result>(
    call: string,
    target: KeyTarget,
    operation: RequestOp,
    { timeoutMs, signal, note }: WriteCallOptions,
  ): Promise<Result> {
    const entry = this.#entry;
    const { scope } = entry.queue;
    const lostError = () => new LockLostError(call, scope.fullKey(target), entry.loss!);
    if (entry.signal.aborted) throw lostError();
    return scope.run(call, target, async () => {
      const txn = scope.kv.txn({ timeoutMs, signal, note } as WriteCallOptions);
      const { succeeded, responses, header } = await txn.if(entry.isQueued).do(operation).commit();
      if (!succeeded) {
        entry.markDeleted();
        throw lostError();
      }
      // Only the outer transaction has a complete header.
      const { kind: _, ...result } = responses[0]!;
      return { ...result, header } as Result;
    });
  }
}
