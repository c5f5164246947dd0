/** Builds the header fields that carry a gRPC status ("Responses" in the gRPC over HTTP2 specification). */

import { errorTable, grpcCode, outcomeTrailer } from "../../../lib/errors.ts";
import type { CallStatus } from "../transport/status.ts";

const contentType = ["content-type", "application/grpc"] as const;
/** Returns the trailers for a call that has already sent its response headers. */
export function trailersOf(status: CallStatus): string[] {
  const fields = ["grpc-status", String(status.code), "grpc-message", percentEncoded(status.text)];
  if (status.isUnapplied) fields.push(outcomeTrailer.name, outcomeTrailer.notApplied);
  return fields;
}

/**
 * Returns a Trailers-Only response: a single header block for a call that ends before it has sent anything.
 */
export function trailersOnly(status: CallStatus): string[] {
  return [":status", "200", ...contentType, ...trailersOf(status)];
}

/**
 * Returns the response headers (HTTP status 415, as in etcd) that reject a request with an unsupported gRPC content
 * type, such as gRPC-Web.
 */
export function invalidContentType(type: string): string[] {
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

/**
 * The gRPC status of a call that is rejected because partially received request messages already use too much
 * memory.
 */
export const tooManyRequests: CallStatus = {
  code: errorTable.tooManyRequests.grpc,
  text: errorTable.tooManyRequests.text,
};

/**
 * Matches text that needs no encoding: printable ASCII without "%", and without leading or trailing spaces,
 * which a header value would lose.
 */
const plain = /^(?! )[\x20-\x24\x26-\x7e]*(?<! )$/;

/**
 * Percent-encodes a status message as specified in "gRPC over HTTP2" (Status-Message). If any byte needs
 * encoding, spaces are encoded too.
 */
function percentEncoded(text: string): string {
  if (plain.test(text)) return text;
  let encoded = "";
  for (const byte of Buffer.from(text, "utf8")) {
    encoded +=
      byte > 0x20 && byte <= 0x7e && byte !== 0x25
        ? String.fromCharCode(byte)
        : `%${byte.toString(16).toUpperCase().padStart(2, "0")}`;
  }
  return encoded;
}
