import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { type AddressInfo, connect } from "node:net";
import type { KeyValue } from "../../../../../../src/codec/index.ts";
import { fromUtf8 } from "../../../../../../src/lib/bytes.ts";
import { SystemClock } from "../../../../../../src/lib/clock.ts";
import { limits } from "../../../../../../src/lib/limits.ts";
import { jsonRecord, sendList } from "../../../../../../src/server/api/http/keys/key-list.ts";
import type { PagedList } from "../../../../../../src/server/api/http/keys/pagination.ts";
import { until } from "../../fake-call.ts";

const clock = new SystemClock();

const kv = (key: string, value: string): KeyValue => ({
  key: fromUtf8(key),
  value: fromUtf8(value),
  createRevision: 2,
  modRevision: 3,
  version: 2,
  lease: -1n,
});

const response = (kvs: KeyValue[]): PagedList => ({
  header: { clusterId: 0n, memberId: 0n, revision: 9, raftTerm: 1 },
  pages: [kvs],
  more: false,
  count: kvs.length,
});

describe("Key listings", () => {
  it("escape JSON special characters and keep UTF-8 keys and values as text", () => {
    const record = JSON.parse(jsonRecord(kv('a"\n', "ключ"), false)) as Record<string, unknown>;
    assert.equal(record["key"], 'a"\n');
    assert.equal(record["value"], "ключ");
    assert.equal(record["lease"], "ffffffffffffffff");
  });

  it("are valid JSON even if there are no keys", async () => {
    const text = await served((res) =>
      sendList(res, response([]), { isObject: true, keysOnly: false }, clock),
    );
    assert.deepEqual(JSON.parse(text), { revision: 9, count: 0, more: false, kvs: [] });
  });

  it("disconnect stalled clients when unread data exceeds httpUnreadBytesMax", async () => {
    const kvs = [kv("a", "\u0001".repeat(4_000_000)), kv("b", "")];
    const server = createServer((_req, res) => {
      void sendList(res, response(kvs), { isObject: false, keysOnly: false }, clock);
    });
    server.listen(0, "127.0.0.1");
    await once(server, "listening");
    let closed = 0;
    server.on("connection", (socket) => socket.once("close", () => closed++));
    const recordBytes = 6 * 4_000_000;
    const sockets = Array.from({ length: Math.ceil(limits.httpUnreadBytesMax / recordBytes) + 3 }, () =>
      connect((server.address() as AddressInfo).port, "127.0.0.1"),
    );
    for (const socket of sockets) {
      socket.pause().on("error", () => undefined);
      socket.write("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
    }
    await until(() => closed > 0);
    assert.ok(closed < sockets.length);
    for (const socket of sockets) socket.destroy();
    server.close();
  });

  it("apply backpressure for a slow client and stop when it disconnects", async () => {
    const kvs = Array.from({ length: 64 }, (_, i) => kv(`k${i}`, "x".repeat(1_000_000)));
    let queuedBytesMax = 0;
    let isFinished = false;
    const server = createServer((_req, res) => {
      const meter = setInterval(() => {
        queuedBytesMax = Math.max(queuedBytesMax, res.writableLength);
      }, 5);
      void sendList(res, response(kvs), { isObject: false, keysOnly: false }, clock).then(() => {
        clearInterval(meter);
        isFinished = true;
      });
    });
    server.listen(0, "127.0.0.1");
    await once(server, "listening");
    const socket = connect((server.address() as AddressInfo).port, "127.0.0.1");
    socket.pause();
    socket.write("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
    await new Promise((resolve) => setTimeout(resolve, 200));
    assert.equal(isFinished, false);
    assert.ok(queuedBytesMax < 4_000_000, `${queuedBytesMax} bytes were queued`);
    socket.destroy();
    await new Promise((resolve) => setTimeout(resolve, 50));
    assert.equal(isFinished, true);
    server.close();
  });
});

async function served(serve: (res: Parameters<typeof sendList>[0]) => Promise<void>): Promise<string> {
  const server = createServer((_req, res) => void serve(res));
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  const fetched = await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}/`);
  const text = await fetched.text();
  server.close();
  return text;
}
