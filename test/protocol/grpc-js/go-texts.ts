import { type GrpcCode, grpcCode } from "../../../src/lib/errors.ts";
import type { CallStatus } from "../../../src/server/api/transport/status.ts";

const tooLarge = /^Received message larger than max \((\d+) vs\.? (\d+)\)$/;

/**
 * Translates a status that `@grpc/grpc-js` generates to grpc-go's text, which etcd's clients expect. Other
 * texts are unchanged.
 */
export function toGrpcGoStatus(code: number, details: string): CallStatus {
  const size = tooLarge.exec(details);
  if (size) {
    return {
      code: grpcCode.resourceExhausted,
      text: `grpc: received message larger than max (${size[1]} vs. ${size[2]})`,
    };
  }
  if (code === grpcCode.deadlineExceeded) {
    return { code: grpcCode.deadlineExceeded, text: "context deadline exceeded" };
  }
  return { code: isGrpcCode(code) ? code : grpcCode.unknown, text: details };
}

function isGrpcCode(code: number): code is GrpcCode {
  return Number.isInteger(code) && code >= 0 && code <= grpcCode.unauthenticated;
}
