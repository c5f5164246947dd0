import assert from "node:assert/strict";
import { plantedBugs } from "../../simulation/faults/injected-bugs.ts";
import { InvariantBroken } from "../../simulation/invariants/violation.ts";
import { runWorld } from "../../simulation/simulation.ts";

const SEED = Number(process.env.METASTORE_SEED ?? 1);
const SAFETY_MS = 8_000;
/** The canary must die within this many seeds. */
const CANARY_SEEDS_MAX = 20;

describe("The simulator", function () {
  this.timeout(120_000);

  it("takes the same course for the same seed, and another for another, also where all is late on its own", async () => {
    const harsh = { seed: SEED, members: 3, safetyMs: 3_000, isHarsh: true };
    const first = await runWorld(harsh);
    const second = await runWorld(harsh);
    const other = await runWorld({ ...harsh, seed: SEED + 1 });
    assert.equal(first.traceHash, second.traceHash);
    assert.deepEqual(first.counts.entries(), second.counts.entries());
    assert.notEqual(first.traceHash, other.traceHash);
  });

  for (const name of ["serve a read without ReadIndex", "acknowledge before quorum"]) {
    it(`turns red when the members ${name} (the canary)`, async () => {
      const bug = plantedBugs.find((planted) => planted.name === name);
      assert.ok(bug !== undefined);
      for (let seed = 1; seed <= CANARY_SEEDS_MAX; seed++) {
        try {
          await runWorld({ seed, safetyMs: SAFETY_MS, seams: bug.seams });
        } catch (error) {
          assert.ok(error instanceof InvariantBroken, String(error));
          return;
        }
      }
      assert.fail(`not found within ${CANARY_SEEDS_MAX} seeds`);
    });
  }
});
