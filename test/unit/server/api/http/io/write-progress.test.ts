import assert from "node:assert/strict";
import { Duplex } from "node:stream";
import { exposeWriteProgress } from "../../../../../../src/server/api/http/io/write-progress.ts";

describe("exposeWriteProgress", () => {
  const queueSizeOf = (socket: object): unknown => {
    exposeWriteProgress(socket as Duplex);
    return (socket as { _handle?: { writeQueueSize?: number } })._handle?.writeQueueSize;
  };

  it("makes a TLS socket report the write queue of the underlying TCP handle", () => {
    const parent = { writeQueueSize: 5 };
    const socket = { _handle: { writeQueueSize: 100, _parent: parent } };
    assert.equal(queueSizeOf(socket), 5);
    parent.writeQueueSize = 1;
    assert.equal(socket._handle.writeQueueSize, 1);
  });

  it("leaves plain sockets and in-memory streams unchanged", () => {
    assert.equal(queueSizeOf({ _handle: { writeQueueSize: 100 } }), 100);
    assert.equal(queueSizeOf(new Duplex()), undefined);
  });
});
