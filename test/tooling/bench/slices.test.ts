import assert from "node:assert/strict";
import { interleave, pooled } from "../../../bench/harness/comparison.ts";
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

describe("Pooling the runs of both start orders", () => {
  it("keeps each repetition of one server beside that of the other, and the points apart", () => {
    const resultOf = (clients, runs) => ({ point: { workload: "put", clients, members: 1 }, runs });
    assert.deepEqual(
      pooled([
        resultOf(1, { ours: [1, 2], base: [10, 20] }),
        resultOf(10, { ours: [5], base: [50] }),
        resultOf(1, { base: [30], ours: [3] }),
      ]),
      [resultOf(1, { ours: [1, 2, 3], base: [10, 20, 30] }), resultOf(10, { ours: [5], base: [50] })],
    );
  });
});
