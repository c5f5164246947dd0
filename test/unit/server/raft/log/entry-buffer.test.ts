import assert from "node:assert/strict";
import * as fc from "fast-check";
import { type Entry, entryType } from "../../../../../src/server/raft/index.ts";
import {
  EntryBuffer,
  entriesBytes,
  entryBytes,
  payloadBytes,
} from "../../../../../src/server/raft/log/entry-buffer.ts";

function entry(index: number, bytes = 4): Entry {
  return { term: 1, index, type: entryType.normal, data: new Uint8Array(bytes) };
}

const action = fc.oneof(
  fc.record({ kind: fc.constant("push" as const), count: fc.integer({ min: 1, max: 200 }) }),
  fc.record({ kind: fc.constant("drop" as const), count: fc.nat(200) }),
  fc.record({ kind: fc.constant("cut" as const), count: fc.nat(200) }),
  fc.record({ kind: fc.constant("reset" as const), count: fc.nat(1_000) }),
);

describe("The in-memory buffer of Raft log entries", () => {
  it("matches a plain array under any sequence of appends, drops, truncations and resets", async () => {
    await fc.assert(
      fc.property(fc.array(action, { maxLength: 60 }), (actions) => {
        const buffer = new EntryBuffer(1);
        let first = 1;
        let model: Entry[] = [];
        for (const { kind, count } of actions) {
          if (kind === "push") {
            for (let i = 0; i < count; i++) {
              const added = entry(first + model.length);
              buffer.push(added);
              model.push(added);
            }
          } else if (kind === "drop") {
            const dropped = Math.min(count, model.length);
            buffer.dropThrough(first + dropped - 1);
            model = model.slice(dropped);
            first += dropped;
          } else if (kind === "cut") {
            const kept = Math.min(count, model.length + 1);
            buffer.truncateFrom(first + kept);
            model = model.slice(0, kept);
          } else {
            buffer.reset(count + 1);
            first = count + 1;
            model = [];
          }
          assert.deepEqual(
            [buffer.firstIndex, buffer.length, buffer.endIndex],
            [first, model.length, first + model.length],
          );
          assert.deepEqual(buffer.slice(first, first + model.length, Number.POSITIVE_INFINITY), model);
          assert.deepEqual(
            [buffer.at(first - 1), buffer.at(first), buffer.at(buffer.endIndex)],
            [undefined, model[0], undefined],
          );
        }
      }),
    );
  });

  it("returns slices that later changes do not affect", () => {
    const buffer = new EntryBuffer(1);
    for (let i = 1; i <= 5; i++) buffer.push(entry(i));
    const slice = buffer.slice(2, 5, Number.POSITIVE_INFINITY);
    buffer.dropThrough(3);
    buffer.truncateFrom(4);
    assert.deepEqual(
      slice.map(({ index }) => index),
      [2, 3, 4],
    );
  });

  it("limits a slice by size, but returns at least one entry from a non-empty range", () => {
    const buffer = new EntryBuffer(1);
    for (let i = 1; i <= 5; i++) buffer.push(entry(i));
    const each = entryBytes(entry(1));
    for (const [bytes, count] of [
      [0, 1],
      [each, 1],
      [2 * each - 1, 1],
      [2 * each, 2],
      [100 * each, 4],
    ] as const) {
      assert.equal(buffer.slice(2, 6, bytes).length, count);
    }
    assert.deepEqual(buffer.slice(2, 2, 100), []);
  });

  it("includes a fixed overhead per entry in the total size (entriesBytes), but not in the payload size (payloadBytes)", () => {
    const entries = [entry(1, 0), entry(2, 10)];
    assert.deepEqual([entriesBytes(entries), payloadBytes(entries)], [42, 10]);
  });
});
