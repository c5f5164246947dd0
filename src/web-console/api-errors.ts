/** The errors of the console's requests. Unlike api.ts, this module loads without a browser. */

import type { Problem } from "../lib/api/rest-types.ts";

/** An error response of the REST API. */
export class ApiError extends Error {
  override readonly name = "ApiError";
  readonly problem: Problem;

  constructor(problem: Problem) {
    super(problem.detail);
    this.problem = problem;
  }
}

/** A request got no complete response. If the request was a write, it may still have been applied. */
export class DisconnectedError extends Error {
  override readonly name = "DisconnectedError";

  constructor(cause?: unknown) {
    super("The member did not respond.", { cause });
  }
}

/** Returns true if `error` is an error response with the given `code`, such as "key-not-found". */
export function hasCode(error: unknown, code: string): error is ApiError {
  return error instanceof ApiError && error.problem.code === code;
}
