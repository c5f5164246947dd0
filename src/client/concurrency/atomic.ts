/**
 * Software transactional memory. A function reads from one snapshot and buffers its writes. The writes are then
 * committed on the condition that no key or range that the function read has changed, and the function runs
 * again if one has.
 */

import { EMPTY } from "../../lib/bytes.ts";
import { TIMER_MS_MAX } from "../../lib/clock.ts";
import { grpcCode } from "../../lib/errors.ts";
import { closedError, MetaStoreError } from "../errors.ts";
import { pauseAfterConflict } from "../keys/view.ts";
import { KeyRange } from "../kv/key.ts";
import type { Compare } from "../kv/messages.ts";
import { op, toTxnRequest } from "../kv/txn.ts";
import { type WriteCallOptions, writeCallOptionKinds } from "../options.ts";
import type { Scope } from "../scope.ts";
import { onAbort, unlessAborted } from "../transport/abort.ts";
import { conflictBackoffMs } from "../transport/backoff.ts";
import { checkArgument, checkOptions, kinds } from "../validate.ts";
import { Transaction } from "./transaction.ts";
import { TransactionReads } from "./transaction-reads.ts";

/** Options of {@link Namespace.atomic}. */
export interface AtomicOptions extends Pick<WriteCallOptions, "note"> {
  /** @internal See `WriteCallOptions.operation`. */
  readonly operation?: string | undefined;
  /**
   * Maximum duration of all attempts together, including the time spent in the function, in milliseconds. Each
   * request is also limited by the client's `timeoutMs`.
   *
   * @defaultValue `60000`
   */
  readonly timeoutMs?: number | undefined;
  /** Cancels the transaction when it is aborted. A commit that was already sent may still be applied. */
  readonly signal?: AbortSignal | undefined;
}

/** Conditions that fence a transaction, such as that a lock is still held. */
export interface Guard {
  /** At least one comparison, with keys relative to the transaction's scope. They are added to every commit. */
  readonly conditions: readonly Compare[];
  /** Returns the error with which the transaction fails if a condition does not hold. Nothing was written. */
  readonly error: () => Error;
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
  const { destroyed } = scope.parts;
  if (options.signal?.aborted || destroyed.aborted) ended.abort();
  const removers = [options.signal, destroyed].map((source) => onAbort(source, () => ended.abort()));
  // Without a reason, an aborted request has the failure of its previous try as its cause.
  const timer = scope.clock.after(timeoutMs, () => ended.abort(null));
  let lastFailure: unknown;
  let hasConflicted = false;
  let attempts = 0;
  try {
    while (!signal.aborted) {
      attempts += 1;
      const startedAtMs = scope.clock.nowMs();
      const outcome = await attempt(scope, body, signal, options, guard);
      if (typeof outcome === "object") return outcome.result;
      hasConflicted ||= outcome === "conflict";
      await pauseAfterConflict(scope, conflictBackoffMs(attempts, scope.clock.nowMs() - startedAtMs), signal);
    }
  } catch (error) {
    const isUnknown = error instanceof MetaStoreError && error.outcome === "unknown";
    // The timer ends a commit by aborting it, but the caller has not cancelled anything.
    if (isUnknown && error.code === "CANCELLED" && signal.reason === null) {
      const message = `the commit was not confirmed within ${timeoutMs} ms and may have been applied; read the keys before repeating the transaction`;
      throw error.with({ grpc: grpcCode.deadlineExceeded, message });
    }
    if (isUnknown || !signal.aborted) throw error;
    if (error instanceof MetaStoreError) lastFailure = error.code === "CANCELLED" ? error.cause : error;
  } finally {
    timer.cancel();
    for (const remove of removers) remove();
  }
  if (destroyed.aborted) throw closedError();
  const isCanceled = options.signal?.aborted === true;
  const advice =
    lastFailure instanceof Error
      ? `the last failure was: ${lastFailure.message}`
      : `raise timeoutMs${hasConflicted ? " or reduce contention on its keys" : ""}`;
  throw new MetaStoreError({
    grpc: isCanceled ? grpcCode.canceled : grpcCode.deadlineExceeded,
    message: isCanceled
      ? "the transaction was aborted and wrote nothing"
      : `the transaction did not commit within ${timeoutMs} ms (attempts: ${attempts}) and wrote nothing; ${advice}`,
    endpoint: "",
    cause: isCanceled ? options.signal?.reason : lastFailure,
  });
}

/** Runs `body` once and commits its writes. Returns the reason if it has to run again. */
async function attempt<T>(
  scope: Scope,
  body: (tx: Transaction) => T | Promise<T>,
  signal: AbortSignal,
  { note, operation }: AtomicOptions,
  guard: Guard | undefined,
): Promise<{ readonly result: T } | "conflict" | "compacted"> {
  const snapshot = new TransactionReads(scope, signal);
  const tx = new Transaction(scope, snapshot);
  let result: T;
  try {
    result = await scope.parts.inFlight.atomicGuard.during(() => unlessAborted(tx.run(body), signal));
  } catch (error) {
    if (snapshot.isLost) return "compacted";
    throw (signal.aborted && (await snapshot.lastFailure())) || error;
  } finally {
    tx.end();
  }
  // The function may have caught the error of a read, and then it has not seen the whole snapshot.
  if (snapshot.isLost) return "compacted";
  if (tx.hasWrites && (await tx.commit(guard?.conditions ?? [], { signal, note, operation })))
    return { result };
  if (guard !== undefined) await assertHolds(scope, guard, signal);
  // Without writes, the transaction takes effect at its snapshot and needs no commit.
  return tx.hasWrites ? "conflict" : { result };
}

async function assertHolds(scope: Scope, { conditions, error }: Guard, signal: AbortSignal): Promise<void> {
  // etcd lets a lagging member serve a transaction that has only comparisons. The read makes it linearizable.
  const { key } = toTxnRequest({ if: conditions }).compare[0]!;
  const request = toTxnRequest({
    if: conditions,
    then: [op.get(new KeyRange(key, EMPTY), { countOnly: true })],
  });
  if (!(await scope.kv.commit(request, { signal })).succeeded) throw error();
}
