/**
 * One key in the queue of a lock or an election.
 *
 * Each contender creates the key `NAME/LEASE_ID` (the id in hexadecimal), attached to its lease. The key with
 * the lowest create revision holds the lock. Go's `concurrency` package, etcdctl and the server's Lock and
 * Election services use the same layout, so they all share one queue. If the lease is shared, the key also has a
 * suffix (see queue-keys.ts).
 */

import { createDeferred, type Deferred } from "../../lib/async/deferred.ts";
import { grpcCode } from "../../lib/errors.ts";
import { CompactedError, closedText, inContext, MetaStoreError } from "../errors.ts";
import { type Bytes, type KeyTarget, prefix } from "../kv/key.ts";
import type { KeyValue } from "../kv/key-value.ts";
import type { Compare } from "../kv/messages.ts";
import type { RangeOptions } from "../kv/requests.ts";
import type { TxnResult } from "../kv/results.ts";
import { compare, op } from "../kv/txn.ts";
import type { Scope } from "../scope.ts";
import { checkOnRead, onAbort } from "../transport/abort.ts";
import type { WatchOptions } from "../watch/watcher.ts";
import { cancelledError, LockLostError, type Loss } from "./errors.ts";
import type { Lease } from "./lease.ts";
import { duringElection, retry, whileTemporary, withAnySignal } from "./retry.ts";

/** The queue of one lock or election. */
export interface Queue {
  readonly scope: Scope;
  readonly name: string;
  /** The method that joins the queue, for error messages. */
  readonly operation: "lock" | "campaign";
  /** What the first contender holds, for error messages. */
  readonly title: "the lock" | "the leadership";
}

/** The options of a read that returns the first key of a queue. */
export const firstInQueue: RangeOptions = { sort: { by: "create", order: "ascend" }, limit: 1 };

/** A contender's key, from before its creation until after its deletion. */
export class QueueEntry {
  readonly queue: Queue;
  readonly lease: Lease;
  /** Aborted with a LockLostError when the entry leaves the queue or can no longer be assumed to be in it. */
  readonly signal: AbortSignal;
  readonly key: string;
  /** The create revision of the key, or 0 until its creation has been confirmed. */
  revision = 0;
  /** True if the key is known to have been deleted. */
  isDeleted = false;
  /** Why the signal was aborted. Undefined until then. */
  loss: Loss | undefined;
  /** True if the lease was granted for this entry alone, so that revoking it removes the key for good. */
  readonly #ownsLease: boolean;
  readonly #abort = new AbortController();
  readonly #removeListeners: (() => void)[];
  /** The number of requests to create the key that had an unknown outcome and may still be applied. */
  #creationsInDoubt = 0;
  #departure: Deferred<void> | undefined;

  constructor(queue: Queue, lease: Lease, ownsLease: boolean) {
    this.queue = queue;
    this.lease = lease;
    this.#ownsLease = ownsLease;
    this.key = `${queue.name}/${ownsLease ? lease.id.toString(16) : lease.queueKeys.reserve()}`;
    this.signal = checkOnRead(this.#abort.signal, () => void lease.signal.aborted);
    this.#removeListeners = [
      onAbort(lease.signal, () => this.#lose(lease.loss!.message, lease.loss!.cause)),
      onAbort(queue.scope.closing, () => void this.leave()),
    ];
  }

  /** A condition that holds while the key exists. The first key of a queue stays first until it is deleted. */
  get isQueued(): Compare {
    return compare.createRevision(this.key).equals(this.revision);
  }

  /**
   * Creates the key, and returns true if it is the first in the queue. After a failure with an unknown
   * outcome, this method can be called again.
   */
  async join(value: Bytes, signal: AbortSignal): Promise<boolean> {
    const result = await this.#create(value, signal);
    if (result.succeeded) this.revision = result.header.revision;
    else {
      // No other entry uses this key, so an earlier request with an unknown outcome has created it.
      this.#creationsInDoubt -= 1;
      this.revision = firstOf(result, 0)!.createRevision;
    }
    this.#untilDeleted(this.key, this.revision, result.header.revision, this.signal).then(
      () => this.markDeleted(),
      (error: Error) => this.#lose(`its key can no longer be watched (${error.message})`, error),
    );
    return firstOf(result, 1)?.createRevision === this.revision;
  }

  /** Resolves when the key is the first in the queue. Rejects if the entry is lost or `cancel` is aborted. */
  untilFirst(cancel: AbortSignal): Promise<void> {
    const { scope, name } = this.queue;
    const readPredecessor = op.range(prefix(`${name}/`), {
      sort: { by: "create", order: "descend" },
      maxCreateRevision: this.revision - 1,
      // The value is read too, because etcd omits the lease from the response to a keys-only read.
      limit: 1,
    });
    return withAnySignal([cancel, this.signal], async (signal) => {
      for (;;) {
        const result = await retry(whileTemporary, signal, () =>
          scope.kv.txn({ signal }).if(this.isQueued).do(readPredecessor).commit(),
        );
        if (!result.succeeded) this.markDeleted();
        this.signal.throwIfAborted();
        const predecessor = firstOf(result, 0);
        if (predecessor === undefined) return;
        if (predecessor.lease === 0n) {
          const message = `the key ${JSON.stringify(scope.fullKey(predecessor.key))} has no lease, so it would block the queue forever; use a name under which no other keys are stored`;
          throw new MetaStoreError({ grpc: grpcCode.failedPrecondition, message, endpoint: "" });
        }
        // Each waiter watches only its predecessor, so that a release wakes one waiter and not all.
        await this.#untilDeleted(predecessor.key, predecessor.createRevision, result.header.revision, signal);
      }
    });
  }

  /** Records that the key no longer exists, and aborts the signal. */
  markDeleted(): void {
    this.isDeleted = true;
    this.#lose(`its key ${JSON.stringify(this.key)} was deleted, or its lease has ended`);
  }

  /**
   * Aborts the signal and then removes the key. Only the first call can reject, and only if the entry was not
   * lost and the client is not closing.
   */
  async leave(): Promise<void> {
    if (this.#departure !== undefined) return this.#departure.promise;
    const { scope, name } = this.queue;
    const wasLost = this.signal.aborted;
    // The departure is recorded before the signal is aborted, because a listener may call this method again.
    this.#departure = createDeferred();
    this.#end(scope.closing.aborted ? closedText : "it was released");
    try {
      if (this.#ownsLease) await this.lease.revoke();
      else await this.#remove(wasLost);
    } catch (error) {
      const isSharedLeaseLost = !this.#ownsLease && this.lease.signal.aborted;
      if (!wasLost && !isSharedLeaseLost && !scope.closing.aborted)
        throw inContext(error, "release", () => scope.fullKey(name));
    } finally {
      this.#departure.resolve();
    }
  }

  /** Aborts the signal. The key is not removed, so that the holder has the rest of the TTL to stop. */
  #lose(why: string, cause?: unknown): void {
    if (this.signal.aborted) return;
    this.#end(why, cause);
    if (this.#ownsLease) this.lease.abandon(why, cause);
  }

  #end(why: string, cause?: unknown): void {
    const { scope, name, operation, title } = this.queue;
    for (const remove of this.#removeListeners) remove();
    this.loss ??= { message: `${title} is no longer held: ${why}`, cause };
    this.#abort.abort(new LockLostError(operation, scope.fullKey(name), this.loss));
  }

  async #create(value: Bytes, signal: AbortSignal): Promise<TxnResult> {
    const { scope, name, operation } = this.queue;
    const readFirst = op.range(prefix(`${name}/`), { ...firstInQueue, keysOnly: true });
    const txn = scope.kv
      .txn({ signal })
      .if(compare.createRevision(this.key).equals(0))
      .do(op.put(this.key, value, { lease: this.lease.id }), readFirst)
      .else(op.range(this.key, { keysOnly: true }), readFirst);
    try {
      return await this.lease.use(operation, scope.fullKey(name), () => txn.commit());
    } catch (error) {
      if (error instanceof MetaStoreError && error.outcome === "unknown") this.#creationsInDoubt += 1;
      throw error;
    }
  }

  /**
   * Deletes the key of an entry whose lease is shared. Such a key would block the queue for as long as the
   * lease lives, so a failed deletion continues in the background.
   */
  async #remove(wasLost: boolean): Promise<void> {
    const { scope } = this.queue;
    const stops = [scope.closing, this.lease.signal];
    let revision: number | undefined;
    this.lease.queueKeys.release(this.key);
    try {
      const policy = wasLost ? () => false : duringElection();
      revision = await withAnySignal(stops, (signal) => retry(policy, signal, () => this.#delete()));
    } finally {
      // This fails only if the lease or the client has ended, or if the server rejects the deletion for good.
      withAnySignal(stops, (signal) => this.#finishRemoval(revision, signal)).catch(() => undefined);
    }
  }

  /**
   * Repeats a failed deletion, and deletes the key again whenever a delayed request creates it.
   *
   * @param deletedAt - The store's revision after the deletion, or undefined if the deletion has failed.
   */
  async #finishRemoval(deletedAt: number | undefined, signal: AbortSignal): Promise<void> {
    const { scope } = this.queue;
    const deleteKey = () => retry(whileTemporary, signal, () => this.#delete());
    signal.throwIfAborted();
    let revision = deletedAt ?? (await deleteKey());
    while (this.#creationsInDoubt > 0) {
      await untilChanged(scope, this.key, { startRevision: revision + 1, only: "put", signal });
      revision = await deleteKey();
    }
  }

  /** Deletes the key and returns the store's revision. */
  async #delete(): Promise<number> {
    const { header } = await this.queue.scope.kv.txn().do(op.delete(this.key)).commit();
    this.isDeleted = true;
    return header.revision;
  }

  /** Resolves when a key that existed at `revision` has been deleted. Rejects if `signal` is aborted. */
  async #untilDeleted(
    key: Bytes,
    createRevision: number,
    revision: number,
    signal: AbortSignal,
  ): Promise<void> {
    const { scope } = this.queue;
    let startRevision = revision + 1;
    while ((await untilChanged(scope, key, { startRevision, only: "delete", signal })) === "unknown") {
      const { kvs, header } = await retry(whileTemporary, signal, () =>
        scope.kv.range(key, { keysOnly: true, signal }),
      );
      if (kvs[0]?.createRevision !== createRevision) return;
      startRevision = header.revision + 1;
    }
  }
}

/**
 * Waits for the first event of a watch. Returns `"unknown"` if changes may have been missed, in which case the
 * caller must read the keys again. Rejects if the watch fails or is cancelled.
 *
 * Changes may have been missed after a compaction, and after every reconnection, because a resumed watch cannot
 * detect every restore from a backup.
 */
export async function untilChanged(
  scope: Scope,
  target: KeyTarget,
  options: WatchOptions,
): Promise<"changed" | "unknown"> {
  const watcher = scope.watch(target, options);
  let hasReconnected = false;
  watcher.once("disconnected", () =>
    watcher.once("created", () => {
      hasReconnected = true;
      watcher.cancel();
    }),
  );
  try {
    for await (const _ of watcher) return "changed";
  } catch (error) {
    const isReplaced = error instanceof MetaStoreError && error.code === "DATA_LOSS";
    if (isReplaced || error instanceof CompactedError) return "unknown";
    throw error;
  }
  if (hasReconnected) return "unknown";
  throw cancelledError("the watch was cancelled");
}

/** Returns the first key-value pair of the read at position `index` of a transaction. */
function firstOf({ responses }: TxnResult, index: number): KeyValue | undefined {
  const response = responses[index];
  return response?.kind === "range" ? response.kvs[0] : undefined;
}
