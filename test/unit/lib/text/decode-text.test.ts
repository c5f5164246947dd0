import assert from "node:assert/strict";
import {
  decodeText,
  decodeTextStream,
  toUtf8Pem,
  withoutLastLineEnding,
} from "../../../../src/lib/text/decode-text.ts";

const text = "grün 😀\n\n日本\ufeff\r語\n";
const windows = text.replaceAll("\n", "\r\n");
const utf16 = (content: string): Buffer => Buffer.from(content, "utf16le");

async function streamed(bytes: Buffer, sizeBytes: number): Promise<string> {
  async function* chunks(): AsyncGenerator<Buffer> {
    yield Buffer.alloc(0);
    for (let at = 0; at < bytes.length; at += sizeBytes) yield bytes.subarray(at, at + sizeBytes);
  }
  return (await Array.fromAsync(decodeTextStream(chunks(), "notes.txt"))).join("");
}

describe("decodeText and decodeTextStream", () => {
  for (const [form, bytes, expected = text] of [
    ["UTF-8", Buffer.from(text)],
    ["UTF-8 with a byte order mark and CRLF", Buffer.from(`\ufeff${windows}`)],
    ["the UTF-16 of Windows PowerShell", utf16(`\ufeff${windows}`)],
    ["big-endian UTF-16", utf16(`\ufeff${text}`).swap16()],
    ["an empty file", Buffer.alloc(0), ""],
    ["a file with only a mark", utf16("\ufeff"), ""],
    ["a final CR", Buffer.from("a\r"), "a\r"],
  ] as const) {
    it(`reads ${form}, wherever a stream is split`, async () => {
      assert.equal(decodeText(bytes, "notes.txt"), expected);
      for (const sizeBytes of [1, 2, 3, 5, 64]) assert.equal(await streamed(bytes, sizeBytes), expected);
    });
  }

  for (const [form, bytes] of [
    ["Windows-1252", Buffer.from("grün", "latin1")],
    ["the first byte of a mark", Buffer.of(0xff)],
    ["a truncated character", Buffer.from("a日").subarray(0, -1)],
    ["UTF-16 without a mark", utf16("green")],
    ["truncated UTF-16", utf16("\ufeffgreen").subarray(0, -1)],
    ["an unpaired surrogate", utf16("\ufeff\ud83dx")],
    ["UTF-32", Buffer.of(0xff, 0xfe, 0, 0, 0x61, 0, 0, 0)],
  ] as const) {
    it(`rejects ${form}, and names the file`, async () => {
      const error = { name: "UsageError", message: /^notes\.txt is not .*text/ };
      assert.throws(() => decodeText(bytes, "notes.txt"), error);
      for (const sizeBytes of [1, 64]) await assert.rejects(streamed(bytes, sizeBytes), error);
    });
  }

  it("yields an empty first line before more input arrives", async () => {
    async function* chunks(): AsyncGenerator<Buffer> {
      yield Buffer.from("\n");
      assert.fail("the next chunk was requested");
    }
    assert.equal((await decodeTextStream(chunks(), "stdin").next()).value, "\n");
  });
});

describe("withoutLastLineEnding", () => {
  it("removes the line ending and blank lines after a value, but none of its spaces", () => {
    for (const ending of ["", "\n", "\r\n", "\r", "\n\n", "\r\n \t\r\n"])
      assert.equal(withoutLastLineEnding(` a\nb ${ending}`), " a\nb ");
  });
});

describe("toUtf8Pem", () => {
  it("converts UTF-16, and keeps a file whose comments have another encoding", () => {
    assert.equal(toUtf8Pem(utf16("\ufeff-----BEGIN\r\n"), "ca.pem").toString(), "-----BEGIN\n");
    const bundle = Buffer.from("# Autorité\n-----BEGIN\n", "latin1");
    assert.deepEqual(toUtf8Pem(bundle, "ca.pem"), bundle);
  });
});
