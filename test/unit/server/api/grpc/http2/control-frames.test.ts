import assert from "node:assert/strict";
import { readSettings } from "../../../../../../src/server/api/grpc/http2/control-frames.ts";
import { ConnectionError, http2Error, setting } from "../../../../../../src/server/api/grpc/http2/frames.ts";
import { callOf, contentOf, pingFrame, settingsFrame, uint32, windowUpdate } from "../frame-peer.ts";
import { assertServes, echoed, initialWindowSize, nothing, opened, timesOf } from "./connection-fixture.ts";

describe("HTTP/2 ControlFrames", () => {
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
        "DATA 1 16384",
        "DATA 1 16384",
        "DATA 1 16384",
        "DATA 1 16383",
      ]);
      assert.deepEqual(peer.send(settingsFrame([[initialWindowSize, 1_000]])), ["SETTINGS ACK"]);
      assert.deepEqual(peer.send(windowUpdate(0, 1_000_000)), []);
      assert.deepEqual(peer.send(windowUpdate(1, 64_535)), []);
      assert.deepEqual(peer.send(windowUpdate(1, 1)), ["DATA 1 1"]);
      assertServes(peer, 3);
      assert.deepEqual(peer.send(windowUpdate(1, 100_000)), [
        "DATA 1 16384",
        "DATA 1 16384",
        "DATA 1 1701",
        "HEADERS 1 END",
      ]);
    });

    it("closes the connection if a new initial window size overflows a stream's flow-control window (CVE-2026-21714)", () => {
      const peer = opened();
      peer.send(callOf(1, "Never", nothing), windowUpdate(1, 2_147_483_647 - 65_535));
      assert.deepEqual(peer.send(settingsFrame([[initialWindowSize, 65_536]])), [
        "GOAWAY 1 FLOW_CONTROL_ERROR",
      ]);
    });
  });

  describe("PING acknowledgement", () => {
    it("is sent within a millisecond, whether or not a gRPC call is in progress", () => {
      const peer = opened();
      assert.deepEqual(peer.send(pingFrame()), []);
      peer.clock.advance(1);
      assert.deepEqual(peer.read(), ["PING ACK"]);
      assert.deepEqual(peer.send(callOf(1, "Never", nothing), pingFrame()), []);
      peer.clock.advance(1);
      assert.deepEqual(peer.read(), ["PING ACK"]);
    });

    it("shares a socket write with a gRPC response that is ready less than 1 ms after the PING", () => {
      const peer = opened();
      assert.deepEqual(peer.send(pingFrame()), []);
      assert.deepEqual(peer.send(callOf(1, "Echo", nothing)), ["PING ACK", ...echoed(1)]);
      peer.clock.advance(5);
      assert.deepEqual(peer.read(), []);
    });

    it("is sent without the usual 1 ms delay if a hundred PINGs arrive at once", () => {
      const peer = opened();
      const [first, ...rest] = peer.send(callOf(1, "Never", nothing), timesOf(100, pingFrame()));
      assert.equal(first, "PING ACK");
      assert.ok(rest.length > 0);
    });
  });
});

type Setting = readonly [id: number, value: number];

function read(...settings: Setting[]): Setting[] {
  const frame = settingsFrame(settings);
  const found: Setting[] = [];
  readSettings(frame, 9, frame.length, (id, value) => found.push([id, value]));
  return found;
}

const assertRejects = (code: number, ...settings: Setting[]) =>
  assert.throws(
    () => read(...settings),
    (error) => error instanceof ConnectionError && error.code === code,
  );

describe("Parsing of an HTTP/2 SETTINGS frame", () => {
  it("reports every setting in order, including settings with an unknown id", () => {
    const settings: Setting[] = [
      ...([
        [setting.headerTableSize, 0],
        [setting.enablePush, 1],
        [setting.enablePush, 0],
      ] as const),
      ...([
        [setting.initialWindowSize, 2_147_483_647],
        [setting.initialWindowSize, 0],
      ] as const),
      ...([
        [setting.maxFrameSize, 16_384],
        [setting.maxFrameSize, 16_777_215],
      ] as const),
      ...([
        [setting.maxConcurrentStreams, 4_294_967_295],
        [0xffff, 7],
        [0, 0],
      ] as const),
    ];
    assert.deepEqual(read(...settings), settings);
    assert.deepEqual(read(), []);
  });

  it("rejects invalid values with the error codes of RFC 9113", () => {
    assertRejects(http2Error.protocolError, [setting.enablePush, 2]);
    assertRejects(http2Error.flowControlError, [setting.initialWindowSize, 2_147_483_648]);
    assertRejects(http2Error.flowControlError, [setting.initialWindowSize, 4_294_967_295]);
    assertRejects(http2Error.protocolError, [setting.maxFrameSize, 16_383]);
    assertRejects(http2Error.protocolError, [setting.maxFrameSize, 16_777_216]);
  });

  it("rejects a truncated setting without applying it", () => {
    const frame = settingsFrame([[setting.enablePush, 0]]);
    for (let end = 10; end < frame.length; end++) {
      assert.throws(
        () => readSettings(frame, 9, end, () => assert.fail()),
        (error) => error instanceof ConnectionError && error.code === http2Error.frameSizeError,
      );
    }
  });
});
