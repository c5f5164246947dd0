import assert from "node:assert/strict";
import { Duplex } from "node:stream";
import { PeerConnectionLimiter } from "../../../../src/server/peer/connection-limiter.ts";

describe("The room at the port for members", () => {
  it("goes to the newest connections, and to those of members, with TLS or without", () => {
    const room = new PeerConnectionLimiter(3);
    const sockets = Array.from({ length: 6 }, () => new Duplex({ read() {}, write() {} }));
    const [first, second, ...others] = sockets as [Duplex, Duplex, ...Duplex[]];
    room.add(first);
    room.markAdmitted(first);
    room.add(second);
    room.markAdmitted(Object.assign(new Duplex(), { _parent: second }) as unknown as Duplex);
    for (const each of others) room.add(each);
    assert.deepEqual(
      sockets.map(({ destroyed }) => destroyed),
      [false, false, true, true, true, false],
    );
  });
});
