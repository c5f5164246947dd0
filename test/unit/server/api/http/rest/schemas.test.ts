import assert from "node:assert/strict";
import * as fc from "fast-check";
import { type ByteString, fromBytes, fromUtf8 } from "../../../../../../src/lib/bytes.ts";
import { jsonKey } from "../../../../../../src/server/api/http/rest/schemas.ts";

describe("Bytes in the JSON documents of the REST API", () => {
  it("are text if they are valid UTF-8, and survive a round trip in any case", async () => {
    assert.deepEqual(jsonKey(fromUtf8("\ufeffключ😀")), { key: "\ufeffключ😀" });
    const bytes = fc.oneof(fc.uint8Array().map(fromBytes), fc.string({ unit: "binary" }).map(fromUtf8));
    const roundTrip = (bytes: ByteString): ByteString => {
      const { key, keyB64 } = JSON.parse(JSON.stringify(jsonKey(bytes)));
      return key === undefined ? fromBytes(Buffer.from(keyB64, "base64")) : fromUtf8(key);
    };
    await fc.assert(fc.property(bytes, (key) => roundTrip(key) === key));
  });
});
