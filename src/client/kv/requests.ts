/** The options of KV calls, and their validation and conversion to request messages. */

import {
  type DeleteRangeRequest,
  type PutRequest,
  type RangeRequest,
  sortOrder,
  sortTarget,
} from "../../codec/index.ts";
import { EMPTY } from "../../lib/bytes.ts";
import {
  type CallOptions,
  callOptionKinds,
  type WriteCallOptions,
  writeCallOptionKinds,
} from "../options.ts";
import { checkOptions, type Kind, kinds, type OptionKinds, oneOf } from "../validate.ts";
import {
  type Bytes,
  checkDeliberate,
  checkNotPrefix,
  type KeyTarget,
  toByteString,
  toInterval,
} from "./key.ts";

/** Options for reading keys. */
export interface RangeOptions {
  /**
   * Maximum number of keys to return.
   *
   * @defaultValue `0` (no limit)
   */
  readonly limit?: number | undefined;
  /**
   * Reads the keys as they were at this revision, which must not have been compacted.
   *
   * @defaultValue The current revision
   */
  readonly revision?: number;
  /**
   * The order of the results, which is applied before `limit`.
   *
   * @defaultValue Ascending key order
   */
  readonly sort?: SortOptions;
  /**
   * Reads the contacted member's local state instead of making a linearizable read. This works without a
   * quorum, but the result may be stale.
   *
   * @defaultValue `false`
   */
  readonly serializable?: boolean;
  /**
   * Reads only the keys. The returned values are empty.
   *
   * @defaultValue `false`
   */
  readonly keysOnly?: boolean;
  /**
   * Returns only the number of keys, in {@link RangeResult.count}.
   *
   * @defaultValue `false`
   */
  readonly countOnly?: boolean;
  /**
   * Returns only keys that were last changed at or after this revision.
   *
   * @defaultValue `0` (no bound)
   */
  readonly minModRevision?: number;
  /**
   * Returns only keys that were last changed at or before this revision.
   *
   * @defaultValue `0` (no bound)
   */
  readonly maxModRevision?: number;
  /**
   * Returns only keys that were created at or after this revision.
   *
   * @defaultValue `0` (no bound)
   */
  readonly minCreateRevision?: number;
  /**
   * Returns only keys that were created at or before this revision.
   *
   * @defaultValue `0` (no bound)
   */
  readonly maxCreateRevision?: number;
}

/** The order of the keys that a read returns. */
export interface SortOptions {
  /** The field to sort by. `"create"` is the create revision and `"mod"` is the revision of the latest change. */
  readonly by: "key" | "version" | "create" | "mod" | "value";
  /** Whether to sort in ascending or descending order. */
  readonly order: "ascend" | "descend";
}

/** Options of {@link KvClient.compact}. */
export interface CompactOptions extends CallOptions {
  /**
   * Waits until the contacted member has removed the compacted history, which it otherwise does in the background.
   *
   * @defaultValue `false`
   */
  readonly physical?: boolean;
  /**
   * Also erases the changes up to the revision from the disk of every member, so that they can no longer be read or undone.
   * The call waits for the erasure, so a large store needs a longer `timeoutMs`. The revision may be compacted already. It
   * requires the root role, and etcd does not support it.
   *
   * @defaultValue `false`
   *
   * @experimental
   */
  readonly forget?: boolean;
  /**
   * Limits `forget` to the old values of the keys that match one of these patterns, in which `*` stands for any text. Their
   * changes stay in the change log, and those of other keys can still be undone. In a namespace, the patterns are relative to it.
   *
   * @experimental
   */
  readonly match?: readonly Bytes[];
}

/** What a put needs of a {@link Lease}. */
export interface AttachableLease {
  /** The id of the lease. */
  readonly id: bigint;
  /** Aborted when the lease is revoked or lost. */
  readonly signal: AbortSignal;
  /** @internal Sends a request that needs the lease. */
  use<T>(operation: string, key: string, request: () => Promise<T>): Promise<T>;
}

/**
 * The options of every method named `put` that decide the key's lease. Without them, a put detaches the key from its
 * lease, so that the key no longer expires.
 */
export interface PutLeaseOptions {
  /**
   * The {@link Lease} to attach the key to, or its id. The key is deleted when the lease expires or is revoked.
   *
   * @defaultValue No lease
   */
  readonly lease?: AttachableLease | bigint | undefined;
  /**
   * Keeps the key's current lease, if it has one. If the key does not exist, as after the lease has expired, the
   * write fails with a {@link NotFoundError}. It cannot be combined with `lease` or `ttl`.
   *
   * @defaultValue `false`
   */
  readonly keepLease?: boolean;
}

/** Options for writing a key. */
export interface PutOptions extends PutLeaseOptions {
  /**
   * Makes a put also return the key-value pair that it overwrote, in {@link PutResult.previous}.
   *
   * @defaultValue `false`
   */
  readonly previous?: boolean;
  /**
   * Makes a put leave the key's value unchanged, for example to change only its lease. The value passed to
   * the put is ignored. The key must exist.
   *
   * @defaultValue `false`
   */
  readonly ignoreValue?: boolean;
}

/** Options for deleting keys. */
export interface DeleteOptions {
  /**
   * Makes a delete also return the key-value pairs that it removed, in {@link DeleteResult.previous}.
   *
   * @defaultValue `false`
   */
  readonly previous?: boolean;
}

/** The valid options of a range read, with the run-time type check for each. */
const rangeOptionKinds: OptionKinds<RangeOptions & CallOptions> = {
  // These tables validate both standalone requests and the operations of a transaction.
  ...callOptionKinds,
  limit: kinds.whole,
  revision: kinds.whole,
  sort: kinds.object,
  serializable: kinds.flag,
  keysOnly: kinds.flag,
  countOnly: kinds.flag,
  minModRevision: kinds.whole,
  maxModRevision: kinds.whole,
  minCreateRevision: kinds.whole,
  maxCreateRevision: kinds.whole,
};
const leaseKind: Kind = {
  description: "a lease from client.lease(), or a lease id as a signed 64-bit bigint",
  matches: (value) =>
    kinds.id.matches(value) || typeof (value as Partial<AttachableLease> | null)?.use === "function",
};
export const putLeaseKinds: OptionKinds<PutLeaseOptions> = { lease: leaseKind, keepLease: kinds.flag };
const putOptionKinds: OptionKinds<PutOptions & WriteCallOptions> = {
  ...writeCallOptionKinds,
  ...putLeaseKinds,
  previous: kinds.flag,
  ignoreValue: kinds.flag,
};
const deleteOptionKinds: OptionKinds<DeleteOptions & WriteCallOptions> = {
  ...writeCallOptionKinds,
  previous: kinds.flag,
};
const sortKinds: OptionKinds<SortOptions> = {
  by: oneOf(...Object.keys(sortTarget)),
  order: oneOf("ascend", "descend"),
};

/** Builds a Range request. Throws a TypeError for an invalid argument or an unknown option. */
export function toRangeRequest(target: KeyTarget, options: RangeOptions = {}): RangeRequest {
  checkOptions("range", options, rangeOptionKinds);
  if (options.sort) checkOptions("range: sort", options.sort, sortKinds);
  // V8 builds the request many times more slowly if the interval is spread into it.
  const { key, rangeEnd } = toInterval(target);
  return {
    key,
    rangeEnd,
    limit: options.limit ?? 0,
    revision: options.revision ?? 0,
    sortOrder: sortOrder[options.sort?.order ?? "none"],
    sortTarget: sortTarget[options.sort?.by ?? "key"],
    serializable: options.serializable ?? false,
    keysOnly: options.keysOnly ?? false,
    countOnly: options.countOnly ?? false,
    minModRevision: options.minModRevision ?? 0,
    maxModRevision: options.maxModRevision ?? 0,
    minCreateRevision: options.minCreateRevision ?? 0,
    maxCreateRevision: options.maxCreateRevision ?? 0,
  };
}

/** Returns the id for the option `lease`, which is `0n` if the option is absent. */
export function leaseIdOf(lease: AttachableLease | bigint = 0n): bigint {
  return typeof lease === "bigint" ? lease : lease.id;
}

/** Throws a TypeError if more than one option decides the lease of a key. */
export function checkOneLease(
  call: string,
  options: PutLeaseOptions & { readonly ttl?: number | undefined },
): void {
  const given = (["ttl", "lease", "keepLease"] as const).filter((name) => options[name]);
  if (given.length > 1) throw new TypeError(`${call}: the options ${given.join(" and ")} cannot be combined`);
}

export function toPutRequest(key: Bytes, value: Bytes, options: PutOptions = {}): PutRequest {
  checkNotPrefix("put", key);
  checkOptions("put", options, putOptionKinds);
  return {
    key: toByteString(key),
    value: options.ignoreValue ? EMPTY : toByteString(value),
    lease: leaseIdOf(options.lease),
    prevKv: options.previous ?? false,
    ignoreValue: options.ignoreValue ?? false,
    ignoreLease: options.keepLease ?? false,
  };
}

export function toDeleteRangeRequest(target: KeyTarget, options: DeleteOptions = {}): DeleteRangeRequest {
  checkDeliberate("delete", target);
  checkOptions("delete", options, deleteOptionKinds);
  return { ...toInterval(target), prevKv: options.previous ?? false };
}
