/**
 * Notices the reads that the function of `atomic()` makes through the client instead of the transaction. That is an easy mistake, and it
 * would lose updates only under contention. The commit therefore also depends on those of the keys that it writes.
 */

import { AsyncLocalStorage } from "node:async_hooks";
import type { ByteString } from "../lib/bytes.ts";
import { type KeyTarget, toInterval } from "./kv/key.ts";
import { KvClient } from "./kv/kv.ts";
import type { RangeOptions } from "./kv/requests.ts";
import type { RangeResult } from "./kv/results.ts";
import type { CallOptions } from "./options.ts";
import type { Scope } from "./scope.ts";

/** The attempt whose function has started the code that is running now. */
const attempts = new AsyncLocalStorage<OutsideReads>();
const running = new Set<OutsideReads>();

/** The outside reads of one attempt. */
export class OutsideReads {
  readonly #scope: Scope;
  /** The mod revision at the first read of each key, by its full name. It is 0 for a missing key. */
  readonly #revisions = new Map<string, number>();

  constructor(scope: Scope) {
    this.#scope = scope;
  }

  /** Records a read of a key's current state, if an attempt of the same client has made it. */
  static record(scope: Scope, key: ByteString, modRevision: number): void {
    const reads = running.size === 0 ? undefined : attempts.getStore();
    if (reads === undefined || !running.has(reads) || reads.#scope.leases !== scope.leases) return;
    const fullKey = scope.prefix.bytes + key;
    if (!reads.#revisions.has(fullKey)) reads.#revisions.set(fullKey, modRevision);
  }

  /** Records the reads that `work` starts, until it has settled. */
  async during<T>(work: () => Promise<T>): Promise<T> {
    running.add(this);
    try {
      return await attempts.run(this, work);
    } finally {
      running.delete(this);
      // Before Node 24, an enabled storage slows down every promise of the process.
      if (running.size === 0) attempts.disable();
    }
  }

  modRevisionOf(key: ByteString): number | undefined {
    return this.#revisions.get(this.#scope.prefix.bytes + key);
  }
}

/** The application's `client.kv`. The reads that locks and other features make for themselves use `scope.kv`, and are not recorded. */
export class RecordingKv extends KvClient {
  readonly #scope: Scope;

  constructor(scope: Scope) {
    super(scope.parts.caller, scope.prefix);
    this.#scope = scope;
  }

  override async range(target: KeyTarget, options: RangeOptions & CallOptions = {}): Promise<RangeResult> {
    const result = await super.range(target, options);
    if (running.size === 0 || options.revision) return result;
    for (const kv of result.kvs) OutsideReads.record(this.#scope, kv.message.key, kv.modRevision);
    const { key, rangeEnd } = toInterval(target);
    if (rangeEnd === "" && result.count === 0) OutsideReads.record(this.#scope, key, 0);
    return result;
  }
}
