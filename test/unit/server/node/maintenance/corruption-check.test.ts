import assert from "node:assert/strict";
import { alarmType } from "../../../../../src/codec/index.ts";
import { RequestError } from "../../../../../src/lib/errors.ts";
import { silentLogger } from "../../../../../src/lib/logger.ts";
import { CorruptionCheck } from "../../../../../src/server/node/maintenance/corruption-check.ts";
import { SimClock } from "../../../../simulation/environment/clock.ts";
import { partialNode } from "../../../../support/partial-node.ts";

interface HashResponse {
  readonly hash: number;
  readonly compactRevision: number;
}

/**
 * Creates the check on member 1, the leader. `others` holds each peer's response, or undefined for a peer
 * that times out.
 */
function setUp(
  others: Record<string, HashResponse | undefined>,
  periodic = { contentMs: 0, compactionMs: 0 },
) {
  const clock = new SimClock();
  const raised: bigint[] = [];
  const requested: number[] = [];
  const fixture = {
    clock,
    settings: { corruptionChecks: periodic },
    leaderId: 1n,
    kv: {
      currentRevision: 50,
      compactRevision: 20,
      hashKv: async (hashRevision: number) => {
        requested.push(hashRevision);
        return { hash: 7, compactRevision: 20, hashRevision };
      },
    },
    state: {
      membership: { list: () => [1n, ...Object.keys(others).map(BigInt)].map((id) => ({ id })) },
      alarms: { list: () => raised.map((memberId) => ({ memberId, alarm: alarmType.corrupt })) },
    },
    reads: { waitForReadIndex: async () => {} },
    peerRpc: {
      hashOf: async (member: bigint, hashRevision: number) => {
        const response = others[String(member)];
        if (response === undefined) throw new RequestError("timeout");
        return { ...response, hashRevision };
      },
    },
    proposer: {
      propose: async ({ request }: { request: { memberId: bigint } }) => {
        raised.push(request.memberId);
      },
    },
  };
  const check = new CorruptionCheck(partialNode(fixture as never), silentLogger);
  const pass = async (ms: number): Promise<void> => {
    clock.advance(ms);
    for (let i = 0; i < 50; i++) await Promise.resolve();
  };
  return { fixture, raised, requested, check, pass };
}

const same = { hash: 7, compactRevision: 20 };
const other = { hash: 8, compactRevision: 20 };

describe("The corruption check that compares members' data hashes", () => {
  it("raises one CORRUPT alarm for a member whose hash differs from the majority's", async () => {
    const { check, raised } = setUp({ 2: same, 3: other });
    await check.compareContent();
    await check.compareContent();
    assert.deepEqual(raised, [3n]);
  });

  it("raises no alarm for a member that was removed during the comparison", async () => {
    const { check, raised, fixture } = setUp({ 2: same, 3: other });
    const { hashOf } = fixture.peerRpc;
    fixture.peerRpc.hashOf = async (...requested) => {
      const response = await hashOf(...requested);
      fixture.state.membership.list = () => [{ id: 1n }, { id: 2n }];
      return response;
    };
    await check.compareContent();
    assert.deepEqual(raised, []);
  });

  it("raises the CORRUPT alarm for the leader if the other members agree on a different hash", async () => {
    const { check, raised } = setUp({ 2: other, 3: other });
    await check.compareContent();
    assert.deepEqual(raised, [1n]);
  });

  it("raises a cluster-wide alarm if the hashes differ and none has a majority", async () => {
    for (const others of [{ 2: other }, { 2: other, 3: undefined }]) {
      const { check, raised } = setUp(others);
      await check.compareContent();
      assert.deepEqual(raised, [0n]);
    }
  });

  it("raises no alarm for peers that match, do not respond, or have another compaction revision", async () => {
    const { check, raised } = setUp({ 2: same, 3: undefined, 4: { hash: 9, compactRevision: 30 } });
    await check.compareContent();
    assert.deepEqual(raised, []);
  });

  it("fails the startup check if this member differs from the majority or from its only peer", async () => {
    for (const others of [{ 2: other, 3: other }, { 2: other }]) {
      await assert.rejects(setUp(others).check.assertMatchesPeers(), /data differs from its peers'/);
    }
    await setUp({ 2: same, 3: other }).check.assertMatchesPeers();
    await setUp({ 2: undefined, 3: undefined }).check.assertMatchesPeers();
  });

  it("raises no alarm if the store is compacted up to the hashed revision while the check runs", async () => {
    const { check, raised, fixture } = setUp({ 2: same, 3: other });
    const { hashOf } = fixture.peerRpc;
    fixture.peerRpc.hashOf = async (...requested) => {
      fixture.kv.compactRevision = 50;
      return await hashOf(...requested);
    };
    await check.compareContent();
    assert.deepEqual(raised, []);
  });

  it("is retried at startup if the leader changes, but not if the member has been stopped", async () => {
    const { check, fixture, pass } = setUp({ 2: same, 3: same });
    let requested = 0;
    fixture.reads.waitForReadIndex = async () => {
      if (++requested < 3) throw new RequestError("leaderChanged");
    };
    const serves = check.assertMatchesPeers();
    for (let i = 0; i < 3; i++) await pass(100);
    await serves;
    fixture.reads.waitForReadIndex = () => Promise.reject(new RequestError("stopped"));
    await assert.rejects(check.assertMatchesPeers(), { code: "stopped" });
  });

  it("keeps asking for the hash of the latest compaction until every member has responded", async () => {
    const others: Record<string, HashResponse | undefined> = { 2: same, 3: undefined };
    const { check, requested, fixture, pass } = setUp(others, { contentMs: 0, compactionMs: 60_000 });
    check.start();
    await pass(60_000);
    others["3"] = same;
    await pass(60_000);
    await pass(60_000);
    assert.deepEqual(requested, [20, 20]);
    fixture.kv.compactRevision = 40;
    await pass(60_000);
    assert.deepEqual(requested, [20, 20, 40]);
    check.stop();
  });

  it("runs periodically, only on the leader, and runs again after an attempt has failed", async () => {
    const { check, requested, fixture, pass } = setUp({ 2: same }, { contentMs: 1_000, compactionMs: 0 });
    check.start();
    fixture.leaderId = 2n;
    await pass(1_000);
    assert.deepEqual(requested, []);
    fixture.leaderId = 1n;
    fixture.reads.waitForReadIndex = () => Promise.reject(new RequestError("timeout"));
    await pass(1_000);
    fixture.reads.waitForReadIndex = async () => {};
    await pass(1_000);
    assert.deepEqual(requested, [50]);
    check.stop();
  });
});
