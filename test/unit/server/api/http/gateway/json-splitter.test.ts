import assert from "node:assert/strict";
import { DecodeError } from "../../../../../../src/lib/errors.ts";
import { JsonSplitter, parseBody } from "../../../../../../src/server/api/http/gateway/json-splitter.ts";
import { SimClock } from "../../../../../simulation/environment/clock.ts";
import { createMemory, openAccount, requestCapacityOf } from "../../../../../support/client-memory.ts";
import { assertCpuMsBelow } from "../../../../../support/harness/test-clock.ts";

const memory = createMemory(new SimClock(), { bytesMax: 1 << 20 });
const account = openAccount(memory);

const neverEvicted = (): void => assert.fail("no object should be evicted");

function* read(reader: JsonSplitter, chunk: Buffer): Generator<unknown> {
  reader.add(chunk);
  for (let next = reader.next(); next !== undefined; next = reader.next()) yield next;
}

describe("JsonSplitter (splits a request body into JSON objects)", () => {
  const objects = [{ a: '}{\\"' }, {}, { b: { c: [{ d: "é" }] } }];
  const text = Buffer.from(objects.map((each) => JSON.stringify(each)).join("\n"));

  it("finds every object when the body arrives in chunks of any size", () => {
    for (let size = 1; size <= text.length; size++) {
      const reader = new JsonSplitter(1_000, neverEvicted, account);
      const found: unknown[] = [];
      for (let at = 0; at < text.length; at += size)
        found.push(...read(reader, text.subarray(at, at + size)));
      assert.deepEqual(found, objects, `in chunks of ${size} bytes`);
    }
  });

  it("preserves all digits of 64-bit integers and leaves strings and fractions unchanged", () => {
    const json =
      '{"ID":7219812006403102505,"ids":[-9223372036854775808, 7],"x":1234567890123456.5,"t":"[1234567890123456789"}';
    const [found] = read(new JsonSplitter(1_000, neverEvicted, account), Buffer.from(json));
    assert.deepEqual(found, {
      ID: "7219812006403102505",
      ids: ["-9223372036854775808", 7],
      x: 1234567890123456.5,
      t: "[1234567890123456789",
    });
  });

  it("takes less than two seconds to reject malformed input with hundreds of thousands of quotes or digits", () => {
    assertCpuMsBelow(2_000, () => {
      for (const rest of [
        '""'.repeat(200_000),
        '\\"'.repeat(200_000),
        "1".repeat(400_000),
        "-1".repeat(200_000),
      ])
        for (const start of ['[1234567890123456,"', "[1234567890123456,"])
          assert.throws(() => parseBody(Buffer.from(start + rest)), DecodeError);
    });
  });

  it("rejects an object that is malformed or exceeds the size limit", () => {
    assert.throws(
      () => [...read(new JsonSplitter(100, neverEvicted, account), Buffer.from("{a}"))],
      DecodeError,
    );
    const reader = new JsonSplitter(100, neverEvicted, account);
    assert.deepEqual([...read(reader, Buffer.from(`{"a":"${"x".repeat(90)}`))], []);
    assert.throws(() => [...read(reader, Buffer.from("x".repeat(20)))], DecodeError);
    reader.takePartial();
  });

  it("discards the oldest incomplete object when incomplete objects from all requests exceed the memory limit", () => {
    const evicted: string[] = [];
    const chunk = Buffer.alloc(requestCapacityOf(memory) / 8, "x");
    for (const name of "abcdefgh") {
      const reader = new JsonSplitter(2 * chunk.length, () => evicted.push(name), account);
      for (const part of [Buffer.from('{"a":"'), chunk]) assert.deepEqual([...read(reader, part)], []);
      (memory.clock as SimClock).advance(1);
    }
    assert.deepEqual(evicted, ["a"]);
  });
});
