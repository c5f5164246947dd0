import assert from "node:assert/strict";
import { LearnerAutoPromotion } from "../../../../../src/server/node/membership/learner-auto-promotion.ts";
import { confChangeType, type RaftStatus } from "../../../../../src/server/raft/index.ts";
import { encodePeerUrls, encodeProposedChange } from "../../../../../src/server/state/index.ts";
import { createState } from "../../../../simulation/members/state-member.ts";
import { partialNode } from "../../../../support/partial-node.ts";

/**
 * Creates a cluster in which member 1 leads. Member 2 is a pending voter that has caught up, serves and is
 * connected.
 */
function setUp() {
  const { membership } = createState();
  const pendingVoter = {
    peerUrls: ["http://m2:2380"],
    isPromotion: false,
    learnersMax: 0,
    isPendingVoter: true,
  };
  const promotion = { peerUrls: [], isPromotion: true, learnersMax: 0, isPendingVoter: false };
  const { addNode, addLearnerNode } = confChangeType;
  membership.applyConfChange({ type: addNode, nodeId: 1n, context: encodePeerUrls(["http://m1:2380"]) });
  membership.applyConfChange({
    type: addLearnerNode,
    nodeId: 2n,
    context: encodeProposedChange(pendingVoter),
  });
  membership.setAttributes(2n, "m2", []);
  const fixture = { match: 100, isConnected: true, promoted: 0, failure: undefined as Error | undefined };
  const raw = {
    isLeader: true,
    hasPendingConfChange: false,
    committed: 100,
    status: () => ({ peers: [{ id: 2n, match: fixture.match }] }) as unknown as RaftStatus,
  };
  const node = partialNode({
    raft: raw,
    state: { membership },
    network: { connectedSinceMs: () => (fixture.isConnected ? 0 : undefined) },
    members: {
      promoteAsLeader: async () => {
        fixture.promoted++;
        if (fixture.failure !== undefined) throw fixture.failure;
        const context = encodeProposedChange(promotion);
        membership.applyConfChange({ type: addNode, nodeId: 2n, context });
        return membership.list();
      },
    },
  });
  const voters = new LearnerAutoPromotion(node);
  const runChecks = async (): Promise<number> => {
    for (let i = 0; i < 3; i++) {
      voters.promoteCaughtUp();
      await new Promise((resolve) => setImmediate(resolve));
    }
    return fixture.promoted;
  };
  return { fixture, raw, membership, runChecks };
}

describe("Automatic promotion of learners", () => {
  it("makes a new member a voter once it has caught up, if it was meant to join as a voter", async () => {
    const { runChecks, membership } = setUp();
    assert.equal(await runChecks(), 1);
    assert.equal(membership.get(2n)?.isLearner, false);
  });

  it("waits until the learner is started, connected and caught up, and the leader has no other membership change pending", async () => {
    const { fixture, raw, runChecks, membership } = setUp();
    fixture.match = 99;
    assert.equal(await runChecks(), 0);
    Object.assign(fixture, { match: 100, isConnected: false });
    assert.equal(await runChecks(), 0);
    fixture.isConnected = true;
    membership.setAttributes(2n, "", []);
    assert.equal(await runChecks(), 0);
    membership.setAttributes(2n, "m2", []);
    raw.isLeader = false;
    assert.equal(await runChecks(), 0);
    Object.assign(raw, { isLeader: true, hasPendingConfChange: true });
    assert.equal(await runChecks(), 0);
    raw.hasPendingConfChange = false;
    assert.equal(await runChecks(), 1);
  });

  it("waits for the learner to catch up again if the leader's commit index has advanced", async () => {
    const { fixture, raw, runChecks } = setUp();
    raw.committed = 200;
    assert.equal(await runChecks(), 0);
    fixture.match = 200;
    assert.equal(await runChecks(), 1);
  });

  it("retries at a later check if the promotion is rejected", async () => {
    const { fixture, runChecks, membership } = setUp();
    fixture.failure = new Error("another change is in progress");
    assert.equal(await runChecks(), 2);
    fixture.failure = undefined;
    await runChecks();
    assert.equal(membership.get(2n)?.isLearner, false);
  });
});
