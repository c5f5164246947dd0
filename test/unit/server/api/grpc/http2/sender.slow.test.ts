import assert from "node:assert/strict";
import { HpackDecoder } from "../../../../../../src/server/api/grpc/hpack/hpack-decoder.ts";
import { frameFlag, frameType, setting } from "../../../../../../src/server/api/grpc/http2/frames.ts";
import { grpcOkFields, Sender, SendState } from "../../../../../../src/server/api/grpc/http2/sender.ts";
import { WriteBuffer } from "../../../../../../src/server/api/grpc/http2/write-buffer.ts";
import { SimClock } from "../../../../../simulation/environment/clock.ts";
import { createMemory } from "../../../../../support/client-memory.ts";
import { untilCollected } from "../../../../../support/harness/garbage.ts";
import { contentOf, PeerSocket } from "../frame-peer.ts";

class State extends SendState {
  readonly taken: number[] = [];
  ends = 0;

  override onMessageSent(messageBytes: number): void {
    this.taken.push(messageBytes);
  }

  override onSendEnded(): void {
    this.ends++;
  }
}

function createSender() {
  const socket = new PeerSocket();
  const output = new WriteBuffer(socket, createMemory(new SimClock()).accountOf(socket), () => {});
  const sender = new Sender(output, () => {});
  /** Returns the frames written since the last call. */
  const written = (): { type: number; flags: number; payload: Buffer }[] => {
    sender.writeQueued();
    output.flush();
    const bytes = Buffer.concat(socket.written.splice(0));
    const frames: { type: number; flags: number; payload: Buffer }[] = [];
    for (let at = 0; at < bytes.length;) {
      const end = at + 9 + bytes.readUIntBE(at, 3);
      frames.push({ type: bytes[at + 3]!, flags: bytes[at + 4]!, payload: bytes.subarray(at + 9, end) });
      at = end;
    }
    return frames;
  };
  return { sender, socket, output, written };
}

describe("HTTP/2 Sender", () => {
  it("splits a header block that is larger than a frame into CONTINUATION frames", () => {
    const { sender, written } = createSender();
    const state = new State(1, 65_535);
    const fields = [":status", "200", "x", "~\\".repeat(30_000), "y", "z"];
    sender.endStream(state, fields);
    const frames = written();
    assert.ok(frames.length > 1);
    assert.deepEqual(
      frames.map(({ type, flags }) => [type, flags]),
      frames.map((_frame, i) => [
        i === 0 ? frameType.headers : frameType.continuation,
        (i === 0 ? frameFlag.endStream : 0) | (i === frames.length - 1 ? frameFlag.endHeaders : 0),
      ]),
    );
    for (const { payload } of frames) assert.ok(payload.length <= 16_384);
    const block = Buffer.concat(frames.map(({ payload }) => payload));
    const decoder = new HpackDecoder({ tableBytesMax: 4_096, listBytesMax: 100_000, fieldsMax: 10 });
    assert.deepEqual(decoder.decode(block, 0, block.length).fields, fields);
    assert.equal(state.ends, 1);
  });

  it("limits frames to 16,384 bytes even if the client allows more", () => {
    const { sender, written } = createSender();
    const bytes = 8 * 16_384 + 1;
    const state = new State(1, bytes + 5);
    assert.equal(sender.applySetting(setting.maxFrameSize, 16_777_215, [state]), true);
    assert.equal(sender.addConnectionWindow(bytes), true);
    sender.sendHeaders(state, grpcOkFields);
    sender.sendMessage(state, contentOf(bytes));
    sender.writeQueued();
    const data = written().filter(({ type }) => type === frameType.data);
    assert.equal(
      data.reduce((sum, { payload }) => sum + payload.length, 0),
      bytes + 5,
    );
    assert.deepEqual(Math.max(...data.map(({ payload }) => payload.length)), 16_384);
  });

  it("writes nothing on a stream that has ended or was reset", () => {
    const { sender, written } = createSender();
    const ended = new State(1, 65_535);
    const reset = new State(3, 0);
    sender.sendHeaders(ended, grpcOkFields);
    sender.endStream(ended, grpcOkFields);
    sender.sendHeaders(reset, grpcOkFields);
    sender.sendMessage(reset, contentOf(10));
    sender.endStream(reset, grpcOkFields);
    sender.reset(reset, 3, 8);
    assert.equal(written().length, 4);
    for (const state of [ended, reset]) {
      sender.sendHeaders(state, grpcOkFields);
      assert.equal(sender.sendMessage(state, contentOf(1)), true);
      assert.equal(sender.sendData(state, contentOf(1)), true);
      sender.sendUnaryResponse(state, contentOf(1));
      sender.endStream(state, grpcOkFields);
      sender.endStream(state, "data");
      sender.addStreamWindow(state, 1_000);
    }
    assert.deepEqual(written(), []);
    assert.equal(ended.ends, 1);
    assert.equal(reset.ends, 0);
    assert.equal(sender.queuedBytes, 0);
  });

  it("keeps no reference to a stream that is reset while the connection window is empty", async () => {
    const { sender, written } = createSender();
    const waiting = new State(1, 100_000);
    sender.sendMessage(waiting, contentOf(65_536));
    written();
    const reset = (): WeakRef<State> => {
      const state = new State(3, 65_535);
      assert.equal(sender.sendMessage(state, contentOf(10)), false);
      sender.reset(state, 3, 8);
      return new WeakRef(state);
    };
    await untilCollected(reset());
    sender.addConnectionWindow(100_000);
    written();
    assert.deepEqual(waiting.taken, [65_536]);
  });

  it("notifies a stream as each of its queued messages is fully sent, and ends the stream only after the last message", () => {
    const { sender, written } = createSender();
    const state = new State(1, 15);
    assert.equal(sender.sendMessage(state, contentOf(10)), true);
    assert.equal(sender.sendMessage(state, contentOf(20)), false);
    assert.equal(sender.sendMessage(state, contentOf(0)), false);
    sender.endStream(state, grpcOkFields);
    assert.equal(sender.queuedBytes, 30);
    assert.equal(sender.addStreamWindow(state, 24), true);
    sender.writeQueued();
    assert.deepEqual(state.taken, []);
    sender.addStreamWindow(state, 5);
    sender.writeQueued();
    assert.deepEqual(state.taken, [20]);
    assert.equal(state.ends, 0);
    sender.addStreamWindow(state, 1);
    sender.writeQueued();
    assert.deepEqual(state.taken, [20, 0]);
    assert.equal(state.ends, 1);
    assert.equal(sender.queuedBytes, 0);
    assert.deepEqual(
      written().map(({ payload, type }) => (type === frameType.data ? payload.length : "end")),
      [15, 24, 5, 1, "end"],
    );
  });

  it("writes a unary response of any size as headers, data and trailers", () => {
    for (const bytes of [0, 1, 4_096, 4_097, 16_379, 16_380, 40_000]) {
      const { sender, written } = createSender();
      const state = new State(1, 65_535);
      sender.sendUnaryResponse(state, contentOf(bytes));
      sender.writeQueued();
      const frames = written();
      const [first, last] = [frames[0]!, frames.at(-1)!];
      assert.deepEqual([first.type, first.flags], [frameType.headers, frameFlag.endHeaders]);
      assert.deepEqual(
        [last.type, last.flags],
        [frameType.headers, frameFlag.endHeaders | frameFlag.endStream],
      );
      const body = Buffer.concat(frames.slice(1, -1).map(({ payload }) => payload));
      assert.equal(body.readUInt32BE(1), bytes);
      assert.ok(body.subarray(5).equals(contentOf(bytes)));
      assert.equal(state.ends, 1);
    }
  });

  it("queues data while the socket is congested and sends it after the socket drains", () => {
    const { sender, socket, output, written } = createSender();
    socket.isStuck = true;
    const state = new State(1, 2_147_483_647);
    sender.addConnectionWindow(100_000_000);
    let sent = 0;
    while (sender.sendMessage(state, contentOf(16_000))) sent++;
    assert.ok(sent >= 65 && sent <= 67, `${sent}`);
    output.flush();
    sender.writeQueued();
    assert.equal(sender.queuedBytes, 16_005);
    socket.release();
    sender.writeQueued();
    assert.equal(sender.queuedBytes, 0);
    assert.equal(written().length, sent + 1);
  });

  it("rejects an update that would grow a flow-control window beyond 2^31 - 1 bytes", () => {
    const { sender } = createSender();
    const state = new State(1, 65_535);
    assert.equal(sender.addStreamWindow(state, 2_147_483_647 - 65_535), true);
    assert.equal(sender.addStreamWindow(state, 1), false);
    assert.equal(sender.addConnectionWindow(2_147_483_647 - 65_535), true);
    assert.equal(sender.addConnectionWindow(1), false);
    const other = new State(3, 2_147_483_647);
    assert.equal(sender.applySetting(setting.initialWindowSize, 65_536, [other]), false);
  });
});
