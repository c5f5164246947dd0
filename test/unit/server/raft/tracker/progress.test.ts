import assert from "node:assert/strict";
import { Inflights } from "../../../../../src/server/raft/tracker/inflights.ts";
import { Progress, progressState } from "../../../../../src/server/raft/tracker/progress.ts";

function progress(fields: Partial<Progress> = {}, inflightMax = 3): Progress {
  return Object.assign(new Progress(2n, 6, new Inflights(inflightMax, Number.POSITIVE_INFINITY)), {
    match: 3,
    ...fields,
  });
}

describe("Progress (the leader's replication state for one follower)", () => {
  it("starts probing after the match index, or after the pending snapshot", () => {
    const behind = progress({ state: progressState.replicate, sentCommit: 5 });
    behind.becomeProbe();
    assert.deepEqual([behind.state, behind.next, behind.sentCommit], ["probe", 4, 3]);
    const sent = progress();
    sent.becomeSnapshot(10);
    assert.deepEqual([sent.pendingSnapshot, sent.next, sent.sentCommit, sent.isPaused], [10, 11, 10, true]);
    sent.becomeProbe();
    assert.deepEqual([sent.next, sent.pendingSnapshot, sent.isPaused], [11, 0, false]);
  });

  it("starts replicating after the match index, with an empty in-flight window", () => {
    const peer = progress({ isFlowPaused: true });
    peer.inflights.add(5, 1);
    peer.becomeReplicate();
    assert.deepEqual([peer.next, peer.inflightCount, peer.isPaused], [4, 0, false]);
  });

  it("pipelines appends in the replicate state until the window is full", () => {
    const peer = progress({}, 2);
    peer.becomeReplicate();
    peer.sentEntries(3, 30);
    assert.deepEqual([peer.next, peer.isPaused], [7, false]);
    peer.sentEntries(0, 0);
    assert.deepEqual([peer.next, peer.inflightCount], [7, 1]);
    peer.sentEntries(1, 10);
    assert.deepEqual([peer.next, peer.isPaused, peer.isInflightFull], [8, true, true]);
  });

  it("pauses probing only after an append that carries entries, and throws if entries are sent during a snapshot transfer", () => {
    const peer = progress();
    peer.sentEntries(0, 0);
    assert.equal(peer.isPaused, false);
    peer.sentEntries(1, 10);
    assert.deepEqual([peer.isPaused, peer.next], [true, 6]);
    peer.becomeSnapshot(10);
    assert.throws(() => peer.sentEntries(1, 10), /while a snapshot is being sent/);
  });

  it("advances the match index on an acknowledgement, and never lowers it", () => {
    const peer = progress({ isFlowPaused: true });
    assert.equal(peer.maybeUpdate(3), false);
    assert.equal(peer.isPaused, true);
    assert.equal(peer.maybeUpdate(4), true);
    assert.deepEqual([peer.match, peer.next, peer.isPaused], [4, 6, false]);
    assert.equal(peer.maybeUpdate(9), true);
    assert.deepEqual([peer.match, peer.next], [9, 10]);
  });

  it("lowers the next index on a rejection, and ignores stale rejections", () => {
    const replicating = progress({ state: progressState.replicate, next: 9, sentCommit: 8 });
    assert.equal(replicating.maybeDecreaseTo(3, 3), false, "index 3 is already known to match");
    assert.equal(replicating.maybeDecreaseTo(5, 0), true);
    assert.deepEqual([replicating.next, replicating.sentCommit], [4, 3]);

    const probing = progress({ next: 10, sentCommit: 9, isFlowPaused: true });
    assert.equal(probing.maybeDecreaseTo(8, 7), false, "the rejection belongs to an earlier probe");
    assert.equal(probing.isPaused, true);
    assert.equal(probing.maybeDecreaseTo(9, 6), true);
    assert.deepEqual([probing.next, probing.sentCommit, probing.isPaused], [7, 6, false]);
    assert.equal(probing.maybeDecreaseTo(6, 20), true);
    assert.equal(probing.next, 6, "a rejection must not raise next");
    assert.equal(probing.maybeDecreaseTo(5, 0), true);
    assert.equal(probing.next, 4, "next must stay above the match index");
  });

  it("reports whether sending a commit index could advance the peer's commit index", () => {
    const peer = progress({ next: 6, sentCommit: 4 });
    assert.deepEqual(
      [peer.canBumpCommit(4), peer.canBumpCommit(5), peer.canBumpCommit(9)],
      [false, true, true],
    );
    peer.sentCommit = 5;
    assert.equal(peer.canBumpCommit(9), false, "the peer does not have entry 6");
  });

  it("can be cloned, and the clone shares the original's list of in-flight appends", () => {
    const peer = progress({ isLearner: true, isRecentlyActive: true, sentCommit: 2, isFlowPaused: true });
    const copy = peer.clone();
    assert.deepEqual({ ...copy }, { ...peer });
    copy.match = 9;
    assert.equal(peer.match, 3);
    assert.equal(copy.inflights, peer.inflights);
  });

  it("returns to the probe state on reset, keeping only the learner flag", () => {
    const peer = progress({ isRecentlyActive: true, isLearner: true, sentCommit: 4 });
    peer.becomeReplicate();
    peer.sentEntries(1, 1);
    peer.reset(0, 8);
    assert.deepEqual(
      [peer.match, peer.next, peer.sentCommit, peer.state, peer.isRecentlyActive, peer.isLearner],
      [0, 8, 0, "probe", false, true],
    );
    assert.equal(peer.inflightCount, 0);
  });
});
