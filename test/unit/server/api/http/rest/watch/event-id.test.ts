import assert from "node:assert/strict";
import { type ByteString, EMPTY } from "../../../../../../../src/lib/bytes.ts";
import {
  afterInitialKey,
  afterRevision,
  formatEventId,
  type InitialPosition,
  parseEventId,
} from "../../../../../../../src/server/api/http/rest/watch/event-id.ts";

describe("Event ids of a watch", () => {
  const start: InitialPosition = { phase: "initial", revision: 7, count: 0, from: EMPTY };

  it("parse back to the position that they were formatted from", () => {
    const initial = ["", "a", "\xff\n\0"].map((key) => afterInitialKey(start, key as ByteString));
    for (const position of [afterRevision(0), { ...afterRevision(7), count: 3 }, ...initial])
      assert.deepEqual(parseEventId(formatEventId(position)), position);
  });

  it("stay short for long keys, by counting the keys that begin with the same bytes", () => {
    const keys = ["1", "2", "3"].map((end) => ("k".repeat(100_000) + end) as ByteString);
    const position = keys.reduce(afterInitialKey, start);
    assert.equal(position.count, 3);
    assert.ok(formatEventId(position).length < 100);
    assert.deepEqual(parseEventId(formatEventId(position)), position);
  });

  it("are rejected if they are malformed or out of range", () => {
    for (const id of ["", "x", "-1", "1.5", "1+", "1@YQ", "1+1@a b", "0+1@YQ", "9007199254740991"])
      assert.equal(parseEventId(id), undefined, id);
  });
});
