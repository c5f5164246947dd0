import assert from "node:assert/strict";
import { LeaderTransfer } from "../../../../../src/server/node/leader/leader-transfer.ts";
import { confChangeType, type RawNode } from "../../../../../src/server/raft/index.ts";
import { encodePeerUrls } from "../../../../../src/server/state/index.ts";
import { SimClock } from "../../../../simulation/environment/clock.ts";
import { createState } from "../../../../simulation/members/state-member.ts";
import { partialNode } from "../../../../support/partial-node.ts";

function setUp() {
  const clock = new SimClock();
  const { membership } = createState();
  for (const nodeId of [1n, 2n, 3n]) {
    const context = encodePeerUrls([`http://m${nodeId}:1`]);
    membership.applyConfChange({ type: confChangeType.addNode, nodeId, context });
  }
  membership.applyConfChange({
    type: confChangeType.addLearnerNode,
    nodeId: 4n,
    context: encodePeerUrls(["http://m4:1"]),
  });
  const requested: bigint[] = [];
  const raw = {
    leader: 1n,
    get isLeader() {
      return this.leader === 1n;
    },
    leadTransferee: 0n,
    transferLeader(target: bigint) {
      requested.push(target);
      this.leadTransferee = target;
    },
    status: () => ({
      leadTransferee: raw.leadTransferee,
      peers: [
        { id: 1n, match: 9, isLearner: false },
        { id: 2n, match: 7, isLearner: false },
        { id: 3n, match: 8, isLearner: false },
        { id: 4n, match: 9, isLearner: true },
      ],
    }),
  };
  const connected = new Set([2n, 3n, 4n]);
  const transfer = new LeaderTransfer(
    partialNode({
      raft: raw as unknown as RawNode,
      state: { membership },
      clock,
      network: { connectedSinceMs: (member) => (connected.has(member) ? 0 : undefined) },
    }),
  );
  const pass = async (durationMs: number): Promise<void> => {
    for (let passed = 0; passed < durationMs; passed += 10) {
      clock.advance(10);
      await new Promise((resolve) => setImmediate(resolve));
    }
  };
  return { raw, requested, connected, transfer, pass };
}

describe("LeaderTransfer", () => {
  it("resolves when the target has become the leader", async () => {
    const { raw, requested, transfer, pass } = setUp();
    let isDone = false;
    const transferred = transfer.transferTo(2n, 1_000).then(() => {
      isDone = true;
    });
    await pass(50);
    assert.deepEqual([requested, isDone], [[2n], false]);
    raw.leader = 2n;
    await pass(20);
    await transferred;
  });

  it("does nothing if the target is the current leader", async () => {
    const { requested, transfer } = setUp();
    await transfer.transferTo(1n, 1_000);
    assert.deepEqual(requested, []);
  });

  it("rejects a learner or unknown member as the target, and any transfer on a follower", async () => {
    const { raw, transfer } = setUp();
    await assert.rejects(transfer.transferTo(4n, 1), /bad leader transferee/);
    await assert.rejects(transfer.transferTo(9n, 1), /bad leader transferee/);
    raw.leader = 2n;
    await assert.rejects(transfer.transferTo(2n, 1), /not leader/);
  });

  it("rejects if the transfer times out", async () => {
    const { transfer, pass } = setUp();
    const failed = assert.rejects(transfer.transferTo(2n, 100), /leader transfer took too long/);
    await pass(120);
    await failed;
  });

  it("rejects immediately if Raft aborts the transfer or a third member becomes the leader", async () => {
    const { raw, transfer, pass } = setUp();
    for (const end of [() => (raw.leadTransferee = 0n), () => (raw.leader = 3n)]) {
      const failed = assert.rejects(transfer.transferTo(2n, 60_000), /leader transfer took too long/);
      end();
      await pass(20);
      await failed;
    }
  });

  it("counts giving up leadership as successful even if a member other than the chosen successor is elected", async () => {
    const { raw, requested, transfer, pass } = setUp();
    const away = transfer.transferAway(60_000);
    raw.leader = 2n;
    await pass(20);
    await away;
    assert.deepEqual(requested, [3n]);
  });

  it("chooses the connected voter with the longest log as the successor, and stays leader if no voter is connected", async () => {
    const { raw, requested, connected, transfer, pass } = setUp();
    const away = transfer.transferAway(100);
    raw.leader = 3n;
    await pass(20);
    await away;
    assert.deepEqual(requested, [3n]);
    raw.leader = 1n;
    connected.clear();
    await transfer.transferAway(100);
    raw.leader = 2n;
    await transfer.transferAway(100);
    assert.deepEqual(requested, [3n]);
  });
});
