import assert from "node:assert/strict";
import { type ConfChangeType, confChangeType } from "../../../../src/server/raft/index.ts";
import { encodeMemberChange, type MemberChange } from "../../../../src/server/state/member-change.ts";
import { Membership } from "../../../../src/server/state/membership.ts";

const { addNode, addLearnerNode, removeNode, updateNode } = confChangeType;

function change(type: ConfChangeType, nodeId: bigint, details: Partial<MemberChange> = {}) {
  const context = encodeMemberChange({
    id: { proposer: 0n, incarnationId: 0, sequence: 0 },
    peerUrls: [],
    isPromotion: false,
    learnersMax: 0,
    isPendingVoter: false,
    ...details,
  });
  return { type, nodeId, context };
}

function membership(): Membership {
  const members = new Membership();
  members.applyConfChange(change(addNode, 9n, { peerUrls: ["http://nine:2380"] }));
  members.applyConfChange(change(addLearnerNode, 3n, { peerUrls: ["http://three:2380"] }));
  return members;
}

const assertRejected = (members: Membership, applied: ReturnType<typeof change>, code: string): void => {
  const before = members.state();
  assert.throws(() => members.applyConfChange(applied), { code });
  assert.deepEqual(members.state(), before);
};

describe("Membership", () => {
  it("lists members in order of id, with their learner flag and peer URLs", () => {
    assert.deepEqual(
      membership()
        .list()
        .map((member) => [member.id, member.isLearner, member.peerUrls]),
      [
        [3n, true, ["http://three:2380"]],
        [9n, false, ["http://nine:2380"]],
      ],
    );
  });

  it("never accepts the id of a removed member again", () => {
    const members = membership();
    members.applyConfChange(change(removeNode, 3n));
    assert.ok(members.isRemoved(3n));
    assertRejected(members, change(addNode, 3n, { peerUrls: ["http://new:2380"] }), "memberNotFound");
    assertRejected(members, change(removeNode, 3n), "memberNotFound");
  });

  it("rejects adding a member twice, reusing another member's peer URL, and changing an unknown member", () => {
    const members = membership();
    assertRejected(members, change(addNode, 9n, { peerUrls: ["http://new:2380"] }), "memberExists");
    assertRejected(
      members,
      change(addNode, 5n, { peerUrls: ["http://x:1", "http://nine:2380"] }),
      "peerUrlExists",
    );
    assertRejected(members, change(updateNode, 3n, { peerUrls: ["http://nine:2380"] }), "peerUrlExists");
    assertRejected(members, change(updateNode, 5n, { peerUrls: ["http://x:1"] }), "memberNotFound");
    assertRejected(members, change(removeNode, 5n), "memberNotFound");
    assertRejected(members, change(addNode, 5n, { isPromotion: true }), "memberNotFound");
  });

  it("promotes a learner and keeps its URLs and attributes, but rejects promoting a voter", () => {
    const members = membership();
    members.setAttributes(3n, "three", ["http://three:2379"]);
    members.applyConfChange(change(addNode, 3n, { isPromotion: true }));
    assert.deepEqual(members.get(3n), {
      id: 3n,
      name: "three",
      clientUrls: ["http://three:2379"],
      peerUrls: ["http://three:2380"],
      isLearner: false,
    });
    assertRejected(members, change(addNode, 3n, { isPromotion: true }), "memberNotLearner");
  });

  it("lets a member keep its own URL in an update", () => {
    const members = membership();
    members.applyConfChange(change(updateNode, 3n, { peerUrls: ["http://three:2380", "http://three:2381"] }));
    assert.deepEqual(members.get(3n)?.peerUrls, ["http://three:2380", "http://three:2381"]);
  });

  it("rejects a new learner if the maximum number of learners would be exceeded", () => {
    const members = membership();
    assertRejected(
      members,
      change(addLearnerNode, 4n, { peerUrls: ["http://four:2380"], learnersMax: 1 }),
      "learnerTooMany",
    );
    members.applyConfChange(change(addLearnerNode, 4n, { peerUrls: ["http://four:2380"], learnersMax: 2 }));
    assert.equal(members.list().length, 3);
  });

  it("tracks learners that await automatic promotion, and does not count them toward the maximum number of learners", () => {
    const members = membership();
    const add = (id: bigint) =>
      change(addLearnerNode, id, { peerUrls: [`http://m${id}:2380`], isPendingVoter: true });
    members.applyConfChange(add(5n));
    members.applyConfChange(add(4n));
    members.applyConfChange(change(updateNode, 4n, { peerUrls: ["http://moved:2380"] }));
    assert.deepEqual(members.pendingVoters, [4n, 5n]);
    members.check(addLearnerNode, 6n, {
      id: { proposer: 0n, incarnationId: 0, sequence: 0 },
      peerUrls: [],
      isPromotion: false,
      isPendingVoter: false,
      learnersMax: 2,
    });
    members.applyConfChange(change(addNode, 4n, { isPromotion: true }));
    members.applyConfChange(change(removeNode, 5n));
    assert.deepEqual(members.pendingVoters, []);
  });

  it("is unchanged after its state is saved and restored, including removed ids and learners that await promotion", () => {
    const members = membership();
    members.applyConfChange(change(removeNode, 3n));
    members.applyConfChange(change(addLearnerNode, 4n, { isPendingVoter: true }));
    const copy = new Membership();
    copy.restore(members.state());
    assert.deepEqual(copy.state(), members.state());
  });
});
