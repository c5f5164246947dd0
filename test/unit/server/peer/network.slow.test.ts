import { setTimeout as delay } from "node:timers/promises";
import type { PeerNetwork } from "../../../../src/server/node/index.ts";
import { describePeerNetwork } from "../../../contract/peer-network-suite.ts";
import { until } from "../../../support/harness/polling.ts";
import { PeerFixture, type TestMember } from "./peer-fixture.ts";

describePeerNetwork("The socket-based peer network", async () => {
  const fixture = new PeerFixture();
  const members = new Map<bigint, TestMember>();
  return {
    async create(id): Promise<PeerNetwork> {
      const member = await fixture.member(id);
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
    // Upper bound on the data that the kernel buffers for a loopback connection, at both ends together.
    snapshotBytesAheadMax: 16_777_216,
    close: () => fixture.close(),
  };
});
