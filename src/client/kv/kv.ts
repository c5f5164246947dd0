/** The client for etcd's KV service. */

import type { TxnRequest } from "../../codec/index.ts";
import { patternOf } from "../../history/index.ts";
import { type ByteString, EMPTY } from "../../lib/bytes.ts";
import {
  type CallOptions,
  callOptionKinds,
  type WriteCallOptions,
  writeCallOptionKinds,
} from "../options.ts";
import { methods } from "../transport/methods.ts";
import type { Caller } from "../transport/unary-caller.ts";
import { checkArgument, checkOptions, kinds } from "../validate.ts";
import { type Bytes, checkNotEmpty, KeyRange, type KeyTarget, toByteString } from "./key.ts";
import type { KeyPrefix } from "./key-prefix.ts";
import { toHeader } from "./key-value.ts";
import {
  type CompactOptions,
  type DeleteOptions,
  type PutOptions,
  type RangeOptions,
  toDeleteRangeRequest,
  toPutRequest,
  toRangeRequest,
} from "./requests.ts";
import {
  type CompactResult,
  type DeleteResult,
  type PutResult,
  type RangeResult,
  type TxnResult,
  toDeleteResult,
  toPutResult,
  toRangeResult,
  toTxnResult,
} from "./results.ts";
import { isReadOnlyTxn } from "./txn.ts";

/**
 * Reads and writes keys. Available as {@link Namespace.kv}.
 *
 * Reads are linearizable by default. Writes resolve once they are durable on a majority of the voting
 * members. The client retries a write only if it is certain that the write was not applied.
 *
 * @experimental
 */
export class KvClient {
  readonly #caller: Caller;
  readonly #prefix: KeyPrefix;

  /** @internal Creates a KV client that adds `prefix` to every key. */
  constructor(caller: Caller, prefix: KeyPrefix) {
    this.#prefix = prefix;
    this.#caller = caller;
  }

  /**
   * Reads a range of keys at one revision.
   *
   * @param target - A key, or a range such as `prefix("services/")`.
   * @param options - The limit, order, filters, revision and consistency of the read, timeout and
   *   cancellation.
   * @returns The key-value pairs, in ascending key order unless `sort` is given.
   * @throws {@link MetaStoreError} if the call fails. Common values of `etcdCode` are `"compacted"`,
   *   `"futureRevision"` and `"permissionDenied"`.
   * @throws TypeError if an argument has the wrong type or an option is unknown.
   *
   * @example Read the ten most recently changed keys under a prefix
   * ```ts
   * const { kvs, count } = await client.kv.range(prefix("jobs/"), {
   *   limit: 10,
   *   sort: { by: "mod", order: "descend" },
   * });
   * console.log(`${kvs.length} of ${count} keys`);
   * ```
   */
  range(target: KeyTarget, options: RangeOptions & CallOptions = {}): Promise<RangeResult> {
    return this.#range(target, options, false);
  }

  /** @internal Does the same as `range`, with cheaper pairs that cannot be spread or compared deeply. */
  bulkRange(target: KeyTarget, options: RangeOptions & CallOptions): Promise<RangeResult> {
    return this.#range(target, options, true);
  }

  async #range(
    target: KeyTarget,
    options: RangeOptions & CallOptions,
    isBulk: boolean,
  ): Promise<RangeResult> {
    const request = this.#prefix.addTo(toRangeRequest(target, options));
    const response = await this.#caller.callWithRetries(methods.range, request, options);
    return toRangeResult(this.#prefix.removeFrom(response), isBulk);
  }

  /**
   * @internal Returns the store's current revision, obtained by a linearizable read of `key`. Pass a key that
   *   the user has permission to read. The namespace's prefix is not added.
   */
  async revisionAt(key: ByteString, signal: AbortSignal): Promise<number> {
    const request = toRangeRequest(new KeyRange(key, EMPTY), { limit: 1, keysOnly: true });
    return toHeader((await this.#caller.callWithRetries(methods.range, request, { signal })).header).revision;
  }

  /**
   * Stores a value under a key, creating the key or replacing its value and its lease.
   *
   * @param key - The key; must not be empty.
   * @param value - The value. The whole request must fit in the server's `--max-request-bytes` (default 1.5
   *   MiB).
   * @param options - The lease to attach, whether to return the replaced pair, timeout and cancellation.
   * @returns The revision of the write in `header.revision`, and the replaced pair if it was requested.
   * @throws {@link NotFoundError} if `keepLease` or `ignoreValue` is set and the key does not exist.
   * @throws {@link MetaStoreError} if the call fails. If its `outcome` is `"unknown"`, the write may have
   *   been applied: read the key before retrying. Common values of `etcdCode` are `"leaseNotFound"`,
   *   `"requestTooLarge"`, `"noSpace"` and `"permissionDenied"`.
   * @throws TypeError if an argument has the wrong type or an option is unknown.
   *
   * @example Register a service for as long as its lease lives
   * ```ts
   * const { id } = await client.leases.grant(10); // seconds
   * const { header } = await client.kv.put("services/api", "10.0.0.1:80", { lease: id });
   * console.log(header.revision);
   * ```
   */
  async put(key: Bytes, value: Bytes, options: PutOptions & WriteCallOptions = {}): Promise<PutResult> {
    const request = this.#prefix.addTo(toPutRequest(key, value, options));
    return toPutResult(
      this.#prefix.removeFrom(await this.#caller.callWithRetries(methods.put, request, options)),
    );
  }

  /**
   * Deletes a key or a range of keys atomically. Deleting a key that does not exist is not an error.
   *
   * @param target - A key, or a range such as `prefix("jobs/")`.
   * @param options - Whether to return the deleted pairs, timeout and cancellation.
   * @returns The number of deleted keys, and the deleted pairs if they were requested.
   * @throws {@link MetaStoreError} if the call fails. If its `outcome` is `"unknown"`, the keys may have been
   *   deleted.
   * @throws TypeError if an argument has the wrong type or an option is unknown.
   *
   * @example
   * ```ts
   * const { deleted } = await client.kv.delete(prefix("jobs/"));
   * console.log(`deleted ${deleted} keys`);
   * ```
   */
  async delete(target: KeyTarget, options: DeleteOptions & WriteCallOptions = {}): Promise<DeleteResult> {
    const request = this.#prefix.addTo(toDeleteRangeRequest(target, options));
    return toDeleteResult(
      this.#prefix.removeFrom(await this.#caller.callWithRetries(methods.deleteRange, request, options)),
    );
  }

  /** @internal Sends a transaction that is given as a request message. Applications call `client.txn()` instead. */
  async commit(request: TxnRequest, options: WriteCallOptions = {}): Promise<TxnResult> {
    checkOptions("txn", options, writeCallOptionKinds);
    const prefixed = this.#prefix.addToTxn(request);
    const response = await this.#caller.callWithRetries(
      methods.txn,
      prefixed,
      options,
      isReadOnlyTxn(request),
    );
    return toTxnResult(this.#prefix.removeFromTxn(response));
  }

  /**
   * Discards the history before a revision. Current values are kept, but earlier revisions can no longer be
   * watched or read with `revision`. MetaStore keeps their changes in its change log, unless `forget` is set.
   *
   * @param revision - The oldest revision that stays readable.
   * @param options - Whether to wait until the history has been removed, timeout and cancellation.
   * @returns The response header. With `forget`, it also names the members that could not be reached.
   * @throws {@link MetaStoreError} if the call fails. `etcdCode` is `"compacted"` if the store is already
   *   compacted to this revision or a later one, and `"futureRevision"` if the revision does not exist yet.
   * @throws TypeError if an argument has the wrong type or an option is unknown.
   */
  async compact(revision: number, options: CompactOptions = {}): Promise<CompactResult> {
    checkArgument("compact", "the revision", revision, kinds.whole);
    checkOptions("compact", options, {
      ...callOptionKinds,
      physical: kinds.flag,
      forget: kinds.flag,
      match: kinds.list,
    });
    if (options.forget && options.physical)
      throw new TypeError("compact: the options forget and physical cannot be combined; remove physical");
    if (options.match !== undefined && !(options.forget && options.match.length > 0))
      throw new TypeError("compact: the option match needs forget and at least one pattern");
    if (options.forget) {
      const patterns = (options.match ?? []).map((pattern) => {
        checkNotEmpty("compact", "a pattern", pattern);
        return (patternOf(this.#prefix.bytes) + toByteString(pattern)) as ByteString;
      });
      const response = await this.#caller.callWithRetries(methods.forget, { revision, patterns }, options);
      return { ...toHeader(response.header), unreachableMembers: response.unreachableMembers };
    }
    const request = { revision, physical: options.physical ?? false };
    const response = await this.#caller.callWithRetries(methods.compact, request, options);
    return toHeader(response.header);
  }
}
