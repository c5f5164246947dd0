/**
 * The server side of etcd's KV API, through which clients read, write and delete keys, run transactions and
 * compact the history.
 */

import {
  decodeCompactionRequest,
  decodeDeleteRangeRequest,
  decodePutRequest,
  decodeRangeRequest,
  decodeTxnRequest,
  encodeCompactionResponse,
  encodePutResponse,
  type PutResponse,
} from "../../../../codec/index.ts";
import { recorded } from "../../dispatch/audit.ts";
import { mapResult } from "../../operations.ts";
import { completeHeader } from "../../response-header.ts";
import type { MethodHandler, UnaryHandler } from "../../transport/transport.ts";
import type { ServiceContext } from "../shared/service-context.ts";
import { KvReads } from "./kv-reads.ts";
import { RangeEncoder } from "./range-encoder.ts";
import { createRangeStream } from "./range-stream.ts";

/**
 * Creates the handlers of etcd's KV service, which reads, writes and deletes keys, runs transactions and
 * compacts the history.
 */
export function createKvService(context: ServiceContext): Record<string, MethodHandler> {
  // The handlers decode requests and encode responses. Most validation is in operations.ts.
  const { node, guard, operations, txnOpsMax } = context;
  const encoder = new RangeEncoder(context.clock);
  const reads = new KvReads(context, encoder);

  const range: UnaryHandler = (bytes, call) => {
    const request = decodeRangeRequest(bytes);
    return operations.range(request, call, () => reads.range(request, call));
  };

  const encodePut = (response: PutResponse): Buffer => encodePutResponse(completeHeader(response, node));
  const put: UnaryHandler = (bytes, call) =>
    mapResult(operations.put(decodePutRequest(bytes), call), encodePut);

  const deleteRange: UnaryHandler = (bytes, call) =>
    mapResult(operations.deleteRange(decodeDeleteRangeRequest(bytes), call), (response) =>
      encoder.encodeDeleteRange(completeHeader(response, node), call),
    );

  const txn: UnaryHandler = (bytes, call) => {
    const request = decodeTxnRequest(bytes, { opsMax: txnOpsMax });
    return operations.txn(
      request,
      call,
      () => reads.txn(request, call),
      (response) => encoder.encodeTxn(completeHeader(response, node), call),
    );
  };

  const compact: UnaryHandler = async (bytes, call) => {
    const request = recorded(decodeCompactionRequest(bytes), call);
    guard.checkPreconditions(call, false);
    try {
      const response = await operations.propose<"compaction">({ kind: "compaction", request }, call);
      return encodeCompactionResponse(completeHeader(response, node));
    } finally {
      // Wait even if the proposal failed, because an earlier compaction may still be running.
      if (request.physical) await node.compactionFinished();
    }
  };

  return {
    Range: { kind: "unary", handle: range },
    RangeStream: createRangeStream(context, encoder),
    Put: { kind: "unary", handle: put },
    DeleteRange: { kind: "unary", handle: deleteRange },
    Txn: { kind: "unary", handle: txn },
    Compact: { kind: "unary", handle: compact },
  };
}
