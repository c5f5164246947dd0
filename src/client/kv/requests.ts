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
import { checkOptions, kinds, type OptionKinds, oneOf } from "../validate.ts";
import { type Bytes, type KeyTarget, toByteString, toInterval } from "./key.ts";

/** Options for reading keys. */
export interface RangeOptions {
  /**
   * Maximum number of keys to return.
   *
   * @defaultValue `0` (no limit)
   */
  readonly limit?: number;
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
}

/** Options for writing a key. */
export interface PutOptions {
  /**
   * The id of the lease to attach the key to. The key is deleted when the lease expires or is revoked.
   *
   * @defaultValue `0n`, which detaches the key from any lease
   */
  readonly lease?: bigint;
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
  /**
   * Makes a put keep the key's current lease. The key must exist, and `lease` must not be set.
   *
   * @defaultValue `false`
   */
  readonly ignoreLease?: boolean;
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
const putOptionKinds: OptionKinds<PutOptions & WriteCallOptions> = {
  ...writeCallOptionKinds,
  lease: kinds.id,
  previous: kinds.flag,
  ignoreValue: kinds.flag,
  ignoreLease: kinds.flag,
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

export function toPutRequest(key: Bytes, value: Bytes, options: PutOptions = {}): PutRequest {
  checkOptions("put", options, putOptionKinds);
  return {
    key: toByteString(key),
    value: options.ignoreValue ? EMPTY : toByteString(value),
    lease: options.lease ?? 0n,
    prevKv: options.previous ?? false,
    ignoreValue: options.ignoreValue ?? false,
    ignoreLease: options.ignoreLease ?? false,
  };
}

export function toDeleteRangeRequest(target: KeyTarget, options: DeleteOptions = {}): DeleteRangeRequest {
  checkOptions("delete", options, deleteOptionKinds);
  return { ...toInterval(target), prevKv: options.previous ?? false };
}
