import assert from "node:assert/strict";
import { asV2, confChangeTransition } from "../../../../src/server/raft/confchange/conf-change.ts";
import { confChangeType, type Message, messageType } from "../../../../src/server/raft/index.ts";
import { messageTypeName } from "../../../../src/server/raft/messages.ts";
import { TestCluster, type TestMember } from "./cluster.ts";

const context = Buffer.from("read");

function setUp(voterCount: number) {
  const cluster = new TestCluster(voterCount);
  const leader = cluster.elect();
  // The responses to a regular heartbeat show the leader which followers are fast.
  cluster.tick();
  return { cluster, leader, followers: cluster.up.filter((member) => member !== leader) };
}

/** Returns the request that a follower sends for a read of its own. */
function requestOf(member: TestMember): Message {
  member.raw.readIndex(context);
  return member.collect()[0]!;
}

/** Returns the kinds of the messages that the leader sends on receiving a request. */
function reactionTo(request: Message, leader: TestMember): string[] {
  leader.raw.receive(request);
  return [...new Set(leader.collect().map(({ type }) => messageTypeName(type)))];
}

describe("A follower's read request", () => {
  it("is confirmed without heartbeats if the follower and the leader form a quorum", () => {
    const { leader, followers } = setUp(3);
    assert.deepEqual(reactionTo(requestOf(followers[0]!), leader), ["readIndexResp"]);
  });

  for (const voterCount of [4, 5]) {
    it(`needs heartbeats with ${voterCount} voters`, () => {
      const { leader, followers } = setUp(voterCount);
      assert.deepEqual(reactionTo(requestOf(followers[0]!), leader), ["heartbeat"]);
    });
  }

  it("needs heartbeats if it has another term than the leader", () => {
    const { leader, followers } = setUp(3);
    for (const readTerm of [0, leader.raw.term - 1, leader.raw.term + 1])
      assert.deepEqual(reactionTo({ ...requestOf(followers[0]!), readTerm }, leader), ["heartbeat"]);
  });

  it("needs heartbeats if another member has passed it on", () => {
    const { leader, followers } = setUp(3);
    followers[1]!.raw.receive({ ...requestOf(followers[0]!), to: followers[1]!.id });
    assert.deepEqual(reactionTo(followers[1]!.collect()[0]!, leader), ["heartbeat"]);
  });

  it("needs heartbeats if it comes from a learner", () => {
    const { cluster, leader } = setUp(3);
    const learner = cluster.add(4n);
    cluster.changeMembers("l4");
    cluster.tick();
    assert.deepEqual(reactionTo(requestOf(learner), leader), ["heartbeat"]);
  });

  it("needs heartbeats if its sender has been removed since", () => {
    const { cluster, leader, followers } = setUp(3);
    const request = requestOf(followers[0]!);
    cluster.changeMembers(`r${followers[0]!.id}`);
    assert.deepEqual(reactionTo(request, leader), ["heartbeat"]);
  });

  it("needs heartbeats if the two are a majority of only one half of a joint configuration", () => {
    const { cluster, leader, followers } = setUp(3);
    const [replaced, kept] = followers as [TestMember, TestMember];
    const requests = [requestOf(replaced), requestOf(kept)] as const;
    cluster.add(4n);
    const changes = [
      { type: confChangeType.removeNode, nodeId: replaced.id },
      { type: confChangeType.addNode, nodeId: 4n },
    ];
    const transition = confChangeTransition.jointExplicit;
    leader.raw.proposeConfChange(asV2({ transition, changes, context: new Uint8Array(0) }));
    cluster.settle();
    assert.equal(leader.confState.votersOutgoing.length, 3);
    assert.deepEqual(reactionTo(requests[0], leader), ["heartbeat"]);
    assert.deepEqual(reactionTo(requests[1], leader), ["readIndexResp"]);
  });
});

describe("A leader's own read", () => {
  for (const [voterCount, askedCount] of [
    [3, 1],
    [5, 2],
  ] as const) {
    it(`asks ${askedCount} of the followers of ${voterCount} voters`, () => {
      const { cluster, leader } = setUp(voterCount);
      leader.raw.readIndex(context);
      cluster.collect(leader);
      assert.equal(cluster.messages.filter(({ type }) => type === messageType.heartbeat).length, askedCount);
      cluster.settle();
      assert.equal(leader.reads.length, 1);
    });
  }

  it("is confirmed by a heartbeat to all if the asked follower is silent, and then asks another follower", () => {
    const { cluster, leader } = setUp(3);
    leader.raw.readIndex(context);
    cluster.isolated.add(leader.collect()[0]!.to);
    leader.raw.heartbeat();
    cluster.settle();
    assert.equal(leader.reads.length, 1);
    leader.raw.readIndex(context);
    cluster.settle();
    assert.equal(leader.reads.length, 2);
  });
});
