import assert from "node:assert/strict";
import { Duplex } from "node:stream";
import { exposeWriteProgress } from "../../../../../../src/lib/node-internals.ts";

describe("Measuring a socket's unsent bytes", () => {
  const queueSizeOf = (socket: object): unknown => {
    exposeWriteProgress(socket as Duplex);
    return (socket as { _handle?: { writeQueueSize?: number } })._handle?.writeQueueSize;
  };

  it("uses the write queue size of the underlying TCP connection for a TLS socket", () => {
    const parent = { writeQueueSize: 5 };
    const socket = { _handle: { writeQueueSize: 100, _parent: parent } };
    assert.equal(queueSizeOf(socket), 5);
    parent.writeQueueSize = 1;
    assert.equal(socket._handle.writeQueueSize, 1);
  });

  it("does not modify streams that do not use TLS", () => {
    assert.equal(queueSizeOf({ _handle: { writeQueueSize: 100 } }), 100);
    assert.equal(queueSizeOf(new Duplex()), undefined);
  });
});
