import assert from "node:assert/strict";
import { fromUtf8 } from "../../../../src/lib/bytes.ts";
import { UsageError } from "../../../../src/lib/errors.ts";
import type { NodeOptions } from "../../../../src/server/node/index.ts";
import { assertReceivable, snapshotSizeCheck } from "../../../../src/server/node/store-capacity.ts";
import { decodeStateChunk } from "../../../../src/server/state/index.ts";
import { MemoryEngine } from "../../../../src/server/storage/index.ts";
import { SimDiskDatabase } from "../../../simulation/environment/disk-database.ts";
import { NodeFixture } from "./node-fixture.ts";

const memory = {
  storeBytes: 100_000,
  loadableBytes: 300_000,
  catchUpLogBytes: 1_000_000,
  proposalBytes: 1_000_000,
  adviceFor: (storeBytes: number) => `Add memory for ${storeBytes}.`,
} satisfies NodeOptions["memory"];

async function started(changed: Partial<NodeOptions>, database?: SimDiskDatabase): Promise<NodeFixture> {
  const world = new NodeFixture(undefined, database);
  await world.start(changed);
  return world;
}

const putKeys = (world: NodeFixture, count: number, value: string, lease = 0n) =>
  world.settle(Promise.all(Array.from({ length: count }, (_, i) => world.put(`key/${i}`, value, lease))));

function deleteAll(world: NodeFixture) {
  const request = { key: fromUtf8("key/"), rangeEnd: fromUtf8("key0"), prevKv: false };
  return world.settle(world.node.propose({ kind: "deleteRange", request }));
}

async function compact(world: NodeFixture): Promise<void> {
  const request = { revision: world.node.kv.currentRevision, physical: false };
  await world.settle(world.node.propose({ kind: "compaction", request }));
  await world.settle(world.node.compactionFinished());
}

describe("A member with limited memory", () => {
  it("waits for compactions while it replays a log that writes more than its memory holds", async () => {
    const world = await started({ snapshotEntriesMin: 1_000_000 });
    for (let round = 0; round < 12; round++) {
      await putKeys(world, 10, "x".repeat(100_000));
      await compact(world);
    }
    let peakBytes = 0;
    const storeBytes = 1_100_000;
    // The member is not reachable until it has started, so the peak is observed in its engine.
    const observed = { ...memory, storeBytes, loadableBytes: 3 * storeBytes };
    const { stats } = MemoryEngine.prototype;
    MemoryEngine.prototype.stats = function () {
      const result = stats.call(this);
      peakBytes = Math.max(peakBytes, result.sizeBytes);
      return result;
    };
    await world.restart({ memory: observed }).finally(() => {
      MemoryEngine.prototype.stats = stats;
    });
    assert.ok(peakBytes > storeBytes && peakBytes < 4 * storeBytes, `${peakBytes} bytes at the peak`);
  });

  it("stops with advice if the live keys in its log do not fit", async () => {
    const failures: Error[] = [];
    const world = await started({ memory, onFatal: (error) => failures.push(error) });
    await putKeys(world, 4, "x".repeat(100_000));
    await assert.rejects(world.settle(world.put("more")), /stopped/);
    assert.ok(failures[0] instanceof UsageError);
    assert.match(failures[0].hint, /^Add memory for 40\d{4}/);
  });

  it("rejects a snapshot that does not fit, without counting its tombstones", async () => {
    const world = await started({});
    const check = (): void => {
      const onChunk = snapshotSizeCheck((sizeBytes) => assertReceivable(sizeBytes, memory));
      const { chunks, close } = world.member.state.openSnapshot();
      const decoded = [...(chunks as Iterable<Buffer>)].map((chunk) => decodeStateChunk(chunk));
      close();
      for (const chunk of decoded) onChunk(chunk);
    };
    await putKeys(world, 500, "");
    await deleteAll(world);
    check();
    await putKeys(world, 100, "");
    assert.throws(check, /snapshot is at least \d+ bytes, and this member has memory for 100000. Add memory/);
  });

  it("reports growth, so that the alarm can be raised for writes that it did not admit", async () => {
    const world = await started({});
    let reports = 0;
    world.node.onGrown = () => reports++;
    await world.settle(world.put("key"));
    await compact(world);
    assert.equal(reports, 1);
  });

  it("admits a write after deleting and compacting, even if the tombstones alone exceed the quota", async () => {
    const world = await started({ quotaBytes: 10_000 });
    await putKeys(world, 50, "");
    await deleteAll(world);
    assert.equal(world.node.fitsQuota(300), false);
    await compact(world);
    assert.ok(world.node.usedBytes > 10_000);
    assert.equal(world.node.fitsQuota(300), true);
  });

  it("counts keys with a lease against its memory if its records are on disk", async () => {
    const world = await started(
      { memory: { ...memory, storeBytes: 10_000 } },
      new SimDiskDatabase({ seed: 1 }),
    );
    const { id } = await world.settle(world.node.leaseGrant(0n, 600));
    await putKeys(world, 100, "x");
    assert.equal(world.node.fitsQuota(300), true);
    await putKeys(world, 100, "x", id);
    assert.equal(world.node.fitsQuota(300), false);
    await deleteAll(world);
    assert.equal(world.node.fitsQuota(300), true);
    await putKeys(world, 100, "x", id);
    await world.settle(world.node.propose({ kind: "leaseRevoke", request: { id } }));
    assert.equal(world.node.fitsQuota(300), true);
  });
});
