import assert from "node:assert/strict";
import { ConnectionError, http2Error } from "../../../../../../src/server/api/grpc/http2/frames.ts";
import { HeaderBlock } from "../../../../../../src/server/api/grpc/http2/header-block.ts";

const isTooMuch = (error: unknown) =>
  error instanceof ConnectionError && error.code === http2Error.enhanceYourCalm;

describe("HTTP/2 HeaderBlock", () => {
  it("concatenates copies of its fragments", () => {
    const block = new HeaderBlock(3, true, false);
    const source = Buffer.from("..abc..de.");
    block.append(source, 2, 5, 100);
    block.append(source, 5, 5, 100);
    block.append(source, 7, 9, 100);
    source.fill("x");
    assert.equal(block.bytes().toString(), "abcde");
    assert.equal(block.streamId, 3);
    assert.equal(block.isEnd, true);
    assert.equal(block.isSelfDependent, false);
  });

  it("rejects a compressed header block that is more than four times as large as the header list size limit", () => {
    const block = new HeaderBlock(1, false, false);
    for (let i = 0; i < 4; i++) block.append(Buffer.alloc(100), 0, 100, 100);
    assert.equal(block.bytes().length, 400);
    assert.throws(() => block.append(Buffer.alloc(1), 0, 1, 100), isTooMuch);
  });

  it("rejects more than 64 frames, even empty ones (CVE-2023-45288, CVE-2024-27983)", () => {
    const block = new HeaderBlock(1, false, false);
    for (let i = 0; i < 64; i++) block.append(Buffer.alloc(0), 0, 0, 100);
    assert.throws(() => block.append(Buffer.alloc(0), 0, 0, 100), isTooMuch);
  });
});
