/**
 * Combines range reads and a watch into one sequence of changes that survives compactions, outages and restores
 * from a backup. `follow()` and `mirror()` are built on it.
 *
 * A watch fails in a new timeline. A restored etcd has no timeline to compare, and can use the same revisions for
 * different writes. After each lost connection, the client therefore starts a new watch and reads the range at
 * the last revision that it saw. If the result matches what it has delivered, it continues with the watch.
 * Otherwise it reads the current range and delivers the differences.
 */

import { prefixBelow, toBytes, toUtf8 } from "../../lib/bytes.ts";
import { grpcCode } from "../../lib/errors.ts";
import { inContext, isRejection, MetaStoreError, RevisionTooLargeError, replacedError } from "../errors.ts";
import { type Page, Pager } from "../keys/pager.ts";
import { type KeyTarget, prefix, rangeOf, toByteString } from "../kv/key.ts";
import type { KeyValue } from "../kv/key-value.ts";
import type { Scope } from "../scope.ts";
import { abortWith, pause } from "../transport/abort.ts";
import { backoffMs } from "../transport/backoff.ts";
import type { Watcher } from "../watch/watcher.ts";
import { Digests, tombstone } from "./digests.ts";
import type { Freshness } from "./freshness.ts";

/** A change to one key. For a deletion, only the key and `revision` of `kv` are meaningful. */
export interface FeedChange {
  readonly type: "put" | "delete";
  readonly kv: KeyValue;
}

/**
 * A batch of changes that `follow()` or `mirror()` receives for its key range.
 *
 * - `listed`: changes found by reading the whole range page by page.
 * - `synced`: that read is complete. `revision` is its revision, and `startedAtMs` its start
 *   time.
 * - `watched`: the watch events of one revision.
 */
export type FeedBatch =
  | {
      readonly type: "listed" | "watched";
      readonly changes: readonly FeedChange[];
      readonly revision: number;
    }
  | { readonly type: "synced"; readonly revision: number; readonly startedAtMs: number };

/**
 * Maximum timeout for reading a single key over a slow link, in milliseconds. It suffices for the largest value that
 * a server accepts by default at 100 kbit/s.
 */
const keyTimeoutMsMax = 160_000;

/**
 * Reads a key range and then watches it, producing the changes that `follow()` and `mirror()` deliver. It stops
 * reading while its consumer is behind, so its buffers are bounded.
 */
export class Feed {
  readonly #scope: Scope;
  readonly #operation: string;
  readonly #target: KeyTarget;
  readonly #signal: AbortSignal;
  readonly #onRetry: (error: MetaStoreError) => void;
  readonly #pager: Pager;
  readonly #freshness: Freshness | undefined;
  readonly #digests = new Digests();
  /**
   * The revision up to which the changes of the key range have been delivered. Undefined while the whole
   * range has to be read.
   */
  #revision: number | undefined;
  /** The timeline that `#revision` belongs to. */
  #timelineId: string | undefined;
  /**
   * Number of consecutive times that the watch on the key range has failed or lost its connection. It determines
   * the retry delay.
   */
  #failures = 0;
  #hasSynced = false;

  /**
   * Creates the source of changes for one key range. Nothing is read until `batches()` is iterated.
   *
   * @param operation - The name of the public method, for error messages.
   * @param signal - Ends the stream of changes without an error.
   * @param onRetry - Receives each failure after which the feed tries again. It must not throw.
   * @param freshness - If given, measures how far the delivered data lags behind the store.
   */
  constructor(
    scope: Scope,
    operation: string,
    target: KeyTarget,
    signal: AbortSignal,
    onRetry: (error: MetaStoreError) => void,
    freshness?: Freshness,
  ) {
    this.#scope = scope;
    this.#operation = operation;
    this.#target = target;
    this.#signal = signal;
    this.#onRetry = (error) => {
      if (!signal.aborted)
        onRetry(inContext(error, operation, () => scope.fullKey(target)) as MetaStoreError);
    };
    this.#pager = new Pager(scope, { timeoutMsMax: keyTimeoutMsMax, onRetry: this.#onRetry });
    this.#freshness = freshness;
  }

  /**
   * Yields the current keys of the range and then their changes, in batches, until the signal is aborted.
   *
   * @throws {@link MetaStoreError} if a failure is permanent, such as a denied permission.
   */
  async *batches(): AsyncGenerator<FeedBatch, void, undefined> {
    while (!this.#signal.aborted) {
      yield* this.#followConnection();
      this.#failures += 1;
      await pause(this.#scope.clock, backoffMs(this.#failures), this.#signal);
    }
  }

  /**
   * Starts one watch on the key range and yields its changes, reading the whole range first if necessary. Returns
   * when the watch loses its connection or has to be restarted.
   */
  async *#followConnection(): AsyncGenerator<FeedBatch, void, undefined> {
    const connected = new AbortController();
    const { signal } = connected;
    abortWith(connected, this.#signal);
    const start = this.#revision !== undefined && {
      startRevision: this.#revision + 1,
      timelineId: this.#timelineId,
    };
    // The watch starts before the reads, so that it also reveals a restore between two pages.
    const watcher = this.#scope.watch(this.#target, { ...start, signal });
    let watchFailure: MetaStoreError | undefined;
    let denial: MetaStoreError | undefined;
    watcher.on("error", (error) => {
      watchFailure = error;
    });
    watcher.on("disconnected", this.#onRetry);
    watcher.once("created", () => watcher.once("disconnected", () => connected.abort()));
    try {
      await watcher.created;
      this.#timelineId = watcher.header?.timelineId;
      if (this.#revision === undefined) yield* this.#list(signal);
      else if (!(await this.#isUnchangedAt(this.#revision, signal)))
        throw replacedError(`its keys at revision ${this.#revision} differ from those that were read before`);
      if (this.#revision === undefined) return;
      this.#failures = 0;
      const onProbeFailure = (error: MetaStoreError): void => {
        if (error.etcdCode === "permissionDenied") {
          // etcd checks permissions only when a watch is created, so the watch would continue.
          denial = error;
          connected.abort();
        } else this.#onRetry(error);
      };
      this.#freshness?.monitor(watcher, signal, onProbeFailure, () => {
        this.#onRetry(replacedError("its revision has decreased"));
        connected.abort();
      });
      yield* this.#watch(watcher, this.#revision);
    } catch (error) {
      if (!(error instanceof MetaStoreError)) throw error;
      if (isHistoryLost(error) || error instanceof RevisionTooLargeError) this.#revision = undefined;
      // A watch retries temporary failures by itself, so any error that it reports is permanent.
      else if (!signal.aborted && (error === watchFailure || isRejection(error)))
        throw inContext(error, this.#operation, () => this.#scope.fullKey(this.#target));
      if (!signal.aborted) this.#onRetry(error);
    } finally {
      connected.abort();
    }
    if (denial !== undefined)
      throw inContext(denial, this.#operation, () => this.#scope.fullKey(this.#target));
  }

  /** Reads the whole key range, and yields how it differs from the keys and values delivered so far. */
  async *#list(signal: AbortSignal): AsyncGenerator<FeedBatch, void, undefined> {
    const startedAtMs = this.#scope.clock.nowMs();
    const missing = new Set(this.#digests.keys());
    let revision = 0;
    for await (const page of this.#pages(0, signal)) {
      revision = page.revision;
      const changes: FeedChange[] = [];
      for (const kv of page.kvs) {
        missing.delete(kv.message.key);
        if (this.#digests.put(kv)) changes.push({ type: "put", kv });
      }
      yield { type: "listed", changes, revision };
    }
    if (!this.#hasSynced && this.#digests.size === 0) await this.#assertNotPrefix(signal);
    if (signal.aborted) return;
    this.#hasSynced = true;
    for (const key of missing) {
      this.#digests.delete(key);
      yield { type: "listed", changes: [{ type: "delete", kv: tombstone(key, revision) }], revision };
    }
    this.#revision = revision;
    yield { type: "synced", revision, startedAtMs };
  }

  /** Throws if a string names a key that is missing but has keys below it, because the caller probably meant those. */
  async #assertNotPrefix(signal: AbortSignal): Promise<void> {
    const target = this.#target;
    if (typeof target !== "string" || rangeOf(target) !== undefined) return;
    const below = prefixBelow(toByteString(target));
    const { count } = await this.#scope.kv
      .range(prefix(toBytes(below)), { countOnly: true, signal })
      // The user may have permission for only the key itself.
      .catch(() => ({ count: 0 }));
    if (count === 0) return;
    const [call, key, start] = [this.#operation, JSON.stringify(target), JSON.stringify(toUtf8(below))];
    const message = `the key does not exist, but keys under ${start} do; use ${call}(prefix(${start})) for those keys, or ${call}(Buffer.from(${key})) for the missing key`;
    throw new MetaStoreError({ grpc: grpcCode.failedPrecondition, message, endpoint: "" });
  }

  /** Returns true if the key range at `revision` has exactly the keys and values delivered so far. */
  async #isUnchangedAt(revision: number, signal: AbortSignal): Promise<boolean> {
    let count = 0;
    for await (const { kvs } of this.#pages(revision, signal)) {
      if (!kvs.every((kv) => this.#digests.has(kv))) return false;
      count += kvs.length;
    }
    return count === this.#digests.size;
  }

  #pages(revision: number, signal: AbortSignal): AsyncIterable<Page> {
    const target = this.#target;
    return this.#pager.pages(
      target,
      revision,
      // The application may resume the iteration inside `atomic()`, but the feed decides when to read.
      (read) => this.#scope.outsideAtomic(() => this.#scope.run(this.#operation, target, read)),
      signal,
    );
  }

  /** Yields the watch's events in batches of one revision each, skipping the revisions up to `after`. */
  async *#watch(watcher: Watcher, after: number): AsyncGenerator<FeedBatch, void, undefined> {
    const advance = (revision: number): void => {
      this.#revision = Math.max(this.#revision ?? 0, revision);
    };
    watcher.on("progress", advance);
    for await (const changes of watcher.revisions()) {
      const { revision } = changes[0]!;
      if (revision <= after) continue;
      for (const { type, kv } of changes) {
        if (type === "put") this.#digests.put(kv);
        else this.#digests.delete(kv.message.key);
      }
      advance(revision);
      yield { type: "watched", changes, revision };
    }
  }
}

/**
 * Returns true if the error means that the store no longer has the revision from which `follow()` or
 * `mirror()` would continue.
 */
function isHistoryLost({ etcdCode }: MetaStoreError): boolean {
  return etcdCode === "compacted" || etcdCode === "futureRevision";
}
