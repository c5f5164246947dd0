import assert from "node:assert/strict";
import type { ByteString } from "../../../../src/lib/bytes.ts";
import { KeyHistory } from "../../../../src/server/storage/key-history.ts";
import { KeyTable, MemoryEngine } from "../../../../src/server/storage/memory-engine.ts";
import { put, tombstone } from "../../../contract/engine-fixture.ts";

describe("KeyTable", () => {
  it("stores and deletes keys of any length and byte values", () => {
    const table = new KeyTable();
    const keys = ["", "a", "\0", "\xff", "ab", "abc", "abcd", "abcde", "a".repeat(5_000)];
    for (let i = 0; i < 2_000; i++) keys.push(`/registry/pods/${i}`);
    const histories = new Map(keys.map((key) => [key as ByteString, new KeyHistory(put(key, 2, 0))]));
    for (const [key, history] of histories) table.set(key, history);
    for (const [key, history] of histories) assert.equal(table.get(key), history);
    table.delete("abc" as ByteString);
    assert.equal(table.get("abc" as ByteString), undefined);
    assert.equal(table.get("abcd" as ByteString)?.latest.key, "abcd");
  });

  it("leaves out keys whose Map is full, and the engine still reads, overwrites and compacts them", () => {
    const table = new KeyTable(2);
    const engine = new MemoryEngine(undefined, table);
    const keys = Array.from({ length: 5 }, (_, i) => `/${i}/status` as ByteString);
    const [first, , , overwritten, deleted] = keys as [
      ByteString,
      ByteString,
      ByteString,
      ByteString,
      ByteString,
    ];
    engine.append(keys.map((key, sub) => put(key, 2, sub)));
    assert.equal(keys.filter((key) => table.get(key) !== undefined).length, 2);
    engine.append([put(overwritten, 3, 0), tombstone(deleted, 3, 1), tombstone(first, 3, 2)]);
    engine.append([put(overwritten, 4, 0)]);
    assert.equal(engine.at(deleted, 2)?.modRevision, 2);
    assert.equal(engine.compactStep(4, 100), true);
    assert.deepEqual(
      keys.map((key) => engine.latest(key)?.modRevision),
      [undefined, 2, 2, 4, undefined],
    );
    assert.equal(engine.stats().records, 3);
  });
});
