/** The parts of transactions: conditions (`compare`), operations (`op`) and the transaction itself. */

import type * as codec from "../../codec/index.ts";
import { compareResult, compareTarget } from "../../codec/index.ts";
import { checkArgument, describeValue, type Kind, kinds } from "../validate.ts";
import { type Bytes, checkUnambiguous, type KeyTarget, toByteString, toInterval } from "./key.ts";
import type { Compare, RequestOp } from "./messages.ts";
import {
  type DeleteOptions,
  type PutOptions,
  type RangeOptions,
  toDeleteRangeRequest,
  toPutRequest,
  toRangeRequest,
} from "./requests.ts";

/**
 * A transaction for {@link Namespace.txn}. If all conditions hold, the `then` operations run; otherwise the `else`
 * operations run. It is atomic, and all of its changes share one revision.
 *
 * A branch must not put the same key twice, or both put and delete it. By default, the server allows 128 conditions,
 * and 128 operations in each branch. Nested transactions have lower limits.
 */
export interface Txn {
  /** The conditions, created with {@link compare}. Without any, the `then` operations always run. */
  readonly if?: readonly Compare[];
  /** The operations that run if all conditions hold, created with {@link op}. */
  readonly then?: readonly RequestOp[];
  /** The operations that run if any condition does not hold. */
  readonly else?: readonly RequestOp[];
}

const asCondition = (message: codec.Compare) => message as unknown as Compare;
const asOperation = (message: codec.RequestOp) => message as unknown as RequestOp;

/**
 * Creates a condition that compares one attribute of a key with an operand. The stored attribute is the
 * left-hand side. Each method throws a `TypeError` if the operand has the wrong type.
 *
 * @typeParam T - The type of the operand.
 */
export interface Comparison<T> {
  /**
   * Returns a transaction condition that holds if the key's attribute, such as its version, equals `operand`.
   */
  equals(operand: T): Compare;
  /**
   * Returns a transaction condition that holds if the key's attribute, such as its version, differs from
   * `operand`.
   */
  notEquals(operand: T): Compare;
  /**
   * Returns a transaction condition that holds if the key's attribute, such as its version, is greater than
   * `operand`.
   */
  greaterThan(operand: T): Compare;
  /**
   * Returns a transaction condition that holds if the key's attribute, such as its version, is less than
   * `operand`.
   */
  lessThan(operand: T): Compare;
}

function comparison<T>(
  target: number,
  keys: KeyTarget,
  toUnion: (operand: T) => codec.CompareUnion,
): Comparison<T> {
  checkUnambiguous("compare", keys);
  const compareWith =
    (result: number) =>
    (operand: T): Compare =>
      asCondition({ result, target, ...toInterval(keys), union: toUnion(operand) });
  return {
    equals: compareWith(compareResult.equal),
    notEquals: compareWith(compareResult.notEqual),
    greaterThan: compareWith(compareResult.greater),
    lessThan: compareWith(compareResult.less),
  };
}

function checked<T>(operand: T, kind: Kind): T {
  checkArgument("compare", "the operand", operand, kind);
  return operand;
}

/**
 * Creates conditions for {@link Namespace.txn}.
 *
 * A condition on a range holds if it holds for every key in the range. A key that does not exist has 0 as its
 * version, revisions and lease, and every comparison of its value is false. A range without any keys is
 * treated like a key that does not exist.
 *
 * @example
 * ```ts
 * const doesNotExist = compare.version("lock").equals(0);
 * const isBlue = compare.value("config/colour").equals("blue");
 * await client.txn({ if: [doesNotExist, isBlue], then: [op.put("lock", "held")] });
 * ```
 */
export const compare = {
  /**
   * Creates a transaction condition on a key's version: the number of writes since the key was created. A key
   * that does not exist has version 0.
   */
  version: (keys: KeyTarget): Comparison<number> =>
    comparison(compareTarget.version, keys, (value) => ({
      case: "version",
      value: checked(value, kinds.integer),
    })),
  /** Compares the revision at which the key was created. */
  createRevision: (keys: KeyTarget): Comparison<number> =>
    comparison(compareTarget.create, keys, (value) => ({
      case: "createRevision",
      value: checked(value, kinds.integer),
    })),
  /** Compares the revision of the key's latest change, which etcd calls `mod_revision`. */
  revision: (keys: KeyTarget): Comparison<number> =>
    comparison(compareTarget.mod, keys, (value) => ({
      case: "modRevision",
      value: checked(value, kinds.integer),
    })),
  /** Creates a transaction condition on a key's value. Values are compared byte by byte. */
  value: (keys: KeyTarget): Comparison<Bytes> =>
    comparison(compareTarget.value, keys, (value) => ({ case: "value", value: toByteString(value) })),
  /** Compares the id of the key's lease, which is `0n` if there is none. */
  lease: (keys: KeyTarget): Comparison<bigint> =>
    comparison(compareTarget.lease, keys, (value) => ({ case: "lease", value: checked(value, kinds.id) })),
};

/**
 * Describes operations for {@link Namespace.txn}. These functions send nothing: an operation has no effect unless
 * it is passed to `txn()`, even if it is awaited. Inside {@link Namespace.atomic}, use the methods of `tx` instead.
 *
 * Each function throws a `TypeError` if an argument has the wrong type or an option is unknown.
 */
export const op = {
  /** Reads a key or a range, like {@link KvClient.range}. */
  get: (target: KeyTarget, options?: RangeOptions): RequestOp =>
    asOperation({ case: "range", request: toRangeRequest(target, options) }),
  /** Writes a key, like {@link KvClient.put}. */
  put: (key: Bytes, value: Bytes, options?: PutOptions): RequestOp =>
    asOperation({ case: "put", request: toPutRequest(key, value, options) }),
  /** Deletes a key or a range, like {@link KvClient.delete}. */
  delete: (target: KeyTarget, options?: DeleteOptions): RequestOp =>
    asOperation({ case: "deleteRange", request: toDeleteRangeRequest(target, options) }),
  /** Runs a nested transaction as part of the outer one. */
  txn: (txn: Txn): RequestOp => asOperation({ case: "txn", request: toTxnRequest(txn, "op.txn") }),
};

const condition: Kind = {
  description: "a condition such as compare.version(key).equals(0)",
  matches: (value) => (value as Partial<codec.Compare> | undefined)?.union !== undefined,
};
const operation: Kind = {
  description: "an operation such as op.put(key, value)",
  matches: (value) => (value as Partial<codec.RequestOp> | undefined)?.case !== undefined,
};
const fieldNames = ["if", "then", "else"] as const;

/** @internal Builds a Txn request. Throws a TypeError if the transaction has no field, or an unknown or invalid one. */
export function toTxnRequest(txn: Txn, call = "txn"): codec.TxnRequest {
  const form = "{ if: [...], then: [...], else: [...] }";
  if (typeof txn !== "object" || txn === null || Array.isArray(txn))
    throw new TypeError(`${call}: the transaction must have the form ${form}, not ${describeValue(txn)}`);
  const unknown = Object.keys(txn).find((name) => !fieldNames.some((known) => known === name));
  if (unknown !== undefined)
    throw new TypeError(
      `${call}: unknown field ${JSON.stringify(unknown)}; a transaction has the form ${form}`,
    );
  if (fieldNames.every((name) => txn[name] === undefined))
    throw new TypeError(`${call}: the transaction is empty; give at least one field of ${form}`);
  const messages = <Message>(name: keyof Txn, kind: Kind): Message[] => {
    const { [name]: items = [] } = txn;
    checkArgument(call, `"${name}"`, items, kinds.list);
    for (const item of items) checkArgument(call, `each item of "${name}"`, item, kind);
    return [...items] as Message[];
  };
  return {
    compare: messages("if", condition),
    success: messages("then", operation),
    failure: messages("else", operation),
  };
}

/** @internal Returns true if neither branch can change anything, so that the transaction is safe to retry. */
export function isReadOnlyTxn(request: codec.TxnRequest): boolean {
  return [...request.success, ...request.failure].every(
    (operation) =>
      operation.case === "range" || (operation.case === "txn" && isReadOnlyTxn(operation.request)),
  );
}
