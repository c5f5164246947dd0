import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";
import type { PeerNetwork } from "../../../../src/server/node/index.ts";
import { describePeerNetwork } from "../../../contract/peer-network-suite.ts";
import { PeerWorld, type TestMember, until } from "./peer-fixture.ts";

describePeerNetwork("The network over sockets", async () => {
  const world = new PeerWorld();
  const members = new Map<bigint, TestMember>();
  return {
    async create(id): Promise<PeerNetwork> {
      const member = await world.member(id);
      members.set(id, member);
      return member.network;
    },
    peer(id) {
      const member = members.get(id);
      if (member === undefined) throw new Error(`member ${id} was not created`);
      return { id, peerUrls: [member.url] };
    },
    movedPeer: (id) => ({ id, peerUrls: ["http://127.0.0.1:1"] }),
    until,
    pass: async (durationMs) => {
      await delay(durationMs);
    },
    markRemoved(by, id) {
      members.get(by)?.removedIds.add(id);
    },
    // What the system keeps for a connection on this computer, both ends together.
    snapshotBytesAheadMax: 16_777_216,
    close: () => world.close(),
  };
});

describe("A member that listens for others", () => {
  const world = new PeerWorld();
  after(() => world.close());

  it("warns once where whoever reaches it can speak for a member", async () => {
    const warned = async (host: string): Promise<number> => {
      const { log } = await world.member(1n, { listen: [{ host, port: 0, isTls: false }] });
      return log.lines.filter(({ message }) => message.startsWith("whoever reaches the peer port")).length;
    };
    assert.deepEqual([await warned("127.0.0.1"), await warned("0.0.0.0")], [0, 1]);
  });
});
