/** Waits in the queue of a lock or an election until the caller is first, or gives up and leaves the queue. */

import type { ClientClock, Timer } from "../clock.ts";
import { CompactedError, closedError, isRejection, MetaStoreError } from "../errors.ts";
import { type Bytes, checkNotEmpty } from "../kv/key.ts";
import { type RetryOptions, retryOptionKinds } from "../options.ts";
import { pause } from "../transport/abort.ts";
import { backoffMs } from "../transport/backoff.ts";
import { checkText, kinds, type OptionKinds } from "../validate.ts";
import { cancelledError, isLeaseNotFound, LeaseLostError, LockTimeoutError } from "./errors.ts";
import { checkTtl, grantLease, Lease, type LeaseOptions, leaseOptionKinds } from "./lease.ts";
import { type Queue, QueueEntry } from "./queue-entry.ts";
import { duringElection, type RetryPolicy, retry, whileTemporary, withAnySignal } from "./retry.ts";

/** Options of {@link Namespace.withLock}, {@link Namespace.lock} and {@link Election.campaign}. */
export interface LockOptions extends LeaseOptions, RetryOptions {
  /**
   * An existing lease to use, which saves a round trip. Releasing the lock does not revoke it. `ttl` and
   * `marginMs` must not be set, because those of the lease apply.
   *
   * @defaultValue A new lease, which is revoked on release
   */
  readonly lease?: Lease | undefined;
  /**
   * Maximum time to wait, in milliseconds. With 0, the call tries once and does not wait for another holder.
   * The requests that join the queue are limited by the client's `timeoutMs` instead, so a free lock is
   * acquired however small this value is.
   *
   * @defaultValue No limit
   */
  readonly waitMs?: number | undefined;
  /**
   * Aborting this signal ends the wait. With {@link Namespace.withLock}, it also aborts the signal of the lock.
   * Otherwise it has no effect once the lock has been acquired.
   */
  readonly signal?: AbortSignal | undefined;
}

export const lockOptionKinds: OptionKinds<LockOptions> = {
  ...leaseOptionKinds,
  ...retryOptionKinds,
  lease: { description: "a Lease from client.lease()", matches: (value) => value instanceof Lease },
  waitMs: kinds.atLeast0,
  signal: kinds.signal,
};

/**
 * Maximum time for which a caller that gives up waits for the removal of its key, in milliseconds. After
 * that, the removal continues in the background.
 */
const removalWaitMsMax = 1_000;

/** Throws a TypeError unless `name` can name a lock or an election. */
export function checkName(call: string, name: string): void {
  checkText(call, "the name", name);
  checkNotEmpty(call, "the name", name);
}

/**
 * Waits for a lock or for the leadership of an election, with options of the right types. Returns the caller's
 * entry in the queue of waiting clients once that entry is first and its signal is not aborted.
 */
export function acquire(queue: Queue, value: Bytes, options: LockOptions): Promise<QueueEntry> {
  const { scope, name, operation: call } = queue;
  if (options.lease !== undefined && (options.ttl !== undefined || options.marginMs !== undefined))
    throw new TypeError(
      `${call}: ttl and marginMs cannot be combined with lease; set them in client.lease()`,
    );
  checkTtl(call, options);
  // This is no error, because a task that the callback does not await may rightly wait for the lock.
  if (options.waitMs === undefined && scope.parts.inFlight.holders.isInCallbackOf(scope.fullKey(name))) {
    process.emitWarning(
      `${call}: the calling code already holds ${queue.title} ${JSON.stringify(name)}, which is not reentrant, so awaiting this call there never ends; pass the held object down instead`,
    );
  }
  return scope.run(call, name, () =>
    withAnySignal([scope.closing, options.signal], (cancel) =>
      new Waiter(queue, value, options, cancel).run(),
    ),
  );
}

/** The state of one call to `lock()` or `campaign()`. */
class Waiter {
  readonly #queue: Queue;
  readonly #value: Bytes;
  readonly #options: LockOptions;
  /**
   * Cancels a `lock()` or `campaign()` call. It is aborted by the caller's signal and by closing the client.
   */
  readonly #cancel: AbortSignal;
  /** Aborted when a `lock()` or `campaign()` call has waited for as long as its `waitMs` option allows. */
  readonly #timeout = new AbortController();
  #timer: Timer | undefined;
  /**
   * True once the caller has joined the queue of clients that wait for the lock or the leadership. From then
   * on, an unreachable cluster does not end the wait.
   */
  #hasJoined = false;
  #lastFailure: MetaStoreError | undefined;

  constructor(queue: Queue, value: Bytes, options: LockOptions, cancel: AbortSignal) {
    const onRetry = (error: MetaStoreError): void => {
      this.#lastFailure = error;
      queue.onRetry(error);
    };
    this.#queue = { ...queue, onRetry };
    this.#value = value;
    this.#options = options;
    this.#cancel = cancel;
  }

  async run(): Promise<QueueEntry> {
    const { scope, name, operation, title } = this.#queue;
    const { waitMs } = this.#options;
    if (waitMs !== undefined) this.#timeOutAt(scope.clock.nowMs() + waitMs);
    try {
      return await withAnySignal([this.#cancel, this.#timeout.signal], async (stop) => {
        for (let round = 1; ; round++) {
          const entry = await this.#queueUp(stop);
          if (entry !== undefined) return entry;
          await pause(scope.clock, backoffMs(round), stop);
          stop.throwIfAborted();
        }
      });
    } catch (error) {
      if (scope.closing.aborted) throw closedError();
      if (this.#cancel.aborted)
        throw cancelledError(`the wait for ${title} was aborted`, this.#cancel.reason);
      // Before the caller has joined, the failure of its request says more than a timeout would.
      if (this.#timeout.signal.aborted && (this.#hasJoined || !(error instanceof MetaStoreError)))
        throw new LockTimeoutError(
          operation,
          scope.fullKey(name),
          `${title} was not acquired within ${waitMs} ms`,
          this.#lastFailure,
        );
      throw error;
    } finally {
      this.#timer?.cancel();
    }
  }

  /**
   * Joins the queue of a lock or an election, and waits to be first. Returns undefined if the caller lost its
   * place meanwhile and can join again, at the end of the queue.
   */
  async #queueUp(stop: AbortSignal): Promise<QueueEntry | undefined> {
    const { scope, name, operation, title, onRetry } = this.#queue;
    const shared = this.#options.lease;
    // A leader that was cut off campaigns again immediately, so a campaign has to outlast the outage.
    const policy: RetryPolicy =
      this.#hasJoined || title === "the leadership" ? whileTemporary : duringElection(scope.clock);
    const signal = this.#hasJoined ? stop : this.#cancel;
    signal.throwIfAborted();
    const lease =
      shared ??
      (await retry(scope.clock, policy, stop, () => grantLease(scope, this.#options, signal), onRetry));
    const entry = new QueueEntry(this.#queue, lease, shared === undefined);
    try {
      const isFirst = await retry(scope.clock, policy, stop, () => entry.join(this.#value, signal), onRetry);
      this.#hasJoined = true;
      if (!isFirst) await entry.untilFirst(stop);
      this.#cancel.throwIfAborted();
      entry.signal.throwIfAborted();
      entry.markAcquired();
      return entry;
    } catch (error) {
      const lostError: MetaStoreError | undefined = entry.isHeld
        ? undefined
        : (entry.signal.reason ?? lease.signal.reason);
      const cause = (entry.loss ?? lease.loss)?.cause;
      await leaveSoon(scope.clock, entry);
      if (shared?.lost.aborted) throw new LeaseLostError(operation, scope.fullKey(name), shared.loss!);
      if (lostError === undefined) throw error;
      // A new entry would be lost in the same way if the server rejects its watch or its renewals.
      const isOwnLoss = isLeaseNotFound(cause) || cause instanceof CompactedError;
      if (cause instanceof MetaStoreError && isRejection(cause) && !isOwnLoss) throw cause;
      if (!stop.aborted) onRetry(lostError);
      return undefined;
    }
  }

  /**
   * Schedules the timeout of a wait for a lock at `endMs`. Chains timers if the
   * delay is too long for one timer.
   */
  #timeOutAt(endMs: number): void {
    const { clock } = this.#queue.scope;
    const leftMs = endMs - clock.nowMs();
    if (leftMs <= 0) this.#timeout.abort();
    else this.#timer = clock.after(Math.ceil(leftMs), () => this.#timeOutAt(endMs));
  }
}

/**
 * Deletes the key with which a client waits for a lock or a leadership. Resolves after a limited time even if
 * the deletion has not finished, so that an unreachable cluster does not keep the caller waiting.
 */
function leaveSoon(clock: ClientClock, entry: QueueEntry): Promise<void> {
  return new Promise((resolve) => {
    const timer = clock.after(removalWaitMsMax, resolve);
    const done = (): void => {
      timer.cancel();
      resolve();
    };
    entry.leave().then(done, done);
  });
}
