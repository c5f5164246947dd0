import type { MetaStoreError } from "../../client/index.ts";
import type { ExitCode } from "./exit-codes.ts";

/** What is wrong with a connection, and what to type. */
export interface Trouble {
  readonly why: string;
  readonly hint: string;
}

/** What the failure of a call does not know. It takes the place of what the failure says. */
export interface Explanation extends Partial<Trouble> {
  readonly exitCode?: ExitCode;
  readonly message?: string;
  readonly outcome?: "unknown";
  readonly retryable?: false;
}

/** A call that failed, and what more is known of it: by a second look at the server, or by what came before it. */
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
