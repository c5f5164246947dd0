import assert from "node:assert/strict";
import { runSimulation, type SimulationOptions } from "../simulation.ts";

const SEED = Number(process.env.METASTORE_SEED ?? 1);
const SEEDS = 2;
const SAFETY_MS = 8_000;

async function run(seed: number, rest: Partial<SimulationOptions> = {}) {
  return await runSimulation({ seed, safetyMs: SAFETY_MS, ...rest }).catch((error: Error) => {
    error.message = `npm test -- simulation --seed ${seed} --time ${SAFETY_MS / 1000}s: ${error.message}`;
    throw error;
  });
}

describe("A simulated cluster", function () {
  this.timeout(120_000);

  it(`violates no invariant under random faults and converges after healing (seeds ${SEED} to ${SEED + SEEDS - 1})`, async () => {
    let checked = 0;
    for (let seed = SEED; seed < SEED + SEEDS; seed++) {
      checked += (await run(seed)).counts.of("operations checked");
    }
    assert.ok(checked > 0, "expected the clients to perform operations");
  });

  for (const members of [1, 3, 5]) {
    it(`violates no invariant with a cluster size of ${members}`, async () => {
      const { counts } = await run(SEED, { members, safetyMs: 3_000 });
      assert.ok(counts.of("operations checked") > 0);
    });
  }

  it("violates no invariant in either timeline of a forced recovery", async () => {
    const faults = ["forced recovery", "crash"] as const;
    const { counts } = await run(SEED, { members: 3, safetyMs: 6_000, faults, storage: "mixed" });
    assert.equal(counts.of("forced recoveries"), 1);
  });

  for (const storage of ["rocksdb", "mixed"] as const) {
    it(`violates no invariant with ${storage} storage`, async () => {
      const { counts } = await run(SEED, { members: 3, safetyMs: 3_000, storage });
      assert.ok(counts.of("operations checked") > 0);
    });
  }
});
