import assert from "node:assert/strict";
import type { Member } from "../../../../../src/codec/index.ts";
import { RequestError } from "../../../../../src/lib/errors.ts";
import { JoinHandler } from "../../../../../src/server/bootstrap/rejoin/join-handler.ts";
import { defaultConfig } from "../../../../../src/server/config/index.ts";
import type { JoinRequest, RejoinStatus } from "../../../../../src/server/peer/index.ts";
import { settleIo } from "../../../../support/harness/polling.ts";
import { partialNode } from "../../../../support/partial-node.ts";

const urlsOf = (name: string): string[] => [`https://${name}:2380`];
const memberOf = (id: bigint, name: string): Member => ({
  id,
  name,
  peerUrls: urlsOf(name),
  clientUrls: [],
  isLearner: false,
});
const requestOf = (name: string): JoinRequest => ({
  clusterId: 7n,
  name,
  peerUrls: urlsOf(name),
  attempt: "x",
});
const waiting: RejoinStatus = { peerUrls: [], listedUrls: [], clusterId: 0n, leaderUrls: [], attempt: "x" };

/** Returns the handler of leader a, which is connected to b but not to c. A test can change the returned parts. */
function createLeader(isRejoining = true) {
  const changes: string[] = [];
  const parts = {
    members: [memberOf(1n, "a"), memberOf(2n, "b"), memberOf(3n, "c")],
    raft: { isLeader: true },
    confirmQuorum: async (): Promise<void> => {},
    statusAt: async (): Promise<RejoinStatus> => waiting,
    commit: async (): Promise<void> => {},
  };
  const node = partialNode({
    raft: parts.raft,
    reads: { waitForReadIndex: () => parts.confirmQuorum() },
    state: { membership: { list: () => parts.members }, timelines: { isPending: false } },
    network: { connectedSinceMs: (id) => (id === 2n ? 0 : undefined) },
    members: {
      async remove(id) {
        changes.push(`remove ${id}`);
        return [];
      },
      async addPendingVoter(peerUrls) {
        changes.push(`add ${peerUrls}`);
        await parts.commit();
        return { member: memberOf(9n, ""), members: [] };
      },
    },
  });
  const config = defaultConfig({ peers: { ...defaultConfig().peers, isRejoining } });
  const client = { statusAt: () => parts.statusAt(), join: () => assert.fail("a leader does not join") };
  const handler = new JoinHandler(config, 7n, () => node, client);
  const assertRejects = async (request: JoinRequest, reason: RegExp): Promise<void> => {
    const before = [...changes];
    assert.match(JSON.stringify(await handler.join(request)), reason);
    assert.deepEqual(changes, before);
  };
  return { parts, changes, handler, assertRejects };
}

describe("JoinHandler", () => {
  it("replaces the disconnected member that has the sender's peer URLs", async () => {
    const { handler, changes } = createLeader();
    assert.deepEqual(await handler.join(requestOf("c")), { members: [] });
    assert.deepEqual(changes, ["remove 3", "add https://c:2380"]);
  });

  it("removes no member if the sender's peer URLs are new", async () => {
    const { handler, changes } = createLeader();
    await handler.join(requestOf("d"));
    assert.deepEqual(changes, ["add https://d:2380"]);
  });

  it("changes nothing if the leader was started without --rejoin", async () => {
    await createLeader(false).assertRejects(requestOf("c"), /without --rejoin/);
  });

  it("changes nothing for a request that is meant for another cluster", async () => {
    await createLeader().assertRejects({ ...requestOf("c"), clusterId: 8n }, /not the leader of cluster 8/);
  });

  it("changes nothing if the leader is cut off from its quorum", async () => {
    const { parts, assertRejects } = createLeader();
    parts.confirmQuorum = () => Promise.reject(new RequestError("timeout"));
    await assertRejects(requestOf("c"), /timed out/);
  });

  it("changes nothing if the leader is deposed while it checks the sender", async () => {
    const { parts, assertRejects } = createLeader();
    parts.statusAt = async () => {
      parts.raft.isLeader = false;
      return waiting;
    };
    await assertRejects(requestOf("c"), /the leader has changed/);
  });

  it("does not replace itself or a connected member, even if that member's URL leads to the sender", async () => {
    for (const name of "ab") await createLeader().assertRejects(requestOf(name), /is still running/);
  });

  it("does not add a second member with the same name", async () => {
    await createLeader().assertRejects({ ...requestOf("d"), name: "c" }, /already has the name c/);
  });

  it("changes nothing unless the sender's current attempt responds at its peer URL", async () => {
    const { parts, assertRejects } = createLeader();
    for (const other of [{ attempt: "y" }, { clusterId: 7n }]) {
      parts.statusAt = async () => ({ ...waiting, ...other });
      await assertRejects(requestOf("c"), /another process/);
    }
    parts.statusAt = () => Promise.reject(new Error("connection refused"));
    await assertRejects(requestOf("c"), /cannot reach this member/);
  });

  it("does not remove a successor that was added while a request was delayed", async () => {
    const { parts, handler, changes } = createLeader();
    parts.statusAt = async () => {
      parts.members = [memberOf(1n, "a"), memberOf(2n, "b"), memberOf(4n, "c")];
      return waiting;
    };
    await handler.join(requestOf("c"));
    assert.equal(changes[0], "remove 3");
  });

  it("adds one member at a time", async () => {
    const { parts, handler, changes, assertRejects } = createLeader();
    const committed = Promise.withResolvers<void>();
    parts.commit = () => committed.promise;
    const first = handler.join(requestOf("d"));
    await settleIo();
    await assertRejects(requestOf("e"), /another member is being added/);
    committed.resolve();
    await first;
    await handler.join(requestOf("e"));
    assert.deepEqual(changes, ["add https://d:2380", "add https://e:2380"]);
  });
});
