/** Executes `PUT` and `DELETE` on `/v1/keys`. */

import type { Compare, PutRequest, RequestOp, TxnRequest } from "../../../../../codec/index.ts";
import type { DeleteResult } from "../../../../../lib/api/rest-types.ts";
import { type ByteString, EMPTY, fromBytes, toUtf8 } from "../../../../../lib/bytes.ts";
import { RequestError } from "../../../../../lib/errors.ts";
import { isException } from "../../../../../lib/exceptions/connection-boundary.ts";
import { silentLogger } from "../../../../../lib/logger.ts";
import { parseDuration } from "../../../../../lib/settings.ts";
import { hexId } from "../../../../../lib/text/format.ts";
import type { CallContext } from "../../../transport/transport.ts";
import { readBody } from "../../io/body.ts";
import { valueBytesMax } from "../../io/value-limit.ts";
import { invalidRequest, ProblemError, toProblem } from "../problem.ts";
import type { Reply, RestRequest } from "../route.ts";
import { conditionsOf, entityTag, preconditionFailed } from "./preconditions.ts";
import { prefixRange } from "./read.ts";

export interface PutOptions {
  /** A duration such as "30s". */
  readonly ttl?: string | undefined;
  readonly lease?: bigint | undefined;
  readonly keepLease: boolean;
}

export interface DeleteOptions {
  readonly prefix: boolean;
  readonly all: boolean;
}

/** Throws a 400 error if a request has no key. */
export function requireKey(key: ByteString): void {
  if (key !== EMPTY) return;
  throw invalidRequest(
    "the request contains no key",
    "PUT /v1/keys/KEY stores the request body, GET returns it and DELETE deletes it; GET /v1/keys/?prefix lists the keys",
  );
}

/** Returns the 404 error for a key that does not exist at `readRevision`. The store is at `revision`. */
export function keyNotFound(key: ByteString, revision: number, readRevision = revision): ProblemError {
  return new ProblemError(
    404,
    "key-not-found",
    `key ${JSON.stringify(toUtf8(key))} does not exist at revision ${readRevision}`,
    "list the existing keys with GET /v1/keys/?prefix&keysOnly",
    { "X-Metastore-Revision": String(revision) },
  );
}

/** Stores the request body under the request's key. */
export async function putKey(request: RestRequest<PutOptions>): Promise<Reply> {
  const { key, query, req, res, memory } = request;
  requireKey(key);
  // RFC 9110, section 14.5, requires this rejection, so that a resumed upload cannot replace a value with a fragment.
  if (req.headers["content-range"] !== undefined)
    throw invalidRequest(
      "a PUT cannot change a part of a value",
      "send the whole value, without Content-Range",
    );
  if ([query.ttl !== undefined, query.lease !== undefined, query.keepLease].filter(Boolean).length > 1)
    throw invalidRequest("the options ttl, lease and keepLease cannot be combined", "use only one of them");
  const ttlSeconds = query.ttl === undefined ? undefined : Math.ceil(parseDuration(query.ttl) / 1_000);
  if (ttlSeconds === 0) throw invalidRequest("the ttl must be longer than zero", "for example, use ?ttl=30s");
  const conditions = conditionsOf(key, req.headers);
  const bytesMax = valueBytesMax(request.config.requestSizeBytesMax, key, conditions.length);
  if (bytesMax < 0) throw new RequestError("requestTooLarge");
  const value = fromBytes(await readBody(req, res, bytesMax, memory));
  const put = async (lease: bigint): Promise<Reply> => {
    const fields = { key, value, lease, prevKv: false, ignoreValue: false, ignoreLease: query.keepLease };
    const revision = await write(request, fields, conditions);
    const headers = { ETag: entityTag(revision), "X-Metastore-Revision": revision };
    return {
      status: 204,
      headers: { ...headers, "X-Metastore-Lease": lease === 0n ? undefined : hexId(lease) },
    };
  };
  return await (ttlSeconds === undefined ? put(query.lease ?? 0n) : withNewLease(request, ttlSeconds, put));
}

/** Executes a put and returns its revision. */
async function write(request: RestRequest, put: PutRequest, conditions: Compare[]): Promise<number> {
  const { operations, call } = request;
  try {
    if (conditions.length > 0) return await writeIf(request, conditions, { case: "put", request: put });
    return (await operations.put(put, call)).header?.revision ?? 0;
  } catch (error) {
    // A put that keeps the lease needs an existing key.
    const isMissing = error instanceof RequestError && error.code === "keyNotFound";
    throw isMissing ? keyNotFound(put.key, operations.node.kv.currentRevision) : error;
  }
}

/** Grants a lease and passes it to `put`. Revokes the lease if the put is known to have failed. */
async function withNewLease(
  { operations, call, log }: RestRequest,
  ttlSeconds: number,
  put: (lease: bigint) => Promise<Reply>,
): Promise<Reply> {
  // The audit record describes the put. The lease must be revoked even if the client has left.
  const { metadata, peer, commonName } = call;
  const detached: CallContext = {
    metadata,
    peer,
    commonName,
    timeoutMs: undefined,
    isCancelled: false,
    isAbandoned: false,
    onCancel() {},
  };
  const { id } = await operations.leaseGrant({ id: 0n, ttl: ttlSeconds }, detached);
  try {
    return await put(id);
  } catch (error) {
    // If the put may have been applied, revoking the lease could delete the key.
    if (toProblem(error, silentLogger, true).outcome === "unknown") throw error;
    try {
      await operations.leaseRevoke({ id }, detached);
    } catch (cause) {
      if (isException(cause)) throw cause;
      log.debug("the lease of a failed put was not revoked and will expire", {
        lease: hexId(id),
        error: cause,
      });
    }
    throw error;
  }
}

/** Deletes the request's key, or all keys that start with it. */
export async function deleteKeys(request: RestRequest<DeleteOptions>): Promise<Reply> {
  const { operations, call, key, query, req } = request;
  const conditions = conditionsOf(key, req.headers);
  if (query.prefix) {
    if (req.headers["if-match"] !== undefined || req.headers["if-none-match"] !== undefined)
      throw invalidRequest("a prefix has no ETag, so its deletion cannot be conditional", "use POST /v1/txn");
    if (key === EMPTY && !query.all)
      throw invalidRequest("the empty prefix matches every key", "to delete all keys, use ?prefix&all");
    const { header, deleted } = await operations.deleteRange({ ...prefixRange(key), prevKv: false }, call);
    const json: DeleteResult = { revision: header?.revision ?? 0, deleted };
    return { status: 200, headers: { "X-Metastore-Revision": json.revision }, json };
  }
  if (query.all)
    throw invalidRequest("the option all can only be used together with prefix", "use ?prefix&all");
  requireKey(key);
  const deletion = { key, rangeEnd: EMPTY, prevKv: false };
  let revision: number;
  if (conditions.length > 0)
    revision = await writeIf(request, conditions, { case: "deleteRange", request: deletion });
  else {
    const { header, deleted } = await operations.deleteRange(deletion, call);
    revision = header?.revision ?? 0;
    if (deleted === 0) throw keyNotFound(key, revision);
  }
  return { status: 204, headers: { "X-Metastore-Revision": revision } };
}

/**
 * Runs one write in a transaction and returns its revision. Throws a 412 error if the comparisons fail or there is
 * nothing to delete.
 */
async function writeIf(
  { operations, call }: RestRequest,
  compare: Compare[],
  operation: RequestOp,
): Promise<number> {
  const txn = { compare, success: [operation], failure: [] };
  const read = (request: TxnRequest) => operations.node.kv.readTxn(request);
  const { header, succeeded, responses } = await operations.txn(txn, call, read, (response) => response);
  const [result] = responses;
  if (!succeeded || (result?.case === "deleteRange" && result.response.deleted === 0))
    throw preconditionFailed();
  return header?.revision ?? 0;
}
