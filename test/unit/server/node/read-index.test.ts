import assert from "node:assert/strict";
import { encodeReadContext, ReadIndexQueue } from "../../../../src/server/node/read-index.ts";
import { SimClock } from "../../../simulation/environment/clock.ts";
import { partialNode } from "../../../support/partial-node.ts";

const NONCE = 77;
const contextOf = (request: number): Uint8Array => encodeReadContext(NONCE, request);

function setUp(isLeader = false) {
  const clock = new SimClock();
  const fixture = { hasLeader: true, appliedIndex: 5, requested: [] as Uint8Array[], heartbeats: 0 };
  const node = partialNode({
    clock,
    prng: { below: () => NONCE },
    state: fixture,
    raft: {
      isLeader,
      heartbeat: () => void fixture.heartbeats++,
      readIndex: (context) => {
        fixture.requested.push(context);
        return fixture.hasLeader;
      },
    },
    raftLoop: { wake: () => clock.defer(() => reads.startNextRound()) },
    requestTimeoutMs: 2000,
  });
  const reads: ReadIndexQueue = new ReadIndexQueue(node);
  return { clock, fixture, reads };
}

async function outcome(promise: Promise<void>): Promise<string> {
  let state = "pending";
  promise.then(
    () => {
      state = "done";
    },
    (error: Error) => {
      state = error.message;
    },
  );
  await new Promise((resolve) => setImmediate(resolve));
  return state;
}

describe("The queue of linearizable reads that wait for a Raft ReadIndex", () => {
  it("serves all waiting reads with one ReadIndex request", async () => {
    const { clock, fixture, reads } = setUp();
    const waiting = [reads.waitForReadIndex(), reads.waitForReadIndex(), reads.waitForReadIndex()];
    clock.runDeferred();
    assert.equal(fixture.requested.length, 1);
    reads.onReadIndexConfirmed([{ index: 5, context: fixture.requested[0]! }]);
    for (const each of waiting) assert.equal(await outcome(each), "done");
  });

  it("does not serve a read from a ReadIndex request that was sent before the read arrived", async () => {
    const { clock, fixture, reads } = setUp();
    const early = reads.waitForReadIndex();
    clock.runDeferred();
    const late = reads.waitForReadIndex();
    reads.onReadIndexConfirmed([{ index: 5, context: fixture.requested[0]! }]);
    assert.equal(await outcome(early), "done");
    assert.equal(await outcome(late), "pending");
    clock.runDeferred();
    assert.equal(fixture.requested.length, 2);
    reads.onReadIndexConfirmed([{ index: 5, context: fixture.requested[1]! }]);
    assert.equal(await outcome(late), "done");
  });

  it("waits until the read index is applied", async () => {
    const { clock, fixture, reads } = setUp();
    const read = reads.waitForReadIndex();
    clock.runDeferred();
    reads.onReadIndexConfirmed([{ index: 8, context: fixture.requested[0]! }]);
    assert.equal(await outcome(read), "pending");
    fixture.appliedIndex = 8;
    reads.completeRoundIfApplied();
    assert.equal(await outcome(read), "done");
  });

  it("accepts a late response to a ReadIndex request even after it has retried that request", async () => {
    const { clock, fixture, reads } = setUp();
    const read = reads.waitForReadIndex();
    clock.advance(600);
    assert.deepEqual(fixture.requested, [contextOf(1), contextOf(2)]);
    reads.onReadIndexConfirmed([{ index: 1, context: contextOf(99) }]);
    assert.equal(await outcome(read), "pending");
    reads.onReadIndexConfirmed([{ index: 5, context: contextOf(1) }]);
    assert.equal(await outcome(read), "done");
    assert.equal(reads.slowTotal.value, 1);
  });

  it("ignores a late response to a ReadIndex request that was sent for earlier reads", async () => {
    const { clock, fixture, reads } = setUp();
    const first = reads.waitForReadIndex();
    clock.advance(600);
    reads.onReadIndexConfirmed([{ index: 5, context: fixture.requested[1]! }]);
    assert.equal(await outcome(first), "done");
    const second = reads.waitForReadIndex();
    clock.runDeferred();
    reads.onReadIndexConfirmed([{ index: 1, context: fixture.requested[0]! }]);
    assert.equal(await outcome(second), "pending");
  });

  it("times out if no read index is confirmed", async () => {
    const { clock, reads } = setUp();
    const read = reads.waitForReadIndex();
    clock.advance(2600);
    assert.equal(await outcome(read), "etcdserver: request timed out");
    assert.equal(reads.failedTotal.value, 1);
  });

  it("fails a waiting read when the leader changes, unless the read began while there was no leader", async () => {
    const { clock, fixture, reads } = setUp();
    const lost = reads.waitForReadIndex();
    clock.runDeferred();
    reads.leaderChanged();
    assert.equal(await outcome(lost), "etcdserver: leader changed");
    fixture.hasLeader = false;
    const early = reads.waitForReadIndex();
    clock.runDeferred();
    fixture.hasLeader = true;
    reads.leaderChanged();
    reads.onReadIndexConfirmed([{ index: 5, context: fixture.requested[fixture.requested.length - 1]! }]);
    assert.equal(await outcome(early), "done");
  });

  it("makes a leader ask all followers if its read is not confirmed within 5 ms", () => {
    const { clock, fixture, reads } = setUp(true);
    void reads.waitForReadIndex();
    clock.runDeferred();
    clock.advance(4);
    reads.onReadIndexConfirmed([{ index: 5, context: fixture.requested[0]! }]);
    void reads.waitForReadIndex();
    clock.runDeferred();
    clock.advance(4);
    assert.equal(fixture.heartbeats, 0);
    clock.advance(1);
    assert.equal(fixture.heartbeats, 1);
  });

  it("rejects pending and later reads after stop()", async () => {
    const { clock, reads } = setUp();
    const first = reads.waitForReadIndex();
    clock.runDeferred();
    const second = reads.waitForReadIndex();
    reads.stop();
    const outcomes = await Promise.all([first, second, reads.waitForReadIndex()].map(outcome));
    assert.deepEqual(outcomes, Array(3).fill("etcdserver: server stopped"));
  });
});
