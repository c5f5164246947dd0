import assert from "node:assert/strict";
import type { ByteString } from "../../../../src/lib/bytes.ts";
import { pairByKey } from "../../../../src/lib/collections/pair-by-key.ts";

async function* listing(keys: string): AsyncGenerator<string> {
  yield* keys;
}

describe("pairByKey", () => {
  const rows: [left: string, right: string, pairs: string][] = [
    ["", "", ""],
    ["ab", "", "a:a- b:b-"],
    ["", "ab", "a:-a b:-b"],
    ["acd", "bce", "a:a- b:-b c:cc d:d- e:-e"],
    ["bc", "ab", "a:-a b:bb c:c-"],
  ];
  for (const [lefts, rights, expected] of rows)
    it(`yields each key of "${lefts}" and "${rights}" once and in order`, async () => {
      const pairs = await Array.fromAsync(
        pairByKey(listing(lefts), listing(rights), (key) => key as ByteString),
      );
      assert.equal(
        pairs.map(({ key, left = "-", right = "-" }) => `${key}:${left}${right}`).join(" "),
        expected,
      );
    });
});
