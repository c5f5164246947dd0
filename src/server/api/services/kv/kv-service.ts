/**
 * The server side of etcd's KV API, through which clients read, write and delete keys, run transactions and
 * compact the history.
 */

import { encodeCompactionResponse, encodePutResponse, type PutResponse } from "../../../../codec/index.ts";
import type { Handlers } from "../../dispatch/rpc-table.ts";
import { mapResult } from "../../operations.ts";
import { completeHeader } from "../../response-header.ts";
import type { ServiceContext } from "../shared/service-context.ts";
import { protobufTxn } from "./range-encoder.ts";
import { createRangeStream } from "./range-stream.ts";

/**
 * Creates the handlers of etcd's KV service, which reads, writes and deletes keys, runs transactions and
 * compacts the history.
 */
export function createKvService(context: ServiceContext): Handlers<"etcdserverpb.KV"> {
  // Most validation is in operations.ts.
  const { node, operations } = context;
  const { encoder, reads } = operations;
  const encodePut = (response: PutResponse): Buffer => encodePutResponse(completeHeader(response, node));

  return {
    Range: (request, call) => operations.range(request, call, () => reads.range(request, call)),
    RangeStream: createRangeStream(context),
    Put: (request, call) => mapResult(operations.put(request, call), encodePut),
    DeleteRange: (request, call) =>
      mapResult(operations.deleteRange(request, call), (response) =>
        encoder.encodeDeleteRange(completeHeader(response, node), call),
      ),
    Txn: (request, call) => operations.respondToTxn(request, call, protobufTxn),
    Compact: async (request, call) => {
      try {
        const response = await operations.propose<"compaction">({ kind: "compaction", request }, call);
        return encodeCompactionResponse(completeHeader(response, node));
      } finally {
        // Wait even if the proposal failed, because an earlier compaction may still be running.
        if (request.physical) await node.kv.compactionFinished();
      }
    },
  };
}
