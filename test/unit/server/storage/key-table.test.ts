import assert from "node:assert/strict";
import type { ByteString } from "../../../../src/lib/bytes.ts";
import { KeyHistory } from "../../../../src/server/storage/key-history.ts";
import { KeyTable } from "../../../../src/server/storage/key-table.ts";
import { put } from "../../../contract/engine-fixture.ts";

const historyOf = (key: string) => new KeyHistory(put(key, 2, 0));
/** Returns a key with the same hash for every character, because only the end of a key is hashed. */
const collidingKey = (character: string) => (character + "x".repeat(1_000)) as ByteString;

describe("KeyTable", () => {
  for (const [condition, shardKeysMax] of [
    ["are not full", undefined],
    ["are full", 2],
  ] as const) {
    it(`stores and deletes keys of any length and byte values when its shards ${condition}`, () => {
      const table = new KeyTable(shardKeysMax);
      const keys = ["", "a", "\0", "\xff", "ab", "abc", "abcd", "abcde", "a".repeat(5_000)];
      for (let i = 0; i < 2_000; i++) keys.push(`/registry/pods/${i}`);
      const histories = keys.map(historyOf);
      for (const history of histories) table.add(history);
      for (const history of histories) {
        const { key } = history.latest;
        assert.equal(table.get(key), history);
        table.delete(key);
        assert.equal(table.get(key), undefined);
      }
    });
  }

  it("keeps keys with the same hash apart", () => {
    const table = new KeyTable();
    const [first, second] = [historyOf(collidingKey("a")), historyOf(collidingKey("b"))];
    table.add(first);
    assert.equal(table.get(collidingKey("b")), undefined);
    table.add(second);
    table.delete(collidingKey("c"));
    assert.equal(table.get(collidingKey("a")), first);
    assert.equal(table.get(collidingKey("b")), second);
    table.delete(collidingKey("a"));
    assert.equal(table.get(collidingKey("a")), undefined);
    assert.equal(table.get(collidingKey("b")), second);
  });

  it("deletes a key that was added again after its hash had become free", () => {
    const table = new KeyTable();
    table.add(historyOf(collidingKey("a")));
    table.add(historyOf(collidingKey("b")));
    table.delete(collidingKey("a"));
    const replacement = historyOf(collidingKey("b"));
    table.add(replacement);
    assert.equal(table.get(collidingKey("b")), replacement);
    table.delete(collidingKey("b"));
    assert.equal(table.get(collidingKey("b")), undefined);
  });
});
