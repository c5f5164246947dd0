/**
 * Fences writes with a lock. The ordinary implementations of `put()`, `delete()` and the other writes run on a KV
 * client that wraps each request in a transaction, whose condition is that the lock is still held.
 */

import type { Bytes, KeyTarget } from "../kv/key.ts";
import { KvClient } from "../kv/kv.ts";
import type { RequestOp, TxnRequest } from "../kv/messages.ts";
import type { DeleteOptions, PutOptions } from "../kv/requests.ts";
import type { DeleteResult, PutResult, TxnResult } from "../kv/results.ts";
import { op } from "../kv/txn.ts";
import type { WriteCallOptions } from "../options.ts";
import type { Scope } from "../scope.ts";
import type { Guard } from "./atomic.ts";
import { LockLostError } from "./errors.ts";
import type { QueueEntry } from "./queue-entry.ts";

/**
 * Runs an operation of a lock's holder, also while the client is closing. `work` receives a scope whose writes are
 * fenced, and the fence itself.
 *
 * @throws LockLostError if the lock is no longer held.
 */
export async function runFenced<T>(
  entry: QueueEntry,
  call: string,
  target: KeyTarget,
  work: (scope: Scope, guard: Guard) => Promise<T>,
): Promise<T> {
  const { scope } = entry.queue;
  const lostError = () => new LockLostError(call, scope.fullKey(target), entry.loss!);
  if (!entry.isHeld) throw lostError();
  const guard: Guard = {
    conditions: [entry.isQueued],
    error: () => {
      entry.markDeleted();
      return lostError();
    },
  };
  return scope.runEvenIfClosing(call, target, () => work(scope.withKv(new FencedKv(scope, guard)), guard));
}

/** A KV client whose puts, deletes and transactions are applied only if the conditions of a guard hold. */
class FencedKv extends KvClient {
  readonly #kv: KvClient;
  readonly #guard: Guard;

  constructor(scope: Scope, guard: Guard) {
    super(scope.parts.innerCaller, scope.prefix);
    this.#kv = scope.kv;
    this.#guard = guard;
  }

  override put(key: Bytes, value: Bytes, options: PutOptions & WriteCallOptions = {}): Promise<PutResult> {
    return this.#commitFenced(op.put(key, value, options), options);
  }

  override delete(target: KeyTarget, options: DeleteOptions & WriteCallOptions = {}): Promise<DeleteResult> {
    return this.#commitFenced(op.delete(target, options), options);
  }

  override commit(request: TxnRequest, options: WriteCallOptions = {}): Promise<TxnResult> {
    return this.#commitFenced({ case: "txn", request }, options);
  }

  async #commitFenced<Result>(
    operation: RequestOp,
    { timeoutMs, signal, note }: WriteCallOptions,
  ): Promise<Result> {
    const txn = this.#kv.txn({ timeoutMs, signal, note } as WriteCallOptions);
    const { succeeded, responses, header } = await txn
      .if(...this.#guard.conditions)
      .do(operation)
      .commit();
    if (!succeeded) throw this.#guard.error();
    // Only the outer transaction has a complete header.
    const { kind: _, ...result } = responses[0]!;
    return { ...result, header } as Result;
  }
}
