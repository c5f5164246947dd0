import { strict as assert } from "node:assert";
import * as fc from "fast-check";
import { idsInOrder } from "../../../../src/server/lease/lease-order.ts";
import { runSync } from "../../../../src/server/util/time-slicing.ts";

const remainingMs = ({ leftMs }: { readonly leftMs: number }): number => leftMs;

describe("Sorting of lease ids", () => {
  it("sorts leases by remaining time and keeps the order of equal ones", async () => {
    await fc.assert(
      fc.property(fc.integer({ min: 0, max: 30_000 }), fc.integer({ min: 1, max: 7 }), (count, step) => {
        const leases = Array.from({ length: count }, (_, i) => ({
          id: BigInt(i),
          leftMs: (i * step) % 1_000,
        }));
        const expected = [...leases].sort((left, right) => left.leftMs - right.leftMs).map(({ id }) => id);
        assert.deepEqual(runSync(idsInOrder(leases, remainingMs)), expected);
      }),
      { numRuns: 20 },
    );
  });

  it("lets other work run after each batch of at most 2,000 leases", () => {
    const batchSizes: number[] = [0];
    const leases = Array.from({ length: 50_000 }, (_, i) => ({ id: BigInt(i), leftMs: -i }));
    const steps = idsInOrder(leases, (lease) => {
      batchSizes[batchSizes.length - 1]!++;
      return lease.leftMs;
    });
    while (steps.next().done !== true) batchSizes.push(0);
    assert.equal(Math.max(...batchSizes), 2_000);
    assert.ok(batchSizes.length > 50, `${batchSizes.length} batches`);
  });
});
