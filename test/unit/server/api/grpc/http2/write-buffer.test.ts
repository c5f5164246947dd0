import assert from "node:assert/strict";
import * as fc from "fast-check";
import { WriteBuffer } from "../../../../../../src/server/api/grpc/http2/write-buffer.ts";
import { allocateReusable } from "../../../../../../src/server/util/reusable-buffers.ts";
import { SimClock } from "../../../../../simulation/environment/clock.ts";
import { createMemory } from "../../../../../support/client-memory.ts";
import { contentOf, PeerSocket } from "../frame-peer.ts";

const bufferOf = (socket: PeerSocket) =>
  new WriteBuffer(socket, createMemory(new SimClock()).accountOf(socket), () => {});

function write(output: WriteBuffer, bytes: Buffer): void {
  const at = output.reserve(bytes.length);
  assert.ok(output.chunk.length - at >= bytes.length);
  bytes.copy(output.chunk, at);
  output.offset = at + bytes.length;
}

describe("HTTP/2 WriteBuffer", () => {
  it("writes all data to the socket in order, for any sequence of writes, flushes and socket stalls", async () => {
    const step = fc.oneof(
      fc.record({ kind: fc.constant("write" as const), bytes: fc.oneof(fc.nat(50), fc.nat(16_384)) }),
      fc.record({ kind: fc.constant("reference" as const), bytes: fc.oneof(fc.nat(50), fc.nat(40_000)) }),
      fc.constantFrom("flush" as const, "stick" as const, "release" as const),
    );
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
        const socket = new PeerSocket();
        const output = bufferOf(socket);
        const model: Buffer[] = [];
        const total = (buffers: readonly Buffer[]) => buffers.reduce((sum, { length }) => sum + length, 0);
        let fill = 0;
        for (const step of steps) {
          if (step === "flush") output.flush();
          else if (step === "stick") socket.isStuck = true;
          else if (step === "release") socket.release();
          else {
            const bytes = Buffer.alloc(step.bytes, fill++);
            model.push(bytes);
            if (step.kind === "write") write(output, bytes);
            else output.reference(bytes);
          }
          assert.equal(output.waitingBytes, total(model) - total(socket.written));
        }
        output.flush();
        socket.release();
        assert.ok(Buffer.concat(socket.written).equals(Buffer.concat(model)));
        assert.equal(output.waitingBytes, 0);
      }),
      { numRuns: 200 },
    );
  });

  it("reuses its memory for new data once the socket has written the old data", () => {
    const output = bufferOf(new PeerSocket());
    write(output, contentOf(10));
    const { chunk } = output;
    output.flush();
    write(output, contentOf(10));
    assert.equal(output.chunk, chunk);
  });

  it("lets another response use the memory of a long one only after the socket has written it", async () => {
    const socket = new PeerSocket();
    socket.isStuck = true;
    const output = bufferOf(socket);
    const message = allocateReusable(600_000);
    output.reference(message);
    output.reuseWhenWritten(message);
    output.flush();
    await new Promise(setImmediate);
    assert.ok(allocateReusable(600_000).buffer !== message.buffer);
    socket.release();
    await new Promise(setImmediate);
    assert.ok(allocateReusable(600_000).buffer === message.buffer);
  });

  it("does not reuse memory whose data the socket has yet to write, even for another connection", () => {
    const stuck = new PeerSocket();
    stuck.isStuck = true;
    const output = bufferOf(stuck);
    for (let i = 0; i < 5; i++) write(output, Buffer.alloc(10_000, "a"));
    output.flush();
    write(output, Buffer.alloc(100, "b"));
    output.flush();
    const others = Array.from({ length: 20 }, () => {
      const other = bufferOf(new PeerSocket());
      for (let i = 0; i < 5; i++) write(other, Buffer.alloc(10_000, "x"));
      return other;
    });
    for (const other of others) other.flush();
    stuck.release();
    assert.equal(Buffer.concat(stuck.written).toString(), "a".repeat(50_000) + "b".repeat(100));
  });

  it("writes nothing if it is empty or was discarded", () => {
    const socket = new PeerSocket();
    const output = bufferOf(socket);
    output.flush();
    write(output, contentOf(10));
    output.reference(contentOf(10_000));
    write(output, contentOf(10));
    output.discard();
    output.flush();
    assert.deepEqual(socket.written, []);
    assert.equal(output.waitingBytes, 0);
  });

  it("counts bytes queued in the socket toward the memory limit for unread responses until the socket drains or closes", async () => {
    for (const end of [(socket: PeerSocket) => socket.release(), (socket: PeerSocket) => socket.destroy()]) {
      const socket = new PeerSocket();
      const output = bufferOf(socket);
      output.reference(contentOf(100_000));
      output.flush();
      assert.equal(output.account.unreadBytes, 0);
      socket.isStuck = true;
      for (let i = 0; i < 2; i++) {
        output.reference(contentOf(100_000));
        output.flush();
      }
      assert.equal(output.account.unreadBytes, 200_000);
      end(socket);
      await new Promise((resolve) => setImmediate(resolve));
      assert.equal(output.account.unreadBytes, 0);
    }
  });

  it("counts the whole chunk that each tiny write keeps in memory while the socket is backed up", () => {
    const socket = new PeerSocket();
    socket.isStuck = true;
    const output = bufferOf(socket);
    for (let i = 0; i <= 100; i++) {
      write(output, contentOf(9));
      output.flush();
    }
    assert.equal(output.account.unreadBytes, 100 * 16_384);
  });

  it("is congested when it and its socket together hold more than 1 MiB", () => {
    const socket = new PeerSocket();
    socket.isStuck = true;
    const output = bufferOf(socket);
    output.reference(contentOf(1_048_576));
    assert.equal(output.isCongested, false);
    output.flush();
    assert.equal(output.isCongested, false);
    write(output, contentOf(1));
    assert.equal(output.isCongested, true);
    output.flush();
    assert.equal(output.isCongested, true);
    socket.release();
    assert.equal(output.isCongested, false);
  });
});
