/** An error that wraps a failed client call with extra information for the error report. */

import type { MetaStoreError } from "../../../client/index.ts";
import type { ExitCode } from "./exit-codes.ts";

/** The cause of a connection failure and a hint for fixing it. */
export interface Diagnosis {
  readonly why: string;
  readonly hint: string;
}

/**
 * Values, such as a better message or hint, that replace the defaults when the CLI reports a failed request.
 */
export interface Explanation extends Partial<Diagnosis> {
  readonly exitCode?: ExitCode;
  readonly message?: string;
  readonly outcome?: "unknown";
  readonly retryable?: false;
}

/**
 * Wraps the error of a failed request and adds an explanation for the user, such as the result of a
 * connection test.
 */
export class ExplainedError extends Error {
  override readonly name = "ExplainedError";
  override readonly cause: MetaStoreError;
  readonly explanation: Explanation;

  constructor(cause: MetaStoreError, explanation: Explanation) {
    super(cause.message);
    this.cause = cause;
    this.explanation = explanation;
  }
}
