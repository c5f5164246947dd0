/**
 * A scripted HTTP/2 client and frame builders, for testing the gRPC server frame by frame without real
 * sockets or timers.
 */

import { Duplex } from "node:stream";
import { setImmediate as nextTurn } from "node:timers/promises";
import { RequestError } from "../../../../../src/lib/errors.ts";
import { silentLogger } from "../../../../../src/lib/logger.ts";
import { GrpcServer } from "../../../../../src/server/api/grpc/grpc-server.ts";
import { HpackDecoder } from "../../../../../src/server/api/grpc/hpack/hpack-decoder.ts";
import {
  frameFlag,
  frameType,
  http2Error,
  PREFACE,
  readUint31,
  readUint32,
} from "../../../../../src/server/api/grpc/http2/frames.ts";
import type {
  DuplexStream,
  MethodHandler,
  ServerStream,
  TransportOptions,
} from "../../../../../src/server/api/transport/transport.ts";
import { defaultConfig } from "../../../../../src/server/config/index.ts";
import { frame, settings, uint32 } from "../../../../protocol/http2-frames.ts";
import { SimClock } from "../../../../simulation/environment/clock.ts";
import { createMemory } from "../../../../support/client-memory.ts";
import { string } from "./reference-encoder.ts";

export interface Frame {
  readonly type: number;
  readonly flags: number;
  readonly stream: number;
  readonly payload: Buffer;
}

/** A socket whose writes complete immediately or, while `isStuck`, only after `release`. */
export class PeerSocket extends Duplex {
  isStuck = false;
  readonly written: Buffer[] = [];
  #release: (() => void) | undefined;

  override _read(): void {}

  override _write(chunk: Buffer, _encoding: BufferEncoding, done: () => void): void {
    const take = () => {
      // Copy the chunk, because the write buffer reuses it.
      this.written.push(Buffer.from(chunk));
      done();
    };
    if (this.isStuck) this.#release = take;
    else take();
  }

  release(): void {
    this.isStuck = false;
    this.#release?.();
    this.#release = undefined;
  }
}

export const defaults: TransportOptions = {
  host: "127.0.0.1",
  port: 0,
  messageBytesMax: 4_194_304,
  headerBytesMax: 65_536,
  config: defaultConfig({ concurrentStreamsMax: 1_000 }),
  tls: undefined,
  alsoListen: [],
  onHttp1: undefined,
  observer: undefined,
  clock: new SimClock(),
  memory: createMemory(new SimClock()),
  log: silentLogger,
};

/**
 * The client end of one connection to a `GrpcServer`. The clock and the socket advance only when the test
 * drives them, so `send` returns exactly the frames that its input caused.
 */
export class FramePeer {
  readonly clock = new SimClock();
  readonly socket = new PeerSocket();
  readonly transport: GrpcServer;
  /** The streams that the handlers of /t.T/Chat and /t.T/Stream received, in call order. */
  readonly chats: DuplexStream[] = [];
  readonly streams: ServerStream[] = [];
  /** Functions that complete the calls of /t.T/Late. */
  readonly late: ((response: Buffer) => void)[] = [];
  /** Functions that admit the calls of /t.T/Checked. */
  readonly admissions: (() => void)[] = [];
  readonly #decoder = new HpackDecoder({ tableBytesMax: 4_096, listBytesMax: 65_536, fieldsMax: 256 });
  #unread = Buffer.alloc(0);

  constructor(options: Partial<TransportOptions> = {}) {
    const methods = new Map<string, MethodHandler>([
      ["/t.T/Echo", { kind: "unary", handle: (request) => request }],
      [
        "/t.T/Slow",
        {
          kind: "unary",
          handle: () => {
            this.clock.moveBy(100);
            return Buffer.alloc(0);
          },
        },
      ],
      [
        "/t.T/Checked",
        {
          kind: "unary",
          admit: () => new Promise((resolve) => this.admissions.push(() => resolve(undefined))),
          handle: (request) => request,
        },
      ],
      [
        "/t.T/Denied",
        {
          kind: "unary",
          admit: () => {
            throw new RequestError("authTokenInvalid");
          },
          handle: (request) => request,
        },
      ],
      ["/t.T/Never", { kind: "unary", handle: () => new Promise<Buffer>(() => {}) }],
      [
        "/t.T/Late",
        { kind: "unary", handle: () => new Promise<Buffer>((response) => this.late.push(response)) },
      ],
      [
        "/t.T/Pour",
        {
          kind: "serverStream",
          handle: (request, stream) => {
            stream.send(contentOf(request.readUInt32BE(0)));
            stream.end();
          },
        },
      ],
      ["/t.T/Stream", { kind: "serverStream", handle: (_request, stream) => this.streams.push(stream) }],
      [
        "/t.T/Chat",
        {
          kind: "duplex",
          handle: (stream) => {
            stream.onMessage((message) => {
              stream.send(message);
            });
            stream.onHalfClose(() => stream.end());
            this.chats.push(stream);
          },
        },
      ],
    ]);
    this.transport = new GrpcServer(methods, {
      ...defaults,
      clock: this.clock,
      memory: createMemory(this.clock, { bytesMax: 1 << 30 }),
      ...options,
    });
    this.socket.on("error", () => {});
    this.transport.connect(this.socket, "peer:1");
    this.clock.runDeferred();
  }

  /** Sends the connection preface and SETTINGS, and returns the frames that the server has written. */
  open(settings: readonly (readonly [id: number, value: number])[] = []): string[] {
    return this.send(PREFACE, settingsFrame(settings));
  }

  /**
   * Delivers the bytes as one chunk, and returns the frames written until the end of the event-loop
   * iteration.
   */
  send(...parts: Buffer[]): string[] {
    this.socket.emit("data", Buffer.concat(parts));
    return this.read();
  }

  read(): string[] {
    return this.frames().map(nameOf);
  }

  frames(): Frame[] {
    this.clock.runDeferred();
    let bytes = Buffer.concat([this.#unread, ...this.socket.written.splice(0)]);
    const frames: Frame[] = [];
    while (bytes.length >= 9 && bytes.length >= 9 + bytes.readUIntBE(0, 3)) {
      const end = 9 + bytes.readUIntBE(0, 3);
      frames.push({
        type: bytes[3]!,
        flags: bytes[4]!,
        stream: readUint31(bytes, 5),
        payload: bytes.subarray(9, end),
      });
      bytes = bytes.subarray(end);
    }
    this.#unread = bytes;
    return frames;
  }

  /**
   * Decodes the fields of a HEADERS frame. HPACK is stateful, so every HEADERS frame must be passed in order.
   */
  fieldsOf(frame: Frame): readonly string[] {
    return this.#decoder.decode(frame.payload, 0, frame.payload.length).fields;
  }

  /**
   * Lets Node's streams emit their deferred events, such as `drain` and `close`, and returns the frames
   * written meanwhile.
   */
  async settle(): Promise<string[]> {
    const names: string[] = [];
    for (let i = 0; i < 5; i++) {
      await nextTurn();
      names.push(...this.read());
    }
    return names;
  }

  /** Whether the server has ended or destroyed the socket. */
  get isOver(): boolean {
    return this.socket.destroyed || this.socket.writableEnded;
  }
}

export { frame as frameOf, uint32, windowUpdate } from "../../../../protocol/http2-frames.ts";

export function settingsFrame(pairs: readonly (readonly [id: number, value: number])[] = []): Buffer {
  return settings(...pairs);
}

export const settingsAck = (): Buffer => frame(frameType.settings, frameFlag.ack, 0);
export const dataFrame = (stream: number, payload: Buffer, flags = 0): Buffer =>
  frame(frameType.data, flags, stream, payload);
export const resetFrame = (stream: number, code: number = http2Error.cancel): Buffer =>
  frame(frameType.rstStream, 0, stream, uint32(code));
export const pingFrame = (flags = 0): Buffer => frame(frameType.ping, flags, 0, Buffer.alloc(8, 7));

export function headerBlock(fields: readonly string[]): Buffer {
  const parts: Buffer[] = [];
  for (let i = 0; i < fields.length; i += 2) {
    parts.push(Buffer.from([0]), string(fields[i]!, false), string(fields[i + 1]!, false));
  }
  return Buffer.concat(parts);
}

export const requestFields = (path: string, ...more: string[]): string[] => [
  ":method",
  "POST",
  ":scheme",
  "http",
  ":path",
  path,
  ":authority",
  "peer",
  "content-type",
  "application/grpc",
  "te",
  "trailers",
  ...more,
];

export function headersFrame(stream: number, fields: readonly string[], flags = 0): Buffer {
  return frame(frameType.headers, frameFlag.endHeaders | flags, stream, headerBlock(fields));
}

/** Returns a gRPC message with its length prefix. */
export function messageOf(payload: Buffer): Buffer {
  return Buffer.concat([Buffer.from([0]), uint32(payload.length), payload]);
}

/** Returns a HEADERS frame and a DATA frame with one message. By default the DATA frame has END_STREAM. */
export function callOf(
  stream: number,
  method: string,
  payload: Buffer,
  flags: number = frameFlag.endStream,
): Buffer {
  return Buffer.concat([
    headersFrame(stream, requestFields(`/t.T/${method}`)),
    dataFrame(stream, messageOf(payload), flags),
  ]);
}

/** Returns a byte pattern in which neighbouring positions differ. */
export function contentOf(length: number): Buffer {
  const bytes = Buffer.alloc(length);
  for (let i = 0; i < length; i++) bytes[i] = (i * 31 + (i >>> 8)) & 0xff;
  return bytes;
}

const typeNames = [
  "DATA",
  "HEADERS",
  "PRIORITY",
  "RST_STREAM",
  "SETTINGS",
  "PUSH_PROMISE",
  "PING",
  "GOAWAY",
  "WINDOW_UPDATE",
  "CONTINUATION",
];

function codeName(code: number): string {
  const name = Object.entries(http2Error).find(([, value]) => value === code)?.[0] ?? String(code);
  return name.replaceAll(/[A-Z]/g, (letter) => `_${letter}`).toUpperCase();
}

/**
 * Formats a frame for assertions, such as "DATA 1 100 END", "RST_STREAM 1 CANCEL", "GOAWAY 1 NO_ERROR" or
 * "SETTINGS ACK".
 */
function nameOf({ type, flags, stream, payload }: Frame): string {
  const words: (string | number)[] = [typeNames[type] ?? `type ${type}`];
  if (type === frameType.settings || type === frameType.ping) {
    if ((flags & frameFlag.ack) !== 0) words.push("ACK");
  } else if (type === frameType.goaway) {
    words.push(readUint31(payload, 0), codeName(readUint32(payload, 4)));
    if (payload.length > 8) words.push(payload.toString("latin1", 8));
  } else {
    words.push(stream);
    if (type === frameType.data) words.push(payload.length);
    if (type === frameType.windowUpdate) words.push(readUint31(payload, 0));
    if (type === frameType.rstStream) words.push(codeName(readUint32(payload, 0)));
    if (type <= frameType.headers && (flags & frameFlag.endStream) !== 0) words.push("END");
  }
  return words.join(" ");
}
