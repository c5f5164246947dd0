import { errorTable, grpcCode, outcomeTrailer } from "../../../lib/errors.ts";
import { percentEncoded } from "../../../lib/grpc-message.ts";
import type { CallStatus } from "../transport/status.ts";

const contentType = ["content-type", "application/grpc"] as const;
/** Trailers of a call that has sent headers. */
export function trailersOf(status: CallStatus): string[] {
  const fields = ["grpc-status", String(status.code), "grpc-message", percentEncoded(status.text)];
  if (status.isUnapplied) fields.push(outcomeTrailer.name, outcomeTrailer.notApplied);
  return fields;
}

/** Headers and trailers in one, of a call that ends before it has sent anything. */
export function trailersOnly(status: CallStatus): string[] {
  return [":status", "200", ...contentType, ...trailersOf(status)];
}

/** What etcd answers to a content type that only begins as gRPC's does. */
export function foreignType(type: string): string[] {
  const text = `invalid gRPC request content-type "${type}"`;
  return [":status", "415", ...contentType, ...trailersOf({ code: grpcCode.invalidArgument, text })];
}

export const unexpectedEnd: CallStatus = { code: grpcCode.internal, text: "unexpected EOF" };

export function oversized(bytes: number, bytesMax: number): CallStatus {
  return {
    code: grpcCode.resourceExhausted,
    text: `grpc: received message larger than max (${bytes} vs. ${bytesMax})`,
  };
}

export const crowded: CallStatus = {
  code: errorTable.tooManyRequests.grpc,
  text: errorTable.tooManyRequests.text,
};
