import assert from "node:assert/strict";
import { parseJson } from "../../../../src/codec/index.ts";
import { DecodeError } from "../../../../src/lib/errors.ts";
import { limits } from "../../../../src/lib/limits.ts";
import { assertCpuMsBelow } from "../../../support/harness/test-clock.ts";

describe("parseJson", () => {
  it("returns the same values as JSON.parse for ordinary input, but drops a __proto__ property", () => {
    for (const text of [
      ' {"a" : [1, -0.5, 1e3, 12E-1, true, false, null, "", {}, []] , "b":{"":"x"}}\n',
      '"\\u0041\\n\\"\\\\"',
      '{"a":"\\\\","b":"\\\\\\""}',
      "0",
      '"é\u2028"',
    ])
      assert.deepEqual(parseJson(text), JSON.parse(text), text);
    assert.deepEqual(Object.keys(parseJson('{"__proto__":{"key":"x"},"a":1}') as object), ["a"]);
  });

  it("rejects the malformed input that JSON.parse rejects", () => {
    const texts = [
      "",
      " ",
      "{",
      "[",
      '"',
      '"\\"',
      "01",
      "-",
      "+1",
      ".5",
      "1.",
      "1e",
      "nul",
      "nulll",
      "tru",
      "NaN",
    ];
    const more = [
      "{a:1}",
      '{"a"}',
      '{"a":}',
      '{"a":1,}',
      "[1,]",
      "[1 2]",
      "[,]",
      "{,}",
      '"\n"',
      '"\\x"',
      "1 2",
      "{}x",
    ];
    for (const text of [...texts, ...more]) {
      assert.throws(() => JSON.parse(text), SyntaxError, text);
      assert.throws(() => parseJson(text), DecodeError, text);
    }
  });

  it("returns an integer above 2^53 as a string, without losing digits", () => {
    assert.deepEqual(parseJson("[9223372036854775807, 7]"), ["9223372036854775807", 7]);
  });

  it("rejects a duplicate property name in an object, as etcd does", () => {
    assert.throws(() => parseJson('{"key":"YQ==","a":{"key":1},"key":"Yg=="}'), /duplicate field "key"/);
  });

  it("rejects JSON with too many values (httpGatewayRequestValuesMax), and rejects huge malformed JSON quickly", () => {
    const list = (count: number) => `[${"0,".repeat(count - 1)}0]`;
    parseJson(list(limits.httpGatewayRequestValuesMax - 1));
    assert.throws(() => parseJson(list(limits.httpGatewayRequestValuesMax)), DecodeError);
    const bytes = 3_000_000;
    const texts = ["[", '{"a":', "{},", '"",', "0,", '\\"', '"'].map((part) =>
      part.repeat(bytes / part.length),
    );
    texts.push(`{${Array.from({ length: bytes / 12 }, (_, i) => `"k${i}":[]`).join(",")}}`);
    for (const text of [...texts, ...texts.map((each) => `[${each}`), ...texts.map((each) => `"${each}`)]) {
      assertCpuMsBelow(1_000, () => assert.throws(() => parseJson(text), DecodeError));
    }
  });
});
