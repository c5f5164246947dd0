/** Builders for transactions: conditions (`compare`), operations (`op`) and the transaction itself. */

import { type CompareUnion, compareResult, compareTarget } from "../../codec/index.ts";
import { brand } from "../../lib/brand.ts";
import { checkArgument, type Kind, kinds } from "../validate.ts";
import { type Bytes, type KeyTarget, toByteString, toInterval } from "./key.ts";
import type { Compare, RequestOp, TxnRequest } from "./messages.ts";
import {
  type DeleteOptions,
  type PutOptions,
  type RangeOptions,
  toDeleteRangeRequest,
  toPutRequest,
  toRangeRequest,
} from "./requests.ts";
import type { TxnResult } from "./results.ts";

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
  toUnion: (operand: T) => CompareUnion,
): Comparison<T> {
  const compareWith =
    (result: number) =>
    (operand: T): Compare => ({ result, target, ...toInterval(keys), union: toUnion(operand) });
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
 * Creates conditions for {@link TxnBuilder.if}.
 *
 * A condition on a range holds if it holds for every key in the range. A key that does not exist has 0 as its
 * version, revisions and lease, and every comparison of its value is false. A range without any keys is
 * treated like a key that does not exist.
 *
 * @example
 * ```ts
 * const doesNotExist = compare.version("lock").equals(0);
 * const isBlue = compare.value("config/colour").equals("blue");
 * await client.kv.txn().if(doesNotExist, isBlue).do(op.put("lock", "held")).commit();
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
  /** Compares the revision of the key's latest change. */
  modRevision: (keys: KeyTarget): Comparison<number> =>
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
 * Creates operations for {@link TxnBuilder.do} and {@link TxnBuilder.else}. Each function throws a
 * `TypeError` if an argument has the wrong type or an option is unknown.
 */
export const op = {
  /** Reads a key or a range, like {@link KvClient.range}. */
  range: (target: KeyTarget, options?: RangeOptions): RequestOp => ({
    case: "range",
    request: toRangeRequest(target, options),
  }),
  /** Writes a key, like {@link KvClient.put}. */
  put: (key: Bytes, value: Bytes, options?: PutOptions): RequestOp => ({
    case: "put",
    request: toPutRequest(key, value, options),
  }),
  /** Deletes a key or a range, like {@link KvClient.delete}. */
  delete: (target: KeyTarget, options?: DeleteOptions): RequestOp => ({
    case: "deleteRange",
    request: toDeleteRangeRequest(target, options),
  }),
  /**
   * Creates an operation that runs a nested transaction. The nested transaction is sent with the outer one,
   * so do not commit it separately.
   */
  txn: (builder: TxnBuilder): RequestOp => ({ case: "txn", request: builder.request() }),
};

const condition = {
  description: "a condition such as compare.version(key).equals(0)",
  matches: (value: unknown) => (value as Partial<Compare> | undefined)?.union !== undefined,
};
const operation = {
  description: "an operation such as op.put(key, value)",
  matches: (value: unknown) => (value as Partial<RequestOp> | undefined)?.case !== undefined,
};

/**
 * Builds a transaction. Create it with {@link KvClient.txn}.
 *
 * If all conditions hold, the `do` operations run; otherwise the `else` operations run. The transaction is
 * atomic, and all of its changes share one revision. A branch must not put the same key twice, or both put
 * and delete it. By default, the server allows 128 conditions, and 128 operations in each branch. Nested
 * transactions have lower limits.
 */
export class TxnBuilder {
  readonly #compare: Compare[] = [];
  readonly #success: RequestOp[] = [];
  readonly #failure: RequestOp[] = [];
  readonly #commit: (request: TxnRequest) => Promise<TxnResult>;

  /** @internal Creates an empty transaction, which is sent with the given `commit` function. */
  constructor(commit: (request: TxnRequest) => Promise<TxnResult>) {
    this.#commit = commit;
  }

  /**
   * Adds conditions. A transaction without conditions always runs its `do` branch.
   *
   * @param conditions - Conditions created with {@link compare}.
   * @returns This builder.
   * @throws TypeError if an argument is not a condition.
   */
  if(...conditions: readonly Compare[]): this {
    for (const each of conditions) checkArgument("txn.if", "a condition", each, condition);
    this.#compare.push(...conditions);
    return this;
  }

  /**
   * Adds operations that run if all conditions hold. etcd's Go client calls this `Then`, but a method named
   * `then` would make the builder look like a promise.
   *
   * @param operations - Operations created with {@link op}.
   * @returns This builder.
   * @throws TypeError if an argument is not an operation.
   */
  do(...operations: readonly RequestOp[]): this {
    for (const each of operations) checkArgument("txn.do", "an operation", each, operation);
    this.#success.push(...operations);
    return this;
  }

  /**
   * Adds operations that run if any condition does not hold.
   *
   * @param operations - Operations created with {@link op}.
   * @returns This builder.
   * @throws TypeError if an argument is not an operation.
   */
  else(...operations: readonly RequestOp[]): this {
    for (const each of operations) checkArgument("txn.else", "an operation", each, operation);
    this.#failure.push(...operations);
    return this;
  }

  /**
   * Builds the request without sending it.
   *
   * @returns The request, which can be passed to {@link KvClient.commit}.
   */
  request(): TxnRequest {
    return { compare: [...this.#compare], success: [...this.#success], failure: [...this.#failure] };
  }

  /**
   * Sends the transaction. A condition that does not hold is not an error; it is reported in `succeeded`.
   *
   * @returns Which branch ran, and the results of its operations.
   * @throws {@link MetaStoreError} if the call fails. If its `outcome` is `"unknown"`, the transaction may
   *   have been applied. Common values of `etcdCode` are `"duplicateKey"` and `"tooManyOps"`.
   */
  commit(): Promise<TxnResult> {
    return this.#commit(this.request());
  }
}
brand(TxnBuilder, "TxnBuilder");

/** Returns true if neither branch can change anything, so that the transaction is safe to retry. */
export function isReadOnlyTxn(request: TxnRequest): boolean {
  return [...request.success, ...request.failure].every(
    (operation) =>
      operation.case === "range" || (operation.case === "txn" && isReadOnlyTxn(operation.request)),
  );
}
