import assert from "node:assert/strict";
import { DecodeError } from "../../../../../../src/lib/errors.ts";
import { limits } from "../../../../../../src/lib/limits.ts";
import { JsonSplitter, parseBody } from "../../../../../../src/server/api/http/gateway/json-splitter.ts";

const neverRefused = (): void => assert.fail("there is room for all");

function* read(reader: JsonSplitter, chunk: Buffer): Generator<unknown> {
  reader.add(chunk);
  for (let next = reader.next(); next !== undefined; next = reader.next()) yield next;
}

describe("JSON objects in a stream", () => {
  const objects = [{ a: '}{\\"' }, {}, { b: { c: [{ d: "é" }] } }];
  const text = Buffer.from(objects.map((each) => JSON.stringify(each)).join("\n"));

  it("are found wherever the stream is cut", () => {
    for (let size = 1; size <= text.length; size++) {
      const reader = new JsonSplitter(1_000, neverRefused);
      const found: unknown[] = [];
      for (let at = 0; at < text.length; at += size)
        found.push(...read(reader, text.subarray(at, at + size)));
      assert.deepEqual(found, objects, `in pieces of ${size} bytes`);
    }
  });

  it("keep all digits of a number that only 64 bits hold, and leave text and fractions alone", () => {
    const json =
      '{"ID":7219812006403102505,"ids":[-9223372036854775808, 7],"x":1234567890123456.5,"t":"[1234567890123456789"}';
    const [found] = read(new JsonSplitter(1_000, neverRefused), Buffer.from(json));
    assert.deepEqual(found, {
      ID: "7219812006403102505",
      ids: ["-9223372036854775808", 7],
      x: 1234567890123456.5,
      t: "[1234567890123456789",
    });
  });

  it("take a moment to be refused, whatever is in them", () => {
    const startMs = performance.now();
    for (const rest of [
      '""'.repeat(200_000),
      '\\"'.repeat(200_000),
      "1".repeat(400_000),
      "-1".repeat(200_000),
    ])
      for (const start of ['[1234567890123456,"', "[1234567890123456,"])
        assert.throws(() => parseBody(Buffer.from(start + rest)), DecodeError);
    assert.ok(performance.now() - startMs < 2_000, `${performance.now() - startMs} ms`);
  });

  it("are refused when they are malformed, or take more than they may", () => {
    assert.throws(() => [...read(new JsonSplitter(100, neverRefused), Buffer.from("{a}"))], DecodeError);
    const reader = new JsonSplitter(100, neverRefused);
    assert.deepEqual([...read(reader, Buffer.from(`{"a":"${"x".repeat(90)}`))], []);
    assert.throws(() => [...read(reader, Buffer.from("x".repeat(20)))], DecodeError);
    reader.takePartial();
  });

  it("share httpUnfinishedBytesMax while they have not arrived whole: the oldest gives way", () => {
    const half = Buffer.alloc(limits.httpUnfinishedBytesMax / 2, "x");
    const refused: string[] = [];
    const readers = ["first", "second"].map((name) => {
      const reader = new JsonSplitter(2 * half.length, () => refused.push(name));
      for (const chunk of [Buffer.from('{"a":"'), half]) assert.deepEqual([...read(reader, chunk)], []);
      return reader;
    });
    assert.deepEqual(refused, ["first"]);
    assert.equal(readers[1]?.takePartial().length, half.length + 6);
    for (const name of ["third", "fourth"]) {
      const reader = new JsonSplitter(2 * half.length, () => refused.push(name));
      for (const chunk of [Buffer.from('{"a":"'), half]) assert.deepEqual([...read(reader, chunk)], []);
      reader.takePartial();
    }
    assert.deepEqual(refused, ["first"]);
  });
});
