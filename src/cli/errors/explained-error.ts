/** An error that wraps a failed client call with extra information for the error report. */

import type { MetaStoreError } from "../../client/index.ts";
import type { ExitCode } from "./exit-codes.ts";

/** The cause of a connection failure and a hint for fixing it. */
export interface Diagnosis {
  readonly why: string;
  readonly hint: string;
}

/** Fields that override those of the failed call in the error report. */
export interface Explanation extends Partial<Diagnosis> {
  readonly exitCode?: ExitCode;
  readonly message?: string;
  readonly outcome?: "unknown";
  readonly retryable?: false;
}

/**
 * A failed call with extra information, obtained by probing the server or from the command's earlier steps.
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
