import assert from "node:assert/strict";
import { FaultCounts } from "../../simulation/fault-counts.ts";
import { injectedBugs } from "../../simulation/faults/injected-bugs.ts";
import { InvariantViolation } from "../../simulation/invariants/violation.ts";
import { runSimulation, type SimulationOptions } from "../../simulation/simulation.ts";
import { mistakes } from "../../simulation/workload/operator.ts";

/** In this seed, a member rejects an older copy, which is the rarest kind. Further seeds run until every kind has occurred. */
const FIRST_SEED = 2;
const SEEDS_MAX = 14;
const SAFETY_MS = 30_000;
/**
 * Injected bugs that are detected quickly. The others need many seeds (`npm test -- simulation
 * --injected-bugs`).
 */
const canaries = [
  "start on the directory of another member",
  "start on a copy of a running member's directory",
];
/**
 * Events that must all occur. For example, a missing count is the only sign that members no longer reject an
 * old copy of their directory.
 */
const kinds = [
  ...mistakes,
  "disks lost in a power cut",
  "wrong flags at a first start",
  "rejected: lost its data",
  "rejected: another member's directory",
  "rejected: a copy",
  "rejected: an older copy",
  "rejected: wrong flags",
  "members replaced",
];

async function run(seed: number, rest: Partial<SimulationOptions> = {}): Promise<FaultCounts> {
  const faults = ["operator mistake", "power loss", "restart"] as const;
  return (await runSimulation({ seed, safetyMs: SAFETY_MS, members: 3, faults, isHarsh: false, ...rest }))
    .counts;
}

describe("The simulation of operator mistakes", function () {
  this.timeout(240_000);

  it("injects every kind of mistake at least once without violating an invariant of the cluster", async () => {
    const total = new FaultCounts();
    const missing = (): string[] => kinds.filter((kind) => total.of(kind) === 0);
    for (let i = 0; i < SEEDS_MAX && missing().length > 0; i++) {
      total.addAll(await run(FIRST_SEED + i));
    }
    assert.deepEqual(missing(), []);
  });

  for (const { name, seams, faults } of injectedBugs.filter((bug) => canaries.includes(bug.name))) {
    it(`detects the injected bug "${name}"`, async () => {
      for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS_MAX; seed++) {
        try {
          await run(seed, { seams, faults });
        } catch (error) {
          assert.ok(error instanceof InvariantViolation, String(error));
          return;
        }
      }
      assert.fail(`not found within ${SEEDS_MAX} seeds`);
    });
  }
});
