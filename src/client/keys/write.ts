/** Writes and deletes for the high-level API, with an optional TTL or condition on the key's revision. */

import { MetaStoreError } from "../errors.ts";
import type { Bytes, KeyTarget } from "../kv/key.ts";
import { KeyRange } from "../kv/key.ts";
import type { RequestOp } from "../kv/messages.ts";
import type { TxnResult } from "../kv/results.ts";
import { compare, op } from "../kv/txn.ts";
import { sharedDeadline, type WriteCallOptions, writeCallOptionKinds } from "../options.ts";
import type { Scope } from "../scope.ts";
import { checkOptions, kinds, type OptionKinds } from "../validate.ts";
import { ConflictError, ExistsError } from "./errors.ts";

/** Options of {@link Namespace.create}. */
export interface CreateOptions extends WriteCallOptions {
  /**
   * Deletes the key after about this many seconds, by attaching it to a new lease. A later `put` detaches the
   * key from that lease, but {@link View.update} does not. The server enforces a minimum, which is 2 by default.
   *
   * The lease occupies about 300 bytes of the store until it expires, even without the key. Use `lease` for a
   * key that is written often.
   *
   * @defaultValue The key does not expire
   */
  readonly ttl?: number;
  /** The id of an existing lease to attach the key to. It cannot be combined with `ttl`. */
  readonly lease?: bigint;
}

/** Options of {@link Namespace.delete}. */
export interface ConditionOptions extends WriteCallOptions {
  /**
   * Changes the key only if its latest change has this revision. With 0, the key must not exist.
   *
   * An explicit `undefined` means 0. `{ ifRevision: entry?.revision }` therefore never overwrites a key that
   * was created after the read.
   *
   * @defaultValue No condition
   */
  readonly ifRevision?: number | undefined;
}

/** Options of {@link Namespace.put}. */
export interface WriteOptions extends CreateOptions, ConditionOptions {}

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
  ttl: kinds.count,
  lease: kinds.id,
};
const conditionKinds: OptionKinds<ConditionOptions> = { ...writeCallOptionKinds, ifRevision: kinds.whole };
const writeKinds: OptionKinds<WriteOptions> = { ...createKinds, ...conditionKinds };

/** Implements `put()` and `create()`. `create()` succeeds only if the key does not exist. */
export async function writeKey(
  scope: Scope,
  operation: "put" | "create",
  key: Bytes,
  value: Bytes,
  options: WriteOptions,
): Promise<Written> {
  checkWriteOptions(operation, options);
  if (options.ttl !== undefined && options.lease !== undefined)
    throw new TypeError(`${operation}: the options ttl and lease cannot be combined`);
  const expected = operation === "create" ? 0 : expectedRevision(options);
  const callOptions = sharedDeadline(options, scope.parts);
  const write = async (lease: bigint): Promise<Written> => {
    const writeOptions = { ...callOptions(), note: options.note };
    const { header } = await (expected === undefined
      ? scope.kv.put(key, value, { lease, ...writeOptions })
      : commitIf(scope, operation, key, expected, op.put(key, value, { lease }), writeOptions));
    return { revision: header.revision };
  };
  if (options.ttl === undefined) return write(options.lease ?? 0n);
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
  const expected = expectedRevision(options);
  const { ifRevision: _, ...callOptions } = options;
  if (expected === undefined) {
    const { deleted, header } = await scope.kv.delete(target, callOptions);
    return { deleted, revision: header.revision };
  }
  if (target instanceof KeyRange)
    throw new TypeError("delete: ifRevision requires a single key, not a range");
  const { header } = await commitIf(scope, "delete", target, expected, op.delete(target), callOptions);
  return { deleted: expected === 0 ? 0 : 1, revision: header.revision };
}

function expectedRevision(options: ConditionOptions): number | undefined {
  return "ifRevision" in options ? (options.ifRevision ?? 0) : undefined;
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
  const result = await scope.kv
    .txn(options)
    .if(compare.modRevision(key).equals(expected))
    .do(change)
    .else(op.range(key, { keysOnly: true }))
    .commit();
  if (result.succeeded) return result;
  const [read] = result.responses;
  const actual = (read?.kind === "range" && read.kvs[0]?.modRevision) || 0;
  if (operation === "create") throw new ExistsError(scope.fullKey(key), actual);
  const wanted = expected === 0 ? "not to exist" : `to be at revision ${expected}`;
  const found = actual === 0 ? "does not exist" : `is at revision ${actual}`;
  const message = `expected the key ${wanted}, but it ${found}; read it again before retrying`;
  throw new ConflictError(operation, scope.fullKey(key), message, actual);
}

/** Throws a TypeError if an option of `put` or `create` is unknown or has the wrong type. */
export function checkWriteOptions(operation: "put" | "create", options: WriteOptions): void {
  checkOptions<CreateOptions>(operation, options, operation === "put" ? writeKinds : createKinds);
}
