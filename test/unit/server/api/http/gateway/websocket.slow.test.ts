import assert from "node:assert/strict";
import { once } from "node:events";
import type { IncomingMessage } from "node:http";
import { type ClientOptions, WebSocket } from "ws";
import { limits } from "../../../../../../src/lib/limits.ts";
import { requestCapacityOf } from "../../../../../support/client-memory.ts";
import { until } from "../../../../../support/harness/polling.ts";
import { putRequest } from "../../requests.ts";
import { type FixtureOptions, HttpFixture } from "../http-fixture.ts";

interface Reply {
  readonly result?: {
    created?: boolean;
    events?: { kv: { mod_revision: string } }[];
    kv?: { value: string };
  };
  readonly error?: { code: number };
}

const createWatch = '{"create_request":{"key":"YQ=="}}';

describe("The JSON gateway over WebSocket", () => {
  let fixture: HttpFixture;
  afterEach(() => fixture.stop());

  async function start(options: FixtureOptions = {}): Promise<void> {
    fixture = await HttpFixture.start({ surface: "client", ...options });
  }

  async function open(path = "/v3/watch") {
    const socket = new WebSocket(`ws://127.0.0.1:${fixture.port}${path}`);
    const replies: Reply[] = [];
    socket.on("message", (message: Buffer, isBinary) => {
      assert.deepEqual([isBinary, message.toString().at(-1)], [false, "}"]);
      replies.push(JSON.parse(message.toString()) as Reply);
    });
    const closeCode = new Promise<number>((resolve) => socket.once("close", resolve));
    await once(socket, "open");
    return { socket, replies, closeCode };
  }

  async function watch() {
    const opened = await open();
    opened.socket.send(createWatch);
    await until(() => opened.replies.length === 1);
    return opened;
  }

  function handshakeStatus(options: ClientOptions = {}): Promise<number | undefined> {
    const socket = new WebSocket(`ws://127.0.0.1:${fixture.port}/v3/watch`, options);
    return new Promise((resolve, reject) => {
      socket.once("error", reject).once("open", () => resolve(101));
      socket.once("unexpected-response", (_request, response: IncomingMessage) =>
        resolve(response.statusCode),
      );
    });
  }

  const put = (value: string) =>
    fixture.node.proposer.propose<"put">({ kind: "put", request: putRequest("a", value) });
  const watchers = (): number => fixture.node.watchHub.watcherCount;

  it("sends each watch response as one text message, and cancels the watch when the client closes", async () => {
    await start();
    const { socket, replies } = await watch();
    await put("1");
    await until(() => replies.length === 2);
    assert.equal(replies[0]?.result?.created, true);
    assert.equal(replies[1]?.result?.events?.[0]?.kv.mod_revision, "2");
    socket.close();
    await until(() => watchers() === 0);
    assert.deepEqual(fixture.observed, [
      "started Watch",
      "received Watch",
      "sent Watch",
      "sent Watch",
      "handled Watch 1",
    ]);
  });

  it("takes the first message as the request of a server-streaming RPC", async () => {
    await start();
    await fixture.call("POST", "/v3/election/campaign", { body: '{"name":"ZQ==","value":"dg=="}' });
    const { socket, replies } = await open("/v3/election/observe");
    socket.send('{"name":"ZQ=="}');
    await until(() => replies.length === 1);
    assert.equal(replies[0]?.result?.kv?.value, "dg==");
  });

  it("sends an error message and closes if a request is malformed", async () => {
    await start();
    const { socket, replies, closeCode } = await watch();
    socket.send('{"create_request":5}');
    assert.deepEqual([await closeCode, replies[1]?.error?.code], [1000, 3]);
    await until(() => watchers() === 0);
  });

  it("closes with code 1009 if a message exceeds the request size limit", async () => {
    await start({ requestBytesMax: 1_000 });
    const { socket, closeCode } = await open();
    socket.send(" ".repeat(100_000));
    assert.equal(await closeCode, 1009);
  });

  it("applies --host-whitelist and --cors to the handshake", async () => {
    await start({ hostWhitelist: ["127.0.0.1"], corsOrigins: ["https://listed.example"] });
    assert.equal(await handshakeStatus({ headers: { host: "rebound.example" } }), 421);
    for (const origin of ["https://other.example", "null", "http://127.0.0.1:1"])
      assert.equal(await handshakeStatus({ origin }), 403, origin);
    for (const origin of ["https://listed.example", `http://127.0.0.1:${fixture.port}`])
      assert.equal(await handshakeStatus({ origin }), 101, origin);
  });

  it("counts toward the limit on open streams, and is closed if another connection needs the capacity", async () => {
    await start({ clientBytes: 100_000 });
    const { closeCode } = await watch();
    assert.equal(await handshakeStatus(), 101);
    assert.equal(await closeCode, 1006);
    await until(() => watchers() === 0);
  });

  it("buffers a bounded amount for a client that stops reading, and then delivers every event in order", async () => {
    await start();
    const { socket, replies } = await watch();
    const budget = fixture.memory.responses;
    socket.pause();
    const count = 500;
    let peakBytes = 0;
    for (let i = 0; i < count; i++) {
      await put("x".repeat(60_000));
      await new Promise((resolve) => setImmediate(resolve));
      peakBytes = Math.max(peakBytes, budget.bytes);
    }
    assert.ok(peakBytes > 0 && peakBytes < 2 * limits.watchQueueBytesMax, `${peakBytes} bytes`);
    socket.resume();
    const revisions = () =>
      replies.flatMap(({ result }) => result?.events ?? []).map(({ kv }) => Number(kv.mod_revision));
    await until(() => revisions().length === count);
    assert.deepEqual(
      revisions(),
      Array.from({ length: count }, (_, i) => i + 2),
    );
    await until(() => budget.bytes === 0);
  });

  it("counts an incomplete message toward the budget for request bodies, but not a processed one", async () => {
    await start();
    const padding = " ".repeat(500_000);
    const complete = await open();
    complete.socket.send(padding + createWatch);
    await until(() => complete.replies.length === 1);
    const partial = await open();
    partial.socket.send(padding, { fin: false });
    partial.socket.ping();
    await once(partial.socket, "pong");
    const { requests } = fixture.memory;
    const other = { host: "127.0.0.1", isTrusted: false };
    assert.ok(
      requests.tryAdd(
        requests.open(other, () => {}),
        requestCapacityOf(fixture.memory) - padding.length,
      ),
    );
    assert.equal(await partial.closeCode, 1006);
    await put("1");
    await until(() => complete.replies.length === 2);
  });

  it("is closed when the server shuts down", async () => {
    await start();
    const { closeCode } = await watch();
    await fixture.stop();
    await closeCode;
    await until(() => watchers() === 0);
  });
});
