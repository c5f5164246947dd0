/** Writes and deletes for the high-level API, with an optional TTL or condition on the key's revision. */

import { MetaStoreError } from "../errors.ts";
import { type Bytes, KeyRange, type KeyTarget } from "../kv/key.ts";
import type { RequestOp } from "../kv/messages.ts";
import { checkOneLease, leaseIdOf, type PutLeaseOptions, putLeaseKinds } from "../kv/requests.ts";
import type { TxnResult } from "../kv/results.ts";
import { compare, op, toTxnRequest } from "../kv/txn.ts";
import { sharedDeadline, type WriteCallOptions, writeCallOptionKinds } from "../options.ts";
import type { Scope } from "../scope.ts";
import { checkOptions, kinds, type OptionKinds } from "../validate.ts";
import { ConflictError, ExistsError } from "./errors.ts";

/** Options of {@link Namespace.create}. */
export interface CreateOptions extends WriteCallOptions, Pick<PutLeaseOptions, "lease"> {
  /**
   * Deletes the key after about this many seconds, by attaching it to a new lease. The server enforces a minimum,
   * which is 2 by default. It cannot be combined with `lease`.
   *
   * The lease occupies about 300 bytes of the store until it expires, even without the key. Use `lease` for a
   * key that is written often.
   *
   * @defaultValue The key does not expire
   */
  readonly ttl?: number | undefined;
}

/** Options of {@link Namespace.delete}. */
export interface ConditionOptions extends WriteCallOptions {
  /**
   * Changes the key only if its latest change has this revision. With 0, the key must not exist.
   *
   * An explicit `undefined` is a `TypeError`. For a key that may not exist, write `entry?.revision ?? 0`.
   *
   * @defaultValue No condition
   */
  readonly ifRevision?: number;
}

/** Options of {@link Namespace.put}. */
export interface WriteOptions extends CreateOptions, ConditionOptions, PutLeaseOptions {}

/** The result of a write. */
export interface Written {
  /** The revision of the write. */
  readonly revision: number;
}

/** The result of a delete. */
export interface Deleted {
  /** The number of deleted keys. */
  readonly deleted: number;
  /** The store's revision after the delete. */
  readonly revision: number;
}

const createKinds: OptionKinds<CreateOptions> = {
  ...writeCallOptionKinds,
  ttl: kinds.seconds,
  lease: putLeaseKinds.lease,
};
const conditionKinds: OptionKinds<ConditionOptions> = { ...writeCallOptionKinds, ifRevision: kinds.whole };
const writeKinds: OptionKinds<WriteOptions> = { ...createKinds, ...conditionKinds, ...putLeaseKinds };

/** Implements `put()` and `create()`. `create()` succeeds only if the key does not exist. */
export async function writeKey(
  scope: Scope,
  operation: "put" | "create",
  key: Bytes,
  value: Bytes,
  options: WriteOptions,
): Promise<Written> {
  checkWriteOptions(operation, options);
  const expected = operation === "create" ? 0 : options.ifRevision;
  const callOptions = sharedDeadline(options, scope.parts);
  const write = async (lease: bigint): Promise<Written> => {
    const leaseOptions = { lease, keepLease: options.keepLease ?? false };
    const writeOptions = { ...callOptions(), note: options.note, operation: options.operation };
    const { header } = await (expected === undefined
      ? scope.kv.put(key, value, { ...leaseOptions, ...writeOptions })
      : commitIf(scope, operation, key, expected, op.put(key, value, leaseOptions), writeOptions));
    return { revision: header.revision };
  };
  const leaseId = leaseIdOf(options.lease);
  if (typeof options.lease === "object")
    return options.lease.use(operation, scope.fullKey(key), () => write(leaseId));
  if (options.ttl === undefined) return write(leaseId);
  const { id } = await scope.leases.grant(options.ttl, callOptions()).catch((error: unknown) => {
    // A lease may have been granted, but the key has certainly not been written.
    throw error instanceof MetaStoreError ? error.with({ outcome: "not-applied" }) : error;
  });
  try {
    return await write(id);
  } catch (error) {
    // If the write may have been applied, revoking the lease could delete the key.
    if ((error as MetaStoreError).outcome !== "unknown") scope.leases.revoke(id).catch(() => undefined);
    throw error;
  }
}

/** Deletes a key or a range of keys. */
export async function deleteKeys(
  scope: Scope,
  target: KeyTarget,
  options: ConditionOptions,
): Promise<Deleted> {
  checkOptions("delete", options, conditionKinds);
  checkIfRevision("delete", options);
  const { ifRevision: expected, ...callOptions } = options;
  if (expected === undefined) {
    const { deleted, header } = await scope.kv.delete(target, callOptions);
    return { deleted, revision: header.revision };
  }
  if (target instanceof KeyRange)
    throw new TypeError("delete: ifRevision requires a single key, not a range");
  const { header } = await commitIf(scope, "delete", target, expected, op.delete(target), callOptions);
  return { deleted: expected === 0 ? 0 : 1, revision: header.revision };
}

/** Rejects `ifRevision: undefined`, which could mean either that there is no condition or that the key must not exist. */
function checkIfRevision(operation: string, options: ConditionOptions): void {
  if ("ifRevision" in options && options.ifRevision === undefined) {
    throw new TypeError(
      `${operation}: ifRevision is undefined; write entry?.revision ?? 0 to require that a missing key still does not exist, or omit the option`,
    );
  }
}

/**
 * Runs a put or delete in a transaction, on the condition that the key's mod revision equals `expected`.
 *
 * @throws ConflictError if the key has another revision.
 */
export async function commitIf(
  scope: Scope,
  operation: string,
  key: Bytes,
  expected: number,
  change: RequestOp,
  options: WriteCallOptions,
): Promise<TxnResult> {
  const result = await scope.kv.commit(
    toTxnRequest({
      if: [compare.revision(key).equals(expected)],
      then: [change],
      else: [op.get(key, { keysOnly: true })],
    }),
    options,
  );
  if (result.succeeded) return result;
  const [read] = result.responses;
  const actual = (read?.type === "get" && read.kvs[0]?.revision) || 0;
  if (operation === "create") throw new ExistsError(scope.fullKey(key), actual);
  const wanted = expected === 0 ? "not to exist" : `to be at revision ${expected}`;
  const found = actual === 0 ? "does not exist" : `is at revision ${actual}`;
  const message = `expected the key ${wanted}, but it ${found}; read it again before retrying`;
  throw new ConflictError(operation, scope.fullKey(key), message, actual);
}

/** Throws a TypeError if an option of `put` or `create` is unknown or has the wrong type. */
export function checkWriteOptions(operation: "put" | "create", options: WriteOptions): void {
  checkOptions<CreateOptions>(operation, options, operation === "put" ? writeKinds : createKinds);
  checkOneLease(operation, options);
  checkIfRevision(operation, options);
}
