import assert from "node:assert/strict";
import { limits } from "../../../../../../src/lib/limits.ts";
import { frameFlag, frameType, http2Error } from "../../../../../../src/server/api/grpc/http2/frames.ts";
import { defaultConfig } from "../../../../../../src/server/config/index.ts";
import {
  callOf,
  contentOf,
  dataFrame,
  frameOf,
  headersFrame,
  messageOf,
  pingFrame,
  requestFields,
  uint32,
  windowUpdate,
} from "../frame-peer.ts";
import { assertServes, echoed, nothing, opened } from "./connection-fixture.ts";

describe("An HTTP/2 connection", () => {
  it("reads about 64 KiB more at most and closes one second later, once it has sent GOAWAY for an error", () => {
    const peer = opened();
    assert.deepEqual(peer.send(windowUpdate(0, 2_147_483_647)), ["GOAWAY 0 FLOW_CONTROL_ERROR"]);
    assert.deepEqual(peer.send(Buffer.alloc(65_536)), []);
    assert.equal(peer.socket.isPaused(), false);
    peer.send(Buffer.alloc(1));
    assert.equal(peer.socket.isPaused(), true);
    peer.clock.advance(999);
    assert.equal(peer.socket.destroyed, false);
    peer.clock.advance(1);
    assert.equal(peer.socket.destroyed, true);
  });

  it("on a graceful shutdown serves open streams, refuses new ones, and waits for the client to close", async () => {
    const peer = opened();
    peer.send(headersFrame(1, requestFields("/t.T/Chat")));
    const closed = peer.transport.close(60_000);
    assert.deepEqual(peer.read(), ["GOAWAY 1 NO_ERROR"]);
    assert.deepEqual(peer.send(callOf(3, "Echo", nothing)), ["RST_STREAM 3 REFUSED_STREAM"]);
    assert.deepEqual(peer.send(dataFrame(1, messageOf(contentOf(3)))), ["HEADERS 1", "DATA 1 8"]);
    assert.equal(peer.isOver, false);
    assert.deepEqual(peer.send(dataFrame(1, nothing, frameFlag.endStream)), ["HEADERS 1 END"]);
    assert.equal(peer.socket.writableEnded, true);
    peer.clock.advance(30_000);
    assert.equal(peer.socket.destroyed, false, "the client may still be reading");
    peer.socket.emit("end");
    await closed;
    assert.equal(peer.socket.destroyed, true);
  });

  it("cancels running calls when the shutdown grace period ends, but allows extra time (stopResponsesMsMax) to send completed responses", async () => {
    const peer = opened();
    let cancelled = 0;
    peer.send(callOf(1, "Pour", uint32(100_000)), callOf(3, "Stream", nothing));
    peer.streams[0]?.context.onCancel(() => cancelled++);
    let isClosed = false;
    const closed = peer.transport.close(1_000).then(() => {
      isClosed = true;
    });
    peer.clock.advance(1_000);
    await peer.settle();
    assert.deepEqual([cancelled, peer.isOver], [1, false]);
    assert.deepEqual(peer.send(windowUpdate(1, 100_000), windowUpdate(0, 100_000)).at(-1), "HEADERS 1 END");
    assert.deepEqual([peer.socket.writableEnded, peer.socket.destroyed], [true, false]);
    peer.clock.advance(limits.stopResponsesMsMax - 1);
    await peer.settle();
    assert.equal(isClosed, false);
    peer.clock.advance(1);
    await closed;
    assert.equal(peer.socket.destroyed, true);
  });

  it("closes when the shutdown grace period ends if no response data is waiting to be sent", async () => {
    const peer = opened();
    peer.send(callOf(1, "Stream", nothing));
    const closed = peer.transport.close(1_000);
    peer.clock.advance(1_000);
    await closed;
    assert.equal(peer.socket.destroyed, true);
  });

  it("cancels the calls of all streams when the connection is lost", () => {
    const peer = opened();
    peer.send(callOf(1, "Chat", nothing, 0), callOf(3, "Stream", nothing));
    let cancelled = 0;
    peer.chats[0]!.context.onCancel(() => cancelled++);
    peer.streams[0]!.context.onCancel(() => cancelled++);
    peer.socket.emit("end");
    assert.equal(cancelled, 2);
    assert.equal(peer.socket.destroyed, true);
  });

  it("closes if a silent client does not acknowledge a PING within timeoutMs", () => {
    const peer = opened({
      config: defaultConfig({ keepalive: { minTimeMs: 0, intervalMs: 1_000, timeoutMs: 500 } }),
    });
    peer.clock.advance(1_000);
    assert.deepEqual(peer.read(), []);
    peer.clock.advance(1_000);
    assert.deepEqual(peer.read(), ["PING"]);
    peer.clock.advance(499);
    assert.equal(peer.isOver, false);
    peer.clock.advance(1);
    assert.equal(peer.socket.destroyed, true);
  });

  it("stays open while the client acknowledges PINGs", () => {
    const peer = opened({
      config: defaultConfig({ keepalive: { minTimeMs: 0, intervalMs: 1_000, timeoutMs: 500 } }),
    });
    let pings = 0;
    for (let i = 0; i < 20; i++) {
      peer.clock.advance(1_000);
      if (!peer.read().includes("PING")) continue;
      pings++;
      assert.deepEqual(peer.send(pingFrame(frameFlag.ack)), []);
    }
    assert.ok(pings >= 9);
    assertServes(peer, 1);
  });

  it("resets a stream with NO_ERROR if its response ends before its request", () => {
    const peer = opened();
    assert.deepEqual(peer.send(callOf(1, "Echo", nothing, 0)), [...echoed(1), "RST_STREAM 1 NO_ERROR"]);
    assert.deepEqual(peer.send(dataFrame(1, nothing, frameFlag.endStream)), []);
    assertServes(peer, 3);
  });

  it("ignores request trailers for a stream that it has already responded to, even if hundreds of newer streams exist", () => {
    const peer = opened();
    const streams = Array.from({ length: 300 }, (_, at) => 1 + 2 * at);
    for (const stream of streams) peer.send(callOf(stream, "Echo", nothing, 0));
    const trailers = streams.map((stream) => headersFrame(stream, ["x-checksum", "1"], frameFlag.endStream));
    assert.deepEqual(peer.send(...trailers), []);
    assertServes(peer, 601);
    assert.deepEqual(peer.send(callOf(1, "Echo", nothing)), ["GOAWAY 601 PROTOCOL_ERROR"]);
  });

  it("sends no RST_STREAM if the client ends its request in a separate frame within the same event-loop iteration", () => {
    const peer = opened();
    assert.deepEqual(
      peer.send(callOf(1, "Echo", nothing, 0), dataFrame(1, nothing, frameFlag.endStream)),
      echoed(1),
    );
    assert.deepEqual(peer.send(dataFrame(1, nothing)), ["GOAWAY 1 STREAM_CLOSED"]);
  });

  it("sends GOAWAY too_many_pings to a client that pings too often", () => {
    const peer = opened();
    assert.deepEqual(peer.send(pingFrame(), pingFrame(), pingFrame()), []);
    peer.clock.advance(1);
    assert.deepEqual(peer.read(), ["PING ACK", "PING ACK", "PING ACK"]);
    assert.deepEqual(peer.send(pingFrame()), ["PING ACK", "GOAWAY 0 ENHANCE_YOUR_CALM too_many_pings"]);
  });

  it("treats an invalid PRIORITY as a connection error on a closed stream and a stream error on an open one", () => {
    const bad: [Buffer, string][] = [
      [frameOf(frameType.priority, 0, 1, Buffer.alloc(4)), "FRAME_SIZE_ERROR"],
      [frameOf(frameType.priority, 0, 1, Buffer.from([0, 0, 0, 1, 0])), "PROTOCOL_ERROR"],
    ];
    for (const [frame, code] of bad) {
      const completed = opened();
      assert.deepEqual(completed.send(callOf(1, "Echo", nothing)), echoed(1));
      assert.deepEqual(completed.send(frame), [`GOAWAY 1 ${code}`]);
      const waiting = opened();
      assert.deepEqual(waiting.send(callOf(1, "Never", nothing), frame), [`RST_STREAM 1 ${code}`]);
      assertServes(waiting, 3);
    }
  });

  it("sends GOAWAY for frames with an invalid size, stream id or content", () => {
    const frames: [Buffer, string][] = [
      [frameOf(frameType.ping, 0, 0, Buffer.alloc(7)), "FRAME_SIZE_ERROR"],
      [frameOf(frameType.ping, 0, 1, Buffer.alloc(8)), "PROTOCOL_ERROR"],
      [frameOf(frameType.settings, 0, 1), "PROTOCOL_ERROR"],
      [frameOf(frameType.settings, frameFlag.ack, 0, Buffer.alloc(6)), "FRAME_SIZE_ERROR"],
      [frameOf(frameType.rstStream, 0, 0, uint32(http2Error.cancel)), "PROTOCOL_ERROR"],
      [frameOf(frameType.rstStream, 0, 1, Buffer.alloc(3)), "FRAME_SIZE_ERROR"],
      [frameOf(frameType.windowUpdate, 0, 0, Buffer.alloc(3)), "FRAME_SIZE_ERROR"],
      [windowUpdate(0, 0), "PROTOCOL_ERROR"],
      [frameOf(frameType.goaway, 0, 1, Buffer.alloc(8)), "PROTOCOL_ERROR"],
      [frameOf(frameType.goaway, 0, 0, Buffer.alloc(7)), "FRAME_SIZE_ERROR"],
      [frameOf(frameType.pushPromise, 0, 1, Buffer.alloc(8)), "PROTOCOL_ERROR"],
      [frameOf(frameType.continuation, 0, 1), "PROTOCOL_ERROR"],
      [frameOf(frameType.priority, 0, 0, Buffer.alloc(5)), "PROTOCOL_ERROR"],
      [frameOf(frameType.priority, 0, 3, Buffer.alloc(4)), "FRAME_SIZE_ERROR"],
      [dataFrame(0, nothing), "PROTOCOL_ERROR"],
      [dataFrame(1, Buffer.from([1]), frameFlag.padded), "PROTOCOL_ERROR"],
      [headersFrame(0, requestFields("/t.T/Echo")), "PROTOCOL_ERROR"],
      [headersFrame(2, requestFields("/t.T/Echo")), "PROTOCOL_ERROR"],
      [frameOf(frameType.headers, frameFlag.endHeaders, 3, Buffer.from([0x80])), "COMPRESSION_ERROR"],
      [Buffer.concat([frameOf(frameType.headers, 0, 3), pingFrame()]), "PROTOCOL_ERROR"],
    ];
    for (const [frame, code] of frames) {
      const peer = opened();
      peer.send(callOf(1, "Never", nothing, 0));
      const names = peer.send(frame);
      assert.match(names.at(-1)!, new RegExp(`^GOAWAY \\d ${code}$`), frame.toString("hex"));
      assert.equal(peer.isOver, true);
    }
  });
});
