import assert from "node:assert/strict";
import { interleave } from "../../../bench/harness/comparison.ts";
import type { Measurement, SlicedLoad } from "../../../bench/harness/generator.ts";

describe("A group of benchmark slices", () => {
  it("gives each server one slice per round, one at a time and in varying order", async () => {
    let events = "";
    const loadOf = (name: string): SlicedLoad => ({
      begin: async () => {},
      async slice() {
        events += name;
        await Promise.resolve();
        events += ".";
      },
      end: async () => ({}) as Measurement,
      close: async () => {},
    });
    await interleave([loadOf("a"), loadOf("b")], 0.1, 1, (rounds) => rounds === 100);
    const rounds = events.match(/.{4}/g)!;
    assert.equal(rounds.length, 100);
    assert.deepEqual(new Set(rounds), new Set(["a.b.", "b.a."]));
  });
});
