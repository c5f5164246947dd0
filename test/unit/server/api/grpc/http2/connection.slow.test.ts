import assert from "node:assert/strict";
import type { Duplex } from "node:stream";
import { mock } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import * as fc from "fast-check";
import { limits } from "../../../../../../src/lib/limits.ts";
import { Http2Connection } from "../../../../../../src/server/api/grpc/http2/connection.ts";
import { frameFlag, frameType, PREFACE } from "../../../../../../src/server/api/grpc/http2/frames.ts";
import { defaultConfig } from "../../../../../../src/server/config/index.ts";
import { SimClock } from "../../../../../simulation/environment/clock.ts";
import { createMemory, requestCapacityOf } from "../../../../../support/client-memory.ts";
import { untilCollected } from "../../../../../support/harness/garbage.ts";
import {
  callOf,
  contentOf,
  dataFrame,
  FramePeer,
  frameOf,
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
import {
  assertServes,
  echoed,
  initialWindowSize,
  nothing,
  opened,
  timesOf,
  unknownFrame,
} from "./connection-fixture.ts";

describe("HTTP/2 Connection", () => {
  it("frees an incomplete header block when it closes, while its socket is still referenced", async () => {
    const peer = opened();
    const allocate = mock.method(Buffer, "allocUnsafeSlow");
    peer.send(frameOf(frameType.headers, 0, 1, contentOf(10_000)));
    const copy = new WeakRef(allocate.mock.calls.find((call) => call.arguments[0] === 10_000)!.result!);
    allocate.mock.resetCalls();
    allocate.mock.restore();
    peer.socket.destroy();
    await untilCollected(copy);
    assert.ok(peer.isOver);
  });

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

    it("pauses the socket after processing frames for http2TimeSliceMsMax, and handles the rest in later event-loop iterations", () => {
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

    it("lets other connections send their responses before a busy connection continues processing frames", () => {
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

    it("does not reset a finished call if the client's END_STREAM frame has arrived but is not yet processed", () => {
      const { peer } = slowPeer();
      const begun = streams.map((stream) => callOf(stream, "Echo", nothing, 0));
      const ends = streams.map((stream) => dataFrame(stream, nothing, frameFlag.endStream));
      peer.socket.emit("data", Buffer.concat([...begun, ...ends]));
      assert.deepEqual(
        peer.read(),
        streams.flatMap((stream) => echoed(stream)),
      );
    });

    it("discards received frames that are not yet processed if the socket is destroyed", () => {
      const { peer, started } = slowPeer();
      peer.socket.emit("data", together);
      const before = started();
      peer.socket.destroy();
      peer.transport.close(0).catch(assert.fail);
      peer.clock.runDeferred();
      assert.equal(started(), before);
    });

    it("sends GOAWAY for an invalid frame that is processed in a later time slice", () => {
      const { peer } = slowPeer();
      peer.socket.emit("data", Buffer.concat([together, dataFrame(0, nothing)]));
      assert.equal(peer.read().at(-1), `GOAWAY ${streams.at(-1)} PROTOCOL_ERROR`);
    });
  });

  describe("resource limits", () => {
    it("keeps serving a client that sends floods of frames such as RST_STREAM, SETTINGS, PRIORITY and WINDOW_UPDATE", () => {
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
      const peer = opened({ config: defaultConfig({ concurrentStreamsMax: 2 }) });
      peer.send(callOf(1, "Late", nothing), resetFrame(1), callOf(3, "Never", nothing));
      assert.deepEqual(peer.send(callOf(5, "Echo", nothing)), ["RST_STREAM 5 REFUSED_STREAM"]);
      peer.late[0]?.(nothing);
      await peer.settle();
      assertServes(peer, 7);
    });

    it("stays open under thousands of small gRPC messages, even if their length prefixes arrive in separate frames", () => {
      const peer = opened();
      peer.send(headersFrame(1, requestFields("/t.T/Chat")));
      const message = messageOf(contentOf(10));
      const split = [dataFrame(1, message.subarray(0, 5)), dataFrame(1, message.subarray(5))];
      const both = Buffer.concat([dataFrame(1, message), ...split]);
      peer.send(windowUpdate(0, 100_000_000), windowUpdate(1, 100_000_000));
      for (let sent = 0; sent <= 5_000; sent += 1_000) peer.send(timesOf(1_000, both));
      assert.equal(peer.isOver, false);
    });

    it("stops reading a flood of pings over TLS while the queued acknowledgements exceed http2ControlBytesMax", async () => {
      const isTls = mock.getter(Http2Connection.prototype, "isTls", () => true);
      const peer = opened();
      isTls.mock.restore();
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

    it("rejects only the oldest call when incomplete request messages together exceed the memory for requests", () => {
      const messageBytesMax = 8_388_608;
      const memory = createMemory(new SimClock(), { bytesMax: 64 << 20, messageBytesMax });
      const peer = opened({ messageBytesMax, memory });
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
      const count = Math.floor(requestCapacityOf(memory) / messageBytesMax);
      for (let i = 0; i < count; i++) {
        assert.deepEqual(begin(1 + 2 * i), []);
        (memory.clock as SimClock).advance(1);
      }
      const refused = 1 + 2 * count;
      assert.deepEqual(begin(refused), ["HEADERS 1 END", "RST_STREAM 1 NO_ERROR"]);
      assertServes(peer, refused + 2);
      // Closed streams no longer count.
      peer.send(resetFrame(3), resetFrame(5));
      assert.deepEqual(begin(refused + 4), []);
      peer.socket.destroy();
    });

    it("resumes handling requests when the client resets a stream whose unread response had filled the send queue", () => {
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
        "DATA 5 5",
        "HEADERS 5 END",
        "DATA 7 5",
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

    it("stays open beyond the stall timeout (http2StallMsMax) if the client reads very slowly or has nothing to read", () => {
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
    it("never exceeds the stream or connection window, and eventually sends all data in order", async () => {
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
      await fc.assert(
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

    it("returns the unread bytes of a paused stream to the connection's window when that stream is reset", () => {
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
        "WINDOW_UPDATE 0 2097152",
        "WINDOW_UPDATE 0 2097152",
        "WINDOW_UPDATE 0 2097152",
        "WINDOW_UPDATE 0 2097152",
        "WINDOW_UPDATE 0 2097152",
      ]);
    });

    it("treats a window overflow as a stream error for a stream and a connection error for the connection", () => {
      const peer = opened();
      peer.send(callOf(1, "Never", nothing));
      assert.deepEqual(peer.send(windowUpdate(1, 2_147_483_647)), ["RST_STREAM 1 FLOW_CONTROL_ERROR"]);
      assert.deepEqual(peer.send(windowUpdate(0, 2_147_483_647)), ["GOAWAY 1 FLOW_CONTROL_ERROR"]);
    });
  });

  it("writes a unary response before another connection writes the messages of a streaming call", () => {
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
});
