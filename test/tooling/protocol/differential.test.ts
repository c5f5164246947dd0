import assert from "node:assert/strict";
import type { TransportFactory } from "../../../src/server/api/index.ts";
import { compareTransports, planOf } from "../../protocol/differential/comparison.ts";
import { findKnownDifference, type KnownDifference } from "../../protocol/differential/known-differences.ts";
import { injectedBugs } from "../../protocol/injected-bugs.ts";
import { transportNamed } from "../../protocol/transports.ts";

const SEED = 1;
const grpcJs = transportNamed("grpc-js");

describe("The differential test of two gRPC server implementations", () => {
  const compare = (underTest: TransportFactory, calls: number) =>
    compareTransports(grpcJs, underTest, { seed: SEED, calls, unequalKept: 1, unequalMax: 1 });

  it("finds no difference when grpc-js is compared with itself", async function () {
    this.timeout(60_000);
    const report = await compare(grpcJs, 250);
    assert.deepEqual(report.unequal, [], `seed ${SEED}`);
    assert.equal(report.calls, 250);
    assert.ok(report.names.size > 30, "the run must cover many kinds of call");
  });

  for (const [name, injectBug] of Object.entries(injectedBugs)) {
    it(`reports a difference if one server has this injected bug: ${name}`, async function () {
      this.timeout(60_000);
      const report = await compare(injectBug(grpcJs), 400);
      assert.ok(report.unequalCount > 0, `seed ${SEED}`);
    });
  }

  it("generates the same random call for the same seed and call number", () => {
    assert.deepEqual(planOf(7, 123), planOf(7, 123));
    assert.notDeepEqual(planOf(7, 123), planOf(8, 123));
  });

  it("ignores a difference between the servers only if it matches every part of an entry in the list of known differences", () => {
    const entry: KnownDifference = {
      reason: "a text",
      plan: /^te$/,
      field: "caller.grpcMessage",
      left: /^"a"$/,
      right: /^"b"$/,
    };
    const plan = { ...planOf(SEED, 0), name: "te" };
    const difference = { field: "caller.grpcMessage", left: '"a"', right: '"b"' };
    assert.equal(findKnownDifference(plan, difference, [entry]), entry);
    assert.equal(findKnownDifference({ ...plan, name: "method" }, difference, [entry]), undefined);
    assert.equal(findKnownDifference(plan, { ...difference, field: "caller.status" }, [entry]), undefined);
    assert.equal(findKnownDifference(plan, { ...difference, left: '"c"' }, [entry]), undefined);
    assert.equal(findKnownDifference(plan, { ...difference, right: '"c"' }, [entry]), undefined);
  });
});
