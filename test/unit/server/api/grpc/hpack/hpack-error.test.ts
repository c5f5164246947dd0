import assert from "node:assert/strict";
import { HpackError } from "../../../../../../src/server/api/grpc/hpack/hpack-error.ts";

describe("HpackError", () => {
  it("is an Error with its own name", () => {
    const error = new HpackError("Huffman string contains EOS");
    assert.ok(error instanceof Error);
    assert.equal(String(error), "HpackError: Huffman string contains EOS");
  });
});
