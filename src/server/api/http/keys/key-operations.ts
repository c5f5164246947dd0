/**
 * Lets the plain HTTP API for keys run operations such as put and range with the credentials of an HTTP
 * request. They get the same validation and permission checks as gRPC calls.
 */

import type {
  DeleteRangeRequest,
  DeleteRangeResponse,
  Member,
  MemberAddRequest,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
  TxnRequest,
  TxnResponse,
} from "../../../../codec/index.ts";
import type { ByteString } from "../../../../lib/bytes.ts";
import type { LastChange } from "../../../mvcc/index.ts";
import type { MemberAdded } from "../../../node/index.ts";
import type { Operations } from "../../operations.ts";
import type { CallContext } from "../../transport/transport.ts";

/**
 * The operations that the HTTP key API needs from the member. They reject with RequestError or StatusError.
 */
export interface KeyOperations {
  /** True if the storage engine holds all data in memory, so that reads need no disk I/O. */
  readonly isInMemory: boolean;
  range(request: RangeRequest): Promise<RangeResponse>;
  put(request: PutRequest): Promise<PutResponse>;
  deleteRange(request: DeleteRangeRequest): Promise<DeleteRangeResponse>;
  txn(request: TxnRequest): Promise<TxnResponse>;
  /** Returns the most recent change to a key that is still in the history. The read is linearizable. */
  lastChange(key: ByteString): Promise<LastChange | undefined>;
  /** Returns the list of cluster members as this member knows it, which may be out of date. */
  members(): Promise<readonly Member[]>;
  memberAdd(request: MemberAddRequest): Promise<MemberAdded>;
  memberRemove(id: bigint): Promise<void>;
}

/**
 * Returns the operations (put, range and so on) for serving one HTTP request. They run with the request's
 * credentials, which are taken from `call`.
 */
export function createKeyOperations(operations: Operations, call: CallContext): KeyOperations {
  const { node } = operations;
  return {
    isInMemory: node.kv.isInMemory,
    range: async (request) => operations.range(request, call, () => node.kv.range(request)),
    put: async (request) => await operations.put(request, call),
    deleteRange: async (request) => await operations.deleteRange(request, call),
    txn: async (request) =>
      await operations.txn(
        request,
        call,
        () => node.kv.readTxn(request),
        (response) => response,
      ),
    lastChange: (key) => operations.lastChange(key, call),
    members: () => operations.members(false, call),
    memberAdd: async (request) => await operations.memberAdd(request, call),
    memberRemove: async (id) => {
      await operations.memberRemove(id, call);
    },
  };
}
