/**
 * The HTTP key API, which lets curl and other plain HTTP clients read and write keys without an etcd client.
 * It is served on `--port`.
 */

import express, { type Request, type Response, type Router } from "express";
import { type RangeRequest, sortOrder, sortTarget } from "../../../../codec/index.ts";
import {
  type ByteString,
  compare,
  EMPTY,
  fromBytes,
  keyAfter,
  OPEN_END,
  prefixEnd,
  toBytes,
} from "../../../../lib/bytes.ts";
import type { Clock } from "../../../../lib/clock.ts";
import { RequestError } from "../../../../lib/errors.ts";
import { limits } from "../../../../lib/limits.ts";
import { silentLogger } from "../../../../lib/logger.ts";
import type { AuditEntry } from "../../dispatch/audit-entry.ts";
import { acceptsJson, badRequest, HttpError, sendBody, sendPlainError, toHttpError } from "../errors.ts";
import { readBody } from "../io/body.ts";
import { keyOfPath, parseOptions, parseRequestTarget } from "../io/request-target.ts";
import type { KeyOperationsOf } from "./authenticate.ts";
import { sendList } from "./key-list.ts";
import type { KeyOperations } from "./key-operations.ts";
import { assertKnownOptions, booleanOption, integerOption, invalidEscape, keyOption } from "./key-options.ts";
import { tryAddMember, tryRemoveMember } from "./member-routes.ts";
import { listInPages } from "./pagination.ts";
import { conditionsOf, entityTag, isUnchanged, preconditionFailed } from "./preconditions.ts";
import { valueBytesMax } from "./value-limit.ts";

/**
 * Path prefix under which every key is reachable, including keys whose names collide with an endpoint such as
 * /health.
 */
export const keysPath = "/v1/keys/";

/** Start key for listing all keys. The etcd API rejects an empty key in a range request. */
const smallestKey = "\0" as ByteString;

const allowedMethods = "GET, HEAD, PUT, DELETE";

const usage =
  "PUT /KEY stores the request body, GET /KEY returns it, DELETE /KEY deletes it, and GET /PREFIX?prefix lists keys. POST /N with a peer URL as the body adds member N. The leading slash is not part of the key; any byte can be percent-encoded as %XX";

export interface PlainKeyOptions {
  readonly operations: KeyOperationsOf;
  readonly clock: Clock;
  /**
   * Maximum size of a request, in bytes (`--max-request-bytes`). A key and its value must fit in it together;
   * see value-limit.ts.
   */
  readonly requestBytesMax: number;
  /** Creates the audit record of a request, if `--audit-log` is set. */
  readonly audit?: ((method: string, peer: string) => AuditEntry) | undefined;
}

/** Origins of the web pages that may add members (`--cors`). */
export interface PageOrigins {
  readonly corsOrigins: readonly string[];
}

/**
 * Creates the router of the HTTP key API. Keys and values are raw bytes.
 *
 *     PUT /my-key          stores the request body; 204 with X-Metastore-Revision and ETag
 *     GET /my-key          200 with the value, or 404
 *     GET /dir/?prefix     one JSON record per line, or {"kvs":[...]} with Accept: application/json
 *     DELETE /my-key       204, or 404 if the key does not exist
 *
 * If-Match and If-None-Match make PUT and DELETE conditional (412 on failure). Reads are linearizable unless
 * the request has `?serializable=true`. The same routes exist under /v1/keys/, where a key cannot collide
 * with an endpoint or with a member (see member-routes.ts).
 */
export function createPlainKeyRouter(options: PlainKeyOptions & PageOrigins): Router {
  const { requestBytesMax, corsOrigins, clock } = options;
  const router = express.Router({ caseSensitive: true, strict: true });
  const serve = async (operations: KeyOperations, req: Request, res: Response): Promise<void> => {
    switch (req.method) {
      case "GET":
      case "HEAD":
        return read(operations, req, res, clock);
      case "PUT":
        return write(operations, requestBytesMax, req, res, clock);
      case "DELETE":
        if (await tryRemoveMember(operations, req, res)) return;
        return remove(operations, req, res);
      case "POST":
        if (await tryAddMember(operations, corsOrigins, req, res, clock)) return;
        return methodNotAllowed(res);
      default:
        return methodNotAllowed(res);
    }
  };
  router.use(async (req, res) => {
    const { remoteAddress, remotePort } = req.socket;
    const audit = options.audit?.(`${req.method} ${req.url}`, `${remoteAddress}:${remotePort}`);
    // The audit record is written when the operation ends, whether or not the client is still connected.
    try {
      await serve(await options.operations(req, audit), req, res);
      audit?.finish({ status: res.statusCode });
    } catch (error) {
      audit?.finish({ status: toHttpError(error, silentLogger).status });
      throw error;
    }
  });
  return router;
}

function methodNotAllowed(res: Response): void {
  res.setHeader("Allow", allowedMethods);
  sendPlainError(res, 405, `Method Not Allowed\n${usage}`);
}

async function read(operations: KeyOperations, req: Request, res: Response, clock: Clock): Promise<void> {
  const { key, options } = keyRequest(req);
  const known = ["prefix", "keysOnly", "limit", "after", "revision", "serializable"];
  assertKnownOptions(options, known, "GET");
  if (booleanOption(options, "prefix")) return list(operations, key, options, req, res, clock);
  for (const name of ["keysOnly", "limit", "after"]) {
    if (options.has(name))
      throw badRequest(
        `the query parameter ${name} can only be used together with ?prefix`,
        `use ?prefix&${name}=...`,
      );
  }
  requireKey(key);
  const request = { ...readRequest(options), key };
  const response = await operations.range(request);
  const revision = response.header?.revision ?? 0;
  res.setHeader("X-Metastore-Revision", revision);
  const kv = response.kvs[0];
  if (kv === undefined) throw noSuchKey(key, request.revision || revision);
  res.setHeader("X-Metastore-Create-Revision", kv.createRevision);
  res.setHeader("X-Metastore-Mod-Revision", kv.modRevision);
  res.setHeader("X-Metastore-Version", kv.version);
  if (kv.lease !== 0n) res.setHeader("X-Metastore-Lease", BigInt.asUintN(64, kv.lease).toString(16));
  res.setHeader("ETag", entityTag(kv.modRevision));
  res.setHeader("Cache-Control", "no-cache");
  res.setHeader("X-Content-Type-Options", "nosniff");
  if (isUnchanged(req.headers["if-none-match"], kv.modRevision)) {
    res.statusCode = 304;
    res.end();
    return;
  }
  sendBody(res, "application/octet-stream", toBytes(kv.value));
}

async function list(
  operations: KeyOperations,
  prefix: ByteString,
  options: ReadonlyMap<string, string>,
  req: Request,
  res: Response,
  clock: Clock,
): Promise<void> {
  const requestedLimit = integerOption(options, "limit", 1, limits.httpListKeysMax);
  const keysOnly = booleanOption(options, "keysOnly");
  const after = keyOption(options, "after");
  const first = prefix === EMPTY ? smallestKey : prefix;
  const next = after === undefined ? first : keyAfter(after);
  const end = prefix === EMPTY ? OPEN_END : prefixEnd(prefix);
  const start = compare(next, first) > 0 ? next : first;
  const request = readRequest(options);
  const found = await listInPages(operations, {
    ...request,
    key: start,
    rangeEnd: end,
    limit: Math.min(requestedLimit, limits.httpListKeysMax),
    keysOnly,
  });
  res.setHeader("X-Metastore-Revision", found.header?.revision ?? 0);
  res.setHeader("X-Metastore-Count", found.count);
  res.setHeader("X-Metastore-More", String(found.more));
  res.setHeader("Cache-Control", "no-cache");
  res.setHeader("X-Content-Type-Options", "nosniff");
  await sendList(res, found, { isObject: acceptsJson(req), keysOnly }, clock);
}

async function write(
  operations: KeyOperations,
  requestBytesMax: number,
  req: Request,
  res: Response,
  clock: Clock,
): Promise<void> {
  const { key, options } = keyRequest(req);
  assertKnownOptions(options, [], "PUT");
  requireKey(key);
  const conditions = conditionsOf(key, req.headers);
  const bytesMax = valueBytesMax(requestBytesMax, key, conditions.length);
  if (bytesMax < 0) throw new RequestError("requestTooLarge");
  const value = fromBytes(await readBody(req, res, bytesMax, clock));
  const request = { key, value, lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };
  const revision =
    conditions.length === 0
      ? (await operations.put(request)).header?.revision
      : await conditional(operations, {
          compare: conditions,
          success: [{ case: "put", request }],
          failure: [],
        });
  res.setHeader("X-Metastore-Revision", revision ?? 0);
  res.setHeader("ETag", entityTag(revision ?? 0));
  noContent(res);
}

async function remove(operations: KeyOperations, req: Request, res: Response): Promise<void> {
  const { key, options } = keyRequest(req);
  assertKnownOptions(options, [], "DELETE");
  requireKey(key);
  const conditions = conditionsOf(key, req.headers);
  const request = { key, rangeEnd: EMPTY, prevKv: false };
  if (conditions.length === 0) {
    const response = await operations.deleteRange(request);
    const revision = response.header?.revision ?? 0;
    res.setHeader("X-Metastore-Revision", revision);
    if (response.deleted === 0) throw noSuchKey(key, revision);
    noContent(res);
    return;
  }
  const revision = await conditional(operations, {
    compare: conditions,
    success: [{ case: "deleteRange", request }],
    failure: [],
  });
  res.setHeader("X-Metastore-Revision", revision ?? 0);
  noContent(res);
}

/**
 * Runs a transaction that contains one write and returns its revision. Throws a 412 error if the comparisons
 * fail or there is nothing to delete.
 */
async function conditional(
  operations: KeyOperations,
  request: Parameters<KeyOperations["txn"]>[0],
): Promise<number | undefined> {
  const response = await operations.txn(request);
  if (!response.succeeded) throw preconditionFailed();
  const result = response.responses[0];
  if (result?.case === "deleteRange" && result.response.deleted === 0) throw preconditionFailed();
  return response.header?.revision;
}

function keyRequest(req: Request): { key: ByteString; options: ReadonlyMap<string, string> } {
  const target = parseRequestTarget(req.originalUrl);
  if (target === undefined) throw badRequest("the request target is not a valid path", usage);
  const prefix = target.path.startsWith(keysPath) ? keysPath : "/";
  const key = keyOfPath(target.path, prefix);
  if (key === undefined) throw invalidEscape(target.path);
  return { key, options: parseOptions(target.query) };
}

function requireKey(key: ByteString): void {
  if (key === EMPTY) throw badRequest("the request path contains no key", usage);
}

function readRequest(options: ReadonlyMap<string, string>): Omit<RangeRequest, "key"> {
  return {
    rangeEnd: EMPTY,
    limit: 0,
    revision: integerOption(options, "revision", 1, 0),
    sortOrder: sortOrder.none,
    sortTarget: sortTarget.key,
    serializable: booleanOption(options, "serializable"),
    keysOnly: false,
    countOnly: false,
    minModRevision: 0,
    maxModRevision: 0,
    minCreateRevision: 0,
    maxCreateRevision: 0,
  };
}

function noSuchKey(key: ByteString, revision: number): HttpError {
  const shown = toBytes(key).toString("utf8");
  return new HttpError({
    status: 404,
    code: "NOT_FOUND",
    message: `key ${JSON.stringify(shown)} does not exist at revision ${revision}`,
    hint: "list the existing keys with GET /?prefix&keysOnly",
  });
}

function noContent(res: Response): void {
  res.statusCode = 204;
  res.end();
}
