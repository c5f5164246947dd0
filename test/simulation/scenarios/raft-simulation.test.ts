import assert from "node:assert/strict";
import { runRaftSimulation } from "../members/raft-simulation.ts";

const isFull = process.env.METASTORE_FULL === "1";
const SEED = Number(process.env.METASTORE_SEED ?? 1);
const SEEDS = isFull ? 2_000 : 8;
const SAFETY_MS = isFull ? 30_000 : 10_000;

describe("The Raft core under random faults", function () {
  this.timeout(isFull ? 3_600_000 : 60_000);

  it(`violates no invariant and converges after healing (seeds ${SEED} to ${SEED + SEEDS - 1})`, async () => {
    let acknowledged = 0;
    for (let seed = SEED; seed < SEED + SEEDS; seed++) {
      const outcome = await runRaftSimulation({ seed, safetyMs: SAFETY_MS }).catch((error: Error) => {
        error.message = `METASTORE_SEED=${seed}: ${error.message}`;
        throw error;
      });
      acknowledged += outcome.acknowledged;
    }
    assert.ok(acknowledged > 0, "expected some proposals to be committed");
  });

  it("produces the same trace for the same seed", async () => {
    const first = await runRaftSimulation({ seed: SEED, safetyMs: 5_000 });
    const second = await runRaftSimulation({ seed: SEED, safetyMs: 5_000 });
    const other = await runRaftSimulation({ seed: SEED + 1, safetyMs: 5_000 });
    assert.equal(first.traceHash, second.traceHash);
    assert.notEqual(first.traceHash, other.traceHash);
  });
});
