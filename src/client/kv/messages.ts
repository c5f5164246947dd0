/** The protobuf messages of etcd's API that appear in the client's public signatures. */

import type * as codec from "../../codec/index.ts";

/** A condition of a transaction (`etcdserverpb.Compare`). Create it with {@link compare}. */
export type Compare = codec.Compare;

/** An operation of a transaction (`etcdserverpb.RequestOp`). Create it with {@link op}. */
export type RequestOp = codec.RequestOp;

/** A transaction as it is sent to the server (`etcdserverpb.TxnRequest`). */
export interface TxnRequest {
  /** The conditions that decide which branch of the transaction runs. */
  compare: Compare[];
  /** The operations that run if all conditions hold. */
  success: RequestOp[];
  /** The operations that run if any condition of the transaction does not hold. */
  failure: RequestOp[];
}

/** The unconverted response to a transaction (`etcdserverpb.TxnResponse`). Its keys and values are {@link ByteString}s. */
export type TxnResponse = codec.TxnResponse;
