import assert from "node:assert/strict";
import { noPeers } from "../../../../src/server/node/peer-network.ts";
import { messageType } from "../../../../src/server/raft/index.ts";
import { makeMessage } from "../../../../src/server/raft/messages.ts";

describe("The stub peer transport of a member that has no peers", () => {
  it("reports no connections, rejects RPCs to peers, and closes any snapshot that it is asked to send", async () => {
    let closed = 0;
    const state = { chunks: [], close: () => closed++ };
    noPeers.start({} as never);
    noPeers.setPeers([]);
    noPeers.send([]);
    noPeers.sendSnapshot(makeMessage({ type: messageType.snap, to: 2n, from: 1n }), state);
    assert.equal(closed, 1);
    assert.equal(noPeers.connectedSinceMs(2n), undefined);
    await assert.rejects(noPeers.callPeer(2n, "any", Buffer.alloc(0), 1), { code: "timeoutConnectionLost" });
    await noPeers.close();
  });
});
