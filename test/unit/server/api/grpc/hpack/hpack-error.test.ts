import assert from "node:assert/strict";
import { HpackError } from "../../../../../../src/server/api/grpc/hpack/hpack-error.ts";

describe("HpackError (invalid HTTP/2 header compression)", () => {
  it('extends Error and is printed with the name "HpackError"', () => {
    const error = new HpackError("Huffman string contains EOS");
    assert.ok(error instanceof Error);
    assert.equal(String(error), "HpackError: Huffman string contains EOS");
  });
});
