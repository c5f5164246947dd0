/** The errors of the REST API, and their conversion to `application/problem+json` (RFC 9457). */

import { type IncomingMessage, type ServerResponse, STATUS_CODES } from "node:http";
import { z } from "zod";
import type { Problem } from "../../../../lib/api/rest-types.ts";
import { type ErrorName, RequestError } from "../../../../lib/errors.ts";
import type { Logger } from "../../../../lib/logger.ts";
import { HttpError, sendBody, toHttpError } from "../errors.ts";

export const problemSchema = z
  .object({
    type: z.string().describe("Always `about:blank`. Use `code` to distinguish errors."),
    title: z.string().describe("The name of the HTTP status."),
    status: z.int().describe("The HTTP status."),
    detail: z.string().describe("What failed."),
    code: z.string().describe("A stable name of the error for programs, such as `key-not-found`."),
    hint: z.string().describe("What you can do about the error."),
    outcome: z.literal("unknown").optional().describe("Present if a failed write may have been applied."),
  })
  .meta({ id: "Problem", description: "The body of an error response (RFC 9457)." });

const grpcNameByStatus: Readonly<Record<number, string>> = {
  400: "INVALID_ARGUMENT",
  401: "UNAUTHENTICATED",
  403: "PERMISSION_DENIED",
  404: "NOT_FOUND",
  503: "UNAVAILABLE",
};

/** An error with its own problem code, such as `key-not-found`. */
export class ProblemError extends HttpError {
  readonly problemCode: string;

  constructor(
    status: number,
    code: string,
    message: string,
    hint: string,
    headers: HttpError["headers"] = {},
  ) {
    super({ status, code: grpcNameByStatus[status] ?? "FAILED_PRECONDITION", message, hint, headers });
    this.problemCode = code;
  }
}

/** Returns the 400 error for a request that is malformed. */
export function invalidRequest(message: string, hint: string): ProblemError {
  return new ProblemError(400, "invalid-request", message, hint);
}

/** The `code` of a REST error response, for the errors whose code is not simply their name in kebab case. */
const codeByError: Partial<Record<ErrorName, string>> = {
  compacted: "revision-compacted",
  userEmpty: "unauthenticated",
  authFailed: "unauthenticated",
  authTokenInvalid: "unauthenticated",
  authRevisionOld: "unauthenticated",
  timeoutLeaderFailed: "timeout",
  timeoutConnectionLost: "timeout",
  timeoutApplied: "timeout",
};

/** The codes of the errors after which a write may still have been applied. */
const uncertainCodes = new Set([
  "timeout",
  "leader-changed",
  "stopped",
  "unavailable",
  "canceled",
  "unknown",
]);

function codeOf(error: unknown, { status, code }: HttpError): string {
  if (error instanceof ProblemError) return error.problemCode;
  if (error instanceof RequestError)
    return codeByError[error.code] ?? error.code.replace(/[A-Z]/g, "-$&").toLowerCase();
  if (status === 413) return "request-too-large";
  return status === 400 ? "invalid-request" : code.replaceAll("_", "-").toLowerCase();
}

/**
 * Converts any error to a problem document. Unexpected errors are logged.
 *
 * @param isWrite - Whether the failed request could change data.
 */
export function toProblem(error: unknown, log: Logger, isWrite = false): Problem {
  const httpError = toHttpError(error, log);
  const { status, message, hint } = httpError;
  const code = codeOf(error, httpError);
  // The HTTP layer throws an HttpError only if it knows that nothing was written.
  const isUncertain = isWrite && error !== httpError && (uncertainCodes.has(code) || code === "internal");
  return {
    type: "about:blank",
    title: STATUS_CODES[status] ?? "Error",
    status,
    detail: message.replace(/^etcdserver: (?:mvcc: )?/, ""),
    code,
    hint,
    ...(isUncertain ? { outcome: "unknown" } : {}),
  };
}

/** Sends an error as a problem document, or closes the connection if the response has already begun. */
export function sendProblem(req: IncomingMessage, res: ServerResponse, error: unknown, log: Logger): void {
  const problem = toProblem(error, log, req.method !== "GET" && req.method !== "HEAD");
  if (res.headersSent) {
    res.destroy();
    return;
  }
  res.statusCode = problem.status;
  if (problem.status === 503) res.setHeader("Retry-After", "1");
  if (error instanceof HttpError)
    for (const [name, value] of Object.entries(error.headers)) res.setHeader(name, value);
  if (problem.status === 401) res.setHeader("WWW-Authenticate", `${challengeFor(req)} realm="MetaStore"`);
  sendBody(res, "application/problem+json", `${JSON.stringify(problem)}\n`);
}

/**
 * Returns the scheme for the WWW-Authenticate header. Clients that use tokens get Bearer, because Basic would make a
 * browser prompt for a password.
 */
function challengeFor({ headers }: IncomingMessage): string {
  const usesTokens =
    headers["x-requested-with"] !== undefined || /^Bearer /i.test(headers.authorization ?? "");
  return usesTokens ? "Bearer" : "Basic";
}
