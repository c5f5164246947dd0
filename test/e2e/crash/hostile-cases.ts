/** The attacks that `hostile.ts` runs against a server. */

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { HostileConnection } from "../../protocol/hostile/hostile-connection.ts";
import { data, grpcMessage, headers, requestBlock } from "../../protocol/http2-frames.ts";
import {
  decodeWatchResponse,
  Message,
  prefixEnd,
  putMessage,
  RawClient,
  watchCreate,
} from "../../support/harness/index.ts";
import {
  type CallEnd,
  endlessHeaders,
  endlessHttp1Header,
  type FloodEnd,
  flood,
  frame,
  hugeHeaderValue,
  NonReadingSession,
  waitForCallEnd,
} from "./hostile-wire.ts";

/**
 * A malicious or faulty client. `run` performs the attack and describes the server's reaction. `release`
 * closes the connections that the attack still holds.
 */
export interface HostileCase {
  readonly name: string;
  run(endpoint: string): Promise<{ outcome: string; release(): void }>;
}

const noop = (): void => {};
const WATCH = "/etcdserverpb.Watch/Watch";
const TXN = "/etcdserverpb.KV/Txn";
/** Frame header of a GOAWAY frame without debug data: length 8, type 7, stream 0. */
const GOAWAY_HEAD = Buffer.from([0, 0, 8, 7, 0, 0, 0, 0, 0]).toString("latin1");
const DECLARED_BYTES = 100_000_000;
/**
 * Maximum number of bytes that the client may get to send before the server stops reading. The two sockets'
 * buffers alone hold megabytes.
 */
const SENT_BYTES_MAX = 16_000_000;

/** Writes `count` events under `prefix`, 100 per transaction, then compacts their history. */
export async function writeEvents(endpoint: string, prefix: string, count: number): Promise<void> {
  const client = new RawClient(endpoint);
  const value = "e".repeat(200);
  let [sent, revision] = [0, 0];
  const writeBatches = async (): Promise<void> => {
    while (sent < count) {
      const first = sent;
      sent += 100;
      const pairs = Array.from(
        { length: 100 },
        (_, index) => [`${prefix}${(first + index) % 2_000}`, value] as const,
      );
      revision = Math.max(revision, await client.putAll(pairs));
    }
  };
  await Promise.all(Array.from({ length: 8 }, writeBatches));
  await client.compact(revision);
  client.close();
}

/** Encodes a Txn with `depth` levels of nested transactions, starting with the innermost. */
function nestedTxn(depth: number): Buffer {
  let body = new Message().nested(2, new Message().nested(2, putMessage("k", "v", 0))).encode();
  const pieces: Buffer[] = [body];
  let length = body.length;
  // Each level is a success operation `RequestOp{request_txn: ...}`. Collect only the field headers, because
  // copying the body at each level would take quadratic time.
  for (let level = 1; level < depth; level++) {
    const inner = Buffer.concat([Buffer.from([0x22]), varint(length)]);
    const outer = Buffer.concat([Buffer.from([0x12]), varint(inner.length + length), inner]);
    pieces.push(outer);
    length += outer.length;
  }
  body = Buffer.concat(pieces.reverse());
  return body;
}

function varint(value: number): Buffer {
  const bytes: number[] = [];
  let rest = value;
  for (; rest >= 128; rest = Math.floor(rest / 128)) bytes.push((rest % 128) + 128);
  return Buffer.from([...bytes, rest]);
}

async function assertRejected(endpoint: string, path: string, message: Buffer): Promise<string> {
  const client = new RawClient(endpoint);
  try {
    await client.call(path, message, 30_000);
  } catch (error) {
    const { code, details } = error as { code?: number; details?: string };
    assert.ok(
      code !== undefined && code !== 14 && code !== 4,
      `expected the server to reject the request, but got: ${error}`,
    );
    return `rejected with code ${code}: ${details}`;
  } finally {
    client.close();
  }
  assert.fail("the server accepted the request");
}

/**
 * Asserts that the server stopped reading and either closed the connection or sent GOAWAY. Returns a
 * description of its reaction.
 */
function assertStoppedReading({ sentBytes, closed, response }: FloodEnd): string {
  assert.ok(sentBytes < SENT_BYTES_MAX, `the server was still reading after ${sentBytes} bytes of headers`);
  const isGoAway = response.includes(GOAWAY_HEAD);
  assert.ok(
    closed || isGoAway,
    `the server neither closed the connection nor sent GOAWAY after ${sentBytes} bytes of headers`,
  );
  const how = /^HTTP\/1\.1 \d+/.exec(response)?.[0] ?? (isGoAway ? "GOAWAY" : "a closed connection");
  return `${how}${closed ? "" : ", connection left open unread"}; the client had sent ${sentBytes} bytes`;
}

export const hostileCases: readonly HostileCase[] = [
  {
    name: "a watcher that never reads while 100,000 events flow",
    run: async (endpoint) => {
      const session = new NonReadingSession(endpoint);
      const stream = session.open(WATCH);
      stream.write(frame(watchCreate("mute/", { rangeEnd: prefixEnd("mute/") }).encode()));
      await sleep(500);
      await writeEvents(endpoint, "mute/", 100_000);
      return { outcome: "other clients were served meanwhile", release: () => session.destroy() };
    },
  },
  {
    name: "100,000 watches created on a stream that never reads",
    run: async (endpoint) => {
      const session = new NonReadingSession(endpoint);
      const stream = session.open(WATCH);
      const create = frame(watchCreate("flood").encode());
      const batch = Buffer.concat(Array.from({ length: 1_000 }, () => create));
      let sentCount = 0;
      for (let sent = 0; sent < 100; sent++) {
        const isSent = await new Promise<boolean>((resolve) => {
          const timer = setTimeout(() => resolve(false), 5_000);
          stream.write(batch, () => {
            clearTimeout(timer);
            resolve(true);
          });
        });
        if (!isSent) break;
        sentCount += 1_000;
      }
      return {
        outcome: `the client could send ${sentCount} of 100000 requests`,
        release: () => session.destroy(),
      };
    },
  },
  {
    name: "10,000 watchers, each on a different key",
    run: async (endpoint) => {
      const clients = Array.from({ length: 10 }, () => new RawClient(endpoint));
      let [created, events] = [0, 0];
      const streams = clients.map((client, part) => {
        const stream = client.stream(WATCH);
        stream.on("error", noop);
        stream.on("data", (message: Buffer) => {
          const response = decodeWatchResponse(message);
          if (response.created) created += 1;
          events += response.events.length;
        });
        for (let index = 0; index < 1_000; index++)
          stream.write(watchCreate(`many/${part}/${index}`).encode());
        return stream;
      });
      const wait = async (what: string, isDone: () => boolean): Promise<void> => {
        const deadline = Date.now() + 60_000;
        while (!isDone()) {
          assert.ok(Date.now() < deadline, `${what}: ${created} created, ${events} events`);
          await sleep(20);
        }
      };
      await wait("10,000 created", () => created === 10_000);
      const writer = new RawClient(endpoint);
      for (let part = 0; part < 10; part++) {
        const pairs = Array.from({ length: 100 }, (_, index) => [`many/${part}/${index * 7}`, "v"] as const);
        await writer.putAll(pairs);
      }
      await wait("1,000 events", () => events === 1_000);
      writer.close();
      return {
        outcome: "all watches were created, and the expected 1,000 events arrived",
        release: () => {
          for (const stream of streams) stream.cancel();
          for (const client of clients) client.close();
        },
      };
    },
  },
  {
    name: "a gRPC message with a declared length of 100 MB",
    run: async (endpoint) => {
      const session = new NonReadingSession(endpoint);
      const stream = session.open("/etcdserverpb.KV/Put");
      stream.write(frame(Buffer.alloc(1_000), DECLARED_BYTES));
      const end: CallEnd = await waitForCallEnd(stream, 5_000);
      assert.equal(end.status, "8", `grpc-status ${end.status} ${end.message}`);
      return {
        outcome: `rejected with code ${end.status}: ${end.message}`,
        release: () => session.destroy(),
      };
    },
  },
  {
    name: "messages in one-byte DATA frames on 500 concurrent connections",
    run: async (endpoint) => {
      const port = Number(endpoint.split(":").at(-1));
      const begin = Buffer.concat([
        headers(1, requestBlock("/etcdserverpb.KV/Put")),
        data(1, grpcMessage(Buffer.alloc(0), 0, 1_000_000)),
      ]);
      const tinyFrames = Buffer.concat(Array.from({ length: 6_000 }, () => data(1, Buffer.alloc(1))));
      const connections = await Promise.all(Array.from({ length: 500 }, () => HostileConnection.open(port)));
      for (const connection of connections) {
        connection.send(begin);
        // The flood continues until `release()`, so it overlaps with the check that other clients are served.
        connection.flood(Number.POSITIVE_INFINITY, () => tinyFrames, 60_000).catch(noop);
      }
      await sleep(1_000);
      return {
        outcome: `${connections.filter(({ isClosed }) => !isClosed).length} connections are still open`,
        release: () => {
          for (const connection of connections) connection.destroy();
        },
      };
    },
  },
  {
    name: "an HTTP/2 header block of 100 MB",
    run: async (endpoint) => {
      const { first, chunk } = endlessHeaders();
      const end = await flood(endpoint, first, chunk, DECLARED_BYTES, 10_000);
      return { outcome: assertStoppedReading(end), release: noop };
    },
  },
  {
    name: "an HTTP/2 header value with a declared length of 100 MB",
    run: async (endpoint) => {
      const { first, chunk } = hugeHeaderValue();
      const end = await flood(endpoint, first, chunk, DECLARED_BYTES, 10_000);
      return { outcome: assertStoppedReading(end), release: noop };
    },
  },
  {
    name: "an HTTP/1.1 header of 100 MB",
    run: async (endpoint) => {
      const { first, chunk } = endlessHttp1Header();
      const end = await flood(endpoint, first, chunk, DECLARED_BYTES, 10_000);
      return { outcome: assertStoppedReading(end), release: noop };
    },
  },
  ...[1_000, 10_000, 100_000].map(
    (depth): HostileCase => ({
      name: `a txn nested ${depth.toLocaleString("en-US")} levels deep`,
      run: async (endpoint) => ({
        outcome: await assertRejected(endpoint, TXN, nestedTxn(depth)),
        release: noop,
      }),
    }),
  ),
  {
    name: "a txn with 1,000,000 empty operations",
    run: async (endpoint) => {
      const ops = Buffer.alloc(2_000_000);
      for (let at = 0; at < ops.length; at += 2) ops[at] = 0x12;
      return { outcome: await assertRejected(endpoint, TXN, ops), release: noop };
    },
  },
  {
    name: "a txn with 1,000,000 puts, which exceeds the size limit",
    run: async (endpoint) => {
      const op = new Message().nested(2, new Message().nested(2, putMessage("k", "", 0))).encode();
      const ops = Buffer.concat(Array.from({ length: 1_000_000 }, () => op));
      return { outcome: await assertRejected(endpoint, TXN, ops), release: noop };
    },
  },
];
