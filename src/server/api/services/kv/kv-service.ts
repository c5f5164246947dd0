/**
 * The server side of etcd's KV API, through which clients read, write and delete keys, run transactions and
 * compact the history.
 */

import {
  encodeCompactionResponse,
  encodePutResponse,
  type PutResponse,
  type TxnRequest,
} from "../../../../codec/index.ts";
import { RequestError } from "../../../../lib/errors.ts";
import type { Handlers } from "../../dispatch/rpc-table.ts";
import { mapResult } from "../../operations.ts";
import { completeHeader } from "../../response-header.ts";
import type { ServiceContext } from "../shared/service-context.ts";
import { KvReads } from "./kv-reads.ts";
import { RangeEncoder } from "./range-encoder.ts";
import { createRangeStream } from "./range-stream.ts";

/** Memory of a decoded comparison or operation, in bytes. Its encoded size can be as low as 2 bytes. */
const DECODED_OPERATION_BYTES = 256;

function operationCountOf({ compare, success, failure }: TxnRequest): number {
  let count = compare.length + success.length + failure.length;
  for (const branch of [success, failure])
    for (const operation of branch)
      if (operation.case === "txn") count += operationCountOf(operation.request);
  return count;
}

/**
 * Creates the handlers of etcd's KV service, which reads, writes and deletes keys, runs transactions and
 * compacts the history.
 */
export function createKvService(context: ServiceContext): Handlers<"etcdserverpb.KV"> {
  // Most validation is in operations.ts.
  const { node, operations } = context;
  const encoder = new RangeEncoder(context.memory);
  const reads = new KvReads(context, encoder);
  const encodePut = (response: PutResponse): Buffer => encodePutResponse(completeHeader(response, node));

  return {
    Range: (request, call) => operations.range(request, call, () => reads.range(request, call)),
    RangeStream: createRangeStream(context, encoder),
    Put: (request, call) => mapResult(operations.put(request, call), encodePut),
    DeleteRange: (request, call) =>
      mapResult(operations.deleteRange(request, call), (response) =>
        encoder.encodeDeleteRange(completeHeader(response, node), call),
      ),
    Txn: (request, call) => {
      if (call.tryHoldRequest?.(operationCountOf(request) * DECODED_OPERATION_BYTES) === false)
        throw new RequestError("tooManyRequests");
      return operations.txn(
        request,
        call,
        () => reads.txn(request, call),
        (response) => encoder.encodeTxn(completeHeader(response, node), call),
      );
    },
    Compact: async (request, call) => {
      try {
        const response = await operations.propose<"compaction">({ kind: "compaction", request }, call);
        return encodeCompactionResponse(completeHeader(response, node));
      } finally {
        // Wait even if the proposal failed, because an earlier compaction may still be running.
        if (request.physical) await node.compactionFinished();
      }
    },
  };
}
