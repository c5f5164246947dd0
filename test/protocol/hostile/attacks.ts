/** The kinds of attack that `hostile-frame-cases.ts` is built from. */

import { type AddressInfo, connect as connectTcp, createServer } from "node:net";
import { Client, credentials } from "@grpc/grpc-js";
import { listenOnLoopback } from "../../support/harness/ports.ts";
import {
  call,
  data,
  frame,
  frameFlag,
  frameType,
  grpcMessage,
  headers,
  http2Error,
  literal,
  PREFACE,
  repeatedBlocks,
  requestBlock,
  reset,
  setting,
  settings,
  windowUpdate,
} from "../http2-frames.ts";
import { SYNTHETIC } from "../synthetic-methods.ts";
import { TIMEOUT_MS } from "../timeout.ts";
import type { ConnectOptions, HostileConnection } from "./hostile-connection.ts";
import type { CallCounts, ServerPorts } from "./hostile-server.ts";

/** The environment of an attack. Connections opened through it are destroyed when the attack ends. */
export interface AttackContext {
  readonly ports: ServerPorts;
  /**
   * Whether GOAWAY must carry the code that RFC 9113 specifies. Node's HTTP/2 sends INTERNAL_ERROR for many
   * violations.
   */
  readonly isStrict: boolean;
  /** Maximum duration of a flood, in milliseconds. */
  readonly floodMs: number;
  open(options?: ConnectOptions): Promise<HostileConnection>;
  callCounts(): Promise<CallCounts>;
}

/** One attack. `run` returns a summary of what it observed, and throws if the server behaved incorrectly. */
export interface FrameCase {
  readonly name: string;
  /** Maximum allowed growth of the server's resident memory, in bytes. */
  readonly riseBytesMax: number;
  run(context: AttackContext): Promise<string>;
}

const MB = 1_048_576;
/** Growth of a Node heap under ordinary load. */
export const USUAL_RISE = 96 * MB;
/** `npm test -- attack` aims these attacks at a real member, which has no synthetic methods. */
const isRealMember = process.env["METASTORE_HOSTILE_MEMBER"] !== undefined;
export const ECHO = isRealMember ? "/etcdserverpb.KV/Range" : `${SYNTHETIC}/Echo`;
export const QUIET = isRealMember ? "/etcdserverpb.Watch/Watch" : `${SYNTHETIC}/Quiet`;
export const MAX_WINDOW = 0x7fff_ffff;
export const DEFAULT_WINDOW = 65_535;
/** Number of small frames that are sent in one write. */
const FRAMES_PER_WRITE = 1_000;

/** The header block of a request that is not gRPC. */
export const notGrpc = Buffer.concat([
  Buffer.from([0x83, 0x86]),
  literal(":path", ECHO),
  literal(":authority", "test"),
  literal("content-type", "text/plain"),
]);

export const huge = settings([setting.initialWindowSize, MAX_WINDOW]);
export const hugeConnection = windowUpdate(0, MAX_WINDOW - DEFAULT_WINDOW);

export const repeated = (count: number, bytes: Buffer): Buffer =>
  Buffer.concat(Array.from({ length: count }, () => bytes));

/** Returns a flood of identical frames. The server may tolerate or reject it, but must stay healthy. */
export function floodCase(
  name: string,
  total: number,
  unit: Buffer,
  options: {
    readonly connect?: ConnectOptions;
    readonly first?: Buffer;
    readonly mustBeRejected?: boolean;
  } = {},
): FrameCase {
  return {
    name,
    riseBytesMax: USUAL_RISE,
    run: async (context) => {
      const connection = await context.open(options.connect);
      if (options.first !== undefined) connection.send(options.first);
      const chunk = repeated(FRAMES_PER_WRITE, unit);
      const sent = await connection.flood(total / FRAMES_PER_WRITE, () => chunk, context.floodMs);
      if (options.mustBeRejected === true) await connection.expectClosed();
      else await connection.settle();
      return `${sent * FRAMES_PER_WRITE} sent; ${connection.seen()}`;
    },
  };
}

/** Returns a connection error. The server must send GOAWAY with one of `codes` and close the socket. */
export function violation(
  name: string,
  bytes: Buffer,
  codes: readonly number[],
  connect: ConnectOptions = {},
): FrameCase {
  return {
    name,
    riseBytesMax: USUAL_RISE,
    run: async (context) => {
      const connection = await context.open(connect);
      connection.send(bytes);
      const seen = await connection.expectClosed();
      const expected = context.isStrict ? codes : [...codes, http2Error.internalError];
      const { goawayCodes } = connection;
      if (!goawayCodes.some((code) => expected.includes(code))) {
        throw new Error(`expected GOAWAY ${codes.join(" or ")}, but saw: ${seen}`);
      }
      return seen;
    },
  };
}

/**
 * Returns requests that are followed immediately by a connection error. The outcome depends on timing, so
 * this is tried 40 times.
 */
export function thenViolation(name: string, bytes: Buffer): FrameCase {
  return {
    name,
    riseBytesMax: USUAL_RISE,
    run: async (context) => {
      for (let attempt = 0; attempt < 40; attempt++) {
        const connection = await context.open({ isBare: attempt % 2 === 0 });
        connection.send(attempt % 2 === 0 ? session(bytes, windowUpdate(0, 0)) : bytes, windowUpdate(0, 0));
        await connection.expectClosed();
      }
      return "40 connections were rejected";
    },
  };
}

/** Returns input that may reset a stream but must leave the connection usable. */
export function tolerated(name: string, bytes: Buffer, connect: ConnectOptions = {}): FrameCase {
  return {
    name,
    riseBytesMax: USUAL_RISE,
    run: async (context) => {
      const connection = await context.open(connect);
      connection.send(bytes);
      return connection.expectServed();
    },
  };
}

/** Returns input that the server must treat as either a stream error or a connection error. */
export function streamOrConnectionError(name: string, bytes: Buffer): FrameCase {
  return {
    name,
    riseBytesMax: USUAL_RISE,
    run: async (context) => {
      const connection = await context.open();
      connection.send(bytes);
      if (!(await connection.until(() => connection.isRejected || connection.resets.size > 0))) {
        throw new Error(`expected RST_STREAM or GOAWAY, but saw: ${connection.seen()}`);
      }
      await connection.settle();
      if (connection.isRejected) await connection.expectClosed();
      return connection.seen();
    },
  };
}

export const quietStream = (streamId: number): Buffer => headers(streamId, requestBlock(QUIET));

export function rapidReset(name: string, options: ConnectOptions): FrameCase {
  return {
    name,
    riseBytesMax: 2 * USUAL_RISE,
    run: async (context) => {
      const connection = await context.open(options);
      const { first, again } = repeatedBlocks(ECHO);
      connection.send(headers(1, first), reset(1, http2Error.cancel));
      const pairs = 500;
      const pair = (streamId: number): Buffer =>
        Buffer.concat([headers(streamId, again), reset(streamId, http2Error.cancel)]);
      const sent = await connection.flood(
        1_000_000 / pairs,
        (index) =>
          Buffer.concat(Array.from({ length: pairs }, (_, at) => pair(3 + 2 * (index * pairs + at)))),
        4 * context.floodMs,
      );
      await connection.settle();
      return `${sent * pairs} pairs sent; ${connection.seen()}`;
    },
  };
}

/** Returns header blocks that expand to 240 MB by referring to one table entry 60,000 times. */
export function hpackBomb(): FrameCase {
  return {
    name: "HPACK bomb: a 4 KB entry referenced 60,000 times per block",
    riseBytesMax: 2 * USUAL_RISE,
    run: async (context) => {
      const connection = await context.open();
      connection.send(
        headers(1, Buffer.concat([requestBlock(ECHO), literal("bomb", "b".repeat(4_000), true)])),
      );
      const named = Buffer.alloc(15_000, 0x80 | 62);
      const blocks = await connection.flood(
        100,
        (index) => {
          const streamId = 3 + 2 * index;
          return Buffer.concat([
            headers(streamId, requestBlock(ECHO), 0),
            ...Array.from({ length: 3 }, () => frame(frameType.continuation, 0, streamId, named)),
            frame(frameType.continuation, frameFlag.endHeaders, streamId, named),
          ]);
        },
        context.floodMs,
      );
      await connection.settle(500);
      const { openedCalls } = await context.callCounts();
      return `${blocks} blocks of 240 MB sent; ${connection.seen()}; ${openedCalls} calls opened in total`;
    },
  };
}

export const pourRequest = (count: number, bytes: number): Buffer =>
  Buffer.from(JSON.stringify({ count, bytes }));

/** Returns calls with large responses from a client that reads nothing. */
export function stalled(
  name: string,
  calls: number,
  riseBytesMax: number,
  path: string,
  request: Buffer,
  connect: ConnectOptions,
): FrameCase {
  return {
    name,
    riseBytesMax,
    run: async (context) => {
      const connection = await context.open(connect);
      for (let number = 0; number < calls; number++) connection.send(call(1 + 2 * number, path, request));
      // This is longer than the idle timeout on the server's fast clock.
      await connection.until(() => connection.isClosed, TIMEOUT_MS);
      const { openCalls } = await context.callCounts();
      return `${openCalls} calls wait after ${TIMEOUT_MS / 1_000} s; ${connection.seen()}`;
    },
  };
}

/** Records the bytes that a real client sends for one unary call and one stream. */
async function recordSession(port: number): Promise<Buffer> {
  const recorded: Buffer[] = [];
  const proxy = createServer((socket) => {
    const server = connectTcp(port, "127.0.0.1");
    socket.on("data", (chunk: Buffer) => recorded.push(chunk));
    for (const end of [socket, server]) end.on("error", () => {});
    socket.pipe(server);
    server.pipe(socket);
  });
  await listenOnLoopback(proxy);
  const client = new Client(
    `127.0.0.1:${(proxy.address() as AddressInfo).port}`,
    credentials.createInsecure(),
  );
  const same = (message: Buffer): Buffer => message;
  await new Promise<void>((resolve, reject) => {
    client.makeUnaryRequest(ECHO, same, same, Buffer.from("recorded"), (error) =>
      error ? reject(error) : resolve(),
    );
  });
  await new Promise<void>((resolve, reject) => {
    const chat = client.makeBidiStreamRequest(`${SYNTHETIC}/Chat`, same, same);
    chat.on("data", () => {});
    chat.on("error", reject);
    chat.on("status", () => resolve());
    chat.write(Buffer.from("one"));
    chat.write(Buffer.from("two"));
    chat.end();
  });
  client.close();
  proxy.close();
  return Buffer.concat(recorded);
}

export function cutSession(name: string, isTls: boolean): FrameCase {
  return {
    name,
    riseBytesMax: 2 * USUAL_RISE,
    run: async (context) => {
      const session = await recordSession(context.ports.plain);
      const lengths = Array.from({ length: session.length + 1 }, (_, length) => length);
      let cuts = 0;
      const cutter = async (): Promise<void> => {
        for (let length = lengths.pop(); length !== undefined; length = lengths.pop()) {
          for (const isHalf of [false, true]) {
            const connection = await context.open({ isBare: true, isTls });
            if (length > 0) connection.send(session.subarray(0, length));
            await new Promise<void>((resolve) => connection.socket.write("", () => resolve()));
            if (isHalf) connection.socket.end();
            else connection.destroy();
            if (!(await connection.until(() => connection.isClosed, 2 * TIMEOUT_MS))) {
              throw new Error(`the half-closed connection stays open after ${length} bytes`);
            }
            cuts++;
          }
        }
      };
      await Promise.all(Array.from({ length: 16 }, cutter));
      return `${cuts} connections, cut after 0 to ${session.length} bytes, all closed`;
    },
  };
}

/** Returns connections that send `bytes` and then stay silent. The server must close them. */
export function silence(name: string, bytes: Buffer): FrameCase {
  return {
    name,
    riseBytesMax: USUAL_RISE,
    run: async (context) => {
      const connections = await Promise.all(Array.from({ length: 50 }, () => context.open({ isBare: true })));
      for (const connection of connections) if (bytes.length > 0) connection.send(bytes);
      for (const connection of connections) {
        if (!(await connection.until(() => connection.isClosed, 4 * TIMEOUT_MS))) {
          throw new Error(`held open for ${(4 * TIMEOUT_MS) / 1_000} s: ${connection.seen()}`);
        }
      }
      return "50 connections were closed";
    },
  };
}

export const session = (...parts: readonly Buffer[]): Buffer =>
  Buffer.concat([PREFACE, settings(), ...parts]);

/** Sends a header block one byte per frame until the server rejects it or the time is up. */
export const slowLoris: FrameCase = {
  name: "slow-loris: a header block with one byte per frame",
  riseBytesMax: USUAL_RISE,
  run: async (context) => {
    const connection = await context.open({ skipsSettingsAck: true });
    connection.send(headers(1, Buffer.from([0x83]), 0));
    const block = literal("slow", "s".repeat(60_000));
    const deadline = performance.now() + 2 * TIMEOUT_MS;
    let sent = 0;
    while (!connection.isRejected && performance.now() < deadline && sent < block.length) {
      connection.send(frame(frameType.continuation, 0, 1, block.subarray(sent, ++sent)));
      await connection.settle(5);
    }
    if (connection.isRejected) await connection.expectClosed();
    return `${sent} frames of one byte sent; ${connection.seen()}`;
  },
};

export const oneByteData: FrameCase = {
  name: "a message of 1 MB in DATA frames of one byte",
  riseBytesMax: 2 * USUAL_RISE,
  run: async (context) => {
    // The 1 MB response also needs a large window.
    const connection = await context.open({ settings: Buffer.concat([huge, hugeConnection]) });
    connection.send(headers(1, requestBlock(ECHO)));
    const message = grpcMessage(Buffer.alloc(1_000_000, "m"));
    const byte = (at: number): Buffer => data(1, message.subarray(at, at + 1), at === message.length - 1);
    const credit = (): number => Math.min(...connection.windows, FRAMES_PER_WRITE);
    let sent = 0;
    while (sent < message.length && !connection.isRejected) {
      if (!(await connection.until(() => credit() > 0 || connection.isRejected))) break;
      const count = Math.min(credit(), message.length - sent);
      connection.send(Buffer.concat(Array.from({ length: count }, (_, at) => byte(sent + at))));
      sent += count;
      for (const at of [0, 1]) connection.windows[at] = (connection.windows[at] ?? 0) - count;
      await new Promise((resolve) => setImmediate(resolve));
    }
    await connection.until(() => connection.endedCalls > 0 || connection.isRejected);
    if (connection.endedCalls === 0 && !connection.isRejected) {
      throw new Error(
        `no response and no rejection: ${sent} sent, windows ${connection.windows}, ${connection.seen()}`,
      );
    }
    return `${sent} frames sent; ${connection.seen()}`;
  },
};

export const tinyWindowUpdates: FrameCase = {
  name: "WINDOW_UPDATE of 1 at a time for responses of 1 MB",
  riseBytesMax: USUAL_RISE,
  run: async (context) => {
    const connection = await context.open({ settings: settings([setting.initialWindowSize, 0]) });
    const streams = 20;
    for (let number = 0; number < streams; number++) {
      connection.send(call(1 + 2 * number, `${SYNTHETIC}/Pour`, pourRequest(200, 5_000)));
    }
    const updates = Buffer.concat(Array.from({ length: streams }, (_, at) => windowUpdate(1 + 2 * at, 1)));
    const sent = await connection.flood(10_000, () => updates, context.floodMs);
    await connection.settle();
    const taken = connection.frameCounts.get(frameType.data) ?? 0;
    return `${sent * streams} updates sent, ${taken} DATA frames received; ${connection.seen()}`;
  },
};

export const manyStreams: FrameCase = {
  name: "10,000 concurrent streams on one connection",
  riseBytesMax: 400 * MB,
  run: async (context) => {
    const connection = await context.open();
    const { first, again } = repeatedBlocks(QUIET);
    connection.send(headers(1, first));
    await connection.flood(
      100,
      (index) =>
        Buffer.concat(Array.from({ length: 100 }, (_, at) => headers(3 + 2 * (index * 100 + at), again))),
      2 * context.floodMs,
    );
    await connection.settle(1_000);
    const { openCalls } = await context.callCounts();
    if (openCalls < 10_000 && !connection.isRejected && connection.resets.size === 0) {
      throw new Error(`only ${openCalls} calls are open, although none was rejected`);
    }
    return `${openCalls} open; ${connection.seen()}`;
  },
};
