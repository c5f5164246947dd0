import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { controls, patchedSource } from "../../compatibility/robustness/controls.ts";
import { engines, faults, planRuns } from "../../compatibility/robustness/plan.ts";
import { hasPassed, isCaughtBy, type Result, validators } from "../../compatibility/robustness/verdict.ts";

const success: Result = {
  operations: 1,
  historicalReads: 1,
  watchEvents: 1,
  snapshotTransfer: false,
  linearizable: "Success",
  watch: "Success",
  serializable: "Success",
};

describe("The runner of etcd's robustness tests", () => {
  it("plans 60 runs so that every fault is injected on both storage engines and at least 20 runs isolate the leader", () => {
    for (const seed of [1, 16, 999_999]) {
      const runs = planRuns(60, seed);
      const combinations = new Set(runs.map(({ engine, fault }) => `${engine} ${fault}`));
      assert.equal(combinations.size, engines.length * faults.length, `seed ${seed}`);
      assert.ok(runs.filter(({ fault }) => fault.startsWith("isolate-leader")).length >= 20, `seed ${seed}`);
    }
  });

  it("plans the same run again if given that run's seed, storage engine and injected fault", () => {
    for (const run of planRuns(60, 5)) {
      assert.deepEqual(planRuns(1, run.seed, { engine: run.engine, fault: run.fault }), [run]);
    }
  });

  it("lists the same injectable faults as the Go code that implements them", () => {
    const source = readFileSync(
      new URL("../../compatibility/robustness/faults_test.go", import.meta.url),
      "utf8",
    );
    const implemented = [...source.matchAll(/^\t"([a-z-]+)": +\{/gm)].map((match) => match[1]);
    assert.deepEqual(implemented.sort(), [...faults].sort());
  });

  it("counts a run as passed only if the Go test exits with 0 and all three consistency checks succeed", () => {
    assert.ok(hasPassed({ exitCode: 0, result: success }));
    assert.ok(!hasPassed({ exitCode: 1, result: success }));
    assert.ok(!hasPassed({ exitCode: 0, result: undefined }));
    for (const validator of validators) {
      for (const status of ["", "Timeout", "DeadlineExceeded", "Failure"]) {
        const outcome = { exitCode: 0, result: { ...success, [validator]: status } };
        assert.ok(!hasPassed(outcome), `${validator}: ${status}`);
        assert.equal(isCaughtBy(validator, outcome), status === "Failure");
      }
    }
  });

  it("has, for each consistency check, a patch that injects a bug and still applies to the source code", () => {
    assert.deepEqual(
      controls.map(({ validator }) => validator),
      validators,
    );
    for (const control of controls) assert.ok(patchedSource(control).includes(control.to), control.name);
  });
});
