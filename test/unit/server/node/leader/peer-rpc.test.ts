import assert from "node:assert/strict";
import { fromUtf8 } from "../../../../../src/lib/bytes.ts";
import { RequestError } from "../../../../../src/lib/errors.ts";
import {
  handlePeerCall,
  hashOf,
  type PeerRpcHandlers,
  RemoteLeader,
} from "../../../../../src/server/node/leader/peer-rpc.ts";
import { noPeers } from "../../../../../src/server/node/peer-network.ts";
import { confChangeType } from "../../../../../src/server/raft/index.ts";

const timeToLive = { header: undefined, id: -5n, ttl: 7, grantedTtl: 10, keys: [fromUtf8("k")] };
const member = { id: 2n ** 64n - 1n, name: "m", peerUrls: ["http://p"], clientUrls: [], isLearner: false };

function setUp(work: Partial<PeerRpcHandlers>) {
  const network = {
    ...noPeers,
    callPeer: (_peer: bigint, method: string, body: Uint8Array) =>
      handlePeerCall(work as PeerRpcHandlers, method, body),
  };
  return new RemoteLeader(network, 1_000);
}

describe("Peer RPC", () => {
  it("returns the leader's results for lease renewal, time to live and member promotion", async () => {
    const remote = setUp({
      leaseRenew: async (id) => (id === -5n ? 30 : 0),
      leaseTimeToLive: async (id, keys) => (id === -5n && keys ? timeToLive : { ...timeToLive, ttl: -1 }),
      memberPromote: async (id) => (id === member.id ? [member] : []),
    });
    assert.equal(await remote.leaseRenew(1n, -5n), 30);
    assert.deepEqual(await remote.leaseTimeToLive(1n, -5n, true), timeToLive);
    assert.deepEqual(await remote.memberPromote(1n, member.id), [member]);
  });

  it("passes a membership change to the leader unchanged", async () => {
    const change = { type: confChangeType.addNode, nodeId: 5n, context: Buffer.from("urls") };
    const remote = setUp({
      memberChange: async ({ nodeId, context }) => [
        { ...member, id: nodeId, name: Buffer.from(context).toString() },
      ],
    });
    const [added] = await remote.memberChange(1n, change);
    assert.deepEqual([added?.id, added?.name], [5n, "urls"]);
  });

  it("delivers a request to give up leadership to the leader", async () => {
    let resigned = 0;
    await setUp({
      leaderResign: async () => {
        resigned++;
      },
    }).leaderResign(1n);
    assert.equal(resigned, 1);
  });

  it("rejects with the leader's error", async () => {
    const remote = setUp({ leaseRenew: () => Promise.reject(new RequestError("notLeader")) });
    await assert.rejects(remote.leaseRenew(1n, 1n), { code: "notLeader" });
  });

  it("returns a peer's HashKV result", async () => {
    const network = {
      ...noPeers,
      callPeer: (_peer: bigint, method: string, body: Uint8Array) =>
        handlePeerCall(
          {
            hashKv: async (hashRevision: number) => ({
              hash: 4_000_000_000,
              compactRevision: 2,
              hashRevision,
            }),
          } as PeerRpcHandlers,
          method,
          body,
        ),
    };
    const { hash, compactRevision, hashRevision } = await hashOf(network, 1n, 9, 1_000);
    assert.deepEqual([hash, compactRevision, hashRevision], [4_000_000_000, 2, 9]);
  });

  it("rejects an unknown method", async () => {
    await assert.rejects(
      handlePeerCall({} as PeerRpcHandlers, "shutdown", Buffer.alloc(0)),
      /unknown peer RPC method/,
    );
  });
});
