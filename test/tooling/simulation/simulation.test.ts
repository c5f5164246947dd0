import assert from "node:assert/strict";
import { injectedBugs } from "../../simulation/faults/injected-bugs.ts";
import { InvariantViolation } from "../../simulation/invariants/violation.ts";
import { runSimulation } from "../../simulation/simulation.ts";

const SEED = Number(process.env.METASTORE_SEED ?? 1);
const SAFETY_MS = 8_000;
/** Maximum number of seeds within which an injected bug must be detected. */
const CANARY_SEEDS_MAX = 20;

describe("The simulator", function () {
  this.timeout(120_000);

  it("repeats a cluster run exactly if the random seed is the same, and runs differently with another seed", async () => {
    const harsh = { seed: SEED, members: 3, safetyMs: 3_000, isHarsh: true };
    const first = await runSimulation(harsh);
    const second = await runSimulation(harsh);
    const other = await runSimulation({ ...harsh, seed: SEED + 1 });
    assert.equal(first.traceHash, second.traceHash);
    assert.deepEqual(first.counts.entries(), second.counts.entries());
    assert.notEqual(first.traceHash, other.traceHash);
  });

  for (const name of ["serve a read without ReadIndex", "acknowledge before quorum"]) {
    it(`detects the injected bug "${name}"`, async () => {
      const bug = injectedBugs.find((each) => each.name === name);
      assert.ok(bug !== undefined);
      for (let seed = 1; seed <= CANARY_SEEDS_MAX; seed++) {
        try {
          await runSimulation({ seed, safetyMs: SAFETY_MS, seams: bug.seams });
        } catch (error) {
          assert.ok(error instanceof InvariantViolation, String(error));
          return;
        }
      }
      assert.fail(`not found within ${CANARY_SEEDS_MAX} seeds`);
    });
  }
});
