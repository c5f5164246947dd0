import assert from "node:assert/strict";
import { setImmediate as nextIteration } from "node:timers/promises";
import { alarmType } from "../../../../../src/codec/index.ts";
import { EMPTY, fromUtf8 } from "../../../../../src/lib/bytes.ts";
import type { RequestError } from "../../../../../src/lib/errors.ts";
import { limits } from "../../../../../src/lib/limits.ts";
import { silentLogger } from "../../../../../src/lib/logger.ts";
import { type CallContext, Operations } from "../../../../../src/server/api/index.ts";
import { defaultConfig, type MemoryBudget } from "../../../../../src/server/config/index.ts";
import { QuotaMonitor } from "../../../../../src/server/node/index.ts";
import { SimFs } from "../../../../simulation/environment/disk.ts";
import { SimDiskDatabase } from "../../../../simulation/environment/disk-database.ts";
import { stub } from "../../../../support/test-node.ts";
import { FakeContext, tableOptions } from "../../api/fake-call.ts";
import { rangeRequest, txnRequest } from "../../api/requests.ts";
import { NodeFixture, putRequest } from "../node-fixture.ts";

const QUOTA_BYTES = 100_000;
/** With its key and the overhead of a record, a put of this value takes a little more than 1 % of the quota. */
const VALUE = "v".repeat(750);

type Outcome = { state: "waiting" | "applied" | RequestError["code"] };

function track(result: unknown): Outcome {
  const outcome: Outcome = { state: "waiting" };
  Promise.resolve(result).then(
    () => (outcome.state = "applied"),
    (error: RequestError) => (outcome.state = error.code),
  );
  return outcome;
}

/** Starts a member whose store holds `records` versions of one key, and whose compaction waits for a snapshot. */
async function setUp(engine: string, records: number, memory: Partial<MemoryBudget> = {}) {
  const database = engine === "rocksdb" ? new SimDiskDatabase({ seed: 1 }) : undefined;
  const fixture = new NodeFixture(new SimFs({ seed: 1 }), database);
  await fixture.start({
    settings: { quotaBytes: QUOTA_BYTES, memory: { ...defaultConfig().memory, ...memory } },
  });
  const { node } = fixture;
  new QuotaMonitor(node, silentLogger, { wasSet: false, set() {} }).start();
  const operations = new Operations(node, tableOptions);
  /** Writes as a client of another member does, without a check of this member's quota. */
  const replicate = async (count: number): Promise<void> => {
    for (let i = 0; i < count; i++) await fixture.settle(fixture.put("old", VALUE));
  };
  await replicate(records);
  const snapshot = node.kv.openSnapshot();
  const request = { revision: node.kv.currentRevision, physical: false };
  await fixture.settle(node.proposer.propose({ kind: "compaction", request }));
  return {
    fixture,
    node,
    operations,
    replicate,
    endSnapshot: snapshot.close,
    put: (value = VALUE, call: CallContext = new FakeContext()) =>
      track(operations.put(putRequest("new", value), call)),
    hasAlarm: () => node.state.alarms.isActive(alarmType.noSpace),
    async until(isOver: () => boolean, stepMs = 10): Promise<void> {
      while (!isOver()) {
        fixture.clock.advance(stepMs);
        await nextIteration();
      }
    },
  };
}

const haveEnded = (writes: readonly Outcome[]) => () => writes.every(({ state }) => state !== "waiting");
const statesOf = (writes: readonly Outcome[]): string[] => [...new Set(writes.map(({ state }) => state))];

describe("WriteThrottle", () => {
  for (const engine of ["memory", "rocksdb"]) {
    it(`applies writes that do not fit once a delayed compaction has freed space, without an alarm (${engine})`, async () => {
      const { fixture, node, operations, put, endSnapshot, hasAlarm, until } = await setUp(engine, 95);
      const puts = Array.from({ length: 30 }, () => put());
      const success = [{ case: "put", request: putRequest("txn", VALUE) } as const];
      const txn = operations.txn<unknown>(txnRequest({ success }), new FakeContext(), assert.fail, () => {});
      const writes = [...puts, track(txn)];
      await fixture.pass(3_000);
      assert.deepEqual(statesOf(writes), ["applied", "waiting"]);
      assert.ok(node.usedBytes <= QUOTA_BYTES + 1_000, `${node.usedBytes} bytes are used`);
      endSnapshot();
      await until(haveEnded(writes));
      assert.deepEqual(statesOf(writes), ["applied"]);
      assert.equal(hasAlarm(), false);
    });

    it(`raises no alarm if other members' writes exceed the quota while the compaction is delayed (${engine})`, async () => {
      const { replicate, hasAlarm, node } = await setUp(engine, 95);
      await replicate(10);
      assert.ok(node.usedBytes > QUOTA_BYTES);
      assert.equal(hasAlarm(), false);
    });

    it(`raises NOSPACE during a delayed compaction if other members' writes exceed the quota by a quarter (${engine})`, async () => {
      const memory = engine === "memory" ? { storeBytes: QUOTA_BYTES } : {};
      const { fixture, replicate, hasAlarm } = await setUp(engine, 95, memory);
      await replicate(30).catch((error: RequestError) => assert.equal(error.code, "noSpace"));
      await fixture.pass(100);
      assert.equal(hasAlarm(), true);
    });
  }

  it("does not delay a write while the store is far from its quota", async () => {
    const { node } = await setUp("memory", 80);
    assert.equal(node.writeThrottle.mustWait(1_000), false);
  });

  it("hurries a delayed compaction far from the quota once writes have outrun it, until it has finished", async () => {
    const fixture = new NodeFixture(new SimFs({ seed: 1 }));
    await fixture.start();
    const { kv, proposer, writeThrottle } = fixture.node;
    const write = async (megabytes: number) => {
      for (let i = 0; i < megabytes; i++) await fixture.settle(fixture.put("key", `${i}`.padEnd(1_000_000)));
    };
    await write(40);
    const snapshot = kv.openSnapshot();
    const request = { revision: kv.currentRevision, physical: false };
    await fixture.settle(proposer.propose({ kind: "compaction", request }));
    await write(5);
    assert.equal(writeThrottle.isCompactionUrgent, false);
    await write(35);
    assert.deepEqual([writeThrottle.isCompactionUrgent, writeThrottle.isSpaceAwaited], [true, false]);
    snapshot.close();
    await fixture.settle(kv.compactionFinished());
    assert.equal(writeThrottle.isCompactionUrgent, false);
  });

  it("releases the free space to the writers gradually", async () => {
    const { fixture, put } = await setUp("memory", 90);
    const writes = Array.from({ length: 8 }, () => put());
    const applied = (): number => writes.filter(({ state }) => state === "applied").length;
    await fixture.pass(100);
    const appliedFirst = applied();
    await fixture.pass(1_500);
    assert.ok(0 < appliedFirst && appliedFirst < applied() && applied() < 8, `${appliedFirst}, ${applied()}`);
  });

  it("lets a write wait that is larger than a tenth of the quota", async () => {
    const { fixture, put, endSnapshot, until } = await setUp("memory", 70);
    const write = put("v".repeat(40_000));
    await fixture.pass(100);
    endSnapshot();
    await until(haveEnded([write]));
    assert.equal(write.state, "applied");
  });

  it("serves deletes, reads and lease renewals while writes are waiting", async () => {
    const { fixture, node, operations, put } = await setUp("memory", 95);
    await fixture.settle(node.leases.grant(7n, 60));
    const write = put("v".repeat(10_000));
    const call = new FakeContext();
    const deletion = { key: fromUtf8("old"), rangeEnd: EMPTY, prevKv: false };
    const others = [
      track(operations.deleteRange(deletion, call)),
      track(operations.range(rangeRequest("old"), call, () => {})),
      track(operations.leaseRenew(7n, call)),
    ];
    await fixture.pass(500);
    assert.deepEqual([write.state, ...statesOf(others)], ["waiting", "applied"]);
  });

  it("rejects a waiting write before its deadline, and never applies a rejected or cancelled write", async () => {
    const { fixture, put, endSnapshot, hasAlarm } = await setUp("memory", 95);
    const [timed, cancelled] = [new FakeContext(), new FakeContext()];
    stub<CallContext>(timed, { timeoutMs: 1_000 });
    const writes = [put("v".repeat(10_000), timed), put("v".repeat(10_000), cancelled)];
    await fixture.pass(50);
    cancelled.cancel();
    await fixture.pass(900);
    assert.deepEqual(statesOf(writes), ["tooManyRequests"]);
    endSnapshot();
    await fixture.pass(200);
    assert.equal(fixture.value("new"), undefined);
    assert.equal(hasAlarm(), false);
  });

  it("rejects a write if the waiting ones use up the memory for proposals", async () => {
    const { fixture, put } = await setUp("memory", 95, { proposalBytes: 25_000 });
    const writes = Array.from({ length: 3 }, () => put("v".repeat(10_000)));
    await fixture.pass(50);
    assert.deepEqual(
      writes.map(({ state }) => state),
      ["waiting", "waiting", "tooManyRequests"],
    );
  });

  it("raises NOSPACE without waiting if no compaction could free enough space for the write", async () => {
    const { fixture, put, hasAlarm } = await setUp("memory", 95);
    const write = put("v".repeat(99_500));
    await fixture.pass(200);
    assert.deepEqual([write.state, hasAlarm()], ["noSpace", true]);
  });

  it("raises NOSPACE if the compaction has finished and freed too little", async () => {
    const { replicate, put, endSnapshot, hasAlarm, until } = await setUp("memory", 2);
    await replicate(93);
    const write = put("v".repeat(10_000));
    endSnapshot();
    await until(haveEnded([write]));
    assert.deepEqual([write.state, hasAlarm()], ["noSpace", true]);
  });

  it("bounds the wait of a write without a deadline, and raises NOSPACE if the compaction stays blocked", async () => {
    const { fixture, put, hasAlarm, until } = await setUp("memory", 95);
    const first = put("v".repeat(10_000));
    await until(haveEnded([first]), 1_000);
    assert.deepEqual([first.state, hasAlarm()], ["tooManyRequests", false]);
    fixture.clock.advance(limits.compactionBacklogMsMax);
    const last = put("v".repeat(10_000));
    await until(haveEnded([last]));
    assert.deepEqual([last.state, hasAlarm()], ["noSpace", true]);
  });

  it("rejects the waiting writes when the member stops", async () => {
    const { fixture, put, until } = await setUp("memory", 95);
    const write = put("v".repeat(10_000));
    await fixture.pass(50);
    await fixture.settle(fixture.node.stop());
    await until(haveEnded([write]));
    assert.equal(write.state, "stopped");
  });
});
