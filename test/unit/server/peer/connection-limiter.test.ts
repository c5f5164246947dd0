import assert from "node:assert/strict";
import { Duplex } from "node:stream";
import { PeerConnectionLimiter } from "../../../../src/server/peer/peer-server.ts";

describe("The limit on incoming peer connections", () => {
  it("is enforced by closing the oldest connections that have not completed the peer handshake", () => {
    const limiter = new PeerConnectionLimiter(3);
    const sockets = Array.from({ length: 6 }, () => new Duplex({ read() {}, write() {} }));
    const [first, second, ...others] = sockets as [Duplex, Duplex, ...Duplex[]];
    limiter.add(first);
    limiter.markAdmitted(first);
    limiter.add(second);
    limiter.markAdmitted(Object.assign(new Duplex(), { _parent: second }) as unknown as Duplex);
    for (const each of others) limiter.add(each);
    assert.deepEqual(
      sockets.map(({ destroyed }) => destroyed),
      [false, false, true, true, true, false],
    );
  });
});
