import assert from "node:assert/strict";
import * as fc from "fast-check";
import { medianOf, ratioOf, ratioText, sideOf, spreadOf } from "../../../bench/harness/statistics.ts";

describe("Benchmark statistics", () => {
  it("computes the median as the middle value, or the mean of the two middle values", async () => {
    assert.equal(medianOf([9, 1, 5]), 5);
    assert.equal(medianOf([9, 1, 5, 7]), 6);
    assert.deepEqual(spreadOf([3]), { median: 3, min: 3, max: 3 });
    await fc.assert(
      fc.property(fc.array(fc.integer(), { minLength: 1 }), (values) => {
        const { median, min, max } = spreadOf(values);
        assert.equal(min, Math.min(...values));
        assert.equal(max, Math.max(...values));
        const below = values.filter((value) => value < median).length;
        const above = values.filter((value) => value > median).length;
        assert.ok(Math.max(below, above) <= values.length / 2);
      }),
    );
  });

  it("gives the same ratio if the machine slows down both servers in one repetition", () => {
    assert.deepEqual(ratioOf([100, 50], [50, 25]), { value: 2, min: 2, max: 2 });
  });

  it("divides the means, and takes the range from single repetitions", () => {
    assert.deepEqual(ratioOf([100, 20], [40, 20]), { value: 2, min: 1, max: 2.5 });
  });

  it("classifies the ratio between two servers as above or below 1 only if all repetitions agree", () => {
    assert.equal(sideOf(ratioOf([11, 12], [10, 10])), "above");
    assert.equal(sideOf(ratioOf([8, 9], [10, 10])), "below");
    assert.equal(sideOf(ratioOf([9, 13], [10, 10])), "same");
    assert.equal(sideOf(ratioOf([10, 13], [10, 10])), "same");
  });

  it("prints a ratio with its minimum and maximum, unless those two are equal", () => {
    assert.equal(ratioText({ value: 2, min: 1.234, max: 3 }), "2.00 (1.23..3.00)");
    assert.equal(ratioText(ratioOf([2], [1])), "2.00");
  });
});
