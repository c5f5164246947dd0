import assert from "node:assert/strict";
import { RequestError } from "../../../../../src/lib/errors.ts";
import { limits } from "../../../../../src/lib/limits.ts";
import { LEASE_TIME_UNKNOWN } from "../../../../../src/server/lease/index.ts";
import { PendingProposals } from "../../../../../src/server/node/proposals/pending-proposals.ts";
import { Proposer } from "../../../../../src/server/node/proposals/proposer.ts";
import { type ConfChange, confChangeType } from "../../../../../src/server/raft/index.ts";
import { type Command, decodeCommand, decodeMemberChange } from "../../../../../src/server/state/index.ts";
import { SimClock } from "../../../../simulation/environment/clock.ts";
import { createState } from "../../../../simulation/members/state-member.ts";
import { partialNode } from "../../../../support/partial-node.ts";

const revoke: Command = { kind: "leaseRevoke", request: { id: 5n } };
const incarnation = { proposer: 1n, incarnationId: 7 };
const requestSizeBytesMax = 1_000;
const promotion = { peerUrls: [], isPromotion: true, learnersMax: 1, isPendingVoter: false };

function setUp() {
  const taken: Uint8Array[] = [];
  const changes: ConfChange[] = [];
  const raw = {
    isLeader: true,
    term: 1,
    leader: 1n,
    committed: 0,
    isOpen: true,
    leadTransferee: 0n,
    propose(data: Uint8Array): boolean {
      if (this.isOpen) taken.push(data);
      return this.isOpen;
    },
    proposeConfChange(change: ConfChange): boolean {
      if (this.isOpen) changes.push(change);
      return this.isOpen;
    },
    status() {
      return { leadTransferee: this.leadTransferee };
    },
  };
  const proposals = new PendingProposals(new SimClock(), {
    timeoutMs: 7_000,
    retryAfterMs: 500,
    countMax: limits.proposalsInFlightMax,
    sizeBytesMax: limits.proposalBytesInFlightMax,
  });
  const state = { isEnded: false, wakes: 0 };
  const node = partialNode({
    settings: { requestSizeBytesMax },
    raft: raw as never,
    state: createState(),
    proposals,
    commitTimeProposer: { beforeWrite() {} },
    raftLoop: { wake: () => state.wakes++ },
    get isEnded() {
      return state.isEnded;
    },
  });
  const proposer = new Proposer(node, incarnation.incarnationId);
  return { raw, taken, changes, proposals, proposer, state };
}

const rejection = (code: string) => (error: unknown) => error instanceof RequestError && error.code === code;

describe("Proposing commands to Raft", () => {
  it("proposes a command with a unique id and returns the result of applying the command", async () => {
    const { taken, proposals, proposer, state } = setUp();
    const result = proposer.propose(revoke);
    const { id, command } = decodeCommand(taken[0]!);
    assert.deepEqual(id, { ...incarnation, sequence: 1 });
    assert.deepEqual(command, revoke);
    assert.equal(state.wakes, 1);
    proposals.resolve(id.sequence, "result");
    assert.equal(await result, "result");
  });

  it("rejects a command that exceeds the request size limit", async () => {
    const { taken, proposals, proposer } = setUp();
    const command: Command = { kind: "leaseFloat", ids: Array(requestSizeBytesMax).fill(0x7fff_ffffn) };
    await assert.rejects(proposer.propose(command), rejection("requestTooLarge"));
    assert.deepEqual([taken.length, proposals.pending], [0, 0]);
  });

  it("queues commands while there is no leader and proposes them in order to the next one", () => {
    const { raw, taken, proposals, proposer } = setUp();
    raw.leader = 0n;
    void proposer.propose(revoke);
    raw.leader = 2n;
    // This command must not overtake the queued one.
    void proposer.propose(revoke);
    assert.deepEqual([taken.length, proposals.pending], [0, 2]);
    proposer.proposeQueued();
    assert.deepEqual(
      taken.map((data) => decodeCommand(data).id.sequence),
      [1, 2],
    );
    assert.equal(proposals.hasQueued, false);
  });

  it("rejects a command that Raft drops, but queues the command instead if a leadership transfer is in progress", async () => {
    const { raw, proposals, proposer } = setUp();
    raw.isOpen = false;
    await assert.rejects(proposer.propose(revoke), rejection("tooManyRequests"));
    raw.leadTransferee = 2n;
    void proposer.propose(revoke);
    assert.deepEqual([proposals.pending, proposals.failedTotal.value], [1, 1]);
  });

  it("rejects a command that only the leader may propose if this member cannot propose it immediately", async () => {
    const { raw, taken, proposals, proposer } = setUp();
    raw.isLeader = false;
    await assert.rejects(proposer.proposeAsLeader(revoke), rejection("notLeader"));
    raw.isLeader = true;
    raw.isOpen = false;
    raw.leadTransferee = 2n;
    await assert.rejects(proposer.proposeAsLeader(revoke), rejection("notLeader"));
    raw.leadTransferee = 0n;
    await assert.rejects(proposer.proposeAsLeader(revoke), rejection("tooManyRequests"));
    assert.deepEqual([taken.length, proposals.pending], [0, 0]);
  });

  it("resubmits a pending lease grant after a leader change, but not a revocation that only the old leader could propose", () => {
    const { raw, taken, proposals, proposer } = setUp();
    const grant = { kind: "leaseGrant", id: 5n, ttl: 10 } as const;
    void proposer.proposeAsLeader({ ...grant, leaseTimeMs: 70_000 });
    void proposer.proposeAsLeader(revoke);
    assert.equal(taken.length, 2);
    raw.term = 2;
    raw.leader = 2n;
    proposals.requeueFromEarlierTerms(2);
    proposer.proposeQueued();
    assert.deepEqual(
      taken.slice(2).map((data) => decodeCommand(data)),
      [{ id: { ...incarnation, sequence: 1 }, command: { ...grant, leaseTimeMs: LEASE_TIME_UNKNOWN } }],
    );
  });

  it("rejects commands while the applied index lags too far behind the commit index", async () => {
    const { raw, taken, proposer } = setUp();
    raw.committed = limits.applyLagEntriesMax;
    void proposer.propose(revoke);
    raw.committed++;
    await assert.rejects(proposer.propose(revoke), rejection("tooManyRequests"));
    assert.equal(taken.length, 1);
  });

  it('gives a membership change a unique id, and fails with a "no leader" error if Raft drops the change', async () => {
    const { raw, changes, proposals, proposer } = setUp();
    const members = [{ id: 9n }];
    const result = proposer.proposeChange(confChangeType.addNode, 9n, promotion);
    const { id } = decodeMemberChange(changes[0]!.context);
    assert.deepEqual([changes[0]!.nodeId, id], [9n, { ...incarnation, sequence: 1 }]);
    proposals.resolve(id.sequence, members);
    assert.equal(await result, members);
    raw.isOpen = false;
    const rejected = proposer.proposeChange(confChangeType.addNode, 9n, promotion);
    await assert.rejects(rejected, rejection("noLeader"));
    assert.equal(proposals.pending, 0);
  });

  it("passes a command's result to a callback synchronously, or throws if the command cannot be proposed", () => {
    const { raw, taken, proposals, proposer, state } = setUp();
    const heard: unknown[] = [];
    const listener = {
      onValue: (value: unknown) => heard.push(value),
      onError: (error: Error) => heard.push(error),
    };
    proposer.submitCommand(revoke).listen(listener);
    proposals.resolve(decodeCommand(taken[0]!).id.sequence, "result");
    assert.deepEqual(heard, ["result"]);
    raw.isLeader = false;
    assert.throws(() => proposer.submitCommand(revoke, undefined, undefined, true), rejection("notLeader"));
    state.isEnded = true;
    assert.throws(() => proposer.submitCommand(revoke), rejection("stopped"));
    assert.equal(proposals.pending, 0);
  });

  it('fails with a "stopped" error after the member has stopped', async () => {
    const { taken, changes, proposer, state } = setUp();
    state.isEnded = true;
    await assert.rejects(proposer.propose(revoke), rejection("stopped"));
    const change = proposer.proposeChange(confChangeType.addNode, 9n, promotion);
    await assert.rejects(change, rejection("stopped"));
    assert.deepEqual([taken.length, changes.length], [0, 0]);
  });
});
