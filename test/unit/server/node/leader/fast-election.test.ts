import assert from "node:assert/strict";
import { FastElection } from "../../../../../src/server/node/leader/fast-election.ts";
import { emptyConfState, type RawNode, role } from "../../../../../src/server/raft/index.ts";
import { SimClock } from "../../../../simulation/environment/clock.ts";
import { partialNode } from "../../../../support/partial-node.ts";

const SLOT_MS = 100;

function setUp(memberId: bigint, options: { voters?: bigint[]; leader?: bigint } = {}) {
  const clock = new SimClock();
  const events: string[] = [];
  const raw = {
    leader: options.leader ?? 2n,
    role: role.follower as RawNode["role"],
    confState: { ...emptyConfState, voters: options.voters ?? [1n, 2n, 3n] },
    forgetLeader() {
      events.push("forget");
      raw.leader = 0n;
    },
    campaign() {
      events.push(`campaign at ${clock.nowMs()}`);
    },
  };
  const election = new FastElection(
    partialNode({ memberId, raft: raw, clock, settings: { heartbeatIntervalMs: SLOT_MS } }),
  );
  return { election, raw, clock, events };
}

describe("Early election when a peer is detected as dead", () => {
  it("forgets a dead leader and campaigns immediately if this member has the lowest id", () => {
    const { election, clock, events } = setUp(1n);
    election.onPeerGone(2n);
    clock.advance(0);
    assert.deepEqual(events, ["forget", "campaign at 0"]);
  });

  it("waits 100 ms longer before campaigning for each surviving voter that has a lower id", () => {
    const { election, clock, events } = setUp(5n, { voters: [1n, 2n, 3n, 4n, 5n] });
    election.onPeerGone(2n);
    clock.advance(299);
    assert.deepEqual(events, ["forget"]);
    clock.advance(1);
    assert.deepEqual(events, ["forget", "campaign at 300"]);
  });

  it("campaigns only three times after the leader dies, even if no new leader is elected", () => {
    const { election, clock, events } = setUp(3n);
    election.onPeerGone(2n);
    clock.advance(10_000);
    assert.deepEqual(events, ["forget", "campaign at 100", "campaign at 300", "campaign at 500"]);
  });

  it("does not campaign once a new leader is known", () => {
    const { election, raw, clock, events } = setUp(3n);
    election.onPeerGone(2n);
    raw.leader = 1n;
    clock.advance(10_000);
    assert.deepEqual(events, ["forget"]);
  });

  it("does not campaign again while it is a candidate", () => {
    const { election, raw, clock, events } = setUp(1n);
    raw.role = role.candidate;
    election.onPeerGone(2n);
    clock.advance(SLOT_MS);
    assert.deepEqual(events, ["forget"]);
  });

  it("does nothing if the dead peer is a follower or if this member is the leader", () => {
    const follower = setUp(1n);
    follower.election.onPeerGone(3n);
    const leader = setUp(2n);
    leader.election.onPeerGone(2n);
    for (const { clock, events } of [follower, leader]) {
      clock.advance(10_000);
      assert.deepEqual(events, []);
    }
  });

  it("makes a learner forget a dead leader without starting an election", () => {
    const { election, clock, events } = setUp(9n);
    election.onPeerGone(2n);
    clock.advance(10_000);
    assert.deepEqual(events, ["forget"]);
  });

  it("does not campaign after stop()", () => {
    const { election, clock, events } = setUp(3n);
    election.onPeerGone(2n);
    election.stop();
    clock.advance(10_000);
    assert.deepEqual(events, ["forget"]);
  });
});
