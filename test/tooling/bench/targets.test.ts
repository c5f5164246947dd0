import assert from "node:assert/strict";
import type { Measurement } from "../../bench/harness/generator.ts";
import { planOf } from "../../bench/harness/plan.ts";
import { etcdTargetOf, targetText, verdict } from "../../bench/report/targets.ts";

const run = (perSecond: number, cpuUs: number, p50Us = 1): Measurement => ({
  ...{ perSecond, cpuUs, p50Us, p99Us: 1, maxUs: 1, callMaxUs: 1, generatorCpuUs: 1 },
  ...{ count: 1, seconds: 1, errors: 0, runtimeStats: undefined },
});

describe("Benchmark targets", () => {
  it("are met if the median ratio is at the bound or better", () => {
    const target = { perSecondMin: 2, cpuMax: 0.5 };
    assert.equal(verdict(target, [run(200, 50)], [run(100, 100)]), "yes");
    assert.equal(verdict(target, [run(199, 50)], [run(100, 100)]), "no: throughput");
    assert.equal(verdict(target, [run(200, 51)], [run(100, 100)]), "no: CPU");
    assert.equal(verdict(target, [run(100, 100)], [run(100, 100)]), "no: throughput, CPU");
  });

  it("append the measured ratio to the verdict of a latency target", () => {
    assert.equal(verdict({ p50Max: 1 }, [run(1, 1, 3)], [run(1, 1, 2)]), "no: p50; p50 1.50");
    assert.equal(verdict({ p50Max: 1 }, [run(1, 1, 1)], [run(1, 1, 2)]), "yes; p50 0.50");
  });

  it("are formatted as a comma-separated list of bounds", () => {
    assert.equal(
      targetText({ perSecondMin: 1.2, cpuMax: 0.7, p50Max: 1 }),
      "throughput ≥ 1.2, CPU ≤ 0.7, p50 ≤ 1",
    );
  });

  it("exist for every point of the full comparison with etcd", () => {
    const plan = planOf({ only: undefined, clients: undefined, members: undefined, isQuick: false });
    assert.equal(plan.length, 21);
    for (const point of plan) assert.notEqual(etcdTargetOf(point), undefined, JSON.stringify(point));
  });
});

describe("Benchmark plan", () => {
  const all = { only: undefined, clients: undefined, members: undefined, isQuick: false };

  it("adds three-member puts unless --members is set or --only excludes put", () => {
    const onThree = (plan: readonly { readonly members: number }[]): number =>
      plan.filter(({ members }) => members === 3).length;
    assert.equal(onThree(planOf(all)), 2);
    assert.equal(onThree(planOf({ ...all, only: ["range"] })), 0);
    assert.equal(onThree(planOf({ ...all, only: ["put"], members: 1 })), 0);
    assert.equal(onThree(planOf({ ...all, only: ["range", "txn"], members: 3 })), 4);
  });

  it("applies --clients to every workload", () => {
    const plan = planOf({ ...all, only: ["put", "watch"], clients: [7], members: 1 });
    assert.deepEqual(
      plan.map(({ workload, clients }) => [workload, clients]),
      [
        ["put", 7],
        ["watch", 7],
      ],
    );
  });

  it("rejects an unknown workload name", () => {
    assert.throws(() => planOf({ ...all, only: ["put", "puts"] }), /accepts put, .*; got puts/);
  });
});
