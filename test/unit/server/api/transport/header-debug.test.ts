import assert from "node:assert/strict";
import { headerDebugText } from "../../../../../src/server/api/transport/header-debug.ts";

describe("HTTP/2 debug logging (GODEBUG=http2debug=2)", () => {
  it("prints a request's :path and :authority headers on separate lines, as Go's HTTP/2 server does", () => {
    const text = headerDebugText({
      method: "POST",
      path: "/a.B/C",
      scheme: "http",
      authority: 'localhost:1"\n',
    });
    assert.deepEqual(text.trimEnd().split("\n").slice(-2), [
      'http2: decoded hpack field header field ":path" = "/a.B/C"',
      'http2: decoded hpack field header field ":authority" = "localhost:1\\"\\n"',
    ]);
  });
});
