import assert from "node:assert/strict";
import { requestText } from "../../../../src/commands/wal/dump.ts";

const base64 = (text: string): string => Buffer.from(text).toString("base64");

describe("requestText (formats a request as one line of text)", () => {
  it("decodes keys and values in nested requests and omits undefined fields", () => {
    const request = {
      success: [{ request_put: { key: base64("/a"), value: base64("1"), lease: "7" } }],
      user: undefined,
    };
    assert.equal(requestText(request), "success=[{request_put={key=/a value=1 lease=7}}]");
  });

  it("quotes and escapes text that could be mistaken for other fields or lines", () => {
    assert.equal(requestText({ key: base64('a" b=\n'), name: "" }), String.raw`key="a\" b=\n" name=""`);
  });

  it("shortens long values but not long keys", () => {
    const long = "x".repeat(65);
    assert.equal(
      requestText({ key: base64(long), value: base64(long) }),
      `key=${long} value=${long.slice(1)}...(65 bytes)`,
    );
  });
});
