/**
 * Converts an encoded Txn response to the JSON of `POST /v1/txn`. A response can hold millions of keys, so it is
 * decoded one key at a time, as the client reads the JSON.
 */

import { z } from "zod";
import {
  decodePutResponse,
  Reader,
  type RequestOp,
  readKeyValue,
  readResponseHeader,
  type TxnRequest,
} from "../../../../../codec/index.ts";
import { jsonKeyValue, keyValueSchema } from "../schemas.ts";

const outcomeFields = {
  succeeded: z.boolean().describe("True if all conditions held and `then` ran, false if `else` ran."),
  results: z.array(z.lazy(() => resultSchema)).describe("One result for each operation that ran."),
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

/** The protobuf tags of the fields that are read here. See `rpc.proto`. */
const tags = {
  txn: { header: 0x0a, succeeded: 0x10, responses: 0x1a },
  range: { kvs: 0x12, more: 0x18, count: 0x20 },
  deleteRange: { deleted: 0x10, prevKvs: 0x1a },
} as const;

/** A Txn response whose operation results are still encoded. */
export interface TxnOutcome {
  readonly revision: number;
  readonly succeeded: boolean;
  readonly responses: readonly Buffer[];
}

/** Decodes the top level of a Txn response. The results share the memory of `message`. */
export function readOutcome(message: Buffer): TxnOutcome {
  const outcome = { revision: 0, succeeded: false, responses: [] as Buffer[] };
  for (const reader = new Reader(message); reader.hasMore; ) {
    const tag = reader.tag();
    if (tag === tags.txn.header) outcome.revision = reader.message(readResponseHeader).revision;
    else if (tag === tags.txn.succeeded) outcome.succeeded = reader.bool();
    else if (tag === tags.txn.responses) outcome.responses.push(reader.view());
    else reader.skip(tag);
  }
  return outcome;
}

/** Yields the JSON of a transaction's result in pieces that each hold at most one key. */
export function* txnJson(request: TxnRequest, outcome: TxnOutcome): Generator<string> {
  yield `{"revision":${outcome.revision},`;
  yield* outcomeJson(request, outcome);
  yield "}\n";
}

function* outcomeJson(request: TxnRequest, { succeeded, responses }: TxnOutcome): Generator<string> {
  const operations = succeeded ? request.success : request.failure;
  yield `"succeeded":${succeeded},"results":[`;
  for (const [i, response] of responses.entries()) {
    if (i > 0) yield ",";
    // A ResponseOp has one field, of the same kind as its operation.
    const reader = new Reader(response);
    reader.tag();
    yield* resultJson(operations[i]!, reader.view());
  }
  yield "]";
}

function* resultJson(operation: RequestOp, response: Buffer): Generator<string> {
  if (operation.case === "range") yield* getJson(response, operation.request.keysOnly);
  else if (operation.case === "deleteRange") yield* deleteJson(response, operation.request.prevKv);
  else if (operation.case === "txn") {
    yield '{"txn":{';
    yield* outcomeJson(operation.request, readOutcome(response));
    yield "}}";
  } else {
    const { prevKv } = decodePutResponse(response);
    yield JSON.stringify({ put: { previous: prevKv && jsonKeyValue(prevKv) } });
  }
}

function* getJson(response: Buffer, keysOnly: boolean): Generator<string> {
  let [count, more, separator] = [0, false, ""];
  yield '{"get":{"kvs":[';
  for (const reader = new Reader(response); reader.hasMore; ) {
    const tag = reader.tag();
    if (tag === tags.range.kvs) {
      yield separator + JSON.stringify(jsonKeyValue(reader.message(readKeyValue), keysOnly));
      separator = ",";
    } else if (tag === tags.range.count) count = reader.int64();
    else if (tag === tags.range.more) more = reader.bool();
    else reader.skip(tag);
  }
  yield `],"count":${count},"more":${more}}}`;
}

function* deleteJson(response: Buffer, hasPrevious: boolean): Generator<string> {
  let [deleted, separator] = [0, ""];
  yield hasPrevious ? '{"delete":{"previous":[' : '{"delete":{';
  for (const reader = new Reader(response); reader.hasMore; ) {
    const tag = reader.tag();
    if (tag === tags.deleteRange.prevKvs) {
      yield separator + JSON.stringify(jsonKeyValue(reader.message(readKeyValue)));
      separator = ",";
    } else if (tag === tags.deleteRange.deleted) deleted = reader.int64();
    else reader.skip(tag);
  }
  yield `${hasPrevious ? "]," : ""}"deleted":${deleted}}}`;
}
