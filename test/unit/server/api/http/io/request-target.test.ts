import assert from "node:assert/strict";
import * as fc from "fast-check";
import { fromBytes, toBytes } from "../../../../../../src/lib/bytes.ts";
import {
  decodePercent,
  parseOptions,
  parseRequestTarget,
} from "../../../../../../src/server/api/http/io/request-target.ts";

describe("Parsing the URL (request target) of an HTTP request", () => {
  it("splits at the first question mark", () => {
    assert.deepEqual(parseRequestTarget("/a?b?c"), { path: "/a", query: "b?c" });
    assert.deepEqual(parseRequestTarget("/a"), { path: "/a", query: "" });
    assert.deepEqual(parseRequestTarget("/?"), { path: "/", query: "" });
  });

  it("drops the scheme and host of an absolute-form target", () => {
    assert.deepEqual(parseRequestTarget("http://h:1/a?b"), { path: "/a", query: "b" });
    assert.deepEqual(parseRequestTarget("HTTPS://h"), { path: "/", query: "" });
    assert.deepEqual(parseRequestTarget("http://h?q"), { path: "/", query: "q" });
  });

  it("returns undefined for a target that is not a path or has a fragment", () => {
    for (const url of ["", "a", "*", "http://", "ftp://h/a", "/a#b", "?a"]) {
      assert.equal(parseRequestTarget(url), undefined, url);
    }
  });

  it("decodes any percent-encoded bytes", async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 64 }), fc.boolean(), (bytes, isUpper) => {
        const escaped = [...bytes].map((byte) => {
          const hex = byte.toString(16).padStart(2, "0");
          return `%${isUpper ? hex.toUpperCase() : hex}`;
        });
        assert.deepEqual(toBytes(decodePercent(escaped.join(""))!), Buffer.from(bytes));
      }),
    );
  });

  it("decodes any text that was percent-encoded with encodeURIComponent", async () => {
    await fc.assert(
      fc.property(fc.string({ unit: "grapheme" }), (text) => {
        assert.equal(decodePercent(encodeURIComponent(text)), fromBytes(Buffer.from(text, "utf8")));
      }),
    );
  });

  it("rejects a percent sign that is not followed by two hexadecimal digits", () => {
    for (const text of ["%", "a%2", "%zz", "%%20", "%2x"]) assert.equal(decodePercent(text), undefined, text);
  });

  it("leaves plus signs, dot segments and double slashes unchanged", () => {
    assert.equal(decodePercent("a+b"), "a+b");
    assert.equal(decodePercent("a/../b"), "a/../b");
    assert.equal(decodePercent("/a//b/"), "/a//b/");
    assert.equal(decodePercent(""), "");
  });

  it("parses options with and without values, and keeps the last of repeated options", () => {
    assert.deepEqual(
      [...parseOptions("a&b=1&b=2&&c==x")],
      [
        ["a", ""],
        ["b", "2"],
        ["c", "=x"],
      ],
    );
    assert.equal(parseOptions("").size, 0);
  });
});
