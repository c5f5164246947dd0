import assert from "node:assert/strict";
import * as fc from "fast-check";
import { checkLeases, type LeaseHistory } from "../../support/checkers/lease.ts";

const options = { driftMax: 0, quietFromMs: Number.POSITIVE_INFINITY, boundMs: 2_000 };
const never = Number.POSITIVE_INFINITY;
const lease = (changed: Partial<LeaseHistory>): LeaseHistory => ({
  lease: "1",
  ttlSeconds: 10,
  grant: { callMs: 0, returnMs: 5 },
  renewals: [],
  revokes: [],
  observations: [],
  ...changed,
});
const renewed = (callMs: number, returnMs: number) => ({ callMs, returnMs, outcome: "renewed" as const });
const gone = (atMs: number) => ({ kind: "gone" as const, atMs });
const alive = (atMs: number) => ({ kind: "alive" as const, atMs });
const violated = (history: LeaseHistory, changed: Partial<typeof options> = {}): string[] =>
  checkLeases([history], { ...options, ...changed }).map(({ guarantee }) => guarantee.replace("lease: ", ""));

describe("The checker of recorded lease histories", () => {
  it("accepts a lease that lasts for its TTL and then expires", () => {
    const observations = [alive(9_000), gone(10_500)];
    assert.deepEqual(violated(lease({ observations }), { quietFromMs: 0 }), []);
  });

  it("detects a lease that expires early", () => {
    assert.deepEqual(violated(lease({ observations: [gone(9_000)] })), ["never early"]);
  });

  it("counts the TTL from the last acknowledged renewal", () => {
    const renewals = [renewed(8_000, 8_010)];
    assert.deepEqual(violated(lease({ renewals, observations: [gone(17_000)] })), ["never early"]);
    assert.deepEqual(violated(lease({ renewals, observations: [gone(18_000)] })), []);
  });

  it("does not require a lease to last longer after a renewal with an unknown outcome", () => {
    const renewals = [{ callMs: 8_000, returnMs: never, outcome: "unknown" as const }];
    assert.deepEqual(violated(lease({ renewals, observations: [gone(10_001)] })), []);
  });

  it("treats a renewal that finds no lease as evidence that the lease is gone", () => {
    const renewals = [{ callMs: 4_000, returnMs: 4_001, outcome: "gone" as const }];
    assert.deepEqual(violated(lease({ renewals })), ["never early"]);
  });

  it("accepts a slightly early expiry only if the allowed clock drift explains it", () => {
    const history = lease({ observations: [gone(9_700)] });
    assert.deepEqual(violated(history, { driftMax: 0.05 }), []);
    assert.deepEqual(violated(history, { driftMax: 0.01 }), ["never early"]);
  });

  it("allows a lease to end before its TTL if a revoke request was sent, even if that request got no response", () => {
    const observations = [gone(3_000)];
    assert.deepEqual(violated(lease({ revokes: [{ callMs: 2_000, returnMs: 2_001 }], observations })), []);
    assert.deepEqual(violated(lease({ revokes: [{ callMs: 2_000, returnMs: never }], observations })), []);
    assert.deepEqual(violated(lease({ revokes: [{ callMs: 3_500, returnMs: 3_501 }], observations })), [
      "never early",
    ]);
  });

  it("detects a lease that outlives its revocation", () => {
    const revokes = [{ callMs: 2_000, returnMs: 2_001 }];
    assert.deepEqual(violated(lease({ revokes, observations: [alive(2_500)] })), ["stays revoked"]);
  });

  it("detects a lease that reappears after it was gone", () => {
    assert.deepEqual(violated(lease({ observations: [gone(11_000), alive(12_000)] })), ["stays expired"]);
    const renewals = [renewed(12_000, 12_001)];
    assert.deepEqual(violated(lease({ observations: [gone(11_000)], renewals })), [
      "never early",
      "stays expired",
    ]);
  });

  it("detects a lease that does not expire in a fault-free period", () => {
    const observations = [alive(20_000)];
    assert.deepEqual(violated(lease({ observations })), []);
    assert.deepEqual(violated(lease({ observations }), { quietFromMs: 1_000 }), ["eventually expires"]);
    assert.deepEqual(violated(lease({ observations }), { quietFromMs: 9_000 }), []);
  });

  it("accepts a lease only if it expires no earlier than its TTL and at most about two seconds later", async () => {
    const times = fc.record({
      renewAt: fc.array(fc.integer({ min: 1, max: 9_000 }), { maxLength: 5 }),
      endAfter: fc.integer({ min: -9_000, max: 5_000 }),
    });
    await fc.assert(
      fc.property(times, ({ renewAt, endAfter }) => {
        const renewals = renewAt.map((atMs) => renewed(atMs, atMs));
        const endMs = Math.max(0, ...renewAt) + 10_000 + endAfter;
        const history = lease({
          grant: { callMs: 0, returnMs: 0 },
          renewals,
          observations: [alive(endMs - 1), gone(endMs)],
        });
        const expected = endAfter < 0 ? ["never early"] : endAfter > 2_001 ? ["eventually expires"] : [];
        const found = violated(history, { quietFromMs: 0 });
        assert.deepEqual(
          found.filter((guarantee) => guarantee !== "stays expired"),
          expected,
        );
      }),
    );
  });
});
