/**
 * The route `POST /v1/txn`. It calls the gRPC Txn handler, so that large results wait in the same queues and count
 * toward the same memory budgets as over gRPC.
 */

import { encodeTxnRequest, type TxnRequest } from "../../../../../codec/index.ts";
import { toTxnRequest, txnSchema } from "../../../../../codec/json/txn-document.ts";
import { assert } from "../../../../../lib/assert.ts";
import { UsageError } from "../../../../../lib/errors.ts";
import { limits } from "../../../../../lib/limits.ts";
import { sendBody } from "../../errors.ts";
import { sendLargeResponse } from "../../gateway/large-response.ts";
import { LARGE_BYTES } from "../../io/chunked-json.ts";
import { schemaHint } from "../input.ts";
import { invalidRequest, ProblemError } from "../problem.ts";
import { defineRoute, type RestRequest, type Route } from "../route.ts";
import { readOutcome, txnJson, txnResultSchema } from "./txn-response.ts";

const rpc = "/etcdserverpb.KV/Txn";

const runTxn = defineRoute({
  method: "POST",
  path: "/v1/txn",
  id: "runTxn",
  tag: "Transactions",
  summary: "Run a transaction",
  description:
    "Atomically checks the conditions in `if`, and runs the operations in `then` if all hold, or those in `else` otherwise. If a condition fails and `else` has no operations, nothing runs and the status is 412. The user needs the permissions for the conditions and for both branches.",
  rpc,
  body: txnSchema,
  validatesBody: true,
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
    const message = await callTxn(rest, encodeTxnRequest(request));
    // The handler does not build a large response for a client that has left.
    if (message.length === 0) return void res.destroy();
    const outcome = readOutcome(message);
    if (!outcome.succeeded && request.failure.length === 0) throw conditionFailed(outcome.revision);
    const json = txnJson(request, outcome);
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

async function callTxn({ methods, call }: RestRequest, request: Buffer): Promise<Buffer> {
  const method = methods.get(rpc);
  assert(method?.kind === "unary", "the gRPC method table must have a unary handler for Txn");
  try {
    return await await method.handle(request, call);
  } finally {
    // The gRPC handler has written an audit record of its own, so the REST call must not write a second one.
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

export const txnRoutes: readonly Route[] = [runTxn];
