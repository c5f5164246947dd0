/** Attacks that try to make a member hold memory. Each is the traffic of one connection, sent on many connections. */

import { connect, type Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { gzipSync } from "node:zlib";
import {
  data,
  frame,
  frameFlag,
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
  settingsAck,
  windowUpdate,
} from "../../protocol/http2-frames.ts";
import { Message, watchCreate } from "../../support/harness/index.ts";

export interface AttackTarget {
  /** HOST:PORT of a plaintext client port. */
  readonly endpoint: string;
  /** The attacker's auth token, or undefined if the attacker is anonymous. */
  readonly token: string | undefined;
}

export interface MemoryAttack {
  readonly name: string;
  readonly connections: number;
  /** True if the attacker reads and discards what the server sends. */
  readonly isReading?: boolean;
  /** True if the attacker closes each connection soon after it has sent everything. */
  readonly isLeaving?: boolean;
  /**
   * True if, without authentication, the attack fills the memory with valid requests that are being handled. The member cannot tell
   * them from those of another client on the same host, and may reject that client's large request (src/server/api/DESIGN.md).
   */
  readonly isIndistinguishable?: boolean;
  traffic(token: string | undefined): Buffer;
}

/** The attacks that read keys use this prefix. They hold the most if it has large values. */
export const ATTACKED_PREFIX = "large/";

const KV = "/etcdserverpb.KV";
const WATCH = "/etcdserverpb.Watch/Watch";
const LOGIN = "/etcdserverpb.Auth/Authenticate";
const FRAME_BYTES = 16_384;
const RECONNECT_MS = 200;
const prefixRange = new Message().bytes(1, ATTACKED_PREFIX).bytes(2, "large0");
const oneKey = new Message().bytes(1, `${ATTACKED_PREFIX}0`).encode();
const base64 = (text: string): string => Buffer.from(text).toString("base64");
const jsonRange = { key: base64(ATTACKED_PREFIX), range_end: base64("large0") };

/** Returns an HTTP/2 connection with `count` streams. `windowBytes` is the credit that each response gets. */
function http2(count: number, stream: (id: number) => Buffer[], windowBytes = 0): Buffer {
  const start = [
    PREFACE,
    settings([setting.initialWindowSize, windowBytes]),
    settingsAck,
    windowUpdate(0, 1 << 30),
  ];
  return Buffer.concat([...start, ...Array.from({ length: count }, (_, i) => stream(2 * i + 1)).flat()]);
}

function open(id: number, path: string, token: string | undefined, ...more: [string, string][]): Buffer {
  return headers(id, requestBlock(path, token === undefined ? more : [["token", token], ...more]));
}

function body(id: number, bytes: Buffer, isLast: boolean): Buffer[] {
  const count = Math.ceil(bytes.length / FRAME_BYTES);
  return Array.from({ length: count }, (_, i) =>
    data(id, bytes.subarray(i * FRAME_BYTES, (i + 1) * FRAME_BYTES), isLast && i === count - 1),
  );
}

function calls(count: number, path: string, message: Buffer, windowBytes = 0): MemoryAttack["traffic"] {
  return (token) =>
    http2(
      count,
      (id) => [open(id, path, token), ...body(id, grpcMessage(message), path !== WATCH)],
      windowBytes,
    );
}

function http1(
  line: string,
  token: string | undefined,
  content = "",
  more = `Content-Length: ${content.length}`,
): Buffer {
  const authorization = token === undefined ? "" : `Authorization: ${token}\r\n`;
  return Buffer.from(`${line} HTTP/1.1\r\nHost: 127.0.0.1\r\n${authorization}${more}\r\n\r\n${content}`);
}

function webSocket(token: string | undefined, frames: Buffer): Buffer {
  const upgrade = `Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: ${base64("0123456789abcdef")}`;
  return Buffer.concat([http1("GET /v3/watch", token, "", upgrade), frames]);
}

const repeat = (bytes: Buffer, count: number): Buffer => Buffer.concat(Array(count).fill(bytes));
const login = (id: number): Buffer => new Message().bytes(1, "root").bytes(2, `guess ${id}`).encode();

/** Returns a transaction of 3,600 tiny reads, which is dozens of times as large once it is decoded. */
function denseTxn(): Buffer {
  const [inner, outer] = [new Message(), new Message()];
  for (let i = 0; i < 60; i++) inner.nested(2, new Message().nested(1, new Message().bytes(1, "k")));
  for (let i = 0; i < 60; i++) outer.nested(2, new Message().nested(4, inner));
  return outer.encode();
}

export const memoryAttacks: readonly MemoryAttack[] = [
  { name: "idle connections", connections: 4_000, traffic: () => http2(0, () => []) },
  {
    name: "idle streams",
    connections: 100,
    traffic: (token) => http2(1_000, (id) => [open(id, WATCH, token)]),
  },
  {
    name: "idle streams with large headers",
    connections: 200,
    traffic: (token) => http2(100, (id) => [open(id, WATCH, token, ["padding", "x".repeat(15_000)])]),
  },
  {
    name: "incomplete HTTP/2 header blocks",
    connections: 1_500,
    traffic: () =>
      http2(1, (id) => [
        headers(id, requestBlock(WATCH), 0),
        repeat(frame(frameType.continuation, 0, id, Buffer.alloc(FRAME_BYTES)), 15),
      ]),
  },
  {
    name: "incomplete gRPC requests",
    connections: 150,
    traffic: (token) =>
      http2(15, (id) => [
        open(id, `${KV}/Put`, token),
        ...body(id, grpcMessage(Buffer.alloc(240_000), 0, 2_000_000), false),
      ]),
  },
  {
    name: "incomplete HTTP request bodies over HTTP/2",
    connections: 150,
    traffic: (token) =>
      http2(15, (id) => {
        const fields = [literal(":path", "/v3/kv/put"), literal("authorization", token ?? "none")];
        const block = Buffer.concat([
          Buffer.from([0x83, 0x86]),
          literal(":authority", "127.0.0.1"),
          ...fields,
        ]);
        return [headers(id, block), ...body(id, Buffer.alloc(240_000, " "), false)];
      }),
  },
  {
    name: "reset logins",
    connections: 8,
    isReading: true,
    isLeaving: true,
    traffic: () =>
      http2(10_000, (id) => [
        open(id, LOGIN, undefined),
        data(id, grpcMessage(login(id)), true),
        reset(id, http2Error.cancel),
      ]),
  },
  ...["identity", "gzip"].map((encoding) => ({
    name: `padded logins that stay queued (${encoding})`,
    connections: 4,
    isReading: true,
    traffic: () =>
      http2(240, (id) => {
        const padded = Buffer.concat([login(id), new Message().bytes(15, Buffer.alloc(16_000)).encode()]);
        const message = encoding === "gzip" ? grpcMessage(gzipSync(padded), 1) : grpcMessage(padded);
        return [open(id, LOGIN, undefined, ["grpc-encoding", encoding]), data(id, message, true)];
      }),
  })),
  {
    name: "reset compressed calls",
    connections: 8,
    isReading: true,
    isLeaving: true,
    traffic: (token) => {
      const bomb = grpcMessage(gzipSync(new Message().bytes(1, Buffer.alloc(1_400_000)).encode()), 1);
      return http2(2_000, (id) => [
        open(id, `${KV}/Range`, token, ["grpc-encoding", "gzip"]),
        data(id, bomb, true),
        ...(id < 64 ? [] : [reset(id, http2Error.cancel)]),
      ]);
    },
  },
  {
    name: "abandoned lists",
    connections: 50,
    isLeaving: true,
    traffic: calls(500, `${KV}/RangeStream`, prefixRange.encode()),
  },
  {
    name: "transactions that grow when decoded",
    connections: 50,
    isLeaving: true,
    isIndistinguishable: true,
    traffic: calls(50, `${KV}/Txn`, denseTxn()),
  },
  { name: "unread values", connections: 200, traffic: calls(100, `${KV}/Range`, oneKey) },
  {
    name: "values that are read except for their end",
    connections: 50,
    isReading: true,
    traffic: calls(100, `${KV}/Range`, oneKey, 499_000),
  },
  {
    name: "unread lists",
    connections: 200,
    traffic: calls(10, `${KV}/Range`, prefixRange.encode(), 1 << 30),
  },
  {
    name: "unread streamed lists",
    connections: 200,
    traffic: calls(10, `${KV}/RangeStream`, prefixRange.encode()),
  },
  {
    name: "unread watches",
    connections: 200,
    traffic: calls(
      10,
      WATCH,
      watchCreate(ATTACKED_PREFIX, { rangeEnd: "large0", startRevision: 1 }).encode(),
    ),
  },
  {
    name: "unread metrics pages over HTTP/2",
    connections: 50,
    traffic: () => {
      const block = Buffer.concat([
        Buffer.from([0x82, 0x86]),
        literal(":path", "/metrics"),
        literal(":authority", "127.0.0.1"),
      ]);
      return http2(100, (id) => [headers(id, block, frameFlag.endHeaders | frameFlag.endStream)]);
    },
  },
  {
    name: "unread SETTINGS acknowledgements",
    connections: 30,
    traffic: () => http2(1, () => [repeat(settings(), 1_000_000)]),
  },
  {
    name: "incomplete HTTP/1.1 headers",
    connections: 4_000,
    traffic: () => Buffer.from(`GET / HTTP/1.1\r\nX: ${"x".repeat(60_000)}`),
  },
  {
    name: "incomplete HTTP/1.1 bodies",
    connections: 300,
    traffic: (token) => http1("POST /v3/kv/put", token, " ".repeat(1_400_000), "Content-Length: 1500000"),
  },
  {
    name: "one-byte chunks behind a password check",
    connections: 500,
    traffic: () =>
      http1(
        "PUT /v1/keys/k",
        `Basic ${base64(`root:${Math.random()}`)}`,
        "1\r\nx\r\n".repeat(20_000),
        "Transfer-Encoding: chunked",
      ),
  },
  {
    name: "unread pipelined metrics pages",
    connections: 200,
    traffic: () => repeat(http1("GET /metrics", undefined), 60),
  },
  {
    name: "unread REST values",
    connections: 400,
    traffic: (token) => repeat(http1(`GET /v1/keys/${ATTACKED_PREFIX}0`, token), 20),
  },
  {
    name: "unread gateway lists",
    connections: 400,
    traffic: (token) => http1("POST /v3/kv/range", token, JSON.stringify(jsonRange)),
  },
  {
    name: "unread gateway watches",
    connections: 400,
    traffic: (token) =>
      http1("POST /v3/watch", token, JSON.stringify({ create_request: { ...jsonRange, start_revision: 1 } })),
  },
  {
    name: "unread event streams",
    connections: 400,
    traffic: (token) => http1(`GET /v1/watch/${ATTACKED_PREFIX}?prefix=true&initial=true`, token),
  },
  {
    name: "incomplete WebSocket messages",
    connections: 300,
    // The frame is masked with zeros, and declares 1 MiB.
    traffic: (token) =>
      webSocket(
        token,
        Buffer.concat([Buffer.from("81ff000000000010000000000000", "hex"), Buffer.alloc(1_000_000, " ")]),
      ),
  },
  {
    name: "unread WebSocket pongs",
    connections: 30,
    traffic: (token) =>
      webSocket(
        token,
        repeat(Buffer.concat([Buffer.from("89fd00000000", "hex"), Buffer.alloc(125)]), 100_000),
      ),
  },
];

/** Runs an attack until `signal` aborts, and replaces each connection that closes. Returns how many it opened. */
export async function runMemoryAttack(
  attack: MemoryAttack,
  target: AttackTarget,
  signal: AbortSignal,
): Promise<number> {
  const { hostname, port } = new URL(`http://${target.endpoint}`);
  const traffic = attack.traffic(target.token);
  const sockets = new Set<Socket>();
  let openedCount = 0;
  const keepConnected = async (index: number): Promise<void> => {
    // The connections start over one second, so that they do not overflow the server's listen queue.
    await sleep((1_000 * index) / attack.connections);
    while (!signal.aborted) {
      const socket = connect(Number(port), hostname).on("error", () => {});
      sockets.add(socket);
      openedCount++;
      if (attack.isReading) socket.resume();
      socket.write(traffic, () => {
        if (attack.isLeaving) setTimeout(() => socket.destroy(), RECONNECT_MS);
      });
      await new Promise((resolve) => socket.once("close", resolve));
      sockets.delete(socket);
      await sleep(RECONNECT_MS);
    }
  };
  signal.addEventListener("abort", () => {
    // After an ordinary close, the server would still work through the requests that it has received.
    for (const socket of sockets) {
      if (socket.connecting || socket.destroyed) socket.destroy();
      else socket.resetAndDestroy();
    }
  });
  await Promise.all(Array.from({ length: attack.connections }, (_, index) => keepConnected(index)));
  return openedCount;
}
