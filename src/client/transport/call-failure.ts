import type { ServiceError } from "@grpc/grpc-js";
import { grpcCode, outcomeTrailer } from "../../lib/errors.ts";

/**
 * A call that did not end with OK; `isSent` is false only when its request surely never left this process, `isUnapplied` is true
 * where the server says that nothing was changed.
 */
export class CallFailure extends Error {
  override readonly name = "CallFailure";
  readonly grpc: number;
  readonly isSent: boolean;
  readonly isUnapplied: boolean;

  constructor(grpc: number, message: string, isSent: boolean, isUnapplied = false) {
    super(message);
    this.grpc = grpc;
    this.isSent = isSent;
    this.isUnapplied = isUnapplied;
  }
}

/** What lies within "No connection established. Last error: ... (time). Resolution note: ". */
const lastErrorText = /Last error: (?:Error: )?(.*?)\s*(?:\([^()]*Z\))?\. Resolution note:/s;
/** What grpc-js says when it could not pick a connection to put the call on. */
const notSentText = /^(No connection established|Name resolution failed|Channel closed before call started)/;
/** What grpc-js says when the server resets a call: a server that shuts down hard, not a cancellation of ours. */
const resetByServerText = "Call cancelled";

/** What grpc-js says, with the code of a refusal, when the server answers OK and nothing else. */
const noAnswerText = "No message received";

/** What grpc-js says at a call's deadline, before a list of how long each of its own steps took. */
const deadlineText = "Deadline exceeded after ";

export function toCallFailure(error: ServiceError): CallFailure {
  const message = error.details || error.message;
  if (error.code === grpcCode.unimplemented && message === noAnswerText) {
    return new CallFailure(grpcCode.internal, "the server's answer is empty", true);
  }
  if (error.code === grpcCode.canceled && message === resetByServerText) {
    return new CallFailure(grpcCode.unavailable, "the server reset the call", true);
  }
  if (error.code === grpcCode.deadlineExceeded && message.startsWith(deadlineText)) {
    return new CallFailure(error.code, "the server did not answer in time", true);
  }
  const [outcome] = error.metadata?.get(outcomeTrailer.name) ?? [];
  const isUnapplied = outcome === outcomeTrailer.notApplied;
  const reason = lastErrorText.exec(message)?.[1] ?? message;
  return new CallFailure(error.code, reason, !notSentText.test(message), isUnapplied);
}
