import assert from "node:assert/strict";
import { Duplex } from "node:stream";
import { exposeWriteProgress } from "../../../../../../src/server/api/http/io/write-progress.ts";

describe("What is left of a write", () => {
  const leftAt = (socket: object): unknown => {
    exposeWriteProgress(socket as Duplex);
    return (socket as { _handle?: { writeQueueSize?: number } })._handle?.writeQueueSize;
  };

  it("is what the connection below TLS has left of it", () => {
    const below = { writeQueueSize: 5 };
    const socket = { _handle: { writeQueueSize: 100, _parent: below } };
    assert.equal(leftAt(socket), 5);
    below.writeQueueSize = 1;
    assert.equal(socket._handle.writeQueueSize, 1);
  });

  it("is told by a plain connection itself, and not by a stream in memory", () => {
    assert.equal(leftAt({ _handle: { writeQueueSize: 100 } }), 100);
    assert.equal(leftAt(new Duplex()), undefined);
  });
});
