/** Attacks on the HTTP parser, TLS handshakes, credentials and peer admission, which no other hostile suite covers. */

import { once } from "node:events";
import type { IncomingHttpHeaders } from "node:http";
import { get } from "node:https";
import { connect } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { connect as connectTls, createSecureContext } from "node:tls";
import { gzipSync } from "node:zlib";
import { mutated } from "../../protocol/fuzz/fuzz-frames.ts";
import {
  data,
  grpcMessage,
  headers,
  http2Error,
  PREFACE,
  requestBlock,
  reset,
  settings,
} from "../../protocol/http2-frames.ts";
import { Random } from "../../protocol/random.ts";
import { costlyChain } from "../../support/harness/costly-chain.ts";
import { Message } from "../../support/harness/index.ts";
import type { Attack, Port, Target } from "./attack.ts";

/** The exit code of an attacker whose foreign certificate a member has admitted. */
export const ADMITTED_EXIT_CODE = 3;

const LINGER_MS = 300;
const LOGIN = "/etcdserverpb.Auth/Authenticate";
const upgrade =
  "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n";

const request = (line: string, more = "", body = ""): string =>
  `${line} HTTP/1.1\r\nHost: 127.0.0.1\r\n${more}${body === "" ? "" : `Content-Length: ${body.length}\r\n`}\r\n${body}`;
const authorization = (token: string | undefined): string =>
  token === undefined ? "" : `Authorization: ${token}\r\n`;

/** Sends each payload on a connection of its own, and reads the responses for a moment. */
async function send({ plainPort }: Target, payloads: readonly (string | Buffer)[]): Promise<void> {
  const sockets = payloads.map((payload) => {
    const socket = connect(plainPort, "127.0.0.1").on("error", () => {});
    socket.resume().write(payload);
    return socket;
  });
  await sleep(LINGER_MS);
  for (const socket of sockets) socket.destroy();
}

/** Returns an HTTP/2 connection with one call for each message. The calls from number `resetFrom` on are reset. */
function session(
  path: string,
  messages: readonly Buffer[],
  token: string | undefined,
  resetFrom = Infinity,
): Buffer {
  const block = requestBlock(path, [
    ["grpc-encoding", "gzip"],
    ...(token === undefined ? [] : [["token", token] as const]),
  ]);
  const calls = messages.flatMap((message, index) => {
    const id = 2 * index + 1;
    return [
      headers(id, block),
      data(id, message, true),
      ...(index >= resetFrom ? [reset(id, http2Error.cancel)] : []),
    ];
  });
  return Buffer.concat([PREFACE, settings(), ...calls]);
}

const compressed = (message: Message): Buffer => grpcMessage(gzipSync(message.encode()), 1);
const times = <T>(count: number, value: T): T[] => new Array<T>(count).fill(value);

/** Returns a transaction with three levels of 70 operations each, which compresses to a few kilobytes. */
function wideTxn(depth = 3): Message {
  const operation =
    depth === 1 ? new Message().nested(1, new Message()) : new Message().nested(4, wideTxn(depth - 1));
  return times(70, operation).reduce((txn, each) => txn.nested(2, each), new Message());
}

/** Returns requests of every kind that the HTTP/1.1 ports serve. */
function validRequests(token: string | undefined): string[] {
  const more = authorization(token);
  return [
    ...[
      "/health",
      "/readyz?verbose",
      "/metrics",
      "/members",
      "/ui/",
      "/v1/keys/a?prefix=true",
      "/v1/watch/a",
    ].map((path) => request(`GET ${path}`, more)),
    request("PUT /a", `${more}Expect: 100-continue\r\n`, "value"),
    request("POST /v3/kv/put", more, '{"key":"YQ==","value":"Yg=="}'),
    request("POST /v3/watch", more, '{"create_request":{"key":"YQ=="}}'),
    `${request("POST /v1/txn", `${more}Transfer-Encoding: chunked\r\n`)}2\r\n{}\r\n0\r\n\r\n`,
    `${request("GET /v3/watch", more + upgrade)}\x01\x02{}`,
    request("GET /raft/stream", "Connection: Upgrade\r\nUpgrade: metastore-raft\r\nX-Raft-Stream: bulk\r\n"),
    request("POST /raft/snapshot", "Expect: 100-continue\r\n", "record"),
    request("CONNECT 127.0.0.1:1"),
    request("GET /", "Expect: nothing\r\n"),
    "GET / HTTP/1.1\r\n\r\n",
  ];
}

function costlyHandshakes(issuers: number): Attack {
  return {
    name: `TLS: untrusted chains of ${issuers} costly certificates`,
    run: async ({ port }) => {
      const options = { host: "127.0.0.1", port: port.number, rejectUnauthorized: false };
      const secureContext = createSecureContext(costlyChain(issuers));
      const handshake = (): Promise<unknown> =>
        new Promise((resolve) => {
          const socket = connectTls({ ...options, secureContext }).on("error", () => {});
          socket.once("close", resolve).resume().end();
        });
      await Promise.all(Array.from({ length: 16 }, handshake));
    },
  };
}

/** Sends a request to a peer port with the certificate of a foreign host, and returns the response headers. */
async function askPeer({ number, tls }: Port, path: string, fields = {}): Promise<IncomingHttpHeaders> {
  const sent = get({
    ...tls,
    host: "127.0.0.1",
    port: number,
    path,
    headers: fields,
    rejectUnauthorized: false,
    agent: false,
  });
  sent.on("upgrade", () => process.exit(ADMITTED_EXIT_CODE));
  const [response] = await once(sent, "response");
  return response.resume().headers;
}

/** Claims to be each member towards each other member, with every value that the members have disclosed. */
async function impersonateMembers({ peerPorts }: Target): Promise<void> {
  const members = await Promise.all(
    peerPorts.map(async (port) => ({ port, disclosed: await askPeer(port, "/members") })),
  );
  for (const _round of [1, 2]) {
    for (const receiver of members) {
      for (const { disclosed } of members.filter((each) => each !== receiver)) {
        const { "content-length": _length, ...claims } = disclosed;
        receiver.disclosed = await askPeer(receiver.port, "/raft/stream", {
          "x-server-version": "3.7.0",
          "x-metastore-version-known": "1000",
          ...claims,
          "x-raft-to": receiver.disclosed["x-server-from"],
          "x-raft-stream": "bulk",
          connection: "Upgrade",
          upgrade: "metastore-raft",
        });
      }
    }
  }
}

export const portAttacks: readonly Attack[] = [
  {
    name: "HTTP/1.1: pairs of pipelined requests",
    run: (target) => {
      const requests = validRequests(target.token);
      const first = requests[target.seed % requests.length];
      return send(
        target,
        requests.map((second) => first + second),
      );
    },
  },
  {
    name: "fuzz: HTTP/1.1 requests",
    run: (target) => {
      const [draw, requests] = [new Random(target.seed), validRequests(target.token)];
      const payload = (): Buffer => mutated(draw, Buffer.from(draw.pick(requests) + draw.pick(requests)));
      return send(target, Array.from({ length: 30 }, payload));
    },
  },
  {
    name: "HTTP/1.1: probes that exclude long names",
    run: (target) =>
      send(target, times(20, request(`GET /livez?${`exclude=${"x".repeat(500)}&`.repeat(100)}`))),
  },
  {
    name: "credentials: variants of a valid token",
    run: (target) => {
      const { token = "a.b.c", seed } = target;
      const variant = (number: number): string =>
        token.slice(0, -2) + " ".repeat(30_000 + ((100 * seed + number) % 20_000)) + token.slice(-2);
      return send(
        target,
        Array.from({ length: 100 }, (_, number) =>
          request("POST /v3/kv/range", authorization(variant(number)), '{"key":"YQ=="}'),
        ),
      );
    },
  },
  {
    name: "gRPC: reset compressed calls behind padded logins",
    run: (target) => {
      const login = new Message().bytes(1, "root").bytes(2, `guess ${target.seed}`);
      const small = compressed(login);
      const padded = compressed(login.bytes(15, Buffer.alloc(2_000_000)));
      return send(target, [
        session(LOGIN, [...times(16, padded), ...times(20_000, small)], target.token, 16),
      ]);
    },
  },
  {
    name: "gRPC: compressed transactions with 343,000 operations",
    run: (target) =>
      send(target, times(4, session("/etcdserverpb.KV/Txn", times(10, compressed(wideTxn())), target.token))),
  },
  {
    name: "gRPC: a flood of lease grants",
    run: (target) =>
      send(target, [
        session(
          "/etcdserverpb.Lease/LeaseGrant",
          times(2_000, grpcMessage(new Message().integer(1, 5).encode())),
          target.token,
        ),
      ]),
  },
  ...[3, 11, 70].map(costlyHandshakes),
  { name: "peers: a foreign certificate that repeats disclosed values", run: impersonateMembers },
];
