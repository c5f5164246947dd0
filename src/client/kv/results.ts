/** The results of KV calls, and their conversion from response messages. */

import type {
  DeleteRangeResponse,
  PutResponse,
  RangeResponse,
  ResponseOp,
  TxnResponse,
} from "../../codec/index.ts";
import { type Header, KeyValue, toHeader, toKeyValue } from "./key-value.ts";

/** The result of reading a range. */
export interface RangeResult {
  /**
   * The response header. `header.revision` is the store's current revision, even if an earlier one was read.
   */
  readonly header: Header;
  /** The key-value pairs. */
  readonly kvs: readonly KeyValue[];
  /** True if `limit` left out further keys. */
  readonly more: boolean;
  /** The number of keys in the whole range, regardless of `limit`. */
  readonly count: number;
}

/** The result of writing a key. */
export interface PutResult {
  /** The response header. `header.revision` is the revision of the write. */
  readonly header: Header;
  /** The replaced pair. Undefined unless the option `previous` was set and the key existed. */
  readonly previous: KeyValue | undefined;
}

/** The result of a compaction, which is the response header. */
export interface CompactResult extends Header {
  /**
   * With the option `forget`, the names of the members that were down or unreachable. Each keeps the old values until it
   * returns, and then erases them.
   *
   * @experimental
   */
  readonly unreachableMembers?: readonly string[];
}

/** The result of deleting keys. */
export interface DeleteResult {
  /** The response header. */
  readonly header: Header;
  /** The number of deleted keys. */
  readonly deleted: number;
  /** The deleted pairs. Empty unless the option `previous` was set. */
  readonly previous: readonly KeyValue[];
}

/** The result of a transaction. */
export interface TxnResult {
  /**
   * The response header. If the transaction changed anything, `header.revision` is the revision of its
   * changes.
   */
  readonly header: Header;
  /** True if all conditions held and the `then` branch ran; false if the `else` branch ran. */
  readonly succeeded: boolean;
  /** The result of each operation of the branch that ran, in order. */
  readonly responses: readonly OperationResult[];
}

/** The result of one operation of a transaction. Check `type` to narrow the type. */
export type OperationResult =
  | ({
      /** Identifies this result as that of a read in a transaction. */
      readonly type: "get";
    } & RangeResult)
  | ({
      /** Identifies this result as that of a put in a transaction. */
      readonly type: "put";
    } & PutResult)
  | ({
      /** Identifies this result as that of a delete in a transaction. */
      readonly type: "delete";
    } & DeleteResult)
  | ({
      /** Identifies this result as that of a nested transaction. */
      readonly type: "txn";
    } & TxnResult);

export function toRangeResult(response: RangeResponse, isBulk = false): RangeResult {
  return {
    header: toHeader(response.header),
    kvs: response.kvs.map((kv) => new KeyValue(kv, isBulk)),
    more: response.more,
    count: response.count,
  };
}

export function toPutResult(response: PutResponse): PutResult {
  return { header: toHeader(response.header), previous: toKeyValue(response.prevKv) };
}

export function toDeleteResult(response: DeleteRangeResponse): DeleteResult {
  return {
    header: toHeader(response.header),
    deleted: response.deleted,
    previous: response.prevKvs.map((kv) => new KeyValue(kv)),
  };
}

export function toTxnResult(response: TxnResponse): TxnResult {
  return {
    header: toHeader(response.header),
    succeeded: response.succeeded,
    responses: response.responses.map(toOperationResult),
  };
}

function toOperationResult(op: ResponseOp): OperationResult {
  switch (op.case) {
    case "range":
      return { type: "get", ...toRangeResult(op.response) };
    case "put":
      return { type: "put", ...toPutResult(op.response) };
    case "deleteRange":
      return { type: "delete", ...toDeleteResult(op.response) };
    case "txn":
      return { type: "txn", ...toTxnResult(op.response) };
  }
}
