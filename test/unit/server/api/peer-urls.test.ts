import assert from "node:assert/strict";
import { RequestError } from "../../../../src/lib/errors.ts";
import { limits } from "../../../../src/lib/limits.ts";
import { parsePeerUrls } from "../../../../src/server/api/operations.ts";

describe("parsePeerUrls", () => {
  it("accepts http and https URLs with a host and port, and returns them trimmed and sorted", () => {
    assert.deepEqual(
      parsePeerUrls(["http://b.example:1", " https://[::1]:2380 ", "http://127.0.0.1:65535"]),
      ["http://127.0.0.1:65535", "http://b.example:1", "https://[::1]:2380"],
    );
  });

  it("limits the number of URLs (peerUrlsMax) and the length of each URL (peerUrlCharactersMax)", () => {
    const many = Array.from({ length: limits.peerUrlsMax }, (_, i) => `http://a${i}:1`);
    const long = `http://${"a".repeat(limits.peerUrlCharactersMax - 9)}:1`;
    assert.equal(parsePeerUrls(many).length, limits.peerUrlsMax);
    assert.deepEqual(parsePeerUrls([long]), [long]);
    for (const urls of [[...many, "http://b:1"], [`${long}2`]])
      assert.throws(() => parsePeerUrls(urls), { code: "memberUrlsTooMany" });
  });

  it("rejects an empty list, malformed URLs and duplicates", () => {
    for (const urls of [
      [],
      [""],
      ["127.0.0.1:2380"],
      ["http://127.0.0.1"],
      ["http://:2380"],
      ["http://a:0"],
      ["http://a:65536"],
      ["http://a:1/"],
      ["http://a:1/path"],
      ["http://a:1?q"],
      ["http://u@a:1"],
      ["ftp://a:1"],
      ["unix://"],
      ["http://[1::2::3]:1"],
      ["http://a:1\nhttp://b:1"],
      ["http://a:1", "http://A:1"],
      ["http://a:1", "nonsense"],
    ]) {
      assert.throws(
        () => parsePeerUrls(urls),
        (error) => error instanceof RequestError && error.code === "memberUrlsInvalid",
        JSON.stringify(urls),
      );
    }
  });
});
