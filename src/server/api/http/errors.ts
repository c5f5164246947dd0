/**
 * Maps errors to HTTP responses and provides the helpers that send response bodies. A failed operation of the
 * short paths on `--port` is reported with a message and a hint, as plain text or JSON.
 */

import type { IncomingMessage, ServerResponse } from "node:http";
import { compactionWarning } from "../../../lib/api/key-history.ts";
import { type GrpcCode, grpcCode, RequestError, StatusError, StorageFailure } from "../../../lib/errors.ts";
import { boundaryOf, guardConnection, isException } from "../../../lib/exceptions/connection-boundary.ts";
import type { Logger } from "../../../lib/logger.ts";

/**
 * An error that is reported to an HTTP client. `message` says what failed, and `hint` says what to do about
 * it.
 */
export class HttpError extends Error {
  override readonly name = "HttpError";
  readonly status: number;
  /** The gRPC status name, such as "NOT_FOUND". The CLI's JSON errors use the same names. */
  readonly code: string;
  readonly hint: string;
  readonly headers: Readonly<Record<string, string>>;

  constructor(details: {
    status: number;
    code: string;
    message: string;
    hint: string;
    headers?: Readonly<Record<string, string>>;
    cause?: unknown;
  }) {
    super(details.message, details.cause === undefined ? {} : { cause: details.cause });
    this.status = details.status;
    this.code = details.code;
    this.hint = details.hint;
    this.headers = details.headers ?? {};
  }
}

export function badRequest(message: string, hint: string): HttpError {
  return new HttpError({ status: 400, code: "INVALID_ARGUMENT", message, hint });
}

/** HTTP status for each gRPC status code, as in grpc-gateway. */
export const statusByCode: Record<GrpcCode, number> = {
  [grpcCode.ok]: 200,
  [grpcCode.canceled]: 499,
  [grpcCode.unknown]: 500,
  [grpcCode.invalidArgument]: 400,
  [grpcCode.deadlineExceeded]: 504,
  [grpcCode.notFound]: 404,
  [grpcCode.alreadyExists]: 409,
  [grpcCode.permissionDenied]: 403,
  [grpcCode.resourceExhausted]: 429,
  [grpcCode.failedPrecondition]: 400,
  [grpcCode.aborted]: 409,
  [grpcCode.outOfRange]: 400,
  [grpcCode.unimplemented]: 501,
  [grpcCode.internal]: 500,
  [grpcCode.unavailable]: 503,
  [grpcCode.dataLoss]: 500,
  [grpcCode.unauthenticated]: 401,
};

/** Errors for which HTTP has a more precise status than the one derived from the gRPC code. */
const statusByError: Partial<Record<RequestError["code"], number>> = {
  requestTooLarge: 413,
  memberExists: 409,
  peerUrlExists: 409,
  learnerTooMany: 409,
  memberNotEnoughStarted: 409,
  memberNotLearner: 409,
  learnerNotReady: 409,
  authNotEnabled: 409,
  userEmpty: 401,
  authFailed: 401,
};

/** Headers of a 401 response. The Basic challenge makes a browser prompt for a user name and password. */
const unauthorizedHeaders = { "WWW-Authenticate": 'Basic realm="MetaStore"' };

const codeNames = new Map<GrpcCode, string>(
  Object.entries(grpcCode).map(([name, code]) => [code, name.replace(/[A-Z]/g, "_$&").toUpperCase()]),
);

const hints: Partial<Record<RequestError["code"], string>> = {
  compacted: "the requested revision is no longer available; omit ?revision= to read the latest revision",
  futureRevision: "the requested revision does not exist yet; omit ?revision= to read the latest revision",
  noSpace: `restart the members with a larger --quota-backend-bytes, or delete unneeded keys and run "metastore compact now". ${compactionWarning}`,
  quotaExceeded: `GET /v1/quotas shows the usage. Raise the limit with "metastore quota set", delete keys under the prefix, or compact the history. ${compactionWarning}`,
  requestTooLarge: "store a smaller value, or restart the server with a larger --max-request-bytes",
  timeout:
    "a read can be retried; a write may or may not have been applied, so read the key before retrying it",
  leaseNotFound: "the lease has expired or was revoked; grant a new one with POST /v1/leases",
  leaseTtlTooLarge: "use a shorter time to live",
  tooManyOps: "split the transaction, or restart the members with a larger --max-txn-ops",
  txnKeysTooMany: "use smaller key ranges, or split the transaction",
  duplicateKey: "write each key at most once in a branch of the transaction",
  keyNotFound: "ignoreValue and ignoreLease need an existing key; write the key without them",
  emptyKey: "specify a key of at least one byte",
  valueProvided: "remove either the value or ignoreValue",
  leaseProvided: "remove either the lease or ignoreLease",
  responseTooLarge: "read fewer keys at a time, or omit the values with keysOnly",
  responseLost: "do not repeat the transaction; read the keys in pages instead",
  tooManyRequests: "the server is overloaded; retry in a moment",
  noLeader:
    "the cluster currently has no leader; retry in a moment, or add ?serializable=true to read possibly stale data",
  leaderChanged:
    "a read can be retried; a write may or may not have been applied, so read the key before retrying it",
  stopped: "the server is shutting down; use another member, or retry after it has restarted",
  memberNotFound: 'list the members with "metastore member list" or GET /v1/members',
  peerUrlExists: 'another member already uses this peer URL; check with "metastore member list"',
  memberUrlsInvalid:
    "list each peer URL only once, in a form such as http://HOST:PORT or https://HOST:PORT, without a path",
  memberUrlsTooMany: "give the member fewer or shorter peer URLs",
  memberNotLearner: "the member already votes, so it needs no promotion",
  learnerNotReady: "start the learner, and retry once it has caught up; GET /v1/cluster shows its progress",
  memberChangePending: "retry in a moment",
  authNotEnabled: "send requests without credentials",
  learnerTooMany: "promote or remove an existing learner first",
  memberNotEnoughStarted:
    'the change would leave too few started voting members; first start or remove any that "metastore member list" shows as "unstarted"',
  unhealthy:
    "start or remove any member that is down, or retry shortly; a member counts as healthy once it has been connected for 5 seconds",
  learner: "this member is a learner and cannot serve the request; send it to a voting member",
  userEmpty: "authentication is enabled; send credentials, for example with curl --user NAME:PASSWORD",
  authFailed: "check the user name and password; with curl, pass them as --user NAME:PASSWORD",
  permissionDenied:
    'grant the permission to a role with "metastore role grant", then give the user that role with "metastore user grant"',
  corrupt: "a member's data is corrupt; see GET /readyz?verbose and the server log",
};

/**
 * Converts any error to an {@link HttpError}. A failed system call is logged and becomes a 500 without details.
 * A storage failure becomes "server stopped", because the member is about to shut down.
 */
export function toHttpError(error: unknown, log: Logger): HttpError {
  if (error instanceof HttpError) return error;
  if (error instanceof RequestError) {
    const hint = hints[error.code] ?? "check the state of this member with GET /readyz?verbose";
    if (error.kind === "unavailable") {
      return new HttpError({
        status: 503,
        code: "UNAVAILABLE",
        message: error.message,
        hint,
        headers: { "Retry-After": "1" },
      });
    }
    const status = statusByError[error.code] ?? statusByCode[error.grpc];
    return new HttpError({
      status,
      code: codeNames.get(error.grpc) ?? "UNKNOWN",
      message: error.message,
      hint,
      headers: status === 401 ? unauthorizedHeaders : {},
    });
  }
  if (error instanceof StatusError) {
    return new HttpError({
      status: statusByCode[error.grpc],
      code: codeNames.get(error.grpc) ?? "UNKNOWN",
      message: error.message,
      hint: "check the state of this member with GET /readyz?verbose",
    });
  }
  if (error instanceof StorageFailure) return toHttpError(new RequestError("stopped"), log);
  if (!isException(error)) log.error("an HTTP request failed unexpectedly", { error });
  return new HttpError({
    status: 500,
    code: "INTERNAL",
    message: "internal server error",
    hint: "see the server log for the cause",
    cause: error,
  });
}

/**
 * Sends `error` as plain text, or as `{"error":{code,message,hint}}` if the Accept header lists
 * application/json.
 */
export function sendError(req: IncomingMessage, res: ServerResponse, error: HttpError): void {
  if (res.headersSent) {
    // The status line has already been sent, so closing the connection is the only way to signal the failure.
    res.destroy();
    return;
  }
  const { status, code, message, hint } = error;
  res.statusCode = status;
  for (const [name, value] of Object.entries(error.headers)) res.setHeader(name, value);
  res.setHeader("X-Content-Type-Options", "nosniff");
  if (acceptsJson(req)) {
    sendBody(res, "application/json", `${JSON.stringify({ error: { code, message, hint } })}\n`);
  } else {
    sendBody(res, "text/plain; charset=utf-8", `${message}\n${hint}\n`);
  }
}

/** Closes the connection and returns true if the error of a request is an exception, and not an outcome. */
export function closeOnException(req: IncomingMessage, error: unknown, log: Logger): boolean {
  if (error instanceof HttpError || !isException(error)) return false;
  (boundaryOf(req) ?? guardConnection(req.socket, log)).fail(error);
  return true;
}

/** Returns whether a request asks for Server-Sent Events, as every request of an EventSource does. */
export function acceptsEventStream(req: IncomingMessage): boolean {
  return /\btext\/event-stream\b/i.test(req.headers.accept ?? "");
}

export function acceptsJson(req: IncomingMessage): boolean {
  return /\bapplication\/json\b/i.test(req.headers.accept ?? "");
}

/**
 * Maximum length of an HTTP response body that is passed to Node as a string. Longer bodies are converted to
 * a Buffer first, because Node may reserve more memory for a pending string write than the encoded text
 * needs.
 */
const TEXT_BYTES_MAX = 65_536;

/** Sends a complete HTTP response body, with its Content-Type and Content-Length headers. */
export function sendBody(res: ServerResponse, contentType: string, body: string | Buffer): void {
  const sent = typeof body === "string" && body.length > TEXT_BYTES_MAX ? Buffer.from(body) : body;
  res.setHeader("Content-Type", contentType);
  res.setHeader("Content-Length", Buffer.byteLength(sent));
  res.end(sent);
}

/**
 * Sends an error in the format of Go's `http.Error`: the text and a newline, with content sniffing disabled.
 */
export function sendPlainError(res: ServerResponse, status: number, text: string): void {
  res.statusCode = status;
  res.setHeader("X-Content-Type-Options", "nosniff");
  sendBody(res, "text/plain; charset=utf-8", `${text}\n`);
}
