/**
 * Fences writes with a lock. The ordinary implementations of `put()`, `delete()` and the other writes run on a KV
 * client that wraps each request in a transaction, whose condition is that the lock is still held.
 */

import type { RequestOp, TxnRequest } from "../../codec/index.ts";
import { EMPTY } from "../../lib/bytes.ts";
import { allKeys, type Bytes, type KeyTarget } from "../kv/key.ts";
import { KeyPrefix } from "../kv/key-prefix.ts";
import { KvClient } from "../kv/kv.ts";
import { type DeleteOptions, type PutOptions, toDeleteRangeRequest, toPutRequest } from "../kv/requests.ts";
import type { DeleteResult, PutResult, TxnResult } from "../kv/results.ts";
import { toTxnRequest } from "../kv/txn.ts";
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
  const fence = new Fence(entry, call, scope.fullKey(target));
  fence.assertHeld();
  const fenced = scope.withKv(new FencedKv(scope, fence, new KeyPrefix(EMPTY)));
  return scope.runEvenIfClosing(call, target, () => work(fenced, fence));
}

/** Returns a copy of a view's scope whose writes are fenced. `prefix` is relative to the namespace of the lock. */
export function fenceScope(entry: QueueEntry, call: string, scope: Scope, prefix: KeyPrefix): Scope {
  const fenced = scope.withKv(new FencedKv(scope, new Fence(entry, call, scope.fullKey(allKeys)), prefix));
  fenced.isFenced = true;
  // Like the lock's own methods, the view keeps working while the client waits for the lock's release.
  fenced.run = (...parameters) =>
    entry.isHeld ? scope.runEvenIfClosing(...parameters) : scope.run(...parameters);
  return fenced;
}

/** The condition that a lock is still held. `call` and `key` appear in the error if it is not. */
class Fence implements Guard {
  readonly entry: QueueEntry;
  readonly conditions: Guard["conditions"];
  readonly #lostError: () => LockLostError;

  constructor(entry: QueueEntry, call: string, key: string) {
    this.entry = entry;
    this.conditions = [entry.isQueued];
    this.#lostError = () => new LockLostError(call, key, entry.loss!);
  }

  readonly error = (): LockLostError => {
    this.entry.markDeleted();
    return this.#lostError();
  };

  assertHeld(): void {
    if (!this.entry.isHeld) throw this.#lostError();
  }
}

/** A KV client whose puts, deletes and transactions are applied only if a lock is still held. */
class FencedKv extends KvClient {
  readonly #fence: Fence;
  /** The part of the prefix that follows the lock's namespace. It stays on the keys of results, which views ignore. */
  readonly #innerPrefix: KeyPrefix;

  constructor(scope: Scope, fence: Fence, innerPrefix: KeyPrefix) {
    super(scope.parts.innerCaller, scope.prefix);
    this.#fence = fence;
    this.#innerPrefix = innerPrefix;
  }

  override put(key: Bytes, value: Bytes, options: PutOptions & WriteCallOptions = {}): Promise<PutResult> {
    return this.#commitFenced({ case: "put", request: toPutRequest(key, value, options) }, options);
  }

  override delete(target: KeyTarget, options: DeleteOptions & WriteCallOptions = {}): Promise<DeleteResult> {
    return this.#commitFenced(
      { case: "deleteRange", request: toDeleteRangeRequest(target, options) },
      options,
    );
  }

  override commit(request: TxnRequest, options: WriteCallOptions = {}): Promise<TxnResult> {
    return this.#commitFenced({ case: "txn", request }, options);
  }

  async #commitFenced<Result>(
    write: RequestOp,
    { timeoutMs, signal, note, operation }: WriteCallOptions,
  ): Promise<Result> {
    const fence = this.#fence;
    fence.assertHeld();
    const { success } = this.#innerPrefix.addToTxn({ compare: [], success: [write], failure: [] });
    const request = { ...toTxnRequest({ if: fence.conditions }), success };
    const options = { timeoutMs, signal, note, operation } as WriteCallOptions;
    const { succeeded, responses, header } = await fence.entry.queue.scope.kv.commit(request, options);
    if (!succeeded) throw fence.error();
    // Only the outer transaction has a complete header.
    const { type: _, ...result } = responses[0]!;
    return { ...result, header } as Result;
  }
}
