import assert from "node:assert/strict";
import { fromUtf8 } from "../../../../src/lib/bytes.ts";
import { UsageError } from "../../../../src/lib/errors.ts";
import { limits } from "../../../../src/lib/limits.ts";
import { defaultConfig } from "../../../../src/server/config/index.ts";
import type { NodeSettings } from "../../../../src/server/node/index.ts";
import { assertReceivable, snapshotSizeCheck } from "../../../../src/server/node/store-capacity.ts";
import { decodeStateChunk } from "../../../../src/server/state/index.ts";
import { MemoryEngine } from "../../../../src/server/storage/index.ts";
import { SimDiskDatabase } from "../../../simulation/environment/disk-database.ts";
import { stub } from "../../../support/test-node.ts";
import { NodeFixture } from "./node-fixture.ts";

const memory = {
  ...defaultConfig().memory,
  storeBytes: 100_000,
  loadableBytes: 300_000,
  catchUpLogBytes: 1_000_000,
  proposalBytes: 1_000_000,
  adviceFor: (storeBytes: number | undefined) => `Add memory for ${storeBytes ?? "all data"}.`,
};

async function started(settings: Partial<NodeSettings>, database?: SimDiskDatabase): Promise<NodeFixture> {
  const fixture = new NodeFixture(undefined, database);
  await fixture.start({ settings });
  return fixture;
}

const putKeys = (fixture: NodeFixture, count: number, value: string, lease = 0n) =>
  fixture.settle(Promise.all(Array.from({ length: count }, (_, i) => fixture.put(`key/${i}`, value, lease))));

function deleteAll(fixture: NodeFixture) {
  const request = { key: fromUtf8("key/"), rangeEnd: fromUtf8("key0"), prevKv: false };
  return fixture.settle(fixture.node.proposer.propose({ kind: "deleteRange", request }));
}

async function compact(fixture: NodeFixture): Promise<void> {
  const request = { revision: fixture.node.kv.currentRevision, physical: false };
  await fixture.settle(fixture.node.proposer.propose({ kind: "compaction", request }));
  await fixture.settle(fixture.node.kv.compactionFinished());
}

/** Returns the largest size of the store while a member replays twelve rounds of overwrites and compactions. */
async function replayPeakBytes(settings: Partial<NodeSettings>): Promise<number> {
  const fixture = await started({ snapshotCount: 1_000_000 });
  for (let round = 0; round < 12; round++) {
    await putKeys(fixture, 10, "x".repeat(100_000));
    await compact(fixture);
  }
  let peakBytes = 0;
  // The member is not reachable until it has started, so the peak is observed in its engine.
  const { stats } = MemoryEngine.prototype;
  MemoryEngine.prototype.stats = function () {
    const result = stats.call(this);
    peakBytes = Math.max(peakBytes, result.sizeBytes);
    return result;
  };
  await fixture.restart({ settings }).finally(() => {
    MemoryEngine.prototype.stats = stats;
  });
  return peakBytes;
}

describe("A member with limited memory", () => {
  it("keeps its memory use bounded while replaying a log whose total writes would not fit in memory", async () => {
    const storeBytes = 1_100_000;
    const peakBytes = await replayPeakBytes({
      memory: { ...memory, storeBytes, loadableBytes: 3 * storeBytes },
    });
    assert.ok(peakBytes > storeBytes && peakBytes < 4 * storeBytes, `${peakBytes} bytes at the peak`);
  });

  it("waits for compactions at the quota while replaying a log, even if it has memory to spare", async () => {
    const quotaBytes = 1_100_000;
    const peakBytes = await replayPeakBytes({ quotaBytes });
    assert.ok(peakBytes > quotaBytes && peakBytes < 3 * quotaBytes, `${peakBytes} bytes at the peak`);
  });

  it("rejects a write while the pending proposals fill their share of the memory, and accepts it afterwards", async () => {
    const fixture = await started({ memory: { ...memory, proposalBytes: 25_000 } });
    const value = "x".repeat(10_000);
    const accepted = [fixture.put("a", value), fixture.put("b", value)];
    await assert.rejects(fixture.settle(fixture.put("c", value)), /too many requests/);
    await fixture.settle(Promise.all(accepted));
    await fixture.settle(fixture.put("c", value));
  });

  it("stops with a hint to add memory if its live keys do not fit", async () => {
    const fixture = await started({ memory });
    const { failures } = fixture.member;
    await putKeys(fixture, 4, "x".repeat(100_000));
    await assert.rejects(fixture.settle(fixture.put("more")), /stopped/);
    assert.ok(failures[0] instanceof UsageError);
    assert.match(failures[0].hint, /^Add memory for all data/);
  });

  it("rejects a received snapshot if its data, excluding deleted keys, does not fit in memory", async () => {
    const fixture = await started({});
    const check = (): void => {
      const onChunk = snapshotSizeCheck((sizeBytes) => assertReceivable(sizeBytes, memory));
      const { chunks, close } = fixture.member.state.openSnapshot();
      const decoded = [...(chunks as Iterable<Buffer>)].map((chunk) => decodeStateChunk(chunk));
      close();
      for (const chunk of decoded) onChunk(chunk);
    };
    await putKeys(fixture, 500, "");
    await deleteAll(fixture);
    check();
    await putKeys(fixture, 100, "x".repeat(3_000));
    assert.throws(
      check,
      /snapshot is at least \d+ bytes, but this member has memory for only 100000 bytes of data. Add memory for all data/,
    );
  });

  it("notifies the quota monitor when its store grows", async () => {
    const fixture = await started({});
    let reports = 0;
    Object.assign(fixture.node, { quotaMonitor: { onGrown: () => reports++ } });
    await fixture.settle(fixture.put("key"));
    await compact(fixture);
    assert.equal(reports, 1);
  });

  it("has room for a write after its keys are deleted and compacted, even if the deletion markers alone exceed the storage quota", async () => {
    const fixture = await started({ quotaBytes: 10_000 });
    await putKeys(fixture, 50, "");
    await deleteAll(fixture);
    assert.equal(fixture.node.fitsQuota(300), false);
    await compact(fixture);
    assert.ok(fixture.node.usedBytes > 10_000);
    assert.equal(fixture.node.fitsQuota(300), true);
  });

  it("is full once its leases reach limits.leaseBytesMax, however much memory it has", async () => {
    const { node } = await started({ memory: { ...memory, storeBytes: 100 * limits.leaseBytesMax } });
    stub(node.state, { leaseBytes: limits.leaseBytesMax - 1 });
    assert.equal(node.fitsQuota(300), true);
    stub(node.state, { leaseBytes: limits.leaseBytesMax });
    assert.equal(node.fitsQuota(300), false);
  });

  it("counts keys that have a lease against its memory limit, even with the disk engine", async () => {
    const fixture = await started(
      { memory: { ...memory, storeBytes: 10_000 } },
      new SimDiskDatabase({ seed: 1 }),
    );
    const { id } = await fixture.settle(fixture.node.leases.grant(0n, 600));
    await putKeys(fixture, 100, "x");
    assert.equal(fixture.node.fitsQuota(300), true);
    await putKeys(fixture, 100, "x", id);
    assert.equal(fixture.node.fitsQuota(300), false);
    await deleteAll(fixture);
    assert.equal(fixture.node.fitsQuota(300), true);
    await putKeys(fixture, 100, "x", id);
    await fixture.settle(fixture.node.proposer.propose({ kind: "leaseRevoke", request: { id } }));
    assert.equal(fixture.node.fitsQuota(300), true);
  });
});
