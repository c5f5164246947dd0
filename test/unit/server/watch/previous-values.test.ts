import { strict as assert } from "node:assert";
import { limits } from "../../../../src/lib/limits.ts";
import { PreviousValues } from "../../../../src/server/watch/previous-values.ts";
import { bytes, ModelSource } from "./watch-fixture.ts";

describe("The lookup of previous values (prev_kv) for watch events", () => {
  it("omits further values once those of one revision exceed the size limit (previousBytesMax)", () => {
    const source = new ModelSource();
    const value = "x".repeat(limits.previousBytesMax / 2);
    source.apply([
      { kind: "put", key: "a", value: value.slice(2) },
      { kind: "put", key: "b", value },
      { kind: "put", key: "c", value: "" },
    ]);
    const previous = new PreviousValues(source, limits.previousBytesMax);
    const given = (revision: number): string[] =>
      ["a", "b", "c"].filter((key) => previous.at(bytes(key), revision) !== undefined);
    assert.deepEqual(given(2), ["a", "b"], "values that reach the limit exactly must be returned");
    assert.deepEqual([previous.isOverLimit(2), previous.isOverLimit(3)], [true, false]);
    assert.deepEqual(given(2), []);
    assert.deepEqual(given(3), ["a", "b"]);
  });
});
