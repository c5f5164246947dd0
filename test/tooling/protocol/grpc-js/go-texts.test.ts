import assert from "node:assert/strict";
import { grpcCode } from "../../../../src/lib/errors.ts";
import { toGrpcGoStatus } from "../../../protocol/grpc-js/go-texts.ts";

describe("toGrpcGoStatus", () => {
  it('rewords the "message too large" and "deadline exceeded" errors of grpc-js to match grpc-go, and leaves other error texts unchanged', () => {
    assert.deepEqual(toGrpcGoStatus(8, "Received message larger than max (9 vs 4)"), {
      code: grpcCode.resourceExhausted,
      text: "grpc: received message larger than max (9 vs. 4)",
    });
    assert.deepEqual(toGrpcGoStatus(4, "Deadline exceeded"), {
      code: grpcCode.deadlineExceeded,
      text: "context deadline exceeded",
    });
    assert.deepEqual(toGrpcGoStatus(13, "Failed to decompress message"), {
      code: grpcCode.internal,
      text: "Failed to decompress message",
    });
    assert.equal(toGrpcGoStatus(99, "?").code, grpcCode.unknown);
  });
});
