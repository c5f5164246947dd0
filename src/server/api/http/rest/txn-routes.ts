/**
 * The route `POST /v1/txn`. Large results wait in the same queues and count toward the same memory as over gRPC.
 * A result can hold millions of keys, so it is converted to JSON one key at a time, as the client reads it.
 */

import { z } from "zod";
import type { KeyValue, RequestOp, ResponseOp, TxnRequest, TxnResponse } from "../../../../codec/index.ts";
import { toTxnRequest, txnSchema, txnTextProperties } from "../../../../codec/json/txn-document.ts";
import { assert } from "../../../../lib/assert.ts";
import { grpcCode, UsageError } from "../../../../lib/errors.ts";
import { limits } from "../../../../lib/limits.ts";
import { silentLogger } from "../../../../lib/logger.ts";
import { rpcByPath } from "../../dispatch/rpc-table.ts";
import type { TxnForm } from "../../services/kv/range-encoder.ts";
import { assertSendable, bytesOfTxn, measureTxn } from "../../services/shared/chunked-encoder.ts";
import { toStatus } from "../../transport/status.ts";
import { sendBody } from "../errors.ts";
import { sendLargeResponse } from "../gateway/large-response.ts";
import { LARGE_BYTES } from "../io/chunked-json.ts";
import { schemaHint } from "./input.ts";
import { invalidRequest, ProblemError } from "./problem.ts";
import { recordAs } from "./rest-call.ts";
import { defineRoute, type RestRequest, type Route } from "./route.ts";
import { jsonKeyValue, keyValueSchema, stampHeaders } from "./schemas.ts";

const rpc = "/etcdserverpb.KV/Txn";

const outcomeFields = {
  succeeded: z.boolean().describe("True if all conditions held and `then` ran, false if `else` ran."),
  results: z
    .array(z.lazy(() => resultSchema))
    .meta({ id: "TxnOperationResults", description: "One result for each operation that ran." }),
};

const resultSchema: z.ZodType = z
  .object({
    get: z
      .object({
        kvs: z.array(keyValueSchema),
        count: z.int().describe("The number of selected keys, regardless of `limit`."),
        more: z.boolean().describe("Whether `limit` left out keys."),
      })
      .optional(),
    put: z.object({ previous: keyValueSchema.optional() }).optional(),
    delete: z
      .object({
        previous: z.array(keyValueSchema).optional().describe("The deleted keys, if they were requested."),
        deleted: z.int().describe("The number of deleted keys."),
      })
      .optional(),
    txn: z.object(outcomeFields).optional(),
  })
  .meta({ id: "TxnOperationResult", description: "The result of an operation, under the operation's name." });

export const txnResultSchema = z
  .object({ revision: z.int().describe("The store's revision after the transaction."), ...outcomeFields })
  .meta({ id: "TxnResult", description: "The result of a transaction." });

const runTxn = defineRoute({
  method: "POST",
  path: "/v1/txn",
  id: "runTxn",
  tag: "Transactions",
  summary: "Run a transaction",
  description:
    "Atomically checks the conditions in `if`, and runs the operations in `then` if all hold, or those in `else` otherwise. If a condition fails and `else` has no operations, nothing runs and the status is 412. The user needs the permissions for the conditions and for both branches.",
  rpc,
  headers: stampHeaders,
  body: txnSchema,
  validatesBody: true,
  textProperties: txnTextProperties,
  responses: { 200: { description: "The operations in `then` or in `else` ran.", schema: txnResultSchema } },
  errors: {
    400: "A get may read a revision that is compacted or in the future, or two operations may write the same key.",
    404: "A put names a lease that does not exist.",
    412: "A condition does not hold, and `else` has no operations. Nothing was changed.",
    429: "If `code` is `response-lost`, the transaction was applied, but its result is too large to return.",
  },
  async handle(rest) {
    const { res, memory } = rest;
    const request = readRequest(rest.body);
    const message = await execute(rest, request);
    // A large result is not built for a client that has left.
    if (Buffer.isBuffer(message)) return void res.destroy();
    const { header, succeeded } = message.response;
    if (!succeeded && request.failure.length === 0) throw conditionFailed(header?.revision ?? 0);
    const json = txnJson(request, message.response);
    if (message.length < LARGE_BYTES) sendBody(res, "application/json", [...json].join(""));
    else await sendLargeResponse(res, { json, message, memory });
    return undefined;
  },
});

function readRequest(body: unknown): TxnRequest {
  try {
    return toTxnRequest(body, {
      subject: "request body",
      formatHint: schemaHint,
      confirmationHint: 'to confirm, add "all": true',
      itemsMax: limits.httpGatewayRequestEntriesMax,
    });
  } catch (error) {
    throw error instanceof UsageError ? invalidRequest(error.message, error.hint) : error;
  }
}

/** A result waits unconverted, with its estimated size. */
interface MeasuredResult {
  readonly response: TxnResponse;
  readonly length: number;
}

const measured: TxnForm<MeasuredResult> = {
  convert: (response) => ({ response, length: bytesOfTxn(response, Number.POSITIVE_INFINITY) }),
  *convertInSteps(response, responseBytesMax) {
    const length = yield* measureTxn(response);
    assertSendable(length, responseBytesMax);
    return { response, length };
  },
};

async function execute(rest: RestRequest, request: TxnRequest): Promise<MeasuredResult | Buffer> {
  const { operations, call } = rest;
  const endRecord = recordAs(rpc, rest);
  try {
    // The client may have lost its access while it was sending the body.
    await operations.guard.admit(rpcByPath[rpc], call);
    call.audit?.setRequest(request);
    const result = await operations.respondToTxn(request, call, measured);
    endRecord(grpcCode.ok);
    return result;
  } catch (error) {
    endRecord(toStatus(error, silentLogger).code);
    throw error;
  } finally {
    // The transaction has its record, so the REST call must not write a second one.
    call.audit = undefined;
  }
}

function conditionFailed(revision: number): ProblemError {
  return new ProblemError(
    412,
    "precondition-failed",
    `a condition of the transaction does not hold at revision ${revision}, so nothing was changed`,
    'read the keys again and retry; to receive their current values, add get operations to "else"',
  );
}

/** Yields the JSON of a transaction's result in pieces that each hold at most one key. */
export function* txnJson(request: TxnRequest, response: TxnResponse): Generator<string> {
  yield `{"revision":${response.header?.revision ?? 0},`;
  yield* outcomeJson(request, response);
  yield "}\n";
}

function* outcomeJson(request: TxnRequest, { succeeded, responses }: TxnResponse): Generator<string> {
  const operations = succeeded ? request.success : request.failure;
  yield `"succeeded":${succeeded},"results":[`;
  for (const [i, result] of responses.entries()) {
    if (i > 0) yield ",";
    yield* resultJson(operations[i]!, result);
  }
  yield "]";
}

function* resultJson(operation: RequestOp, result: ResponseOp): Generator<string> {
  if (operation.case === "range" && result.case === "range") {
    const { kvs, count, more } = result.response;
    yield '{"get":{"kvs":[';
    yield* keysJson(kvs, operation.request.keysOnly);
    yield `],"count":${count},"more":${more}}}`;
  } else if (operation.case === "deleteRange" && result.case === "deleteRange") {
    const { prevKv } = operation.request;
    yield prevKv ? '{"delete":{"previous":[' : '{"delete":{';
    yield* keysJson(result.response.prevKvs);
    yield `${prevKv ? "]," : ""}"deleted":${result.response.deleted}}}`;
  } else if (operation.case === "txn" && result.case === "txn") {
    yield '{"txn":{';
    yield* outcomeJson(operation.request, result.response);
    yield "}}";
  } else {
    assert(result.case === "put", "each result of a transaction must have the kind of its operation");
    const { prevKv } = result.response;
    yield JSON.stringify({ put: { previous: prevKv && jsonKeyValue(prevKv) } });
  }
}

function* keysJson(kvs: readonly KeyValue[], keysOnly = false): Generator<string> {
  for (const [i, kv] of kvs.entries()) yield (i > 0 ? "," : "") + JSON.stringify(jsonKeyValue(kv, keysOnly));
}

export const txnRoutes: readonly Route[] = [runTxn];
