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

/** What the plain key API asks of the member. Rejections are RequestError or StatusError. */
export interface KeyOperations {
  /** KvReader.isAtHand. */
  readonly isAtHand: boolean;
  range(request: RangeRequest): Promise<RangeResponse>;
  put(request: PutRequest): Promise<PutResponse>;
  deleteRange(request: DeleteRangeRequest): Promise<DeleteRangeResponse>;
  txn(request: TxnRequest): Promise<TxnResponse>;
  /** KvReader.lastChange, linearizable. */
  lastChange(key: ByteString): Promise<LastChange | undefined>;
  /** As this member knows them now. */
  members(): Promise<readonly Member[]>;
  memberAdd(request: MemberAddRequest): Promise<MemberAdded>;
  memberRemove(id: bigint): Promise<void>;
}

/** The member's operations, as those of `call`: of one who has no more to say than the request. */
export function createKeyOperations(operations: Operations, call: CallContext): KeyOperations {
  const { node } = operations;
  return {
    isAtHand: node.kv.isInMemory,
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
