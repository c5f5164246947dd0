import assert from "node:assert/strict";
import { type Allowance, type Point, trendOf } from "../../e2e/soak/growth.ts";
import { measures } from "../../e2e/soak/measures.ts";

const MINUTES = 120;

/** Judges a series with ten samples a minute. */
function verdictOf(valueAt: (minute: number) => number, allowance: Allowance, endMinute = MINUTES): string {
  const points = Array.from({ length: endMinute * 10 }, (_, at): Point => [at / 10, valueAt(at / 10)]);
  return trendOf(points, MINUTES, allowance).verdict;
}

/** Rises from 100 to 170 in seven minutes, and starts again. */
const sawtooth = (minute: number): number => 100 + 10 * (minute % 7);

describe("The soak test's rule for growth", () => {
  it("accepts growth that ends with the warm-up", () => {
    assert.equal(
      verdictOf((minute) => Math.min(minute, 30), measures.heap),
      "within limit",
    );
  });

  it("accepts a cycle and rare spikes", () => {
    assert.equal(verdictOf(sawtooth, measures.disk), "within limit");
    assert.equal(
      verdictOf((minute) => (minute > 115 ? 900 : 3), measures.write),
      "within limit",
    );
  });

  it("detects a heap that grows by 1.2 MiB an hour, however large it is", () => {
    assert.equal(
      verdictOf((minute) => 500 + minute / 50, measures.heap),
      "grows",
    );
  });

  it("accepts buffers that are at their upper level more often, but detects growth of both levels", () => {
    const twoLevels = (minute: number): number => (minute % 10 < (minute < 90 ? 3 : 6) ? 28 : 18);
    assert.equal(verdictOf(twoLevels, measures.buffers), "within limit");
    assert.equal(
      verdictOf((minute) => twoLevels(minute) + minute / 20, measures.buffers),
      "grows",
    );
  });

  it("detects a descriptor that is lost every ten minutes", () => {
    assert.equal(
      verdictOf((minute) => 40 + Math.floor(minute / 10), measures.descriptors),
      "grows",
    );
  });

  it("detects growth that is smaller than the cycle on top of it", () => {
    assert.equal(
      verdictOf((minute) => sawtooth(minute) + 0.7 * minute, measures.disk),
      "grows",
    );
  });

  it("detects a step at the start of the last quarter", () => {
    assert.equal(
      verdictOf((minute) => (minute < 90 ? 3 : 6), measures.write),
      "grows",
    );
  });

  it("does not accept a series that ends early or is not a number", () => {
    assert.equal(
      verdictOf(() => 1, measures.heap, 90),
      "too few samples",
    );
    assert.notEqual(
      verdictOf(() => Number.NaN, measures.heap),
      "within limit",
    );
  });
});
