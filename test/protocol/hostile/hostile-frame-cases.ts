/** The list of attacks that `hostile-frames.ts` runs. */

import { connect as connectTcp } from "node:net";
import {
  call,
  data,
  frame,
  frameFlag,
  frameHead,
  frameType,
  grpcMessage,
  headers,
  http2Error,
  literal,
  PREFACE,
  requestBlock,
  reset,
  setting,
  settings,
  uint32,
  windowUpdate,
} from "../http2-frames.ts";
import { SYNTHETIC } from "../synthetic-methods.ts";
import { TIMEOUT_MS } from "../timeout.ts";
import {
  cutSession,
  DEFAULT_WINDOW,
  ECHO,
  type FrameCase,
  floodCase,
  hpackBomb,
  huge,
  hugeConnection,
  MAX_WINDOW,
  manyStreams,
  notGrpc,
  oneByteData,
  pourRequest,
  QUIET,
  quietStream,
  rapidReset,
  repeated,
  session,
  silence,
  slowLoris,
  stalled,
  streamOrConnectionError,
  thenViolation,
  tinyWindowUpdates,
  tolerated,
  USUAL_RISE,
  violation,
} from "./attacks.ts";

const {
  protocolError: protocol,
  flowControlError: flowControl,
  frameSizeError: frameSize,
  streamClosed,
  compressionError: compression,
  enhanceYourCalm: calm,
} = http2Error;
const paddedData = (padding: number): Buffer =>
  frame(frameType.data, frameFlag.padded, 1, Buffer.concat([Buffer.from([padding]), Buffer.alloc(8)]));

export const frameCases: readonly FrameCase[] = [
  rapidReset("rapid reset: 1,000,000 calls opened and reset", {}),
  rapidReset("rapid reset over TLS", { isTls: true }),
  floodCase("CONTINUATION flood, empty frames", 1_000_000, frame(frameType.continuation, 0, 1), {
    first: headers(1, requestBlock(ECHO), 0),
    connect: { skipsSettingsAck: true },
  }),
  {
    name: "CONTINUATION flood, full frames",
    riseBytesMax: USUAL_RISE,
    run: async (context) => {
      const connection = await context.open({ skipsSettingsAck: true });
      connection.send(headers(1, requestBlock(ECHO), 0));
      const chunk = frame(frameType.continuation, 0, 1, repeated(100, literal("x", "y".repeat(150))));
      const sent = await connection.flood(20_000, () => chunk, context.floodMs);
      const seen = await connection.expectClosed(4 * TIMEOUT_MS);
      return `${sent} frames of 15 KB sent; ${seen}`;
    },
  },
  hpackBomb(),
  floodCase("PING flood", 1_000_000, frame(frameType.ping, 0, 0, Buffer.alloc(8))),
  floodCase("PING flood, acknowledgements unread", 1_000_000, frame(frameType.ping, 0, 0, Buffer.alloc(8)), {
    connect: { neverReads: true },
  }),
  floodCase("PING flood over TLS", 1_000_000, frame(frameType.ping, 0, 0, Buffer.alloc(8)), {
    connect: { isTls: true },
  }),
  floodCase(
    "PING flood over TLS, acknowledgements unread",
    1_000_000,
    frame(frameType.ping, 0, 0, Buffer.alloc(8)),
    {
      connect: { isTls: true, neverReads: true },
    },
  ),
  floodCase("SETTINGS flood", 1_000_000, settings([setting.initialWindowSize, DEFAULT_WINDOW])),
  floodCase("SETTINGS flood, acknowledgements unread", 1_000_000, settings(), {
    connect: { neverReads: true },
  }),
  floodCase("PRIORITY flood", 1_000_000, frame(frameType.priority, 0, 1, Buffer.from([0, 0, 0, 0, 7]))),
  floodCase(
    "PRIORITY flood over TLS",
    1_000_000,
    frame(frameType.priority, 0, 1, Buffer.from([0, 0, 0, 0, 7])),
    {
      connect: { isTls: true },
    },
  ),
  floodCase("empty DATA flood", 1_000_000, data(1, Buffer.alloc(0)), { first: quietStream(1) }),
  floodCase("RST_STREAM flood on a closed stream", 1_000_000, reset(1, http2Error.cancel), {
    first: Buffer.concat([quietStream(1), reset(1, http2Error.cancel)]),
  }),
  floodCase("unknown frame types flood", 1_000_000, frame(0x42, 0xff, 0, Buffer.alloc(20, 7))),
  violation(
    "WINDOW_UPDATE overflow of the connection",
    Buffer.concat([windowUpdate(0, MAX_WINDOW), windowUpdate(0, MAX_WINDOW)]),
    [flowControl],
  ),
  streamOrConnectionError(
    "WINDOW_UPDATE overflow of a stream",
    Buffer.concat([quietStream(1), windowUpdate(1, MAX_WINDOW), windowUpdate(1, MAX_WINDOW)]),
  ),
  violation("WINDOW_UPDATE of 0 for the connection", windowUpdate(0, 0), [protocol]),
  streamOrConnectionError(
    "WINDOW_UPDATE of 0 for a stream",
    Buffer.concat([quietStream(1), windowUpdate(1, 0)]),
  ),
  tinyWindowUpdates,
  oneByteData,
  stalled(
    "zero windows, 200 streams of 5 MB each",
    200,
    USUAL_RISE,
    `${SYNTHETIC}/Pour`,
    pourRequest(1_000, 5_000),
    { settings: settings([setting.initialWindowSize, 0]) },
  ),
  stalled(
    "zero windows, 1,000 unary responses of 50 KB: memory is bounded by their size",
    1_000,
    USUAL_RISE + 1_000 * 50_000 * 1.5,
    `${SYNTHETIC}/Grow`,
    Buffer.from("50000"),
    { settings: settings([setting.initialWindowSize, 0]) },
  ),
  stalled(
    "huge windows and a socket that is never read, 50 streams of 50 MB each",
    50,
    USUAL_RISE,
    `${SYNTHETIC}/Pour`,
    pourRequest(10_000, 5_000),
    { settings: Buffer.concat([huge, hugeConnection]), neverReads: true },
  ),
  stalled(
    "huge windows and a TLS socket that is never read, 50 streams of 50 MB each",
    50,
    USUAL_RISE,
    `${SYNTHETIC}/Pour`,
    pourRequest(10_000, 5_000),
    { settings: Buffer.concat([huge, hugeConnection]), neverReads: true, isTls: true },
  ),
  manyStreams,
  silence("silent connections", Buffer.alloc(0)),
  silence("silence after a partial preface", PREFACE.subarray(0, 11)),
  silence("silence after a partial frame header", session(Buffer.from([0, 0]))),
  silence(
    "silence after a partial SETTINGS frame",
    session(frameHead(6, frameType.settings, 0, 0), Buffer.alloc(3)),
  ),
  silence("silence inside a header block", session(headers(1, Buffer.from([0x83]), 0))),
  silence(
    "silence after a partial message",
    session(headers(1, requestBlock(ECHO)), data(1, grpcMessage(Buffer.alloc(3), 0, 1_000))),
  ),
  slowLoris,
  cutSession("a valid session cut at every byte", false),
  cutSession("a valid session cut at every byte, over TLS", true),
  violation("SETTINGS: window above 2^31-1", settings([setting.initialWindowSize, 0x8000_0000]), [
    flowControl,
  ]),
  violation("SETTINGS: frame size below 16,384", settings([setting.maxFrameSize, 16_383]), [protocol]),
  violation("SETTINGS: frame size above 16,777,215", settings([setting.maxFrameSize, 16_777_216]), [
    protocol,
  ]),
  violation("SETTINGS: push neither 0 nor 1", settings([setting.enablePush, 2]), [protocol]),
  violation("SETTINGS: length not a multiple of 6", frame(frameType.settings, 0, 0, Buffer.alloc(5)), [
    frameSize,
  ]),
  violation("SETTINGS: an acknowledgement with a payload", frame(frameType.settings, 1, 0, Buffer.alloc(6)), [
    frameSize,
  ]),
  violation("SETTINGS: on a stream", frame(frameType.settings, 0, 1), [protocol]),
  tolerated("SETTINGS: unknown ids", settings([0x99, 1], [0xffff, 0xffff_ffff])),
  violation("preface without SETTINGS", Buffer.concat([PREFACE, quietStream(1)]), [protocol], {
    isBare: true,
  }),
  violation("a frame of 16 MB", Buffer.concat([quietStream(1), frameHead(0xff_ffff, 0, 0, 1)]), [frameSize]),
  violation("a HEADERS frame of 16 MB", frameHead(0xff_ffff, frameType.headers, 4, 1), [frameSize]),
  violation("an unknown frame of 16 MB", frameHead(0xff_ffff, 0x42, 0, 0), [frameSize]),
  violation("PING of seven bytes", frame(frameType.ping, 0, 0, Buffer.alloc(7)), [frameSize]),
  violation("PING on a stream", frame(frameType.ping, 0, 1, Buffer.alloc(8)), [protocol]),
  violation("GOAWAY on a stream", frame(frameType.goaway, 0, 1, Buffer.alloc(8)), [protocol]),
  violation("RST_STREAM of three bytes", Buffer.concat([quietStream(1), frame(3, 0, 1, Buffer.alloc(3))]), [
    frameSize,
  ]),
  violation("RST_STREAM of an idle stream", reset(99, 8), [protocol]),
  violation("WINDOW_UPDATE of an idle stream", windowUpdate(99, 1), [protocol]),
  violation("WINDOW_UPDATE of three bytes", frame(frameType.windowUpdate, 0, 0, Buffer.alloc(3)), [
    frameSize,
  ]),
  violation("PUSH_PROMISE from a client", frame(frameType.pushPromise, 4, 1, uint32(2)), [protocol]),
  violation("CONTINUATION without HEADERS", frame(frameType.continuation, 4, 1, requestBlock(ECHO)), [
    protocol,
  ]),
  violation(
    "another frame inside a header block",
    Buffer.concat([headers(1, requestBlock(ECHO), 0), frame(frameType.ping, 0, 0, Buffer.alloc(8))]),
    [protocol],
  ),
  violation("DATA on an idle stream", data(1, Buffer.alloc(8)), [protocol, streamClosed]),
  violation("DATA on stream 0", data(0, Buffer.alloc(8)), [protocol]),
  streamOrConnectionError(
    "DATA on a stream that the client has half-closed",
    Buffer.concat([headers(1, requestBlock(QUIET), 5), data(1, Buffer.alloc(8))]),
  ),
  violation("HEADERS on stream 0", headers(0, requestBlock(ECHO)), [protocol]),
  violation("HEADERS with an even stream id", headers(2, requestBlock(ECHO)), [protocol]),
  violation("padding longer than the frame", Buffer.concat([quietStream(1), paddedData(200)]), [protocol]),
  violation(
    "padding longer than a header block",
    frame(
      frameType.headers,
      frameFlag.padded | 4,
      1,
      Buffer.concat([Buffer.from([250]), requestBlock("/x")]),
    ),
    [protocol],
  ),
  violation("padded without a pad length", Buffer.concat([quietStream(1), frame(0, frameFlag.padded, 1)]), [
    protocol,
    frameSize,
  ]),
  tolerated("padding as long as the frame allows", Buffer.concat([quietStream(1), paddedData(8)])),
  tolerated(
    "reserved bits set",
    Buffer.concat([
      headers(1, requestBlock(QUIET)),
      frame(frameType.windowUpdate, 0xff, 0x8000_0001, uint32(0x8000_0005)),
    ]),
  ),
  violation("a header block that is invalid HPACK", headers(1, Buffer.alloc(40, 0xff)), [
    compression,
    protocol,
  ]),
  violation("an index beyond the table", headers(1, Buffer.from([0x80 | 100])), [compression, protocol]),
  violation("a table size above the setting", headers(1, Buffer.from([0x3f, 0xe1, 0xff, 0x7f])), [
    compression,
    protocol,
  ]),
  thenViolation("an unknown path followed by a connection error", headers(1, requestBlock("/no.Such/Thing"))),
  thenViolation("a non-gRPC content-type followed by a connection error", headers(1, notGrpc)),
  thenViolation(
    "valid calls followed by a connection error",
    Buffer.concat([
      call(1, ECHO, Buffer.from("x")),
      quietStream(3),
      call(5, `${SYNTHETIC}/Fail`, Buffer.from("{}")),
    ]),
  ),
  violation("garbage after the preface", Buffer.alloc(4_096, 0xff), [protocol, frameSize, calm], {}),
  {
    name: "HTTP/1.1 upgrade to h2c",
    riseBytesMax: USUAL_RISE,
    run: async (context) => {
      const connection = await context.open({ isBare: true });
      connection.send(
        Buffer.from(
          "GET / HTTP/1.1\r\nHost: x\r\nConnection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AAMAAABkAAQAAP__\r\n\r\n",
        ),
      );
      let response = "";
      connection.socket.on("data", (chunk: Buffer) => {
        response += chunk.toString("latin1");
      });
      if (!(await connection.until(() => connection.isClosed)))
        throw new Error("the server did not close the connection");
      if (response.startsWith("HTTP/1.1 101")) throw new Error("the server accepted the upgrade");
      return `not upgraded (${response.split("\r\n")[0] ?? ""}), closed`;
    },
  },
  {
    name: "plain HTTP/2 and garbage on the TLS port",
    riseBytesMax: USUAL_RISE,
    run: async (context) => {
      for (const bytes of [
        session(call(1, ECHO, Buffer.alloc(3))),
        Buffer.alloc(2_000, 0x16),
        Buffer.alloc(500, 0xff),
      ]) {
        const socket = connectTcp(context.ports.tls, "127.0.0.1");
        const closed = new Promise<void>((resolve) => socket.once("close", () => resolve()));
        socket.on("error", () => {});
        socket.resume();
        socket.write(bytes);
        await closed;
      }
      return "three connections were closed";
    },
  },
];
