import assert from "node:assert/strict";
import fc from "fast-check";
import { fromBytes, fromUtf8 } from "../../../../../../src/lib/bytes.ts";
import { bytesField, jsonKey } from "../../../../../../src/server/api/http/rest/schemas.ts";

describe("Bytes in the JSON documents of the REST API", () => {
  it("are text if they are valid UTF-8, and survive a round trip in any case", () => {
    assert.deepEqual(jsonKey(fromUtf8("\ufeffключ😀")), { key: "\ufeffключ😀" });
    const bytes = fc.oneof(fc.uint8Array().map(fromBytes), fc.string({ unit: "binary" }).map(fromUtf8));
    fc.assert(
      fc.property(bytes, (key) => bytesField(JSON.parse(JSON.stringify(jsonKey(key))), "key") === key),
    );
  });

  it("are rejected if both forms are given or the text has a lone surrogate", () => {
    for (const fields of [{ key: "a", keyB64: "YQ==" }, { key: "\ud800" }])
      assert.throws(() => bytesField(fields, "key"), { status: 400 });
  });
});
