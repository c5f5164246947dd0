import assert from "node:assert/strict";
import { once } from "node:events";
import { connect as connectHttp2 } from "node:http2";
import { connect as connectTcp } from "node:net";
import { AssertionError } from "../../../src/lib/assert.ts";
import { EXCEPTION_MESSAGE } from "../../../src/lib/exceptions/connection-boundary.ts";
import { Http2Connection } from "../../../src/server/api/grpc/http2/connection.ts";
import { Sender } from "../../../src/server/api/grpc/http2/sender.ts";
import { InFlightResponses } from "../../../src/server/api/http/io/in-flight-responses.ts";
import { DeliveryQueue } from "../../../src/server/api/http/rest/watch/delivery-queue.ts";
import { Operations } from "../../../src/server/api/operations.ts";
import { WatchOutput } from "../../../src/server/api/services/watch/watch-output.ts";
import { Store } from "../../../src/server/mvcc/store.ts";
import { PeerConnectionLimiter } from "../../../src/server/peer/peer-server.ts";
import { RawNode } from "../../../src/server/raft/index.ts";
import type { RunningServer } from "../../../src/server/server.ts";
import { takeConnectionExceptions } from "../../support/harness/connection-exceptions.ts";
import { freePort } from "../../support/harness/ports.ts";
import { ServerFixture } from "./server-fixture.ts";

const bug = new AssertionError("a planted bug");
const restores: (() => void)[] = [];

/** Replaces a method until the test ends. Returns a function that makes the method's next call throw. */
function plantBug<T extends object>(prototype: T, name: keyof T): () => void {
  const method = prototype[name] as (...args: unknown[]) => unknown;
  let isArmed = false;
  restores.push(() => Reflect.set(prototype, name, method));
  Reflect.set(prototype, name, function (this: T, ...args: unknown[]) {
    if (!isArmed) return method.apply(this, args);
    isArmed = false;
    throw new AssertionError(bug.message);
  });
  return () => {
    isArmed = true;
  };
}

function removeBugs(): void {
  for (const restore of restores.splice(0)) restore();
}

/** Sends `request` and resolves with everything that arrives until the server closes the connection. */
async function untilClosed(address: string | undefined, request: string): Promise<string> {
  const socket = connectTcp(Number(address?.split(":")[1]), "127.0.0.1").on("error", () => {});
  let received = "";
  socket.on("data", (chunk) => (received += chunk)).write(request);
  await new Promise((resolve) => socket.once("close", resolve));
  return received;
}

const get = (path: string): string => `GET ${path} HTTP/1.1\r\nHost: localhost\r\n\r\n`;
const post = (path: string, body: string): string =>
  `POST ${path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${body.length}\r\n\r\n${body}`;
const grpcPut = { ":method": "POST", ":path": "/etcdserverpb.KV/Put", "content-type": "application/grpc" };
const putMessage = Buffer.from([0, 0, 0, 0, 3, 0x0a, 1, 0x6b]);

describe("An exception while a member serves a connection", function () {
  this.timeout(60_000);
  let fixture: ServerFixture;
  let server: RunningServer;
  let peerAddress: string;
  let expectedTotal: number;
  let loggedTotal = 0;

  const metric = async (): Promise<number> => {
    const page = await (await fetch(`http://${server.addresses.metrics[0]}/metrics`)).text();
    return Number(/^metastore_connection_exceptions_total (\d+)$/m.exec(page)?.[1]);
  };

  /** Asserts that exactly one exception was logged and counted, and that the member still applies writes. */
  async function assertContained(): Promise<void> {
    assert.match(takeConnectionExceptions().join("|"), /^AssertionError: a planted bug[^|]*$/);
    assert.equal(await metric(), ++expectedTotal);
    assert.equal(fixture.logged().filter((message) => message === EXCEPTION_MESSAGE).length, ++loggedTotal);
    await fixture.connect(server).kv.put("after", "1");
  }

  before(async () => {
    fixture = new ServerFixture();
    peerAddress = `127.0.0.1:${await freePort()}`;
    server = await fixture.start({
      port: 0,
      "listen-metrics-urls": "http://127.0.0.1:0",
      "listen-peer-urls": `http://${peerAddress}`,
    });
    expectedTotal = await metric();
  });
  afterEach(removeBugs);
  after(() => fixture.end());

  for (const [place, prototype, name, headers] of [
    ["the frame reader", Http2Connection.prototype, "onFrame", grpcPut],
    ["a gRPC handler", Operations.prototype, "put", grpcPut],
    ["a response that the applier completes", Sender.prototype, "sendUnaryResponse", grpcPut],
    ["a deferred flush", Http2Connection.prototype, "flush", grpcPut],
    ["a REST route", Operations.prototype, "put", { ":method": "PUT", ":path": "/v1/keys/k" }],
  ] as const) {
    it(`closes only that HTTP/2 connection if it is thrown in ${place}`, async () => {
      const bystander = connectHttp2(`http://${server.addresses.client[0]}`);
      await once(bystander, "remoteSettings");
      await new Promise((resolve) => bystander.ping(resolve));
      plantBug<object>(prototype, name as never)();
      const session = connectHttp2(`http://${server.addresses.client[0]}`).on("error", () => {});
      session
        .request(headers)
        .on("error", () => {})
        .end(putMessage);
      await new Promise((resolve) => session.once("close", resolve));
      const [trailers] = await once(bystander.request(grpcPut).end(putMessage).resume(), "trailers");
      bystander.destroy();
      assert.equal(trailers["grpc-status"], "0");
      await assertContained();
    });
  }

  for (const [place, address, prototype, name, request] of [
    ["the client port", () => server.addresses.client[0], InFlightResponses.prototype, "add", get("/health")],
    [
      "the metrics port",
      () => server.addresses.metrics[0],
      InFlightResponses.prototype,
      "add",
      get("/livez"),
    ],
    ["the peer port", () => peerAddress, PeerConnectionLimiter.prototype, "add", get("/version")],
    ["--port", () => server.addresses.keys, Operations.prototype, "range", get("/k")],
    [
      "the JSON gateway",
      () => server.addresses.client[0],
      Operations.prototype,
      "put",
      post("/v3/kv/put", '{"key":"aw=="}'),
    ],
    [
      "a gateway stream",
      () => server.addresses.client[0],
      WatchOutput.prototype,
      "send",
      post("/v3/watch", '{"create_request":{"key":"aw=="}}'),
    ],
    [
      "an event stream",
      () => server.addresses.client[0],
      DeliveryQueue.prototype,
      "send",
      get("/v1/watch/k"),
    ],
  ] as const) {
    it(`closes the HTTP/1.1 connection without a response if it is thrown on ${place}`, async () => {
      plantBug<object>(prototype, name as never)();
      assert.equal(await untilClosed(address(), request), "");
      await assertContained();
    });
  }

  it("delivers a commit to the other watchers if sending it to the first one throws", async () => {
    const watch = post("/v3/watch", '{"create_request":{"key":"dw=="}}');
    const [first, second] = [0, 1].map(() =>
      connectTcp(Number(server.addresses.client[0]?.split(":")[1]), "127.0.0.1").on("error", () => {}),
    );
    assert.ok(first && second);
    for (const socket of [first, second]) {
      socket.write(watch);
      await once(socket, "data");
    }
    const closed = new Promise((resolve) => first.once("close", resolve));
    const delivered = once(second, "data");
    plantBug(WatchOutput.prototype, "send")();
    await fixture.connect(server).kv.put("w", "1");
    assert.match(String(await delivered), /"events"/);
    await closed;
    second.destroy();
    await assertContained();
  });
});

describe("An exception from Raft or the store on the stack of a connection", () => {
  afterEach(removeBugs);

  for (const [origin, prototype, name, path] of [
    ["Raft", RawNode.prototype, "propose", "/v3/kv/put"],
    ["the store", Store.prototype, "range", "/v3/kv/range"],
  ] as const) {
    it(`stops the member if it comes from ${origin}`, async () => {
      const fixture = new ServerFixture();
      const arm = plantBug<object>(prototype, name as never);
      try {
        const server = await fixture.start();
        arm();
        await untilClosed(server.addresses.client[0], post(path, '{"key":"aw=="}'));
        assert.equal((await server.fatal).message, bug.message);
      } finally {
        await fixture.end();
      }
    });
  }
});
