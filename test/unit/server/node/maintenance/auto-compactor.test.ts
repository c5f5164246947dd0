import assert from "node:assert/strict";
import { RequestError } from "../../../../../src/lib/errors.ts";
import { silentLogger } from "../../../../../src/lib/logger.ts";
import type { NodeSettings } from "../../../../../src/server/node/index.ts";
import { AutoCompactor } from "../../../../../src/server/node/maintenance/auto-compactor.ts";
import { SimClock } from "../../../../simulation/environment/clock.ts";
import { partialNode } from "../../../../support/partial-node.ts";

const minuteMs = 60_000;

function setUp(autoCompaction: NodeSettings["autoCompaction"]) {
  const clock = new SimClock();
  const compacted: number[] = [];
  const fixture = {
    memberId: 1n,
    leaderId: 1n,
    quotaUsedRatio: 0.49,
    kv: { currentRevision: 1, compactRevision: 0 },
    error: undefined as Error | undefined,
  };
  const propose = async ({ request }: { request: { revision: number } }) => {
    if (fixture.error !== undefined) throw fixture.error;
    fixture.kv.compactRevision = request.revision;
    compacted.push(fixture.kv.compactRevision);
  };
  const parts = { clock, settings: { autoCompaction }, proposer: { propose: propose as never } };
  const compactor = new AutoCompactor(partialNode(Object.assign(fixture, parts)), silentLogger);
  compactor.start();
  /** Advances the clock, with one write per minute. */
  const pass = async (minutes: number) => {
    for (let i = 0; i < minutes; i++) {
      fixture.kv.currentRevision++;
      clock.advance(minuteMs);
      await Promise.resolve();
    }
  };
  return { fixture, compacted, pass, compactor };
}

describe("AutoCompactor", () => {
  it("in periodic mode, keeps one retention period of history and compacts five times per period", async () => {
    const { fixture, compacted, pass } = setUp({ kind: "periodic", retentionMs: 10 * minuteMs });
    await pass(9);
    assert.deepEqual(compacted, []);
    await pass(1);
    // Revision 1 was current at the start, ten minutes and ten writes ago.
    assert.deepEqual([compacted, fixture.kv.currentRevision], [[1], 11]);
    await pass(10);
    assert.deepEqual(compacted, [1, 3, 5, 7, 9, 11]);
  });

  it("compacts five times per hour if the retention is longer than an hour", async () => {
    const { compacted, pass } = setUp({ kind: "periodic", retentionMs: 179 * minuteMs });
    await pass(179);
    assert.deepEqual(compacted, []);
    await pass(61);
    assert.deepEqual(compacted, [1, 13, 25, 37, 49, 61]);
  });

  it("does not compact the same revision again while there are no writes", async () => {
    const { fixture, compacted, pass } = setUp({ kind: "periodic", retentionMs: 10 * minuteMs });
    await pass(5);
    for (let i = 0; i < 60; i++) {
      fixture.kv.currentRevision--;
      await pass(1);
    }
    assert.deepEqual(compacted, [1, 3, 5, 6]);
  });

  it("in revision mode, keeps the newest retentionRevisions revisions", async () => {
    const { compacted, pass } = setUp({ kind: "revision", retentionRevisions: 3 });
    await pass(5);
    assert.deepEqual(compacted, [3]);
    await pass(5);
    assert.deepEqual(compacted, [3, 8]);
  });

  it("in revision mode, keeps a burst of writes for five minutes while less than half of the quota is used", async () => {
    const { fixture, compacted, pass } = setUp({ kind: "revision", retentionRevisions: 1_000 });
    fixture.kv.currentRevision = 1_000_000;
    await pass(4);
    assert.deepEqual(compacted, []);
    await pass(1);
    assert.deepEqual(compacted, [999_005]);
  });

  for (const [retentionRevisions, beyondMax] of [
    [1_000, 10_000],
    [100_000, 20_000],
  ] as const) {
    it(`compacts ahead of schedule once half of the quota is used and the history has ${beyondMax} more revisions than the ${retentionRevisions} to retain`, async () => {
      const { fixture, compacted, pass } = setUp({ kind: "revision", retentionRevisions });
      fixture.quotaUsedRatio = 0.5;
      fixture.kv.currentRevision = retentionRevisions + beyondMax - 2;
      await pass(1);
      assert.deepEqual(compacted, []);
      await pass(1);
      assert.deepEqual(compacted, [beyondMax]);
      fixture.kv.currentRevision += beyondMax - 2;
      await pass(1);
      assert.equal(compacted.length, 1);
      await pass(1);
      assert.deepEqual(compacted, [beyondMax, 2 * beyondMax]);
    });
  }

  it("does not compact on a follower or after stop()", async () => {
    const { fixture, compacted, pass, compactor } = setUp({ kind: "revision", retentionRevisions: 3 });
    fixture.leaderId = 2n;
    await pass(10);
    assert.deepEqual(compacted, []);
    fixture.leaderId = 1n;
    compactor.stop();
    await pass(10);
    assert.deepEqual(compacted, []);
  });

  it("continues after a failed compaction and after an already-compacted error", async () => {
    const { fixture, compacted, pass } = setUp({ kind: "revision", retentionRevisions: 1 });
    fixture.error = new RequestError("timeout");
    await pass(5);
    fixture.error = new RequestError("compacted");
    await pass(5);
    fixture.error = undefined;
    await pass(5);
    assert.deepEqual(compacted, [15]);
  });
});
