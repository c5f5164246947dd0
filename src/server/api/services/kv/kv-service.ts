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
import { RangeAnswers } from "./range-encoder.ts";
import { createRangeStream } from "./range-stream.ts";

/**
 * etcdserverpb.KV: bytes to requests, and the answers of `operations.ts` to bytes, long ones over many turns. Compact with
 * `physical` waits for the removal on this member, also when the request itself fails.
 */
export function createKvService(context: ServiceContext): Record<string, MethodHandler> {
  const { node, guard, operations, txnOpsMax } = context;
  const rangeAnswers = new RangeAnswers(context.clock);
  const reads = new KvReads(context, rangeAnswers);

  const range: UnaryHandler = (bytes, call) => {
    const request = decodeRangeRequest(bytes);
    return operations.range(request, call, () => reads.range(request, call));
  };

  const answerPut = (response: PutResponse): Buffer => encodePutResponse(completeHeader(response, node));
  const put: UnaryHandler = (bytes, call) =>
    mapResult(operations.put(decodePutRequest(bytes), call), answerPut);

  const deleteRange: UnaryHandler = (bytes, call) =>
    mapResult(operations.deleteRange(decodeDeleteRangeRequest(bytes), call), (response) =>
      rangeAnswers.encodeDeleteRange(completeHeader(response, node), call),
    );

  const txn: UnaryHandler = (bytes, call) => {
    const request = decodeTxnRequest(bytes, { opsMax: txnOpsMax });
    return operations.txn(
      request,
      call,
      () => reads.txn(request, call),
      (response) => rangeAnswers.encodeTxn(completeHeader(response, node), call),
    );
  };

  const compact: UnaryHandler = async (bytes, call) => {
    const request = recorded(decodeCompactionRequest(bytes), call);
    guard.admit(call, false);
    try {
      const response = await operations.propose<"compaction">({ kind: "compaction", request }, call);
      return encodeCompactionResponse(completeHeader(response, node));
    } finally {
      if (request.physical) await node.compactionFinished();
    }
  };

  return {
    Range: { kind: "unary", handle: range },
    RangeStream: createRangeStream(context, rangeAnswers),
    Put: { kind: "unary", handle: put },
    DeleteRange: { kind: "unary", handle: deleteRange },
    Txn: { kind: "unary", handle: txn },
    Compact: { kind: "unary", handle: compact },
  };
}
