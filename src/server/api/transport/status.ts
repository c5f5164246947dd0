/** Maps the errors of request handlers to gRPC statuses. */

import {
  DecodeError,
  type ErrorName,
  errorTable,
  type GrpcCode,
  grpcCode,
  RequestError,
  StatusError,
  StorageFailure,
} from "../../../lib/errors.ts";
import { isException } from "../../../lib/exceptions/connection-boundary.ts";
import type { Logger } from "../../../lib/logger.ts";

/** The outcome of a call: a gRPC status code and the text of `grpc-message`. */
export interface CallStatus {
  readonly code: GrpcCode;
  readonly text: string;
  /**
   * True if the failed request is known to have changed no data. It is sent to the client in a gRPC trailer,
   * for errors whose status code leaves that open.
   */
  readonly isUnapplied?: true;
}

/** The errors that an alarm or the quota of a prefix causes. A write that fails with one of them has changed nothing. */
const unappliedErrors: ReadonlySet<ErrorName> = new Set(["noSpace", "corrupt", "quotaExceeded"]);

export const okStatus: CallStatus = { code: grpcCode.ok, text: "" };

export const deadlineExceeded: CallStatus = {
  code: grpcCode.deadlineExceeded,
  text: "context deadline exceeded",
};

/**
 * Converts a handler's error to the gRPC status that the client receives.
 *
 * A failed system call is logged, and becomes UNKNOWN with the first line of its message. An exception has that
 * status only in metrics and audit records, because its connection is closed.
 * A storage failure becomes "server stopped", because the member is about to stop.
 */
export function toStatus(error: unknown, log: Logger): CallStatus {
  if (error instanceof RequestError) {
    const status = { code: error.grpc, text: error.message };
    return unappliedErrors.has(error.code) ? { ...status, isUnapplied: true } : status;
  }
  if (error instanceof StatusError) return { code: error.grpc, text: error.message };
  if (error instanceof DecodeError) {
    return { code: grpcCode.internal, text: `grpc: error unmarshalling request: ${error.message}` };
  }
  if (error instanceof StorageFailure) {
    return { code: errorTable.stopped.grpc, text: errorTable.stopped.text };
  }
  if (!isException(error)) log.error("request failed with an unexpected error", { error });
  const message = error instanceof Error ? error.message : String(error);
  return { code: grpcCode.unknown, text: firstLineOf(message) };
}

/**
 * Returns the first line of an error message as well-formed Unicode. A lone surrogate could not be
 * percent-encoded for `grpc-message`.
 */
function firstLineOf(message: string): string {
  const line = message.split(/[\r\n]/, 1)[0] ?? "";
  return Buffer.from(line, "utf8").toString("utf8");
}
