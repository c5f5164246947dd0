/**
 * Converts errors of grpc-js into the transport's internal error type, which records whether the request may
 * have reached the server.
 */

import type { ServiceError } from "@grpc/grpc-js";
import { errorTable, grpcCode, outcomeTrailer } from "../../lib/errors.ts";
import { createError, type MetaStoreError, outcomeOfWrite } from "../errors.ts";

/**
 * The error for a gRPC call that failed, could not be started or ended unexpectedly. `isSent` is false only
 * if the request certainly never left this process. `isUnapplied` is true if the server reported that the
 * request changed nothing.
 */
export class CallFailure extends Error {
  override readonly name = "CallFailure";
  readonly grpc: number;
  readonly isSent: boolean;
  readonly isUnapplied: boolean;
  /** True if the failure is temporary and concerns the client's credentials, so that another member would not help. */
  isAboutCredentials = false;
  /** True if the call failed because there was no connection. */
  isUnconnected = false;

  constructor(grpc: number, message: string, isSent: boolean, isUnapplied = false) {
    super(message);
    this.grpc = grpc;
    this.isSent = isSent;
    this.isUnapplied = isUnapplied;
  }

  /**
   * Returns the failure for credentials that are outdated or unavailable at the moment. Its status is UNAVAILABLE
   * whatever the server's was, so that locks, sessions and mirrors keep retrying.
   */
  static ofCredentials(message: string, cause?: unknown): CallFailure {
    return Object.assign(new CallFailure(grpcCode.unavailable, message, false), {
      isAboutCredentials: true,
      cause,
    });
  }

  get isNoLeader(): boolean {
    return this.message === errorTable.noLeader.text;
  }

  /** Returns a copy for a request that this failure has kept from being sent or processed. */
  asNotSent(): CallFailure {
    const { cause, isUnconnected } = this;
    return Object.assign(new CallFailure(this.grpc, this.message, false), { cause, isUnconnected });
  }

  /** Converts the failure to the public error. `cause` applies if the failure has no cause of its own. */
  toError(endpoint: string, isWrite = false, cause?: unknown): MetaStoreError {
    const { grpc, message } = this;
    const mayBeApplied = isWrite && this.isSent && !this.isUnapplied;
    const outcome = mayBeApplied ? outcomeOfWrite(grpc, message) : "not-applied";
    return createError({ grpc, message, endpoint, outcome, cause: this.cause ?? cause });
  }
}

/** The message for a request that the server has not responded to in time. */
export const noResponseInTimeText = "the server did not respond before the deadline";

/**
 * Extracts the cause from the grpc-js message "No connection established. Last error: ... (time). Resolution
 * note: ".
 */
const lastErrorText = /Last error: (?:Error: )?(.*?)\s*(?:\([^()]*Z\))?\. Resolution note:/s;
/** Matches the grpc-js error messages which prove that a request was never sent, because there was no connection. */
const notSentText = /^(No connection established|Name resolution failed|Channel closed before call started)/;
/**
 * The message of grpc-js when the server resets a call, for example in an abrupt shutdown. The client did not
 * cancel such a call.
 */
const resetByServerText = "Call cancelled";

/**
 * The error text that grpc-js uses if the server returns OK without a response message. grpc-js reports this
 * as UNIMPLEMENTED, which would wrongly suggest that the server rejected the request.
 */
const noResponseText = "No message received";

/**
 * The prefix of the error text that grpc-js uses when a call's deadline expires. The rest of that text lists
 * internal timings.
 */
const deadlineText = "Deadline exceeded after ";

/**
 * Matches the error text that grpc-js uses if a response exceeds `maxResponseBytes`. The servers' text for an
 * oversized request is similar, but starts differently and has a period after "vs".
 */
const oversizedResponseText = /^Received message larger than max \(\d+ vs \d+\)$/;

/**
 * etcd's error, with the status UNKNOWN, if its leader is lost or is handing over just as it proposes a request. That
 * request may be one of several steps of a call, so the outcome of a write remains unknown.
 */
const proposalDroppedText = "raft proposal dropped";

export function toCallFailure(error: ServiceError): CallFailure {
  const message = error.details || error.message;
  if (error.code === grpcCode.unimplemented && message === noResponseText) {
    return new CallFailure(grpcCode.internal, "the server sent an empty response", true);
  }
  if (error.code === grpcCode.canceled && message === resetByServerText) {
    return new CallFailure(grpcCode.unavailable, "the server reset the call", true);
  }
  if (error.code === grpcCode.deadlineExceeded && message.startsWith(deadlineText)) {
    return new CallFailure(error.code, noResponseInTimeText, true);
  }
  if (error.code === grpcCode.resourceExhausted && oversizedResponseText.test(message)) {
    return new CallFailure(error.code, errorTable.responseTooLarge.text, true);
  }
  if (message === proposalDroppedText) return new CallFailure(grpcCode.unavailable, message, true);
  // A learner rejects a request before processing it. It may be promoted soon, or share its address with voters.
  if (message === errorTable.learner.text) return new CallFailure(grpcCode.unavailable, message, false);
  const [outcome] = error.metadata?.get(outcomeTrailer.name) ?? [];
  const isUnapplied = outcome === outcomeTrailer.notApplied;
  const reason = lastErrorText.exec(message)?.[1] ?? message;
  const isUnconnected = notSentText.test(message);
  return Object.assign(new CallFailure(error.code, reason, !isUnconnected, isUnapplied), { isUnconnected });
}
