/**
 * Translates between the requests and responses of the checkers' model (`test/support/checkers`) and the
 * client library.
 */

import {
  between,
  type Compare as Condition,
  compare,
  type Header,
  type KeyTarget,
  type KeyValue,
  type MetaStoreClient,
  type OperationResult,
  op,
  type RequestOp,
} from "../../../../src/client/index.ts";
import type { KeyValue as KeyValueMessage } from "../../../../src/codec/index.ts";
import { toUtf8 } from "../../../../src/lib/bytes.ts";
import type {
  Compare,
  KeyValueSeen,
  ModelRequest,
  ModelResponse,
  WriteOrRead,
} from "../../../support/checkers/index.ts";

export interface ExecuteOptions {
  readonly timeoutMs: number;
  /** Makes a range request serializable instead of linearizable. */
  readonly serializable?: boolean;
}

/**
 * Sends a model request to a member and returns the result as a model response.
 *
 * @throws MetaStoreError if the call fails.
 */
export async function execute(
  client: MetaStoreClient,
  request: ModelRequest,
  options: ExecuteOptions,
): Promise<ModelResponse> {
  const { timeoutMs } = options;
  switch (request.kind) {
    case "range": {
      const result = await client.kv.range(target(request.key, request.rangeEnd), {
        revision: request.revision,
        serializable: options.serializable ?? false,
        timeoutMs,
      });
      return { kind: "range", revision: result.header.revision, kvs: result.kvs.map(toModelKeyValue) };
    }
    case "txn":
      return write(client, request, timeoutMs);
    case "leaseGrant": {
      const id = BigInt(request.lease);
      return done((await client.leases.grant(request.ttlSeconds, { id, timeoutMs })).header);
    }
    case "leaseRevoke":
      return done(await client.leases.revoke(BigInt(request.lease), { timeoutMs }));
    case "compaction":
      return done(await client.kv.compact(request.revision, { timeoutMs }));
  }
}

/** Sends a single unconditional put or delete with its own RPC, and everything else as a Txn. */
async function write(
  client: MetaStoreClient,
  request: ModelRequest & { kind: "txn" },
  timeoutMs: number,
): Promise<ModelResponse> {
  const [only, ...others] = request.success;
  if (request.compares.length === 0 && only !== undefined && others.length === 0) {
    if (only.kind === "put") {
      const { header } = await client.kv.put(only.key, only.value, { lease: leaseId(only.lease), timeoutMs });
      return { kind: "txn", revision: header.revision, succeeded: true, results: [{ kind: "put" }] };
    }
    if (only.kind === "delete") {
      const { header, deleted } = await client.kv.delete(target(only.key, only.rangeEnd), { timeoutMs });
      return {
        kind: "txn",
        revision: header.revision,
        succeeded: true,
        results: [{ kind: "delete", deleted }],
      };
    }
  }
  const result = await client.txn(
    {
      if: request.compares.map(comparison),
      then: request.success.map(operation),
      else: request.failure.map(operation),
    },
    { timeoutMs },
  );
  return {
    kind: "txn",
    revision: result.header.revision,
    succeeded: result.succeeded,
    results: result.responses.map(toModelResult),
  };
}

export function toModelKeyValue(kv: KeyValue): KeyValueSeen {
  return messageToModelKeyValue(kv.message);
}

export function messageToModelKeyValue(kv: KeyValueMessage): KeyValueSeen {
  return {
    key: toUtf8(kv.key),
    value: toUtf8(kv.value),
    createRevision: kv.createRevision,
    modRevision: kv.modRevision,
    version: kv.version,
    lease: kv.lease === 0n ? "" : String(kv.lease),
  };
}

function done(header: Header): ModelResponse {
  return { kind: "done", revision: header.revision };
}

function target(key: string, rangeEnd: string): KeyTarget {
  return rangeEnd === "" ? key : between(key, rangeEnd);
}

function leaseId(lease: string): bigint {
  return lease === "" ? 0n : BigInt(lease);
}

function comparison({ key, target, equals }: Compare): Condition {
  if (target === "value") return compare.value(key).equals(String(equals));
  return compare[target === "modRevision" ? "revision" : target](key).equals(Number(equals));
}

function operation(part: WriteOrRead): RequestOp {
  if (part.kind === "put") return op.put(part.key, part.value, { lease: leaseId(part.lease) });
  return op[part.kind === "range" ? "get" : part.kind](target(part.key, part.rangeEnd));
}

function toModelResult(result: OperationResult): (ModelResponse & { kind: "txn" })["results"][number] {
  switch (result.type) {
    case "put":
      return { kind: "put" };
    case "delete":
      return { kind: "delete", deleted: result.deleted };
    case "get":
      return { kind: "range", kvs: result.kvs.map(toModelKeyValue) };
    case "txn":
      throw new Error("the model does not support nested transactions");
  }
}
