/**
 * Notices the reads that the function of `atomic()` makes through the client instead of the transaction. That is an easy mistake, and it
 * would lose updates only under contention. The commit therefore also depends on those of the keys that it writes.
 */

import { AsyncLocalStorage } from "node:async_hooks";
import { type ByteString, keyAfter, toBytes } from "../lib/bytes.ts";
import { contains, KeyRange, type KeyTarget, toInterval } from "./kv/key.ts";
import type { KeyValue } from "./kv/key-value.ts";
import { KvClient } from "./kv/kv.ts";
import type { Compare } from "./kv/messages.ts";
import type { RangeOptions } from "./kv/requests.ts";
import type { RangeResult } from "./kv/results.ts";
import { compare } from "./kv/txn.ts";
import type { CallOptions } from "./options.ts";
import type { Scope } from "./scope.ts";

/** The attempt whose function has started the code that is running now. */
const attempts = new AsyncLocalStorage<OutsideReads>();
const running = new Set<OutsideReads>();

/** The outside reads of one attempt. */
export class OutsideReads {
  readonly #scope: Scope;
  /** The requested range of each read, with full key names. The function may also depend on the absence of a key in it. */
  readonly #reads: { readonly range: KeyRange; readonly revision: number }[] = [];
  /** The mod revision with which each key was first returned, by its full name. */
  readonly #modRevisions = new Map<string, number>();

  constructor(scope: Scope) {
    this.#scope = scope;
  }

  /**
   * Records a read of the current state, if an attempt of the same client has made it. No key of the target had a mod revision
   * above `revision`.
   */
  static record(scope: Scope, target: KeyTarget, revision: number, kvs: readonly KeyValue[]): void {
    const reads = running.size === 0 ? undefined : attempts.getStore();
    if (reads === undefined || !running.has(reads) || reads.#scope.leases !== scope.leases) return;
    const { key, rangeEnd } = scope.prefix.addTo(toInterval(target));
    reads.#reads.push({ range: new KeyRange(key, rangeEnd || keyAfter(key)), revision });
    for (const { message, modRevision } of kvs) {
      const fullKey = scope.prefix.bytes + message.key;
      if (!reads.#modRevisions.has(fullKey)) reads.#modRevisions.set(fullKey, modRevision);
    }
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

  /**
   * Returns the comparisons that fail if a key has changed since the first read that covered it. It omits those that follow from
   * `required`, the mod revision that the commit requires anyway.
   */
  conditionsFor(key: ByteString, required: number | undefined): Compare[] {
    const fullKey = (this.#scope.prefix.bytes + key) as ByteString;
    const revision = this.#reads.find(({ range }) => contains(range, fullKey))?.revision;
    if (revision === undefined) return [];
    const modRevision = compare.modRevision(toBytes(key));
    const seen = this.#modRevisions.get(fullKey) ?? required;
    const conditions = seen === undefined || seen === required ? [] : [modRevision.equals(seen)];
    // A key that the first read did not return need not be missing, because a limit or a filter may have hidden it.
    if (seen === undefined || seen > revision) conditions.push(modRevision.lessThan(revision + 1));
    return conditions;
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
    if (!options.revision) OutsideReads.record(this.#scope, target, result.header.revision, result.kvs);
    return result;
  }
}
