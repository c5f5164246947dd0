/**
 * The hand-written steps of the generated codecs: the limits on transactions, and the stored form of an auth change's
 * kind. Annotations in proto/ name the fields to which they apply.
 */

import { DecodeError, grpcCode, RequestError, StatusError } from "../lib/errors.ts";
import { limits } from "../lib/limits.ts";
import { type DecodeLimits, type Reader, UnknownFieldError } from "./protobuf/wire-reader.ts";
import type { Writer } from "./protobuf/wire-writer.ts";

const tooDeep = `transactions are nested deeper than ${limits.txnDepthMax} levels`;

/** Number of fields of the largest operation, a range with every option, including its two enclosing fields. */
const FIELDS_PER_OP = 15;

/** Returns the maximum number of operations in a transaction and all transactions nested in it. */
export function nestedOpsMax(opsMax: number): number {
  return Math.max(opsMax, limits.txnOpsNestedMax);
}

/**
 * Returns the limits for decoding a transaction. The fields of the operations that `opsMax` allows are added to
 * `fieldsMax`. Without `opsMax`, only the depth is limited.
 */
export function txnLimits({ opsMax, fieldsMax = 0 }: DecodeLimits): DecodeLimits | undefined {
  if (opsMax === undefined) return undefined;
  return { opsMax, fieldsMax: fieldsMax + FIELDS_PER_OP * nestedOpsMax(opsMax) };
}

/** Counts a compare or an operation before it is decoded. Throws the RequestError `tooManyOps` if it exceeds a limit. */
export function countTxnElement(reader: Reader, list: readonly unknown[]): void {
  // The total includes the compares, of which a transaction may have as many as it has operations.
  if (list.length >= reader.opsMax || ++reader.opCount > 2 * nestedOpsMax(reader.opsMax))
    throw new RequestError("tooManyOps");
}

/**
 * Reads a nested transaction. If the nesting is too deep, a client's request (for which `opsMax` is set) is rejected
 * with `tooManyOps`, as in etcd, and any other message with DecodeError.
 */
export function readNestedTxn<T>(reader: Reader, read: (reader: Reader) => T): T {
  if (++reader.depth > limits.txnDepthMax)
    throw Number.isFinite(reader.opsMax) ? new RequestError("tooManyOps") : new DecodeError(tooDeep);
  const message = reader.message(read);
  reader.depth--;
  return message;
}

export function writeNestedTxn<T>(
  writer: Writer,
  tag: number,
  value: T,
  write: (writer: Writer, value: T) => void,
): void {
  if (++writer.depth > limits.txnDepthMax) throw new StatusError(grpcCode.invalidArgument, tooDeep);
  writer.message(tag, value, write);
  writer.depth--;
}

/**
 * The kinds of auth change. A kind is stored in the Raft log by its position in this list, so new kinds must
 * be appended.
 */
export const authChangeKinds = [
  "enable",
  "disable",
  "userAdd",
  "userDelete",
  "userChangePassword",
  "userGrantRole",
  "userRevokeRole",
  "roleAdd",
  "roleDelete",
  "roleGrantPermission",
  "roleRevokePermission",
  "tokenRevoke",
] as const;

export type AuthChangeKind = (typeof authChangeKinds)[number];

export function writeAuthChangeKind(writer: Writer, tag: number, kind: AuthChangeKind): void {
  writer.int64(tag, authChangeKinds.indexOf(kind) + 1);
}

export function readAuthChangeKind(reader: Reader): AuthChangeKind {
  return requireAuthChangeKind(authChangeKinds[reader.uint64() - 1]);
}

/** Treats a kind that is missing or unknown like an unknown field, because a newer build may have written it. */
export function requireAuthChangeKind(kind: AuthChangeKind | undefined): AuthChangeKind {
  if (kind === undefined) throw new UnknownFieldError("an auth change", 1);
  return kind;
}
