import assert from "node:assert/strict";
import type { Duplex } from "node:stream";
import { setImmediate as nextTurn } from "node:timers/promises";
import fc from "fast-check";
import { limits } from "../../../../../../src/lib/limits.ts";
import {
  frameFlag,
  frameType,
  http2Error,
  PREFACE,
  setting,
} from "../../../../../../src/server/api/grpc/http2/frames.ts";
import {
  callOf,
  contentOf,
  dataFrame,
  FramePeer,
  frameOf,
  headerBlock,
  headersFrame,
  messageOf,
  PeerSocket,
  pingFrame,
  requestFields,
  resetFrame,
  settingsAck,
  settingsFrame,
  uint32,
  windowUpdate,
} from "../frame-peer.ts";

const { initialWindowSize } = setting;
const nothing = Buffer.alloc(0);
const echoed = (stream: number, bytes = 5): string[] => [
  `HEADERS ${stream}`,
  `DATA ${stream} ${bytes}`,
  `HEADERS ${stream} END`,
];
const unknownFrame = (): Buffer => frameOf(0x42, 0, 0, nothing);
const timesOf = (count: number, frame: Buffer): Buffer => Buffer.alloc(count * frame.length, frame);

/** Returns a client that has sent the connection preface and its SETTINGS. */
function opened(
  options: ConstructorParameters<typeof FramePeer>[0] = {},
  settings: Parameters<FramePeer["open"]>[0] = [],
): FramePeer {
  const peer = new FramePeer(options);
  peer.open(settings);
  return peer;
}

function assertServes(peer: FramePeer, stream: number): void {
  assert.deepEqual(peer.send(callOf(stream, "Echo", nothing)), echoed(stream));
}

describe("Connection", () => {
  describe("connection preface", () => {
    it("sends SETTINGS and WINDOW_UPDATE without waiting for the client", () => {
      const peer = new FramePeer();
      assert.deepEqual(peer.read(), ["SETTINGS", "WINDOW_UPDATE 0 4128769"]);
      assert.deepEqual(peer.open(), ["SETTINGS ACK"]);
      assertServes(peer, 1);
    });

    it("sends GOAWAY if the client's first frame is not SETTINGS", () => {
      for (const frame of [pingFrame(), settingsAck(), callOf(1, "Echo", nothing)]) {
        const peer = new FramePeer();
        peer.read();
        assert.deepEqual(peer.send(PREFACE, frame), ["GOAWAY 0 PROTOCOL_ERROR"]);
        assert.equal(peer.isOver, true);
      }
    });
  });

  describe("time slicing", () => {
    /** Returns a client whose calls each take a tenth of a connection's time slice. */
    function slowPeer(): { peer: FramePeer; started: () => number } {
      let started = 0;
      const observer = {
        started: () => {
          started++;
          peer.clock.moveBy(limits.http2TimeSliceMsMax / 10);
        },
        handled: () => {},
        received: () => {},
        sent: () => {},
      };
      const peer: FramePeer = opened({ observer });
      return { peer, started: () => started };
    }
    const calls = 200;
    const streams = Array.from({ length: calls }, (_, number) => 1 + 2 * number);
    const together = Buffer.concat(streams.map((stream) => callOf(stream, "Echo", nothing)));

    it("pauses the socket after limits.http2TimeSliceMsMax and processes the remaining frames in later iterations", () => {
      const { peer, started } = slowPeer();
      peer.socket.emit("data", together);
      // The clock is read every 16 frames, which is eight calls.
      assert.ok(started() >= 10 && started() <= 10 + 16, `${started()} calls in the first iteration`);
      assert.equal(peer.socket.isPaused(), true);
      assert.deepEqual(
        peer.read(),
        streams.flatMap((stream) => echoed(stream)),
      );
      assert.equal(peer.socket.isPaused(), false);
    });

    it("writes the responses of other connections before resuming a paused connection", () => {
      const { peer, started } = slowPeer();
      const other = new PeerSocket();
      peer.transport.connect(other, "peer:2");
      peer.clock.runDeferred();
      const startedAtWrites: number[] = [];
      other.write = () => startedAtWrites.push(started()) > 0;
      // These calls get no response, because a response would schedule a flush for all connections.
      peer.socket.emit("data", Buffer.concat(streams.map((stream) => callOf(stream, "Never", nothing))));
      const before = started();
      other.emit("data", Buffer.concat([PREFACE, settingsFrame([]), callOf(1, "Echo", nothing)]));
      peer.clock.runDeferred();
      assert.deepEqual(startedAtWrites, [before + 1]);
      assert.equal(started(), calls + 1);
    });

    it("does not reset a completed call whose separate END_STREAM frame is in the unprocessed input", () => {
      const { peer } = slowPeer();
      const begun = streams.map((stream) => callOf(stream, "Echo", nothing, 0));
      const ends = streams.map((stream) => dataFrame(stream, nothing, frameFlag.endStream));
      peer.socket.emit("data", Buffer.concat([...begun, ...ends]));
      assert.deepEqual(
        peer.read(),
        streams.flatMap((stream) => echoed(stream)),
      );
    });

    it("discards the unprocessed input if the socket is destroyed during the pause", () => {
      const { peer, started } = slowPeer();
      peer.socket.emit("data", together);
      const before = started();
      peer.socket.destroy();
      peer.transport.close(0).catch(assert.fail);
      peer.clock.runDeferred();
      assert.equal(started(), before);
    });

    it("closes the connection for a protocol error in the deferred input", () => {
      const { peer } = slowPeer();
      peer.socket.emit("data", Buffer.concat([together, dataFrame(0, nothing)]));
      assert.equal(peer.read().at(-1), `GOAWAY ${streams.at(-1)} PROTOCOL_ERROR`);
    });
  });

  describe("SETTINGS", () => {
    it("is acknowledged before any DATA that it allows is sent", () => {
      const peer = opened({}, [[initialWindowSize, 0]]);
      assert.deepEqual(peer.send(callOf(1, "Echo", contentOf(10))), ["HEADERS 1"]);
      assert.deepEqual(peer.send(settingsFrame([[initialWindowSize, 100]])), [
        "SETTINGS ACK",
        "DATA 1 15",
        "HEADERS 1 END",
      ]);
    });

    it("can make a stream's window negative, which blocks the stream until the window is positive", () => {
      const peer = opened({}, [[initialWindowSize, 200_000]]);
      assert.deepEqual(peer.send(callOf(1, "Pour", uint32(100_000))), [
        "HEADERS 1",
        ...["DATA 1 16384", "DATA 1 16384", "DATA 1 16384", "DATA 1 16383"],
      ]);
      assert.deepEqual(peer.send(settingsFrame([[initialWindowSize, 1_000]])), ["SETTINGS ACK"]);
      assert.deepEqual(peer.send(windowUpdate(0, 1_000_000)), []);
      assert.deepEqual(peer.send(windowUpdate(1, 64_535)), []);
      assert.deepEqual(peer.send(windowUpdate(1, 1)), ["DATA 1 1"]);
      assertServes(peer, 3);
      assert.deepEqual(peer.send(windowUpdate(1, 100_000)), [
        ...["DATA 1 16384", "DATA 1 16384", "DATA 1 1701"],
        "HEADERS 1 END",
      ]);
    });

    it("closes the connection if it overflows a stream's window (CVE-2026-21714)", () => {
      const peer = opened();
      peer.send(callOf(1, "Never", nothing), windowUpdate(1, 2_147_483_647 - 65_535));
      assert.deepEqual(peer.send(settingsFrame([[initialWindowSize, 65_536]])), [
        "GOAWAY 1 FLOW_CONTROL_ERROR",
      ]);
    });
  });

  describe("a frame on a stream that is not open", () => {
    it("is a STREAM_CLOSED stream error after the client's RST_STREAM", () => {
      const peer = opened();
      peer.send(callOf(1, "Never", nothing, 0), resetFrame(1));
      assert.deepEqual(peer.send(dataFrame(1, contentOf(10))), ["RST_STREAM 1 STREAM_CLOSED"]);
      assert.deepEqual(peer.send(headersFrame(1, ["x", "y"], frameFlag.endStream)), [
        "RST_STREAM 1 STREAM_CLOSED",
      ]);
      assertServes(peer, 3);
    });

    it("is a connection error after END_STREAM in both directions", () => {
      for (const frame of [dataFrame(1, nothing), headersFrame(1, ["x", "y"], frameFlag.endStream)]) {
        const peer = opened();
        assertServes(peer, 1);
        assert.deepEqual(peer.send(frame), ["GOAWAY 1 STREAM_CLOSED"]);
        assert.equal(peer.isOver, true);
      }
    });

    it("is ignored after the server's RST_STREAM", () => {
      const peer = opened();
      const short = headersFrame(1, requestFields("/t.T/Echo", "content-length", "3"));
      assert.deepEqual(peer.send(short, dataFrame(1, contentOf(4))), ["RST_STREAM 1 PROTOCOL_ERROR"]);
      assert.deepEqual(peer.send(dataFrame(1, contentOf(10))), []);
      assert.deepEqual(peer.send(headersFrame(1, ["x", "y"], frameFlag.endStream)), []);
      assertServes(peer, 3);
    });

    it("is ignored if it is DATA for one of a thousand refused streams", () => {
      const peer = opened({ concurrentStreamsMax: 1 });
      peer.send(callOf(1, "Never", nothing));
      const ids = Array.from({ length: 1_000 }, (_, i) => 3 + 2 * i);
      const refused = ids.map((id) => `RST_STREAM ${id} REFUSED_STREAM`);
      assert.deepEqual(peer.send(...ids.map((id) => headersFrame(id, requestFields("/t.T/Echo")))), refused);
      assert.deepEqual(peer.send(...ids.map((id) => dataFrame(id, contentOf(10), frameFlag.endStream))), []);
      assert.equal(peer.isOver, false);
    });

    it("is a stream error after the client's END_STREAM while the response is still open", () => {
      const peer = opened();
      peer.send(callOf(1, "Never", nothing));
      assert.deepEqual(peer.send(dataFrame(1, nothing)), ["RST_STREAM 1 STREAM_CLOSED"]);
      assertServes(peer, 3);
    });

    it("is a connection error if the stream is idle", () => {
      for (const frame of [dataFrame(5, nothing), resetFrame(5), windowUpdate(5, 1), dataFrame(2, nothing)]) {
        const peer = opened();
        assertServes(peer, 3);
        assert.deepEqual(peer.send(frame), ["GOAWAY 3 PROTOCOL_ERROR"]);
      }
    });

    it("returns its bytes to the connection's flow-control window", () => {
      const peer = opened();
      peer.send(callOf(1, "Never", nothing, 0), resetFrame(1));
      const given = Array.from({ length: 600 }, () => peer.send(dataFrame(1, contentOf(16_384)))).flat();
      const credit = given
        .filter((name) => name.startsWith("WINDOW_UPDATE 0 "))
        .reduce((sum, name) => sum + Number(name.split(" ")[2]), 0);
      assert.ok(credit >= 600 * 16_384 - 4_194_304 / 2, `${credit}`);
      assertServes(peer, 3);
    });
  });

  describe("rejects", () => {
    it("streams beyond concurrentStreamsMax until another stream closes", () => {
      const peer = opened({ concurrentStreamsMax: 3 });
      for (const id of [1, 3, 5]) assert.deepEqual(peer.send(callOf(id, "Stream", nothing)), []);
      assert.deepEqual(peer.send(callOf(7, "Echo", nothing)), ["RST_STREAM 7 REFUSED_STREAM"]);
      assert.deepEqual(peer.send(resetFrame(3)), []);
      assertServes(peer, 9);
      assertServes(peer, 11);
    });

    it("headers above the size limit, without closing the connection", () => {
      const peer = opened({ headerBytesMax: 1_000 });
      const large = headersFrame(1, requestFields("/t.T/Echo", "x", "y".repeat(1_000)));
      assert.deepEqual(peer.send(large), ["RST_STREAM 1 ENHANCE_YOUR_CALM"]);
      assertServes(peer, 3);
    });

    it("content types that only start with application/grpc, with status 415", () => {
      for (const type of ["application/grpc-web+proto", "application/grpcx"]) {
        const peer = opened({ onHttp1: (socket: Duplex) => void socket.destroy() });
        const fields = requestFields("/t.T/Echo").map((field) =>
          field === "application/grpc" ? type : field,
        );
        peer.socket.emit("data", headersFrame(1, fields, frameFlag.endStream));
        const [response] = peer.frames();
        const text = `invalid gRPC request content-type "${type}"`;
        assert.deepEqual(peer.fieldsOf(response!), [
          ...[":status", "415", "content-type", "application/grpc"],
          ...["grpc-status", "3", "grpc-message", text],
        ]);
        assertServes(peer, 3);
      }
    });

    it("a malformed request, without closing the connection", () => {
      const peer = opened();
      assert.deepEqual(peer.send(headersFrame(1, [":method", "GET"], frameFlag.endStream)), [
        "RST_STREAM 1 PROTOCOL_ERROR",
      ]);
      assertServes(peer, 3);
    });
  });

  describe("a request", () => {
    const block = headerBlock(requestFields("/t.T/Echo"));
    const message = dataFrame(1, messageOf(nothing), frameFlag.endStream);

    it("may have padding and priority fields", () => {
      for (const padding of [0, 1, 255]) {
        const peer = opened();
        const [length, zeros] = [Buffer.from([padding]), Buffer.alloc(padding)];
        const flags = frameFlag.padded | frameFlag.priority | frameFlag.endHeaders;
        const priority = Buffer.from([0x80, 0, 0, 0, 15]);
        const headers = frameOf(frameType.headers, flags, 1, Buffer.concat([length, priority, block, zeros]));
        const content = Buffer.concat([length, messageOf(contentOf(10)), zeros]);
        const data = dataFrame(1, content, frameFlag.padded | frameFlag.endStream);
        assert.deepEqual(peer.send(headers, data), echoed(1, 15));
      }
    });

    it("may have its header block split over CONTINUATION frames at any offset", () => {
      for (let cut = 0; cut <= block.length; cut++) {
        const peer = opened();
        const parts = [
          frameOf(frameType.headers, 0, 1, block.subarray(0, cut)),
          frameOf(frameType.continuation, 0, 1, block.subarray(cut, cut + 3)),
          frameOf(frameType.continuation, frameFlag.endHeaders, 1, block.subarray(cut + 3)),
        ];
        assert.deepEqual(peer.send(...parts, message), echoed(1), `${cut}`);
      }
    });

    it("may end with trailers only if they are valid regular fields with END_STREAM", () => {
      const trailers = (fields: string[], flags: number = frameFlag.endStream) =>
        headersFrame(1, fields, flags);
      const chat = callOf(1, "Chat", nothing, 0);
      const peer = opened();
      assert.deepEqual(peer.send(chat, trailers(["x", "y"])), [...echoed(1)]);
      for (const bad of [trailers([":path", "/"]), trailers(["x", "y"], 0), trailers(["X", "y"])]) {
        const other = opened();
        assert.deepEqual(other.send(chat, bad).at(-1), "RST_STREAM 1 PROTOCOL_ERROR");
        assertServes(other, 3);
      }
    });

    it("is reset if its body does not match its content-length", () => {
      const headers = (length: number, flags = 0) =>
        headersFrame(1, requestFields("/t.T/Never", "content-length", String(length)), flags);
      const { endStream } = frameFlag;
      assert.deepEqual(opened().send(headers(5), message), []);
      const wrong = [
        [headers(5, endStream)],
        [headers(6), message],
        [headers(4), dataFrame(1, contentOf(5))],
        [headers(5), dataFrame(1, contentOf(4), endStream)],
        [headers(5), dataFrame(1, contentOf(4)), headersFrame(1, ["x", "y"], endStream)],
      ];
      for (const frames of wrong) {
        const peer = opened();
        assert.deepEqual(peer.send(...frames), ["RST_STREAM 1 PROTOCOL_ERROR"]);
        assertServes(peer, 3);
      }
    });

    it("is reset if HEADERS or PRIORITY makes its stream depend on itself", () => {
      const flags = frameFlag.priority | frameFlag.endHeaders;
      const own = Buffer.from([0, 0, 0, 1, 0]);
      const peer = opened();
      assert.deepEqual(peer.send(frameOf(frameType.headers, flags, 1, Buffer.concat([own, block]))), [
        "RST_STREAM 1 PROTOCOL_ERROR",
      ]);
      peer.send(callOf(3, "Never", nothing));
      assert.deepEqual(peer.send(frameOf(frameType.priority, 0, 3, Buffer.from([0, 0, 0, 3, 0]))), [
        "RST_STREAM 3 PROTOCOL_ERROR",
      ]);
      assertServes(peer, 5);
    });
  });

  describe("resource limits", () => {
    it("keeps serving a client that sends floods of cheap frames", () => {
      const upload = [":method", "POST", ":scheme", "http", ":path", "/upload", ":authority", "peer"];
      const begun = dataFrame(5, messageOf(contentOf(100_000)).subarray(0, 100));
      const floods: Record<string, Buffer> = {
        "resets of a closed stream": resetFrame(1),
        "cancelled calls": nothing,
        "SETTINGS with a new window each": Buffer.concat([
          settingsFrame([[initialWindowSize, 70_000]]),
          settingsFrame([[initialWindowSize, 65_535]]),
        ]),
        acknowledgements: settingsAck(),
        "frames of an unknown type": unknownFrame(),
        priorities: frameOf(frameType.priority, 0, 3, Buffer.alloc(5)),
        "empty DATA": dataFrame(3, nothing),
        "an HTTP body in one-byte frames": dataFrame(7, Buffer.alloc(1)),
        "one-byte window updates": Buffer.concat([windowUpdate(0, 1), windowUpdate(3, 1)]),
      };
      for (const [name, frame] of Object.entries(floods)) {
        const peer = opened({ onHttp1: (socket: Duplex) => void socket.resume() });
        peer.send(callOf(1, "Never", nothing), resetFrame(1), callOf(3, "Chat", nothing, 0));
        peer.send(headersFrame(5, requestFields("/t.T/Echo")), begun, headersFrame(7, upload));
        for (let sent = 0, stream = 9; sent < 30_000; sent += 1_000) {
          const cancelled = (at: number): Buffer =>
            Buffer.concat([callOf(stream + 2 * at, "Never", nothing), resetFrame(stream + 2 * at)]);
          const isCancels = frame.length === 0;
          peer.send(
            isCancels
              ? Buffer.concat(Array.from({ length: 1_000 }, (_, at) => cancelled(at)))
              : timesOf(1_000, frame),
          );
          if (isCancels) stream += 2_000;
          assert.equal(peer.isOver, false, name);
        }
        assert.ok(peer.send(dataFrame(3, messageOf(contentOf(3)))).includes("DATA 3 8"), name);
      }
    });

    it("closes a connection that sends more than http2TinyFramesMax consecutive tiny frames of a message (CVE-2026-84304, h2-tiny-data)", () => {
      const peer = opened();
      const begun = dataFrame(1, messageOf(contentOf(100_000)).subarray(0, 100));
      peer.send(headersFrame(1, requestFields("/t.T/Echo")), begun);
      peer.send(timesOf(limits.http2TinyFramesMax, dataFrame(1, Buffer.alloc(1))));
      assert.equal(peer.isOver, false);
      peer.send(
        dataFrame(1, Buffer.alloc(100)),
        timesOf(limits.http2TinyFramesMax, dataFrame(1, Buffer.alloc(1))),
      );
      assert.equal(peer.isOver, false);
      assert.equal(peer.send(dataFrame(1, Buffer.alloc(1))).at(-1), "GOAWAY 1 ENHANCE_YOUR_CALM");
    });

    it("counts reset calls toward concurrentStreamsMax while their handlers run (CVE-2023-44487)", async () => {
      const peer = opened({ concurrentStreamsMax: 2 });
      peer.send(callOf(1, "Late", nothing), resetFrame(1), callOf(3, "Never", nothing));
      assert.deepEqual(peer.send(callOf(5, "Echo", nothing)), ["RST_STREAM 5 REFUSED_STREAM"]);
      peer.late[0]?.(nothing);
      await peer.settle();
      assertServes(peer, 7);
    });

    it("accepts any number of small messages, even with the prefix in a separate frame", () => {
      const peer = opened();
      peer.send(headersFrame(1, requestFields("/t.T/Chat")));
      const message = messageOf(contentOf(10));
      const split = [dataFrame(1, message.subarray(0, 5)), dataFrame(1, message.subarray(5))];
      const both = Buffer.concat([dataFrame(1, message), ...split]);
      peer.send(windowUpdate(0, 100_000_000), windowUpdate(1, 100_000_000));
      for (let sent = 0; sent <= 5_000; sent += 1_000) peer.send(timesOf(1_000, both));
      assert.equal(peer.isOver, false);
    });

    it("stops reading from a client with more than http2ControlBytesMax of unread control frames until it reads them", async () => {
      const peer = opened({ keepalive: { minTimeMs: 0, intervalMs: 7_200_000, timeoutMs: 20_000 } });
      peer.send(callOf(1, "Never", nothing));
      peer.socket.isStuck = true;
      const batch = timesOf(10_000, pingFrame());
      let sent = 0;
      for (; sent + batch.length <= limits.http2ControlBytesMax; sent += batch.length) {
        peer.send(batch);
        assert.equal(peer.isOver, false);
        assert.equal(peer.socket.writableLength, sent + batch.length);
      }
      assert.equal(peer.socket.isPaused(), false);
      peer.send(batch);
      assert.equal(peer.socket.isPaused(), true);
      peer.clock.advance(120_000);
      assert.equal(peer.isOver, false);
      peer.socket.release();
      await nextTurn();
      peer.read();
      assert.equal(peer.socket.isPaused(), false);
      assertServes(peer, 3);
    });

    it("rejects only the message that exceeds http2PartialMessageBytesMax", () => {
      const peer = opened({ messageBytesMax: 8_388_608 });
      const piece = contentOf(16_384);
      const sent = 7_340_032;
      const begin = (id: number) => {
        const names = peer.send(
          headersFrame(id, requestFields("/t.T/Never")),
          dataFrame(id, Buffer.concat([Buffer.from([0]), uint32(8_388_603)])),
        );
        for (let bytes = 0; bytes < sent; bytes += piece.length)
          names.push(...peer.send(dataFrame(id, piece)));
        return names.filter((name) => !name.startsWith("WINDOW_UPDATE"));
      };
      const count = Math.floor(limits.http2PartialMessageBytesMax / 8_388_608);
      for (let i = 0; i < count; i++) assert.deepEqual(begin(1 + 2 * i), []);
      const refused = 1 + 2 * count;
      assert.deepEqual(begin(refused), [`HEADERS ${refused} END`, `RST_STREAM ${refused} NO_ERROR`]);
      assertServes(peer, refused + 2);
      // Closed streams no longer count.
      peer.send(resetFrame(1), resetFrame(3));
      assert.deepEqual(begin(refused + 4), []);
      peer.socket.destroy();
    });

    it("resumes paused requests when the client resets the stream whose response caused the backpressure", () => {
      const peer = opened({ messageBytesMax: 100_000_000 }, [[initialWindowSize, 0]]);
      peer.send(callOf(1, "Pour", uint32(limits.http2QueuedBytesMax - 5)));
      peer.send(callOf(3, "Echo", nothing));
      assert.deepEqual(peer.send(callOf(5, "Echo", nothing)), []);
      assert.deepEqual(peer.send(resetFrame(1)), ["HEADERS 5"]);
    });

    it("pauses requests while http2QueuedBytesMax is exceeded, until the client reads", () => {
      const peer = opened({ messageBytesMax: 100_000_000 }, [[initialWindowSize, 0]]);
      const most = limits.http2QueuedBytesMax;
      peer.send(callOf(1, "Pour", uint32(most - 5)));
      assert.deepEqual(peer.send(callOf(3, "Echo", nothing)), ["HEADERS 3"]);
      // That response exceeded the limit, so the next requests wait.
      assert.deepEqual(peer.send(callOf(5, "Echo", nothing)), []);
      assert.deepEqual(peer.send(headersFrame(7, requestFields("/t.T/Chat"))), []);
      assert.deepEqual(peer.send(dataFrame(7, messageOf(nothing))), []);
      const names = peer.send(windowUpdate(0, 100_000), windowUpdate(1, 100_000));
      assert.deepEqual(
        names.filter((name) => name.startsWith("HEADERS")),
        ["HEADERS 5", "HEADERS 7"],
      );
      assert.deepEqual(peer.send(windowUpdate(5, 5), windowUpdate(7, 5)), [
        ...["DATA 5 5", "HEADERS 5 END", "DATA 7 5"],
      ]);
    });

    it("refuses concurrent non-gRPC requests beyond http2PlainRequestsMax", () => {
      const peer = opened({ onHttp1: () => {} });
      const get = (i: number) =>
        peer.send(
          headersFrame(
            1 + 2 * i,
            [":method", "GET", ":scheme", "http", ":path", "/", ":authority", "peer"],
            frameFlag.endStream,
          ),
        );
      const max = limits.http2PlainRequestsMax;
      for (let i = 0; i < max; i++) assert.deepEqual(get(i), []);
      assert.deepEqual(get(max), [`RST_STREAM ${1 + 2 * max} REFUSED_STREAM`]);
      assertServes(peer, 3 + 2 * max);
      peer.send(resetFrame(7));
      assert.deepEqual(get(max + 2), []);
      assert.deepEqual(get(max + 3), [`RST_STREAM ${7 + 2 * max} REFUSED_STREAM`]);
      peer.socket.destroy();
    });

    it("closes a connection whose client sends frames but reads no response data for http2StallMsMax", () => {
      const peer = opened({}, [[initialWindowSize, 0]]);
      peer.send(callOf(1, "Pour", uint32(1_000)));
      const startMs = peer.clock.nowMs();
      while (!peer.isOver) {
        peer.clock.advance(60_000);
        if (peer.isOver) break;
        assert.ok(peer.clock.nowMs() - startMs <= limits.http2StallMsMax + 120_000);
        peer.send(unknownFrame());
      }
      assert.ok(peer.clock.nowMs() - startMs > limits.http2StallMsMax);
      assert.deepEqual(peer.read(), ["GOAWAY 1 ENHANCE_YOUR_CALM stalled"]);
    });

    it("keeps a connection open beyond http2StallMsMax if it reads a byte per minute or has nothing to read", () => {
      const slow = opened({}, [[initialWindowSize, 0]]);
      slow.send(callOf(1, "Pour", uint32(1_000)));
      const idle = opened();
      idle.send(callOf(1, "Never", nothing));
      for (let minute = 0; minute < 60; minute++) {
        slow.clock.advance(60_000);
        idle.clock.advance(60_000);
        assert.deepEqual(slow.send(windowUpdate(1, 1)), ["DATA 1 1"]);
        assert.deepEqual(idle.send(unknownFrame()), []);
      }
    });
  });

  describe("flow control", () => {
    it("never exceeds the stream or connection window, and eventually sends all data in order", () => {
      const windowOf = fc.oneof(fc.nat(100), fc.nat(70_000));
      const step = fc.oneof(
        fc.record({
          kind: fc.constant("stream" as const),
          at: fc.nat(5),
          bytes: fc.integer({ min: 1, max: 30_000 }),
        }),
        fc.record({ kind: fc.constant("connection" as const), bytes: fc.integer({ min: 1, max: 60_000 }) }),
        fc.record({ kind: fc.constant("settings" as const), bytes: windowOf }),
        fc.record({ kind: fc.constant("call" as const), bytes: fc.oneof(fc.nat(50), fc.nat(60_000)) }),
      );
      fc.assert(
        fc.property(windowOf, fc.array(step, { minLength: 1, maxLength: 30 }), (initial, steps) => {
          let streamWindow = initial;
          let connectionCredit = 65_535;
          const streams = new Map<
            number,
            { credit: number; bytes: number; received: Buffer[]; isEnded: boolean }
          >();
          const peer = opened({}, [[initialWindowSize, initial]]);
          const take = (...sent: Buffer[]) => {
            peer.socket.emit("data", Buffer.concat(sent));
            for (const { type, flags, stream, payload } of peer.frames()) {
              const state = streams.get(stream);
              if (state === undefined) continue;
              assert.equal(state.isEnded, false);
              if ((flags & frameFlag.endStream) !== 0) state.isEnded = true;
              if (type !== frameType.data) continue;
              state.credit -= payload.length;
              connectionCredit -= payload.length;
              assert.ok(payload.length <= 16_384 && state.credit >= 0 && connectionCredit >= 0);
              state.received.push(payload);
            }
          };
          const raiseWindow = (change: number) => {
            streamWindow += change;
            for (const state of streams.values()) state.credit += change;
            take(settingsFrame([[initialWindowSize, streamWindow]]));
          };
          for (const step of steps) {
            if (step.kind === "call") {
              const id = 1 + 2 * streams.size;
              streams.set(id, { credit: streamWindow, bytes: step.bytes, received: [], isEnded: false });
              take(callOf(id, "Pour", uint32(step.bytes)));
            } else if (step.kind === "settings") raiseWindow(step.bytes - streamWindow);
            else if (step.kind === "connection") {
              connectionCredit += step.bytes;
              take(windowUpdate(0, step.bytes));
            } else {
              const id = 1 + 2 * step.at;
              const state = streams.get(id);
              if (state === undefined) continue;
              state.credit += step.bytes;
              take(windowUpdate(id, step.bytes));
            }
          }
          connectionCredit += 3_000_000;
          take(windowUpdate(0, 3_000_000));
          raiseWindow(2_000_000);
          for (const { bytes, received, isEnded } of streams.values()) {
            assert.deepEqual(Buffer.concat(received), messageOf(contentOf(bytes)));
            assert.equal(isEnded, true);
          }
        }),
        { numRuns: 150 },
      );
    });

    it("sends one DATA frame for many small window updates that arrive together", () => {
      const peer = opened({}, [[initialWindowSize, 0]]);
      assert.deepEqual(peer.send(callOf(1, "Pour", uint32(70_000))), ["HEADERS 1"]);
      assert.deepEqual(peer.send(timesOf(100, windowUpdate(1, 1))), ["DATA 1 100"]);
      assert.deepEqual(peer.send(windowUpdate(1, 80_000)).at(-1), "DATA 1 16283");
      assert.deepEqual(peer.send(timesOf(447, windowUpdate(0, 10))), ["DATA 1 4470", "HEADERS 1 END"]);
    });

    it("serves blocked streams round-robin", () => {
      const peer = opened({}, [[initialWindowSize, 1_000_000]]);
      peer.send(callOf(1, "Pour", uint32(65_530)));
      for (const id of [3, 5, 7]) peer.send(callOf(id, "Pour", uint32(40_000)));
      const round = ["DATA 3 16384", "DATA 5 16384", "DATA 7 16384"];
      assert.deepEqual(peer.send(windowUpdate(0, 6 * 16_384)), [...round, ...round]);
    });

    it("returns credit for consumed data to both the stream and the connection", () => {
      const peer = opened();
      peer.send(headersFrame(1, requestFields("/t.T/Never")), dataFrame(1, Buffer.from([0, 0, 0x3f, 0, 0])));
      const given: string[] = [];
      for (let i = 0; i < 130; i++) given.push(...peer.send(dataFrame(1, contentOf(16_384))));
      const creditOf = (id: number) =>
        given
          .map((name) => name.split(" "))
          .filter(([type, stream]) => type === "WINDOW_UPDATE" && stream === String(id))
          .reduce((sum, [, , bytes]) => sum + Number(bytes), 0);
      const sent = 130 * 16_384 + 5;
      assert.ok(creditOf(1) > sent - 131_072 && creditOf(1) <= sent);
      assert.ok(creditOf(0) > sent - 2_097_152 && creditOf(0) <= sent);
    });

    it("returns no credit while the handler is paused, and resets a stream that exceeds its window", () => {
      const peer = opened();
      peer.send(headersFrame(1, requestFields("/t.T/Chat")), windowUpdate(0, 1_000_000));
      peer.chats[0]!.pause();
      const piece = messageOf(contentOf(16_379));
      for (let i = 0; i < 16; i++) assert.deepEqual(peer.send(dataFrame(1, piece)), []);
      peer.chats[0]!.resume();
      const frames = peer.read();
      assert.ok(frames.includes("WINDOW_UPDATE 1 262144"), frames.join());
      peer.chats[0]!.pause();
      for (let i = 0; i < 16; i++) peer.send(dataFrame(1, piece));
      assert.deepEqual(peer.send(dataFrame(1, contentOf(1))), ["RST_STREAM 1 FLOW_CONTROL_ERROR"]);
      assertServes(peer, 3);
    });

    it("returns the withheld connection credit when a paused stream is reset", () => {
      const peer = opened();
      const piece = messageOf(contentOf(16_379));
      const given: string[] = [];
      for (let i = 0; i < 40; i++) {
        peer.send(headersFrame(1 + 2 * i, requestFields("/t.T/Chat")));
        peer.chats.at(-1)!.pause();
        for (let j = 0; j < 16; j++) given.push(...peer.send(dataFrame(1 + 2 * i, piece)));
        given.push(...peer.send(resetFrame(1 + 2 * i)));
      }
      assert.deepEqual(given, [
        ...["WINDOW_UPDATE 0 2097152", "WINDOW_UPDATE 0 2097152"],
        ...["WINDOW_UPDATE 0 2097152", "WINDOW_UPDATE 0 2097152", "WINDOW_UPDATE 0 2097152"],
      ]);
    });

    it("treats a window overflow as a stream error for a stream and a connection error for the connection", () => {
      const peer = opened();
      peer.send(callOf(1, "Never", nothing));
      assert.deepEqual(peer.send(windowUpdate(1, 2_147_483_647)), ["RST_STREAM 1 FLOW_CONTROL_ERROR"]);
      assert.deepEqual(peer.send(windowUpdate(0, 2_147_483_647)), ["GOAWAY 1 FLOW_CONTROL_ERROR"]);
    });
  });

  it("is flushed before connections that only carry stream messages if it has a complete response", () => {
    const watching = opened();
    assert.deepEqual(watching.send(callOf(1, "Chat", nothing, 0)), ["HEADERS 1", "DATA 1 5"]);
    const calling = new PeerSocket();
    watching.transport.connect(calling, "peer:2");
    calling.emit("data", Buffer.concat([PREFACE, settingsFrame()]));
    watching.clock.runDeferred();
    const order: string[] = [];
    watching.socket.written.push = () => order.push("events");
    calling.written.push = () => order.push("response");
    watching.chats[0]!.send(nothing);
    calling.emit("data", callOf(1, "Echo", nothing));
    watching.clock.runDeferred();
    assert.deepEqual(order, ["response", "events"]);
  });

  describe("PING acknowledgement", () => {
    it("is sent within a millisecond, with or without an open call", () => {
      const peer = opened();
      assert.deepEqual(peer.send(pingFrame()), []);
      peer.clock.advance(1);
      assert.deepEqual(peer.read(), ["PING ACK"]);
      assert.deepEqual(peer.send(callOf(1, "Never", nothing), pingFrame()), []);
      peer.clock.advance(1);
      assert.deepEqual(peer.read(), ["PING ACK"]);
    });

    it("is sent once, together with a response that is ready earlier", () => {
      const peer = opened();
      assert.deepEqual(peer.send(pingFrame()), []);
      assert.deepEqual(peer.send(callOf(1, "Echo", nothing)), ["PING ACK", ...echoed(1)]);
      peer.clock.advance(5);
      assert.deepEqual(peer.read(), []);
    });

    it("is not delayed if many acknowledgements are queued", () => {
      const peer = opened();
      const [first, ...rest] = peer.send(callOf(1, "Never", nothing), timesOf(100, pingFrame()));
      assert.equal(first, "PING ACK");
      assert.ok(rest.length > 0);
    });
  });

  describe("closing", () => {
    it("lingers for one second after a connection error, and reads only 64 KiB more", () => {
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

    it("after the grace period cancels unfinished calls and allows stopResponsesMsMax for sending complete responses", async () => {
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

    it("closes at the end of the grace period if the client is silent and has nothing to read", async () => {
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
      const peer = opened({ keepalive: { minTimeMs: 0, intervalMs: 1_000, timeoutMs: 500 } });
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
      const peer = opened({ keepalive: { minTimeMs: 0, intervalMs: 1_000, timeoutMs: 500 } });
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

    it("ignores the trailers of a stream that got an early response, even hundreds of streams later", () => {
      const peer = opened();
      const streams = Array.from({ length: 300 }, (_, at) => 1 + 2 * at);
      for (const stream of streams) peer.send(callOf(stream, "Echo", nothing, 0));
      const trailers = streams.map((stream) =>
        headersFrame(stream, ["x-checksum", "1"], frameFlag.endStream),
      );
      assert.deepEqual(peer.send(...trailers), []);
      assertServes(peer, 601);
      assert.deepEqual(peer.send(callOf(1, "Echo", nothing)), ["GOAWAY 601 PROTOCOL_ERROR"]);
    });

    it("does not reset a stream whose END_STREAM arrives in the same iteration as its request", () => {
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
});
