import assert from "node:assert/strict";
import * as fc from "fast-check";
import { oversized, trailersOf, trailersOnly } from "../../../../../src/server/api/grpc/grpc-status.ts";

const messageOf = (text: string): string => trailersOf({ code: 5, text })[3]!;

describe("gRPC status trailers", () => {
  it("contain the status code and message, and also the HTTP status and content type in a Trailers-Only response", () => {
    const trailers = ["grpc-status", "5", "grpc-message", "not here"];
    assert.deepEqual(trailersOf({ code: 5, text: "not here" }), trailers);
    assert.deepEqual(trailersOnly({ code: 5, text: "not here" }), [
      ":status",
      "200",
      "content-type",
      "application/grpc",
      ...trailers,
    ]);
  });

  it("leave printable ASCII characters other than the percent sign unchanged in the middle of a text", () => {
    const printable = Array.from({ length: 0x5f }, (_, i) => String.fromCharCode(0x20 + i)).join("");
    const text = `x${printable.replace("%", "")}x`;
    assert.equal(messageOf(text), text);
    assert.equal(messageOf(""), "");
  });

  it("percent-encode the percent sign, control characters and non-ASCII bytes", () => {
    assert.equal(messageOf("100%"), "100%25");
    assert.equal(messageOf("a\r\nb"), "a%0D%0Ab");
    assert.equal(messageOf("gr\u00fc\u00df\u20ac"), "gr%C3%BC%C3%9F%E2%82%AC");
    assert.equal(messageOf("\u007f"), "%7F");
  });

  it("preserve leading and trailing spaces by encoding them", () => {
    for (const text of [" a", "a ", " ", "  "]) {
      assert.doesNotMatch(messageOf(text), /^ | $/);
      assert.equal(decodeURIComponent(messageOf(text)), text);
    }
  });

  it("contain only printable ASCII and decode to the original text", async () => {
    await fc.assert(
      fc.property(fc.string({ unit: "grapheme", maxLength: 40 }), (text) => {
        const encoded = messageOf(text);
        assert.match(encoded, /^(?! )[\x20-\x7e]*(?<! )$/);
        assert.equal(decodeURIComponent(encoded), text);
      }),
      { numRuns: 500 },
    );
  });

  it("use grpc-go's text for an oversized message", () => {
    assert.deepEqual(oversized(11, 10), {
      code: 8,
      text: "grpc: received message larger than max (11 vs. 10)",
    });
  });
});
