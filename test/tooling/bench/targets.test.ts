import assert from "node:assert/strict";
import type { Measurement } from "../../../bench/harness/generator.ts";
import { planOf, titleOf, workloads } from "../../../bench/harness/plan.ts";
import { etcdTargetOf, targetText, verdict } from "../../../bench/report/targets.ts";

const run = (perSecond: number, cpuUs: number, p50Us = 1): Measurement => ({
  perSecond,
  cpuUs,
  p50Us,
  p99Us: 1,
  maxUs: 1,
  callMaxUs: 1,
  generatorCpuUs: 1,
  residentBytes: 1,
  count: 1,
  seconds: 1,
  errors: 0,
  runtimeStats: undefined,
});

describe("Benchmark targets", () => {
  it("are met if throughput and CPU use, relative to the baseline server, are at the target ratio or better", () => {
    const target = { perSecondMin: 2, cpuMax: 0.5 };
    assert.equal(verdict(target, [run(200, 50)], [run(100, 100)]), "yes");
    assert.equal(verdict(target, [run(199, 50)], [run(100, 100)]), "no: throughput");
    assert.equal(verdict(target, [run(200, 51)], [run(100, 100)]), "no: CPU");
    assert.equal(verdict(target, [run(100, 100)], [run(100, 100)]), "no: throughput, CPU");
  });

  it("report whether a latency goal was met, together with the ratio of the measured latency to the baseline server's", () => {
    assert.equal(verdict({ p50Max: 1 }, [run(1, 1, 3)], [run(1, 1, 2)]), "no: p50; p50 1.50");
    assert.equal(verdict({ p50Max: 1 }, [run(1, 1, 1)], [run(1, 1, 2)]), "yes; p50 0.50");
  });

  it('are printed as a list such as "throughput ≥ 1.2, CPU ≤ 0.7"', () => {
    assert.equal(
      targetText({ perSecondMin: 1.2, cpuMax: 0.7, p50Max: 1 }),
      "throughput ≥ 1.2, CPU ≤ 0.7, p50 ≤ 1",
    );
  });

  it("exist for every configuration of the Kubernetes and small-value workloads on one member", () => {
    const plan = planOf({ only: undefined, clients: undefined, members: undefined, isTls: false });
    const points = plan.filter(
      ({ workload, members }) =>
        members === 1 && ["kubernetes", "small"].includes(workloads[workload].section),
    );
    assert.equal(points.length, 12);
    for (const point of points) assert.notEqual(etcdTargetOf(point), undefined, JSON.stringify(point));
  });
});

describe("The benchmark's selection of workloads", () => {
  const all = { only: undefined, clients: undefined, members: undefined, isTls: false };

  it("includes put workloads on a three-member cluster by default, but not if the flags select other workloads or another cluster size", () => {
    const onThree = (plan: readonly { readonly members: number }[]): number =>
      plan.filter(({ members }) => members === 3).length;
    assert.equal(onThree(planOf(all).filter(({ workload }) => workload === "put")), 2);
    assert.equal(onThree(planOf({ ...all, only: ["range"] })), 0);
    assert.equal(onThree(planOf({ ...all, only: ["put"], members: 1 })), 0);
    assert.equal(onThree(planOf({ ...all, only: ["range", "txn"], members: 3 })), 2);
  });

  it("begins with the production cluster, whose rows all have targets", () => {
    const first = planOf(all).slice(0, 8);
    const loads = ["1 client", "10 clients", "100 clients", "1,000 connections"];
    assert.deepEqual(
      first.map(titleOf),
      ["get", "put"].flatMap((request) => loads.map((load) => `${request}, production, ${load}`)),
    );
    assert.ok(first.every((point) => point.members === 3 && etcdTargetOf(point) !== undefined));
  });

  it("uses the client count from --clients for the put and watch workloads", () => {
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
    assert.throws(() => planOf({ ...all, only: ["put", "puts"] }), /accepts .*kubernetes, put, .*; got puts/);
  });
});
