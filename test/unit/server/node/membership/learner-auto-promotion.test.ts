import assert from "node:assert/strict";
import { silentLogger } from "../../../../../src/lib/logger.ts";
import { LearnerAutoPromotion } from "../../../../../src/server/node/membership/learner-auto-promotion.ts";
import { confChangeType, type RaftStatus } from "../../../../../src/server/raft/index.ts";
import { encodePeerUrls, encodeProposedChange } from "../../../../../src/server/state/index.ts";
import { createState } from "../../../../simulation/members/state-member.ts";

/**
 * Creates a cluster in which member 1 leads. Member 2 is a pending voter that has caught up, serves and is
 * connected.
 */
function setUp() {
  const { membership } = createState();
  const toBe = { peerUrls: ["http://m2:2380"], isPromotion: false, learnersMax: 0, isPendingVoter: true };
  const promotion = { peerUrls: [], isPromotion: true, learnersMax: 0, isPendingVoter: false };
  const { addNode, addLearnerNode } = confChangeType;
  membership.applyConfChange({ type: addNode, nodeId: 1n, context: encodePeerUrls(["http://m1:2380"]) });
  membership.applyConfChange({ type: addLearnerNode, nodeId: 2n, context: encodeProposedChange(toBe) });
  membership.setAttributes(2n, "m2", []);
  const world = { match: 100, isConnected: true, promoted: 0, failure: undefined as Error | undefined };
  const raw = {
    ...{ isLeader: true, hasPendingConfChange: false, committed: 100 },
    status: () => ({ peers: [{ id: 2n, match: world.match }] }) as unknown as RaftStatus,
  };
  const voters = new LearnerAutoPromotion({
    raw,
    membership,
    isConnected: () => world.isConnected,
    promote: async () => {
      world.promoted++;
      if (world.failure !== undefined) throw world.failure;
      const context = encodeProposedChange(promotion);
      membership.applyConfChange({ type: addNode, nodeId: 2n, context });
    },
    log: silentLogger,
  });
  const looks = async (): Promise<number> => {
    for (let i = 0; i < 3; i++) {
      voters.promoteCaughtUp();
      await new Promise((resolve) => setImmediate(resolve));
    }
    return world.promoted;
  };
  return { world, raw, membership, looks };
}

describe("LearnerAutoPromotion", () => {
  it("promotes a pending voter that has caught up", async () => {
    const { looks, membership } = setUp();
    assert.equal(await looks(), 1);
    assert.equal(membership.get(2n)?.isLearner, false);
  });

  it("does not promote a learner that lags, is disconnected or has not started, nor on a follower or during another change", async () => {
    const { world, raw, looks, membership } = setUp();
    world.match = 99;
    assert.equal(await looks(), 0);
    Object.assign(world, { match: 100, isConnected: false });
    assert.equal(await looks(), 0);
    world.isConnected = true;
    membership.setAttributes(2n, "", []);
    assert.equal(await looks(), 0);
    membership.setAttributes(2n, "m2", []);
    raw.isLeader = false;
    assert.equal(await looks(), 0);
    Object.assign(raw, { isLeader: true, hasPendingConfChange: true });
    assert.equal(await looks(), 0);
    raw.hasPendingConfChange = false;
    assert.equal(await looks(), 1);
  });

  it("waits until the learner reaches the commit index of the previous check", async () => {
    const { world, raw, looks } = setUp();
    raw.committed = 200;
    assert.equal(await looks(), 0);
    world.match = 200;
    assert.equal(await looks(), 1);
  });

  it("retries at a later check if the promotion is rejected", async () => {
    const { world, looks, membership } = setUp();
    world.failure = new Error("another change is in progress");
    assert.equal(await looks(), 2);
    world.failure = undefined;
    await looks();
    assert.equal(membership.get(2n)?.isLearner, false);
  });
});
