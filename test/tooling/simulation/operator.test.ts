import assert from "node:assert/strict";
import { FaultCounts } from "../../simulation/fault-counts.ts";
import { plantedBugs } from "../../simulation/faults/injected-bugs.ts";
import { InvariantBroken } from "../../simulation/invariants/violation.ts";
import { runWorld, type WorldRun } from "../../simulation/simulation.ts";
import { mistakes } from "../../simulation/workload/operator.ts";

/** It sees most: more are run until each kind of mistake has been made. */
const FIRST_SEED = 4;
const SEEDS_MAX = 12;
const SAFETY_MS = 30_000;
/** Found at once; the others take many seeds (npm run test:simulation -- --planted). */
const canaries = [
  "start on the directory of another member",
  "run beside the member that the directory was copied from",
];
/** All must come about: a member that no longer refuses an older copy of its directory is seen by that alone. */
const kinds = [
  ...mistakes,
  "disks lost in a power cut",
  "wrong flags at a first start",
  "refused: lost its data",
  "refused: another's directory",
  "refused: a copy",
  "refused: an older copy",
  "refused: wrong flags",
  "members replaced",
];

async function run(seed: number, rest: Partial<WorldRun> = {}): Promise<FaultCounts> {
  const faults = ["operator mistake", "power loss", "restart"] as const;
  return (await runWorld({ seed, safetyMs: SAFETY_MS, members: 3, faults, isHarsh: false, ...rest })).counts;
}

describe("An operator of a simulated cluster", function () {
  this.timeout(240_000);

  it("may get wrong what can be got wrong: members refuse by name, or no harm is done", async () => {
    const total = new FaultCounts();
    const missing = (): string[] => kinds.filter((kind) => total.of(kind) === 0);
    for (let i = 0; i < SEEDS_MAX && missing().length > 0; i++) {
      total.addAll(await run(FIRST_SEED + i));
    }
    assert.deepEqual(missing(), []);
  });

  for (const { name, seams, faults } of plantedBugs.filter((bug) => canaries.includes(bug.name))) {
    it(`does harm where members ${name}`, async () => {
      for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS_MAX; seed++) {
        try {
          await run(seed, { seams, faults });
        } catch (error) {
          assert.ok(error instanceof InvariantBroken, String(error));
          return;
        }
      }
      assert.fail(`not found within ${SEEDS_MAX} seeds`);
    });
  }
});
