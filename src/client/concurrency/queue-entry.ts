/**
 * One key in the queue of a lock or an election.
 *
 * Each contender creates the key `NAME/LEASE_ID` (the id in hexadecimal), attached to its lease. The key with
 * the lowest create revision holds the lock. Go's `concurrency` package, etcdctl and the server's Lock and
 * Election services use the same layout, so they all share one queue. If the lease is shared, the key also has a
 * suffix (see `QueueKeys` in lease.ts).
 *
 * An entry ends with its lease, and therefore with its timeline, even if the restored store has its key. Another client
 * may have held the lock in between, with a higher fencing token.
 */

import { grpcCode } from "../../lib/errors.ts";
import { CompactedError, closedText, inContext, MetaStoreError, RevisionTooLargeError } from "../errors.ts";
import { type Bytes, type KeyTarget, prefix } from "../kv/key.ts";
import type { KeyValue } from "../kv/key-value.ts";
import type { Compare } from "../kv/messages.ts";
import type { RangeOptions } from "../kv/requests.ts";
import type { TxnResult } from "../kv/results.ts";
import { compare, op, toTxnRequest } from "../kv/txn.ts";
import { NO_OPERATION } from "../options.ts";
import type { Scope } from "../scope.ts";
import { checkOnRead, onAbort, unlessAborted } from "../transport/abort.ts";
import type { WatchOptions } from "../watch/watcher.ts";
import { cancelledError, LockLostError, type Loss } from "./errors.ts";
import type { Lease } from "./lease.ts";
import { duringElection, retry, whileTemporary, withAnySignal } from "./retry.ts";

/** Identifies the queue in which clients wait for one lock, or for the leadership of one election. */
export interface Queue {
  readonly scope: Scope;
  readonly name: string;
  /** The name of the client method that waits for the lock or the leadership. Error messages include it. */
  readonly operation: "lock" | "withLock" | "campaign" | "election.run";
  /** How error messages name the thing that is being acquired, as in "the lock is no longer held". */
  readonly title: "the lock" | "the leadership";
  /** Receives each failure after which the client keeps trying. */
  readonly onRetry: (error: MetaStoreError) => void;
}

/**
 * Range options that select the oldest key under the prefix of a lock or an election. That key belongs to the
 * lock's holder or the election's leader.
 */
export const firstInQueue: RangeOptions = { sort: { by: "create", order: "ascend" }, limit: 1 };

/**
 * Manages the key with which one client waits for, and then holds, a lock or the leadership of an election.
 */
export class QueueEntry {
  readonly queue: Queue;
  readonly lease: Lease;
  /**
   * Aborted with a LockLostError when this client gives up its place in the queue of a lock or an election,
   * or can no longer assume that it has that place. During a shutdown it is aborted while the place is still held.
   */
  readonly signal: AbortSignal;
  readonly key: string;
  /**
   * The create revision of this client's key for the lock or election, or 0 until the server has confirmed
   * the key's creation.
   */
  revision = 0;
  /** True if this client's key for the lock or election is known to have been deleted. */
  isDeleted = false;
  /** Why the lock or leadership, or the place in its queue, was lost or released. Undefined until then. */
  loss: Loss | undefined;
  /** True if the place ended before this client gave it up. */
  isLost = false;
  /**
   * True if the lease was granted only for this lock or election key. The key is then released by revoking the
   * lease.
   */
  readonly #ownsLease: boolean;
  readonly #abort = new AbortController();
  readonly #removeListeners: (() => void)[];
  /**
   * Number of failed requests to create the lock or election key that the server may still apply, for example
   * because they timed out.
   */
  #creationsInDoubt = 0;
  /** Settles when the latest request to create the key has ended. */
  #creation: Promise<unknown> = Promise.resolve();
  /** Lets a graceful close proceed without waiting for a release. Undefined until the lock has been acquired. */
  #endCloseDelay: (() => void) | undefined;
  #departure: PromiseWithResolvers<void> | undefined;

  constructor(queue: Queue, lease: Lease, ownsLease: boolean) {
    this.queue = queue;
    this.lease = lease;
    this.#ownsLease = ownsLease;
    this.key = `${queue.name}/${ownsLease ? lease.id.toString(16) : lease.queueKeys.reserve()}`;
    this.signal = checkOnRead(this.#abort.signal, () => void lease.lost.aborted);
    this.#removeListeners = [onAbort(lease.lost, () => this.#lose(lease.loss!.message, lease.loss!.cause))];
  }

  /** True until the place is lost or given up. It checks the clock. */
  get isHeld(): boolean {
    return !this.lease.lost.aborted && this.loss === undefined;
  }

  /**
   * A transaction condition that holds while this client's lock or election key exists. Once the lock is acquired,
   * the condition means that it is still held.
   */
  get isQueued(): Compare {
    return compare.createRevision(this.key).equals(this.revision);
  }

  /**
   * Creates this client's key in the queue of a lock or an election, and returns true if no other key is
   * ahead of it. After a failure with an unknown outcome, this method can be called again.
   */
  async join(value: Bytes, signal: AbortSignal): Promise<boolean> {
    // No revocation follows if the lease is shared. The request then runs to its end, so that its outcome is known.
    const creation = this.#create(value, this.#ownsLease ? signal : this.queue.scope.closing);
    this.#creation = creation.catch(() => undefined);
    const result = this.lease.checkTimeline(await unlessAborted(creation, signal));
    if (result.succeeded) this.revision = result.header.revision;
    else {
      // No other entry uses this key, so an earlier request with an unknown outcome has created it.
      this.#creationsInDoubt -= 1;
      this.revision = firstOf(result, 0)!.createRevision;
    }
    this.#untilDeleted(this.key, this.revision, result.header.revision, this.signal).then(
      () => this.markDeleted(),
      (error: Error) => {
        if (this.signal.aborted) return;
        this.#lose(`the watch that detects the deletion of its key has failed (${error.message})`, error);
      },
    );
    return firstOf(result, 1)?.createRevision === this.revision;
  }

  /**
   * Resolves when no other client is ahead of this one in the queue of the lock or election. Rejects if this
   * client loses its place or `cancel` is aborted.
   */
  untilFirst(cancel: AbortSignal): Promise<void> {
    const { scope, name } = this.queue;
    const readPredecessor = op.get(prefix(`${name}/`), {
      sort: { by: "create", order: "descend" },
      maxCreateRevision: this.revision - 1,
      // The value is read too, because etcd 3.7 omits the lease from the response to a keys-only read.
      limit: 1,
    });
    return withAnySignal([cancel, this.signal], async (signal) => {
      for (;;) {
        const result = await this.#retry(signal, () =>
          scope.kv.commit(toTxnRequest({ if: [this.isQueued], then: [readPredecessor] }), { signal }),
        );
        if (!this.lease.checkTimeline(result).succeeded) this.markDeleted();
        this.signal.throwIfAborted();
        const predecessor = firstOf(result, 0);
        if (predecessor === undefined) return;
        if (predecessor.lease === 0n) {
          const message = `the key ${JSON.stringify(scope.fullKey(predecessor.key))} has no lease, so it never expires and would block this lock or election forever; choose a name that is not a prefix of other keys`;
          throw new MetaStoreError({ grpc: grpcCode.failedPrecondition, message, endpoint: "" });
        }
        // Each waiter watches only its predecessor, so that a release wakes one waiter and not all.
        await this.#untilDeleted(predecessor.key, predecessor.createRevision, result.header.revision, signal);
      }
    });
  }

  /**
   * Records that the application gets the lock or the leadership. From now on, a graceful close aborts the signal,
   * and leaves the queue only after the application has had time to stop its work.
   */
  markAcquired(): void {
    this.#endCloseDelay = this.lease.delayClose(this.queue.scope, () => void this.leave());
    this.#removeListeners.push(onAbort(this.queue.scope.closing, () => this.#askToStop(closedText)));
  }

  /**
   * Runs `callback` and then leaves the queue. Closing the client and aborting `stop` both abort the signal, but
   * the place stays held until the callback has returned.
   *
   * @throws The callback's error, or the reason of the signal if the callback failed only because of the signal.
   *   Also throws if the place was lost before the callback returned, because the work was then not protected.
   */
  async runAndLeave<T>(callback: () => T | Promise<T>, stop: AbortSignal | undefined): Promise<T> {
    const askToStop = (): void => this.#askToStop("the signal in the options was aborted", stop?.reason);
    if (stop?.aborted) askToStop();
    const stopListening = onAbort(stop, askToStop);
    try {
      this.signal.throwIfAborted();
      const run = async (): Promise<T> => {
        this.#endCloseDelay?.();
        const result = await callback();
        if (this.signal.aborted && this.isHeld) await this.#checkQueued();
        if (!this.isHeld && this.isLost) throw this.#lostError(this.loss!);
        return result;
      };
      const { scope, name } = this.queue;
      return await scope.parts.inFlight.holders.runCallback(
        () => this.lease.runCallback(run, () => this.#askToStop(closedText)),
        scope.fullKey(name),
      );
    } catch (error) {
      const { aborted, reason } = this.signal;
      const { name, cause } = (error ?? {}) as Partial<Error>;
      throw aborted && name === "AbortError" && (cause ?? reason) === reason ? reason : error;
    } finally {
      stopListening();
      // A failed release must not hide the callback's outcome. The key expires, or is deleted in the background.
      await this.leave().catch(() => undefined);
    }
  }

  /**
   * Records that this client's key for the lock or election was deleted, and aborts the signal that reports
   * the loss.
   */
  markDeleted(): void {
    this.isDeleted = true;
    this.#lose(`its key ${JSON.stringify(this.key)} was deleted, or its lease has ended`);
  }

  /**
   * Releases the lock or the leadership, or stops waiting for it, by deleting this client's key. Later calls wait
   * for the first one.
   *
   * @throws MetaStoreError if the deletion fails, unless the key or its lease was already lost or the client is
   *   closing.
   */
  async leave(): Promise<void> {
    if (this.#departure !== undefined) return this.#departure.promise;
    const { scope, name } = this.queue;
    const wasLost = !this.isHeld;
    // The departure is recorded before the signal is aborted, because a listener may call this method again.
    this.#departure = Promise.withResolvers();
    this.#end(scope.closing.aborted ? closedText : "it was released");
    try {
      if (this.#ownsLease) await this.lease.revoke();
      else await this.#remove(wasLost);
    } catch (error) {
      const isSharedLeaseLost = !this.#ownsLease && this.lease.lost.aborted;
      if (!wasLost && !isSharedLeaseLost && !scope.closing.aborted)
        throw inContext(error, "release", () => scope.fullKey(name));
    } finally {
      this.#departure.resolve();
    }
  }

  /**
   * Aborts the signal that reports the loss of the lock or the leadership. The key is not
   * deleted, so that the application has the rest of the lease's TTL to stop its work.
   */
  #lose(why: string, cause?: unknown): void {
    if (this.loss !== undefined) return;
    this.isLost = true;
    this.#end(why, cause);
    if (this.#ownsLease) this.lease.abandon(why, cause);
  }

  #end(why: string, cause?: unknown): void {
    for (const remove of this.#removeListeners) remove();
    this.loss ??= { message: `${this.queue.title} is no longer held: ${why}`, cause };
    this.#abort.abort(this.#lostError(this.loss));
    this.#endCloseDelay?.();
  }

  /** Detects a deletion of the key after a request to stop, which has ended the watch. */
  async #checkQueued(): Promise<void> {
    const { kv } = this.queue.scope;
    const check = kv.commit(toTxnRequest({ if: [this.isQueued] }), { signal: this.lease.lost });
    // As with a disconnected watch, the lock counts as held for as long as its lease is valid.
    if ((await check.catch(() => undefined))?.succeeded === false) this.markDeleted();
  }

  /** Aborts the signal, but keeps the place in the queue. */
  #askToStop(why: string, cause?: unknown): void {
    this.#abort.abort(this.#lostError({ message: `${this.queue.title} is being given up: ${why}`, cause }));
  }

  #lostError(loss: Loss): LockLostError {
    const { scope, name, operation } = this.queue;
    return new LockLostError(operation, scope.fullKey(name), loss);
  }

  #retry<T>(signal: AbortSignal, step: () => Promise<T>): Promise<T> {
    return retry(this.queue.scope.clock, whileTemporary, signal, step, this.queue.onRetry);
  }

  async #create(value: Bytes, signal: AbortSignal): Promise<TxnResult> {
    const { scope, name, operation } = this.queue;
    const readFirst = op.get(prefix(`${name}/`), { ...firstInQueue, keysOnly: true });
    const request = toTxnRequest({
      if: [compare.createRevision(this.key).equals(0)],
      then: [op.put(this.key, value, { lease: this.lease.id }), readFirst],
      else: [op.get(this.key, { keysOnly: true }), readFirst],
    });
    try {
      return await this.lease.use(operation, scope.fullKey(name), () =>
        scope.kv.commit(request, { signal, operation: NO_OPERATION }),
      );
    } catch (error) {
      if (error instanceof MetaStoreError && error.outcome === "unknown") this.#creationsInDoubt += 1;
      throw error;
    }
  }

  /**
   * Deletes this client's lock or election key without revoking its lease, which belongs to the application. A
   * failed deletion is retried in the background, because the key would block other clients.
   */
  async #remove(wasLost: boolean): Promise<void> {
    const { scope } = this.queue;
    const stops = [scope.closing, this.lease.signal];
    let revision: number | undefined;
    this.lease.queueKeys.release(this.key);
    await this.#creation;
    try {
      const policy = wasLost ? () => false : duringElection(this.queue.scope.clock);
      revision = await withAnySignal(stops, (signal) =>
        retry(scope.clock, policy, signal, () => this.#delete(), this.queue.onRetry),
      );
    } finally {
      // This fails only if the lease or the client has ended, or if the server rejects the deletion for good.
      withAnySignal(stops, (signal) => this.#finishRemoval(revision, signal)).catch(() => undefined);
    }
  }

  /**
   * Makes sure that the key of a client that has left a lock or an election stays deleted. Retries a failed
   * deletion, and deletes the key again whenever a delayed request creates it.
   * @param deletedAt - The store's revision after the deletion, or undefined if the deletion has failed.
   */
  async #finishRemoval(deletedAt: number | undefined, signal: AbortSignal): Promise<void> {
    const { scope } = this.queue;
    const deleteKey = () => this.#retry(signal, () => this.#delete());
    signal.throwIfAborted();
    let revision = deletedAt ?? (await deleteKey());
    while (this.#creationsInDoubt > 0) {
      await untilChanged(scope, this.key, { startRevision: revision + 1, only: "put", signal });
      revision = await deleteKey();
    }
  }

  /** Deletes this client's lock or election key, and returns the store's revision. */
  async #delete(): Promise<number> {
    const { header } = await this.queue.scope.kv.commit(toTxnRequest({ then: [op.delete(this.key)] }), {
      operation: NO_OPERATION,
    });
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
    const { scope, onRetry } = this.queue;
    let startRevision = revision + 1;
    while (
      (await untilChanged(scope, key, { startRevision, only: "delete", signal }, onRetry)) === "unknown"
    ) {
      const { kvs, header } = await this.#retry(signal, () =>
        scope.kv.range(key, { keysOnly: true, signal }),
      );
      if (kvs[0]?.createRevision !== createRevision) return;
      startRevision = header.revision + 1;
    }
  }
}

/**
 * Watches a key or a range, and resolves with `"changed"` at the first event. Resolves with `"unknown"` after a
 * compaction, a reconnection, a restore from a backup or a revision that is too large to send, because events may
 * have been missed. The caller must then read the keys again. Rejects if the watch fails in another way or is
 * cancelled. `onRetry` receives each failure of the connection.
 */
export async function untilChanged(
  scope: Scope,
  target: KeyTarget,
  options: WatchOptions,
  onRetry?: (error: MetaStoreError) => void,
): Promise<"changed" | "unknown"> {
  const watcher = scope.watch(target, options);
  if (onRetry !== undefined) watcher.on("disconnected", onRetry);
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
    if (error instanceof CompactedError || error instanceof RevisionTooLargeError) return "unknown";
    throw error;
  }
  if (hasReconnected) return "unknown";
  throw cancelledError("the watch was cancelled");
}

/** Returns the first key-value pair of the read at position `index` of a transaction. */
function firstOf({ responses }: TxnResult, index: number): KeyValue | undefined {
  const response = responses[index];
  return response?.type === "get" ? response.kvs[0] : undefined;
}
