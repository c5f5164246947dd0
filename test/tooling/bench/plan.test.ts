import assert from "node:assert/strict";
import { readFlags } from "../../../bench/harness/flags.ts";
import { groupsOf, planOf, titleOf } from "../../../bench/harness/plan.ts";

describe("The benchmark's selection of workloads", () => {
  const all = { only: undefined, clients: undefined, members: undefined, isTls: false };

  it("measures the cold rows first, on the production cluster that the warm rows then use", () => {
    const first = groupsOf(planOf(all))[0]!;
    const loads = ["1 client", "10 clients", "100 clients", "1,000 connections"];
    assert.deepEqual(first.slice(0, 10).map(titleOf), [
      "get, cold, 1 client",
      "put, cold, 1 client",
      ...["get", "put"].flatMap((request) => loads.map((load) => `${request}, production, ${load}`)),
    ]);
    assert.ok(first.every((point) => point.members === 3));
  });

  it("measures the memory after 100,000 puts on a cluster that serves no other row", () => {
    const group = groupsOf(planOf(all)).find((each) => each.some(({ workload }) => workload === "footprint"));
    assert.deepEqual(group, [{ workload: "footprint", clients: 100, members: 3 }]);
  });

  it("warms up for 20 s unless --quick is set", () => {
    assert.deepEqual([readFlags([]).warmUpSeconds, readFlags(["--quick"]).warmUpSeconds], [20, 1]);
  });

  it("omits the gateway workload if --members or --tls is set", () => {
    const countOf = (changes: object): number =>
      planOf({ ...all, ...changes }).filter(({ workload }) => workload.startsWith("gateway-")).length;
    assert.deepEqual([{}, { members: 3 }, { members: 1, isTls: true }].map(countOf), [1, 0, 0]);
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
    assert.throws(() => planOf({ ...all, only: ["put", "puts"] }), /accepts .*kubernetes, .*; got puts/);
  });
});
