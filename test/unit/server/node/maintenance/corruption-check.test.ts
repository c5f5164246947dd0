import assert from "node:assert/strict";
import { alarmType } from "../../../../../src/codec/index.ts";
import { RequestError } from "../../../../../src/lib/errors.ts";
import { silentLogger } from "../../../../../src/lib/logger.ts";
import { CorruptionCheck } from "../../../../../src/server/node/maintenance/corruption-check.ts";
import { SimClock } from "../../../../simulation/environment/clock.ts";

interface Answer {
  readonly hash: number;
  readonly compactRevision: number;
}

/** A leader, member 1, among others that answer as told; undefined: not at all. */
function setUp(others: Record<string, Answer | undefined>) {
  const clock = new SimClock();
  const raised: bigint[] = [];
  const asked: number[] = [];
  const world = {
    memberId: 1n,
    leaderId: 1n,
    kv: {
      currentRevision: 50,
      compactRevision: 20,
      hashKv: async (hashRevision: number) => {
        asked.push(hashRevision);
        return { hash: 7, compactRevision: 20, hashRevision };
      },
    },
    members: () => [1n, ...Object.keys(others).map(BigInt)].map((id) => ({ id })),
    alarms: () => raised.map((memberId) => ({ memberId, alarm: alarmType.corrupt })),
    readBarrier: async () => {},
    hashOf: async (member: bigint, hashRevision: number) => {
      const answer = others[String(member)];
      if (answer === undefined) throw new RequestError("timeout");
      return { ...answer, hashRevision };
    },
    propose: async ({ request }: { request: { memberId: bigint } }) => {
      raised.push(request.memberId);
    },
  };
  const check = new CorruptionCheck(world as never, clock, silentLogger);
  const pass = async (ms: number): Promise<void> => {
    clock.advance(ms);
    for (let i = 0; i < 50; i++) await Promise.resolve();
  };
  return { world, raised, asked, check, pass };
}

const same = { hash: 7, compactRevision: 20 };
const other = { hash: 8, compactRevision: 20 };

describe("The comparison of members", () => {
  it("raises the CORRUPT alarm of who holds something else than most, once", async () => {
    const { check, raised } = setUp({ 2: same, 3: other });
    await check.compareContent();
    await check.compareContent();
    assert.deepEqual(raised, [3n]);
  });

  it("raises none for a member that was removed while it was compared", async () => {
    const { check, raised, world } = setUp({ 2: same, 3: other });
    const { hashOf } = world;
    world.hashOf = async (...asked) => {
      const answer = await hashOf(...asked);
      world.members = () => [{ id: 1n }, { id: 2n }];
      return answer;
    };
    await check.compareContent();
    assert.deepEqual(raised, []);
  });

  it("tells of the leader itself when it is the one", async () => {
    const { check, raised } = setUp({ 2: other, 3: other });
    await check.compareContent();
    assert.deepEqual(raised, [1n]);
  });

  it("raises the alarm of the whole cluster where nobody can say who is right", async () => {
    for (const others of [{ 2: other }, { 2: other, 3: undefined }]) {
      const { check, raised } = setUp(others);
      await check.compareContent();
      assert.deepEqual(raised, [0n]);
    }
  });

  it("says nothing of members that are alike, silent, or compacted otherwise", async () => {
    const { check, raised } = setUp({ 2: same, 3: undefined, 4: { hash: 9, compactRevision: 30 } });
    await check.compareContent();
    assert.deepEqual(raised, []);
  });

  it("keeps a member from serving that holds something else than most, or than the only other one", async () => {
    for (const others of [{ 2: other, 3: other }, { 2: other }]) {
      await assert.rejects(setUp(others).check.assertMatchesPeers(), /data differs from its peers'/);
    }
    await setUp({ 2: same, 3: other }).check.assertMatchesPeers();
    await setUp({ 2: undefined, 3: undefined }).check.assertMatchesPeers();
  });

  it("raises none where a compaction at the compared revision comes first on one of them: its hash is another one", async () => {
    const { check, raised, world } = setUp({ 2: same, 3: other });
    const { hashOf } = world;
    world.hashOf = async (...asked) => {
      world.kv.compactRevision = 50;
      return await hashOf(...asked);
    };
    await check.compareContent();
    assert.deepEqual(raised, []);
  });

  it("lets a member serve whose leader is lost while it is compared", async () => {
    const { check, world, pass } = setUp({ 2: same, 3: same });
    let asked = 0;
    world.readBarrier = async () => {
      if (++asked < 3) throw new RequestError("leaderChanged");
    };
    const serves = check.assertMatchesPeers();
    for (let i = 0; i < 3; i++) await pass(100);
    await serves;
    world.readBarrier = () => Promise.reject(new RequestError("stopped"));
    await assert.rejects(check.assertMatchesPeers(), { code: "stopped" });
  });

  it("looks at each compaction until all members have been compared", async () => {
    const others: Record<string, Answer | undefined> = { 2: same, 3: undefined };
    const { check, asked, world, pass } = setUp(others);
    check.start({ contentMs: 0, compactionMs: 60_000 });
    await pass(60_000);
    others["3"] = same;
    await pass(60_000);
    await pass(60_000);
    assert.deepEqual(asked, [20, 20]);
    world.kv.compactRevision = 40;
    await pass(60_000);
    assert.deepEqual(asked, [20, 20, 40]);
    check.stop();
  });

  it("is the leader's to make, at the times it is told, and goes on after a failure", async () => {
    const { check, asked, world, pass } = setUp({ 2: same });
    check.start({ contentMs: 1_000, compactionMs: 0 });
    world.leaderId = 2n;
    await pass(1_000);
    assert.deepEqual(asked, []);
    world.leaderId = 1n;
    world.readBarrier = () => Promise.reject(new RequestError("timeout"));
    await pass(1_000);
    world.readBarrier = async () => {};
    await pass(1_000);
    assert.deepEqual(asked, [50]);
    check.stop();
  });
});
