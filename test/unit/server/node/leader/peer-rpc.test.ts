import assert from "node:assert/strict";
import { fromUtf8 } from "../../../../../src/lib/bytes.ts";
import { RequestError } from "../../../../../src/lib/errors.ts";
import { PeerRpc } from "../../../../../src/server/node/leader/peer-rpc.ts";
import { confChangeType } from "../../../../../src/server/raft/index.ts";
import { encodeMemberChange } from "../../../../../src/server/state/index.ts";
import { type NodeParts, partialNode } from "../../../../support/partial-node.ts";

const timeToLive = { header: undefined, id: -5n, ttl: 7, grantedTtl: 10, keys: [fromUtf8("k")] };
const member = { id: 2n ** 64n - 1n, name: "m", peerUrls: ["http://p"], clientUrls: [], isLearner: false };

/** Returns the caller's side of a connection to a leader that consists of `parts`. */
function setUp(parts: NodeParts): PeerRpc {
  const leader = new PeerRpc(partialNode({ forwarding: { runLocally: (work) => work() }, ...parts }));
  return new PeerRpc(
    partialNode({ network: { callPeer: (_peer, method, body) => leader.handleCall(method, body) } }),
  );
}

describe("Peer RPC", () => {
  it("returns the leader's results for lease renewal, time to live and member promotion", async () => {
    const remote = setUp({
      leases: {
        renewAsLeader: async (id) => (id === -5n ? 30 : 0),
        timeToLiveAsLeader: async (id, keys) =>
          id === -5n && keys ? timeToLive : { ...timeToLive, ttl: -1 },
      },
      members: { promoteAsLeader: async (id) => (id === member.id ? [member] : []) },
    });
    assert.equal(await remote.leaseRenew(1n, -5n), 30);
    assert.deepEqual(await remote.leaseTimeToLive(1n, -5n, true), timeToLive);
    assert.deepEqual(await remote.memberPromote(1n, member.id), [member]);
  });

  it("passes a membership change to the leader unchanged", async () => {
    const context = encodeMemberChange({
      id: { proposer: 0n, incarnationId: 0, sequence: 0 },
      peerUrls: ["http://a:1"],
      isPromotion: false,
      learnersMax: 0,
      isPendingVoter: false,
    });
    const change = { type: confChangeType.addNode, nodeId: 5n, context };
    const remote = setUp({
      members: {
        proposeAsLeader: async (_type, id, { peerUrls }) => [{ ...member, id, peerUrls: [...peerUrls] }],
      },
    });
    const [added] = await remote.memberChange(1n, change);
    assert.deepEqual([added?.id, added?.peerUrls], [5n, ["http://a:1"]]);
  });

  it("delivers a request to give up leadership to the leader", async () => {
    let resigned = 0;
    await setUp({
      leaderTransfer: { transferAway: async () => void resigned++ },
    }).leaderResign(1n);
    assert.equal(resigned, 1);
  });

  it("rejects with the leader's error", async () => {
    const remote = setUp({
      leases: { renewAsLeader: () => Promise.reject(new RequestError("notLeader")) },
    });
    await assert.rejects(remote.leaseRenew(1n, 1n), { code: "notLeader" });
  });

  it("returns a peer's HashKV result", async () => {
    const hashKv = async (hashRevision: number) => ({
      hash: 4_000_000_000,
      compactRevision: 2,
      hashRevision,
    });
    const remote = setUp({ reads: { waitForReadIndex: async () => {} }, state: { store: { hashKv } } });
    const { hash, compactRevision, hashRevision } = await remote.hashOf(1n, 9, 1_000);
    assert.deepEqual([hash, compactRevision, hashRevision], [4_000_000_000, 2, 9]);
  });

  it("rejects an unknown method", async () => {
    await assert.rejects(setUp({}).handleCall("shutdown", Buffer.alloc(0)), /unknown peer RPC method/);
  });
});
