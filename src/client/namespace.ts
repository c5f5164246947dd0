/** The main API of the client, such as `get`, `put`, `watch` and `lock`, applied to the keys under one prefix. */

import type { AuthRecords } from "../codec/index.ts";
import type { StoredChange } from "../history/change-files/index.ts";
import type { ChangePage, ChangeQuery } from "../lib/api/change-query.ts";
import { toUtf8 } from "../lib/bytes.ts";
import { AuthClient } from "./auth.ts";
import type { LockOptions } from "./concurrency/acquire.ts";
import { type AtomicOptions, runAtomic } from "./concurrency/atomic.ts";
import { Election } from "./concurrency/election.ts";
import { type Lease, type LeaseOptions, openLease } from "./concurrency/lease.ts";
import { acquireLock, type Lock, runWithLock } from "./concurrency/lock.ts";
import { Session, type SessionOptions } from "./concurrency/session.ts";
import type { Transaction } from "./concurrency/transaction.ts";
import { type FollowOptions, followKeys, type KeyChange, type Synced } from "./follow/follow.ts";
import { Mirror, type MirrorOptions } from "./follow/mirror.ts";
import { readChangePages, readReadableRanges } from "./history-api/change-pages.ts";
import { type ChangesOptions, changesOf } from "./history-api/changes.ts";
import { type Difference, type DiffOptions, diffKeys } from "./history-api/diff.ts";
import {
  type HistoryChange,
  type HistoryCompacted,
  type HistoryGap,
  type HistoryOptions,
  type HistoryThinned,
  keyHistory,
} from "./history-api/history.ts";
import { readStamps, type Stamp } from "./history-api/stamps.ts";
import { type Codec, checkCodec, type Decoder, text } from "./keys/codec.ts";
import {
  commitTimes,
  type MemberReach,
  type OldestRevision,
  oldest,
  revisionAt,
  undoReach,
} from "./keys/commit-times.ts";
import { type Listing, type ListOptions, listKeys, readPages } from "./keys/list.ts";
import { bulkPageSize, type Page } from "./keys/pager.ts";
import { type GetOptions, readKey } from "./keys/read.ts";
import { View } from "./keys/view.ts";
import {
  type ConditionOptions,
  type CreateOptions,
  type Deleted,
  deleteKeys,
  type WriteOptions,
  type Written,
  writeKey,
} from "./keys/write.ts";
import {
  allKeys,
  type Bytes,
  checkBytes,
  checkKey,
  checkTarget,
  type KeyRange,
  type KeyTarget,
  toSeparatedPrefix,
} from "./kv/key.ts";
import type { KeyValue } from "./kv/key-value.ts";
import { KvClient } from "./kv/kv.ts";
import type { TxnResult } from "./kv/results.ts";
import { type Txn, toTxnRequest } from "./kv/txn.ts";
import type { CallOptions, WriteCallOptions } from "./options.ts";
import type { Scope } from "./scope.ts";
import { type OperationOptions, startOperation } from "./undo-api/operation.ts";
import type { UndoOptions, UndoPlan, UndoResult } from "./undo-api/undo-plan.ts";
import type { WatchEvent } from "./watch/watch-event.ts";
import type { Watcher, WatchOptions } from "./watch/watcher.ts";

/**
 * The keys under one prefix. Every method adds the prefix to the keys that it is given, and removes the prefix
 * from the keys that it returns. A {@link MetaStoreClient} is itself a namespace, with an empty prefix by
 * default.
 *
 * Methods fail with a `TypeError` if an argument has the wrong type or an option is unknown. They fail with
 * a {@link MetaStoreError} if a call to the server fails. If a write may have been applied in spite of the
 * failure, the error is an {@link OutcomeUnknownError}.
 */
export class Namespace {
  /**
   * The low-level API for reads and writes in this namespace. It mirrors etcd's KV service.
   *
   * @experimental
   */
  readonly kv: KvClient;
  readonly #scope: Scope;

  /** @internal Creates the API for the keys under one prefix. Applications use `client.namespace()`. */
  constructor(scope: Scope) {
    this.#scope = scope;
    this.kv = new KvClient(scope.parts.caller, scope.prefix);
  }

  /** The complete prefix of this namespace, decoded as UTF-8. */
  get prefix(): string {
    return toUtf8(this.#scope.prefix.bytes);
  }

  /**
   * Returns a namespace inside this one. It shares the client's connections and does not need to be closed.
   *
   * @param prefix - The prefix to add. A string must end in a separator, as in `"shop/"`.
   * @returns The namespace.
   *
   * @example
   * ```ts
   * await client.namespace("shop/").put("currency", "EUR");
   * console.log((await client.get("shop/currency"))?.string()); // => EUR
   * ```
   */
  namespace(prefix: Bytes | KeyRange): Namespace {
    return new Namespace(this.#scope.within(toSeparatedPrefix("namespace", prefix)));
  }

  /**
   * Reads one key.
   *
   * @param key - The key.
   * @param options - The revision and consistency of the read, timeout and cancellation.
   * @returns The key-value pair, or undefined if the key does not exist.
   *
   * @example
   * ```ts
   * const colour = (await client.get("theme/colour"))?.string() ?? "blue";
   * console.log(colour); // => blue
   * ```
   */
  get(key: Bytes, options: GetOptions = {}): Promise<KeyValue | undefined> {
    return readKey(this.#scope, key, options);
  }

  /**
   * Stores a value under a key, creating the key or replacing its value. Resolves once the write is durable on
   * a majority of the voting members. Without `ttl`, `lease` or `keepLease`, the key does not expire, even if it
   * had a lease before.
   *
   * @param key - The key.
   * @param value - The value. The whole request must fit in the server's `--max-request-bytes` (default 1.5
   *   MiB).
   * @param options - The TTL or lease, the expected revision, timeout and cancellation.
   * @returns The revision of the write.
   * @throws {@link NotFoundError} if `keepLease` is set and the key does not exist.
   * @throws {@link LeaseLostError} if `lease` is a {@link Lease} that is lost.
   * @throws {@link ConflictError} if the key does not have the revision `ifRevision`.
   *
   * @example Replace a value unless another client has changed it
   * ```ts
   * const { revision } = await client.put("greeting", "hello", { ttl: 30 });
   * await client.put("greeting", "hello again", { ifRevision: revision });
   * ```
   */
  put(key: Bytes, value: Bytes, options: WriteOptions = {}): Promise<Written> {
    return this.#write("put", key, value, options);
  }

  /**
   * Stores a value under a key that does not exist yet.
   *
   * @param key - The key.
   * @param value - The value.
   * @param options - The TTL, timeout and cancellation.
   * @returns The revision of the write.
   * @throws {@link ExistsError} if the key exists.
   *
   * @example
   * ```ts
   * await client.create("orders/7", "new");
   * await client.create("orders/7", "new").catch((error) => console.log(error.name)); // => ExistsError
   * ```
   */
  create(key: Bytes, value: Bytes, options: CreateOptions = {}): Promise<Written> {
    return this.#write("create", key, value, options);
  }

  /**
   * Deletes a key or a range of keys atomically. Deleting a key that does not exist is not an error.
   *
   * @param target - A key, or a range such as `prefix("jobs/")`. A string that ends in `/`, or `prefix("")`, is a `TypeError`.
   * @param options - The expected revision of a single key, timeout and cancellation.
   * @returns The number of deleted keys.
   * @throws {@link ConflictError} if the key does not have the revision `ifRevision`.
   */
  async delete(target: KeyTarget, options: ConditionOptions = {}): Promise<Deleted> {
    checkTarget("delete", target);
    return this.#scope.run("delete", target, () => deleteKeys(this.#scope, target, options));
  }

  /**
   * Reads a range of any size at one revision. Only one page is held in memory at a time.
   *
   * etcd's API limits a page by its number of keys, which the client chooses from the sizes seen so far. If large
   * values follow small ones, a page can therefore hold `pageSize` large values: 1 GB for 1,000 values of 1 MB. To
   * bound a page, lower `pageSize` or set {@link ConnectOptions.maxResponseBytes}. `follow()` and `mirror()`
   * read their range in the same way, in pages of up to 1,000 keys.
   *
   * @param range - A prefix such as `"jobs/"`, or a range. One key is rejected with a `TypeError`.
   * @param options - The revision, the number of keys, the page size, the timeout of each page, and cancellation.
   * @returns The key-value pairs, in ascending key order.
   * @throws {@link CompactedError} from the iterator if the revision is compacted
   *   before the last page has been read.
   *
   * @example
   * ```ts
   * await client.put("queue/1", "resize images");
   * for await (const kv of client.list("queue/")) {
   *   console.log(kv.keyString(), kv.string()); // => queue/1 resize images
   * }
   * ```
   */
  list(range: KeyRange | string, options: ListOptions = {}): Listing {
    return listKeys(this.#scope, range, options);
  }

  /**
   * Returns the latest revision that was committed at or before a time. Every member returns the same revision.
   *
   * The cluster records the time of the first write in each second, and the later writes of that second share
   * it. The result can therefore include writes from the rest of the second that `time` lies in.
   *
   * @param time - The time, by the cluster's clock. A time in the future gives the current revision.
   * @param options - Timeout and cancellation.
   * @returns The revision.
   * @throws {@link CompactedError} if the time is before the retained history.
   * @throws {@link MetaStoreError} with `code` `"FAILED_PRECONDITION"` if the time is ambiguous, because the cluster's clock
   *   was set back. The message names the candidate revisions.
   * @throws {@link MetaStoreError} with `code` `"UNIMPLEMENTED"` if the server is etcd.
   *
   * @experimental
   */
  revisionAt(time: Date, options: CallOptions = {}): Promise<number> {
    return this.#scope.run("revisionAt", allKeys, () => revisionAt(this.#scope, "revisionAt", time, options));
  }

  /**
   * Returns the times at which revisions were committed, accurate to the second. A later revision never has an
   * earlier time.
   *
   * @param revisions - Any number of revisions, in any order.
   * @param options - The timeout of each request, and cancellation. A long list takes several requests.
   * @returns The time of each revision. It is undefined if the revision is compacted, does not exist yet, or was
   *   committed before the cluster began to record times.
   * @throws {@link MetaStoreError} with `code` `"UNIMPLEMENTED"` if the server is etcd.
   *
   * @experimental
   */
  commitTimes(revisions: readonly number[], options: CallOptions = {}): Promise<(Date | undefined)[]> {
    return commitTimes(this.#scope, revisions, options);
  }

  /**
   * Returns the oldest revision that can be read. With etcd, the time is undefined, and the user needs permission
   * to read the key `"\0"` in this namespace.
   *
   * @param options - Timeout and cancellation.
   * @returns The revision and its commit time.
   *
   * @experimental
   */
  oldest(options: CallOptions = {}): Promise<OldestRevision> {
    return oldest(this.#scope, options);
  }

  /**
   * Returns how far back undo reaches on the member that responds.
   *
   * @internal
   */
  undoReach(options: CallOptions = {}): Promise<MemberReach> {
    return undoReach(this.#scope, options);
  }

  /**
   * Reads the changes of a key, newest first. They include deletions and the values from before a deletion, also
   * if the key does not exist now. Each change is read on demand, so leave the loop when you have enough.
   *
   * @param key - The key.
   * @param options - The revision to start from, the timeout of each request, and cancellation.
   * @returns The changes, including the compacted ones that MetaStore's change log has. If older changes may be
   *   missing, the last item has the type `"compacted"`. An item of the type `"gap"` marks missing ones in between,
   *   and one of the type `"thinned"` is a put whose value is no longer kept.
   * @throws {@link CompactedError} from the iterator if the history does not reach back to `revision`.
   *
   * @example Find the last value of a deleted key
   * ```ts
   * await client.put("motd", "welcome");
   * await client.delete("motd");
   * for await (const change of client.history("motd")) {
   *   if (change.type !== "put") continue;
   *   console.log(change.kv.string()); // => welcome
   *   break;
   * }
   * ```
   *
   * @experimental
   */
  history(
    key: Bytes,
    options: HistoryOptions = {},
  ): AsyncIterable<HistoryChange | HistoryThinned | HistoryGap | HistoryCompacted> {
    return keyHistory(this.#scope, key, options);
  }

  /**
   * Returns who made changes, when and why. A stamp is kept as long as its version, so the stamp of a key's current
   * value survives compaction. All changes of one revision have the same stamp.
   *
   * @param versions - Any number of versions. Each is the put or the deletion of `key` at exactly `revision`.
   * @param options - The timeout of each request, and cancellation. A long list takes several requests.
   * @returns The stamp of each version. It is undefined if the version does not exist, is older than the change log, or was
   *   written before the cluster began to record stamps. With etcd, all stamps are undefined.
   * @throws {@link MetaStoreError} with `etcdCode` `"permissionDenied"` unless the user may read every key.
   *
   * @example
   * ```ts
   * const { revision } = await client.put("theme/font", "serif", { note: "OPS-112" });
   * const [stamp] = await client.stamps([{ key: "theme/font", revision }]);
   * console.log(stamp?.author, stamp?.time, stamp?.note);
   * ```
   *
   * @experimental
   */
  stamps(
    versions: readonly { readonly key: Bytes; readonly revision: number }[],
    options: CallOptions = {},
  ): Promise<(Stamp | undefined)[]> {
    return readStamps(this.#scope, versions, options);
  }

  /**
   * Compares a range of any size at two revisions or times. Only one page of each state is held in memory. A key
   * that was written again with the same value and lease does not count as different.
   *
   * @param target - One key, a prefix such as `"config/"`, or a range.
   * @param options - The two states, the timeout of each page, and cancellation.
   * @returns The differences, in ascending key order.
   * @throws {@link CompactedError} from the iterator if a state is compacted and the change log does not reach
   *   back to it. etcd has no change log.
   *
   * @example
   * ```ts
   * const { revision } = await client.put("pool/size", "10");
   * await client.put("pool/size", "20");
   * for await (const { type, before, after } of client.diff("pool/", { from: revision })) {
   *   console.log(type, before?.string(), after?.string()); // => changed 10 20
   * }
   * ```
   *
   * @experimental
   */
  diff(target: KeyTarget, options: DiffOptions): AsyncIterable<Difference> {
    return diffKeys(this.#scope, target, options);
  }

  /**
   * Reads all events of a range of past revisions, oldest first. Unlike a watch, the iteration ends by itself.
   * Apart from the revision that is being received, about 16 MiB of events are held in memory at most.
   *
   * @param target - One key, a prefix such as `"config/"`, or a range.
   * @param options - The revisions, whether to include previous values, timeout and cancellation.
   * @returns The events of the revisions `from` to `to`, inclusive.
   * @throws {@link CompactedError} from the iterator if a revision is compacted and not in the change log.
   *   `compactRevision` is the next revision that can be read. etcd has no change log, and with `previous` it also
   *   cannot read an update or a deletion at its compaction revision.
   *
   * @example
   * ```ts
   * const { revision: from } = await client.put("limits/rate", "10");
   * const { revision: to } = await client.put("limits/rate", "20");
   * const values = [];
   * for await (const event of client.changes("limits/", { from, to })) values.push(event.kv.string());
   * console.log(values.join(" ")); // => 10 20
   * ```
   *
   * @experimental
   */
  changes(target: KeyTarget, options: ChangesOptions): AsyncIterable<WatchEvent> {
    return changesOf(this.#scope, target, options);
  }

  /** @internal Runs the query behind the commands that list and undo changes. */
  changePages(query: ChangeQuery, options: CallOptions = {}): AsyncIterable<ChangePage<StoredChange>> {
    return readChangePages(this.#scope, "changes", query, options);
  }

  /** @internal Returns the ranges that the user may read, in ascending order. A single key is the range up to its successor. */
  readableRanges(options: CallOptions = {}): Promise<KeyRange[]> {
    return readReadableRanges(this.#scope, options);
  }

  /** @internal Returns the users and roles with their recent changes, which are in no namespace. It requires the root role. */
  authRecords(options: CallOptions = {}): Promise<AuthRecords> {
    return new AuthClient(this.#scope.parts.innerCaller).records(options);
  }

  /** @internal Lists a range at a revision that may be compacted. The count of the pages is then -1. */
  pastPages(
    range: KeyRange,
    options: {
      readonly revision: number;
      readonly keysOnly: boolean;
      readonly acceptsThinned?: boolean;
      readonly limit?: number | undefined;
    },
  ): AsyncGenerator<Page, void> {
    return readPages(this.#scope, "list", range, {
      changeLog: "uncounted",
      pageSize: bulkPageSize,
      isBulk: true,
      ...options,
    });
  }

  /**
   * Starts an operation: a group of writes that {@link Namespace.undo | undo} can take back, whatever else is written meanwhile.
   * It is not a transaction, so each write takes effect immediately. An operation does not need to be ended.
   *
   * @param options - The note of the writes, timeout and cancellation.
   * @returns A namespace with the same keys as this one, whose writes are the operation.
   * @throws {@link MetaStoreError} with `code` `"UNIMPLEMENTED"` if the server is etcd.
   *
   * @example
   * ```ts
   * const deploy = await client.operation({ note: "v2.4" });
   * await deploy.put("release/api", "v2.4");
   * await deploy.put("release/web", "v2.4");
   * console.log(`to take it back: metastore undo ${deploy.id}`);
   * ```
   *
   * @experimental
   */
  async operation(options: OperationOptions = {}): Promise<Operation> {
    const { id, scope } = await this.#scope.run("operation", allKeys, () =>
      startOperation(this.#scope, options),
    );
    return Object.assign(new Namespace(scope), { id });
  }

  /**
   * Takes back the changes that an ID selects. It makes a plan as {@link Namespace.previewUndo | previewUndo} does, and applies it.
   * The call succeeds only if every change is taken back. An operation that wrote nothing, or is already undone, is not an error.
   *
   * @param id - The ID of an operation whose writes have finished, or any ID that `metastore undo` accepts.
   * @param options - The options of the preview, and the note of the writes.
   * @returns What has happened to each key, and the ID that takes this undo back.
   * @throws {@link UndoIncompleteError} if keys were skipped, for example because of a later change. The others have been restored.
   * @throws {@link UndoRejectedError} if the ID is wrong, history is missing, or the plan is too large.
   * @throws {@link OutcomeUnknownError} if the call fails, is cancelled or the client is closed after keys may have been written.
   *   Repeat the call to restore the rest.
   *
   * @example
   * ```ts
   * await client.put("cache/size", "100");
   * const tuning = await client.operation();
   * await tuning.put("cache/size", "0");
   * await client.undo(tuning.id);
   * console.log((await client.get("cache/size"))?.string()); // => 100
   * ```
   *
   * @experimental
   */
  async undo(id: string, options: UndoOptions & WriteCallOptions = {}): Promise<UndoResult> {
    // Most commands of the CLI never undo, and start faster without its engine.
    const { undoChanges } = await import("./undo-api/undo.ts");
    return undoChanges(this, this.#scope, id, options);
  }

  /**
   * Plans the undo of the changes that an ID selects, without writing anything. With etcd, it reaches back to the last compaction.
   *
   * @param id - The ID of an operation whose writes have finished, or any ID that `metastore undo` accepts.
   * @param options - The handling of later changes, the prefix, the size limit, the timeout of each request, and cancellation.
   * @returns The plan.
   * @throws {@link UndoRejectedError} if the ID is wrong, history is missing, or the plan is too large.
   *
   * @example
   * ```ts
   * const trial = await client.operation();
   * await trial.put("trial/banner", "on");
   * const plan = await client.previewUndo(trial.id);
   * for (const { action, key } of plan.steps) console.log(action, key); // => delete trial/banner
   * const { isComplete } = await plan.apply();
   * console.log(isComplete); // => true
   * ```
   *
   * @experimental
   */
  async previewUndo(id: string, options: UndoOptions = {}): Promise<UndoPlan> {
    const { previewUndo } = await import("./undo-api/undo.ts");
    return previewUndo(this, this.#scope, id, options);
  }

  /**
   * Returns a typed view of the keys under a prefix.
   *
   * @typeParam T - The type of the values that are read.
   * @typeParam Input - The type of the values that are written.
   * @param prefix - The prefix. A string must end in a separator, as in `"config/"`.
   * @param codec - Converts and validates the values, for example `json(schema)`.
   * @returns The view.
   *
   * @example
   * ```ts
   * import { z } from "zod";
   *
   * const deployments = client.view("deployments/", json(z.object({ replicas: z.number() })));
   * await deployments.put("api", { replicas: 3 });
   * console.log((await deployments.get("api"))?.value.replicas); // => 3
   * ```
   */
  view<T, Input = T>(prefix: Bytes | KeyRange, codec: Required<Codec<T, Input>>): View<T, Input>;
  /**
   * Returns a typed view of the keys under a prefix, with a codec that reads and writes the same type.
   *
   * @typeParam T - The type of the values.
   * @param prefix - The prefix. A string must end in a separator, as in `"config/"`.
   * @param codec - Converts and validates the values, for example {@link text}.
   * @returns The view.
   */
  view<T>(prefix: Bytes | KeyRange, codec: Codec<T>): View<T>;
  view<T, Input>(prefix: Bytes | KeyRange, codec: Codec<T, Input>): View<T, Input> {
    checkCodec("view", codec);
    const viewPrefix = toSeparatedPrefix("view", prefix);
    return new View(Object.assign(this.#scope.within(viewPrefix), { viewPrefix }), codec);
  }

  /**
   * Sends a transaction, which checks conditions and then runs one of two lists of operations. A condition that does
   * not hold is not an error; it is reported in `succeeded`.
   *
   * @param txn - The conditions and the two lists of operations.
   * @param options - The note, timeout and cancellation.
   * @returns Which branch ran, and the results of its operations.
   * @throws {@link MetaStoreError} if the call fails. Common values of `etcdCode` are `"duplicateKey"` and
   *   `"tooManyOps"`.
   *
   * @example Create two keys only if the first does not exist
   * ```ts
   * const { succeeded } = await client.txn({
   *   if: [compare.version("shards/1/owner").equals(0)],
   *   then: [op.put("shards/1/owner", "worker-1"), op.put("shards/1/state", "loading")],
   * });
   * console.log(succeeded); // => true
   * ```
   */
  async txn(txn: Txn, options: WriteCallOptions = {}): Promise<TxnResult> {
    this.#scope.assertOutsideAtomic("txn");
    return this.kv.commit(toTxnRequest(txn), options);
  }

  /**
   * Runs a function as a serializable transaction. The function reads from one snapshot, and its writes are
   * committed together. The function runs again if it has written and a key or range that it read has changed
   * in the meantime, or if a read finds the snapshot compacted or restored. If the function throws, nothing is written.
   *
   * Read and write only through `tx`. While the function runs, its calls through the client, a view or a lock fail with a
   * `TypeError`, and so does a nested `atomic()`. To make such a call on purpose, use {@link Transaction.outside}.
   *
   * @typeParam T - The type of the function's result.
   * @param body - The function. It can run several times, so it should have no other side effects. If it writes,
   *   the server's `--max-txn-ops` (default 128) limits both the keys that it reads and the keys that it writes.
   * @param options - The timeout of all attempts together, and cancellation.
   * @returns The result of the run that was committed.
   * @throws {@link OutcomeUnknownError} if the commit may have been applied. Such a commit is never retried.
   *
   * @example
   * ```ts
   * const ticket = await client.atomic(async (tx) => {
   *   const next = Number((await tx.get("tickets/last"))?.string() ?? 0) + 1;
   *   tx.put("tickets/last", String(next));
   *   tx.put(`tickets/${next}`, "open");
   *   return next;
   * });
   * console.log(ticket); // => 1
   * ```
   */
  atomic<T>(body: (tx: Transaction) => T | Promise<T>, options: AtomicOptions = {}): Promise<T> {
    return this.#scope.run("atomic", allKeys, () => runAtomic(this.#scope, body, options));
  }

  /**
   * Yields a `put` event for each existing key in a range, then a `synced` event, and then each later change. It
   * keeps retrying during outages. If it cannot resume, as after a compaction, it rereads the range, yields what
   * has changed, and yields `synced` again.
   *
   * @param target - One key, a prefix such as `"config/"`, or a range.
   * @param options - A callback that receives the reason for each retry, and cancellation.
   * @returns An iterator that ends when the loop is left, the signal is aborted or the client is closed.
   * @throws {@link MetaStoreError} from the iterator if a failure is permanent, such as a denied permission. The `code` is
   *   `"FAILED_PRECONDITION"` if a string such as `"flags"` names a missing key that has keys below it.
   *
   * @example
   * ```ts
   * await client.put("workers/w1", "idle");
   * for await (const change of client.follow("workers/")) {
   *   if (change.type === "synced") break;
   *   console.log(change.type, change.key, change.kv.string()); // => put workers/w1 idle
   * }
   * ```
   */
  follow(
    target: KeyTarget,
    options: FollowOptions = {},
  ): AsyncGenerator<KeyChange | Synced, void, undefined> {
    return followKeys(this.#scope, target, options);
  }

  /**
   * Mirrors one key, or the keys under a prefix, with the codec {@link text}.
   *
   * @param target - A prefix such as `"flags/"`, or one key.
   * @param codec - Omit it, or pass `undefined`.
   * @param options - The size limit, the handling of invalid values, timeout and cancellation.
   * @returns The mirror, once it is loaded. Close it when it is no longer needed.
   */
  mirror(target: KeyTarget, codec?: undefined, options?: MirrorOptions): Promise<Mirror<string>>;
  /**
   * Loads one key, or the keys under a prefix, into a local copy, which then follows their changes.
   *
   * @typeParam T - The type of the values.
   * @typeParam Input - The type that the codec encodes. A mirror does not use it.
   * @param target - A prefix such as `"flags/"`, whose keys the mirror holds without that prefix, or one key such as
   *   `"config/app"`, which it holds under that name.
   * @param codec - Converts and validates the values.
   * @param options - The size limit, the handling of invalid values, timeout and cancellation.
   * @returns The mirror, once it is loaded. Close it when it is no longer needed.
   * @throws {@link InvalidValueError} if the codec rejects a value and `onInvalid` is not set.
   * @throws {@link MetaStoreError} with `code` `"FAILED_PRECONDITION"` if a string such as `"flags"` names a missing key
   *   that has keys below it, such as `flags/beta`.
   *
   * @example
   * ```ts
   * import { z } from "zod";
   *
   * await client.put("switches/beta", "true");
   * await using switches = await client.mirror("switches/", json(z.boolean()));
   * console.log(switches.get("beta")); // => true
   * ```
   */
  mirror<T, Input = T>(
    target: KeyTarget,
    codec: Codec<T, Input>,
    options?: MirrorOptions,
  ): Promise<Mirror<T>>;
  async mirror(
    target: KeyTarget,
    codec: Decoder<unknown> = text,
    options: MirrorOptions = {},
  ): Promise<Mirror<unknown>> {
    if (target === "")
      throw new TypeError("mirror: the key must not be empty; use allKeys to mirror all keys");
    checkTarget("mirror", target);
    checkCodec("mirror", codec);
    return Mirror.open(this.#scope, target, codec, options);
  }

  /**
   * Watches a key or a range of keys for changes. The watch resumes automatically after a lost connection,
   * without missing or repeating events. It fails with a {@link CompactedError} if the revisions that it needs have
   * been compacted, or if the cluster has begun a new timeline. With etcd, it cannot detect every restore.
   *
   * @param target - One key, a prefix such as `"config/"`, or a range.
   * @param options - The start revision, filters, the listener for retries, and cancellation.
   * @returns The watcher. Iterate over it to receive the events. The loop throws if the watch fails.
   * @throws TypeError if the key is empty, an argument has the wrong type or an option is unknown.
   *
   * @example Wait for a key to be written
   * ```ts
   * const watcher = client.watch("jobs/42/done");
   * await watcher.created;
   * await client.put("jobs/42/done", "yes");
   * for await (const event of watcher) {
   *   if (event.type === "put") break; // Leaving the loop cancels the watch.
   * }
   * ```
   */
  watch(target: KeyTarget, options: WatchOptions = {}): Watcher {
    this.#scope.assertOutsideAtomic("watch");
    const watcher = this.#scope.watch(target, options);
    return watcher.on("disconnected", this.#scope.parts.warnings.retryListener("watch", options));
  }

  /**
   * Grants a lease and keeps it alive until it is revoked or lost.
   *
   * @param options - The TTL, and how long before a possible expiry the lease is reported as lost.
   * @returns The lease.
   *
   * @example
   * ```ts
   * const lease = await client.lease({ ttl: 10 });
   * await client.put("workers/w1", "busy", { lease });
   * await lease.revoke();
   * console.log(await client.get("workers/w1")); // => undefined
   * ```
   */
  lease(options: LeaseOptions = {}): Promise<Lease> {
    return openLease(this.#scope, options);
  }

  /**
   * Creates a session: a set of keys that share an automatically renewed lease. If the lease is lost, the session
   * writes the keys again with a new one. Creating the session sends no request.
   *
   * @param options - The lease's TTL, how long before a possible expiry the lease is treated as lost, and the listener
   *   for retries.
   * @returns The session.
   *
   * @example
   * ```ts
   * const session = client.session({ ttl: 10 });
   * await session.register("services/api/a1", JSON.stringify({ url: "http://10.0.0.1:8080" }));
   * await session.close();
   * ```
   */
  session(options: SessionOptions = {}): Session {
    return new Session(this.#scope, options);
  }

  /**
   * Waits for a lock as {@link Namespace.lock | lock} does, runs a function, and then releases the lock.
   *
   * Closing the client and aborting `options.signal` both abort the signal of the lock. The lock stays held until
   * the function has returned, and its fenced writes keep working until then.
   *
   * @typeParam T - The type of the function's result.
   * @param name - The name of the lock.
   * @param callback - The protected work. It runs at most once, and should stop when `lock.signal` is aborted.
   * @param options - The lease, the maximum time to wait, and cancellation.
   * @returns The function's result, even if the release fails. The lock then passes on when its lease expires.
   * @throws {@link LockLostError} if the lock was lost before the function returned, or if the function threw the
   *   `AbortError` that the lock's signal caused. The function's earlier writes stay in effect.
   * @throws Any other error of the function, or an error of {@link Namespace.lock | lock}.
   *
   * @example
   * ```ts
   * await client.withLock("nightly", (lock) => lock.put("report", "done"), { waitMs: 5_000 });
   * ```
   */
  withLock<T>(name: string, callback: (lock: Lock) => T | Promise<T>, options: LockOptions = {}): Promise<T> {
    return runWithLock(this.#scope, name, callback, options);
  }

  /**
   * Waits for a lock that the caller must release. Prefer {@link Namespace.withLock | withLock}.
   *
   * Waiters acquire the lock in the order of their arrival, and calls of the same client exclude each other too.
   * Once the caller has joined the queue, it waits through leader changes and outages. If it loses its key while
   * waiting, it joins again at the end of the queue.
   *
   * @param name - The name of the lock. The queue consists of all keys under `name + "/"`.
   * @param options - The lease, the maximum time to wait, and cancellation.
   * @returns The held lock.
   * @throws {@link LockTimeoutError} if `waitMs` passes first.
   * @throws {@link LeaseLostError} if the lease given in `lease` is lost.
   * @throws {@link MetaStoreError} if the caller cannot join the queue, or if the key before its own has no
   *   lease. The `code` is `"CANCELLED"` if the signal is aborted or the client is closed.
   */
  lock(name: string, options: LockOptions = {}): Promise<Lock> {
    return acquireLock(this.#scope, name, options);
  }

  /**
   * Returns an election, in which this client can campaign or observe the leader.
   *
   * @param name - The name of the election. The candidates are all keys under `name + "/"`.
   * @returns The election. {@link Election.run} has an example.
   */
  election(name: string): Election {
    return new Election(this.#scope, name);
  }

  async #write(
    operation: "put" | "create",
    key: Bytes,
    value: Bytes,
    options: WriteOptions,
  ): Promise<Written> {
    checkKey(operation, key);
    checkBytes(operation, "the value", value);
    return this.#scope.run(operation, key, () => writeKey(this.#scope, operation, key, value, options));
  }
}

/**
 * A namespace whose writes can be undone together. They include the writes of its namespaces, views and transactions, and the
 * fenced writes of its locks. The keys of locks, elections and sessions are not a part of the operation, nor is the end of a lease.
 *
 * @experimental
 */
export type Operation = Namespace & {
  /** The ID to pass to {@link Namespace.undo} or to `metastore undo`. Any process can use it. */
  readonly id: string;
};
