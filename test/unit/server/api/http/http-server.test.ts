import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { request as httpRequest, type IncomingMessage } from "node:http";
import { request } from "node:https";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { setTimeout as delay } from "node:timers/promises";
import { SystemClock } from "../../../../../src/lib/clock.ts";
import { limits } from "../../../../../src/lib/limits.ts";
import { silentLogger } from "../../../../../src/lib/logger.ts";
import { HttpServer, type HttpServerOptions } from "../../../../../src/server/api/http/index.ts";
import type { ConnectionLimiter } from "../../../../../src/server/api/transport/connection-limiter.ts";
import { HttpWorld } from "./http-fixture.ts";

const quick = { headersMs: 150, requestMs: 300, checkMs: 50, idleMs: 1_000 };

describe("An HTTP endpoint", () => {
  let world: HttpWorld;
  beforeEach(async () => {
    world = await HttpWorld.start({ timeouts: quick, requestBytesMax: 1_100 });
  });
  afterEach(() => world.stop());

  it("answers 408 to headers that trickle in (etcd PR 22143)", async () => {
    const socket = connect(world.port, "127.0.0.1");
    const trickle = setInterval(() => socket.write("X-Slow: 1\r\n"), 20);
    socket.write("GET /health HTTP/1.1\r\nHost: a\r\n");
    const answer = await collect(socket);
    clearInterval(trickle);
    assert.match(answer, /^HTTP\/1\.1 408 /);
  });

  it("ends a body that trickles in", async () => {
    const socket = connect(world.port, "127.0.0.1");
    socket.write("PUT /k HTTP/1.1\r\nHost: a\r\nContent-Length: 900\r\n\r\n");
    const trickle = setInterval(() => socket.write("x"), 20);
    const answer = await collect(socket);
    clearInterval(trickle);
    assert.ok(answer === "" || /^HTTP\/1\.1 408 /.test(answer), answer);
    assert.equal(world.node.commands.length, 0);
  });

  it("answers 431 when the headers pass headerBytesMax", async () => {
    const answer = await world.raw(
      `GET /health HTTP/1.1\r\nHost: a\r\nX-Big: ${"x".repeat(limits.headerBytesMax + 10)}\r\n\r\n`,
    );
    assert.match(answer, /^HTTP\/1\.1 431 /);
  });

  it("answers 400 to what is no HTTP, to smuggling and to a missing host", async () => {
    for (const bytes of [
      "\x00\x01\x02\r\n\r\n",
      "GET /k HTTP/9.9\r\n\r\n",
      "GET / a b HTTP/1.1\r\nHost: a\r\n\r\n",
      "PUT /k HTTP/1.1\r\nHost: a\r\nContent-Length: 3\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
      "PUT /k HTTP/1.1\r\nHost: a\r\nContent-Length: 3\r\nContent-Length: 4\r\n\r\nabc",
      "PUT /k HTTP/1.1\r\nHost: a\r\nContent-Length: -1\r\n\r\n",
      "PUT /k HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n",
      "GET /k HTTP/1.1\r\n\r\n",
    ]) {
      assert.match(await world.raw(bytes), /^HTTP\/1\.1 400 /, JSON.stringify(bytes));
    }
    assert.equal(world.node.commands.length, 0);
    assert.equal((await world.call("GET", "/health")).status, 200);
  });

  it("survives random bytes", async () => {
    for (let i = 0; i < 40; i++) {
      const socket = connect(world.port, "127.0.0.1");
      socket.end(Buffer.from(Array.from({ length: 64 }, (_, j) => (i * 37 + j * j * 11) & 0xff)));
      socket.resume();
      await closed(socket);
    }
    assert.equal((await world.call("GET", "/health")).status, 200);
  });

  it("does not invite a body that is declared too large", async () => {
    const answer = await world.raw(
      "PUT /k HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\nContent-Length: 100000000\r\n\r\n",
    );
    assert.match(answer, /^HTTP\/1\.1 413 /);
  });

  it("invites a body of a good size", async () => {
    const socket = connect(world.port, "127.0.0.1");
    socket.write(
      "PUT /k HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\nContent-Length: 3\r\nConnection: close\r\n\r\n",
    );
    const [first] = (await once(socket, "data")) as [Buffer];
    assert.match(first.toString(), /^HTTP\/1\.1 100 Continue/);
    socket.write("abc");
    assert.match(await collect(socket), /204 No Content/);
  });

  it("ignores an upgrade to HTTP/2, as curl --http2 asks for it", async () => {
    const socket = connect(world.port, "127.0.0.1");
    socket.write(
      "GET /version HTTP/1.1\r\nHost: a\r\nConnection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\n" +
        "HTTP2-Settings: AAMAAABkAARAAAAAAAIAAAAA\r\n\r\n",
    );
    const [answer] = (await once(socket, "data")) as [Buffer];
    assert.match(answer.toString(), /^HTTP\/1\.1 200 /);
    socket.destroy();
  });

  it("stores nothing when the client leaves within its body", async () => {
    const socket = connect(world.port, "127.0.0.1");
    socket.write("PUT /k HTTP/1.1\r\nHost: a\r\nContent-Length: 10\r\n\r\nabc");
    await new Promise((resolve) => setTimeout(resolve, 30));
    socket.destroy();
    await new Promise((resolve) => setTimeout(resolve, 30));
    assert.equal(world.node.commands.length, 0);
    assert.ok(!world.lines.some(({ level }) => level === "error"));
  });

  it("has finite times for headers, requests, and idle connections", () => {
    assert.ok(limits.httpHeadersTimeoutMs > 0 && limits.httpHeadersTimeoutMs <= limits.httpRequestTimeoutMs);
    assert.ok(limits.httpKeepAliveTimeoutMs > 0 && limits.httpSocketIdleTimeoutMs > 0);
  });

  it("rejects when the port is taken", async () => {
    const second = new HttpServer({ ...bare(), address: { host: "127.0.0.1", port: world.port } });
    await assert.rejects(second.listen(), { code: "EADDRINUSE" });
  });
});

describe("An HTTP endpoint with the JSON gateway", () => {
  let world: HttpWorld;
  beforeEach(async () => {
    world = await HttpWorld.start({ timeouts: quick, surface: "client" });
  });
  afterEach(() => world.stop());

  it("leaves a watch open whose request goes on for longer than requests may take to arrive", async () => {
    const { port } = world;
    const call = httpRequest({ port, method: "POST", path: "/v3/watch", agent: false });
    call.write('{"create_request":{"key":"YQ=="}}');
    const [answer] = (await once(call, "response")) as [IncomingMessage];
    answer.resume();
    await delay(quick.requestMs + 3 * quick.checkMs);
    call.write('{"create_request":{"key":"Yg=="}}');
    const [second] = (await once(answer, "data")) as [Buffer];
    assert.match(second.toString(), /"watch_id":"1","created":true/);
    call.destroy();
  });

  it("lets a client wait for a lock for longer than a connection may stand still", async () => {
    const ask = async (path: string, body: object): Promise<Record<string, string>> => {
      const { status, text } = await world.call("POST", path, { body: JSON.stringify(body) });
      assert.equal(status, 200, text);
      return JSON.parse(text) as Record<string, string>;
    };
    for (const ID of [7, 8]) await ask("/v3/lease/grant", { TTL: 100, ID });
    const { key } = await ask("/v3/lock/lock", { name: "bA==", lease: 7 });
    const second = ask("/v3/lock/lock", { name: "bA==", lease: 8 });
    await delay(quick.idleMs + 200);
    await ask("/v3/lock/unlock", { key });
    assert.ok((await second)["key"]);
  });
});

describe("An HTTP endpoint that is handed its sockets", () => {
  it("serves them, and enforces the same time-outs", async () => {
    const endpoint = new HttpServer({ ...bare(), timeouts: quick });
    const acceptor = createServer((socket) => endpoint.serve(socket));
    acceptor.listen(0, "127.0.0.1");
    await once(acceptor, "listening");
    const { port } = acceptor.address() as AddressInfo;
    try {
      assert.equal(await endpoint.listen(), 0);
      const good = connect(port, "127.0.0.1");
      good.write("GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n");
      assert.match(await collect(good), /^HTTP\/1\.1 200 /);
      const slow = connect(port, "127.0.0.1");
      const trickle = setInterval(() => slow.write("X-Slow: 1\r\n"), 20);
      slow.write("GET / HTTP/1.1\r\nHost: a\r\n");
      const answer = await collect(slow);
      clearInterval(trickle);
      assert.match(answer, /^HTTP\/1\.1 408 /);
    } finally {
      acceptor.close();
      await endpoint.close(0);
    }
  });

  it("answers a client that has shut down its side behind its request, also when that takes a while", async () => {
    const endpoint = new HttpServer({
      ...bare(),
      listener: (req, res) => void req.resume().once("end", () => setTimeout(() => res.end("stored"), 100)),
      address: { host: "127.0.0.1", port: 0 },
    });
    const socket = connect({ port: await endpoint.listen(), host: "127.0.0.1", allowHalfOpen: true });
    socket.end("PUT /k HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\n1");
    // Both sides have to end by themselves.
    socket.once("end", () => socket.destroy());
    assert.match(await collect(socket), /^HTTP\/1\.1 200 .*stored$/s);
    await endpoint.close(0);
  });

  it("closes what still runs after the grace", async () => {
    const endpoint = new HttpServer({
      ...bare(),
      listener: () => {},
      address: { host: "127.0.0.1", port: 0 },
    });
    const port = await endpoint.listen();
    const socket = connect(port, "127.0.0.1");
    socket.write("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
    await new Promise((resolve) => setTimeout(resolve, 30));
    const rest = collect(socket);
    await endpoint.close(50);
    assert.equal(await rest, "");
  });
});

describe("An HTTP endpoint without room for more connections", () => {
  it("closes those that wait for another request, and none that still takes its answer", async () => {
    let reclaim = (): void => {};
    const onFull = (fn: () => void): void => {
      reclaim = fn;
    };
    const bytes = 32 << 20;
    const endpoint = new HttpServer({
      ...bare(),
      listener: (req, res) => res.end(req.url === "/long" ? Buffer.alloc(bytes) : "ok"),
      address: { host: "127.0.0.1", port: 0 },
      connectionLimiter: { guard: () => {}, onFull } as unknown as ConnectionLimiter,
    });
    const port = await endpoint.listen();
    const [idle, reader, beginner] = [1, 2, 3].map(() => connect(port, "127.0.0.1")) as [
      Socket,
      Socket,
      Socket,
    ];
    beginner.write("GET / HTTP/1.1\r\n");
    idle.write("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
    await once(idle, "data");
    reader.write("GET /long HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n");
    await once(reader, "readable");
    await delay(20);
    reclaim();
    await closed(idle);
    beginner.write("Host: a\r\n\r\n");
    await once(beginner, "data");
    beginner.destroy();
    assert.ok((await collect(reader)).length > bytes);
    await endpoint.close(0);
  });
});

describe("An HTTPS endpoint", () => {
  const fixture = (name: string): Buffer =>
    readFileSync(new URL(`../../../../support/fixtures/tls/${name}`, import.meta.url));

  it("serves over TLS and warns of failed handshakes", async () => {
    const warnings: string[] = [];
    const endpoint = new HttpServer({
      ...bare(),
      address: { host: "127.0.0.1", port: 0 },
      tls: {
        rules: { isClientCertRequired: false },
        material: { cert: fixture("localhost.cert.pem"), key: fixture("localhost.key.pem") },
      },
      log: { ...silentLogger, warn: (message) => warnings.push(message) },
    });
    const port = await endpoint.listen();
    try {
      const status = await new Promise<number | undefined>((resolve, reject) => {
        request({ host: "127.0.0.1", port, path: "/", rejectUnauthorized: false, agent: false }, (res) => {
          res.resume();
          resolve(res.statusCode);
        })
          .once("error", reject)
          .end();
      });
      assert.equal(status, 200);
      const plain = connect({ host: "127.0.0.1", port });
      plain.write("this is no handshake\r\n\r\n");
      await closed(plain);
      assert.deepEqual(warnings, ["rejected connection on client endpoint"]);
    } finally {
      await endpoint.close(0);
    }
  });

  it("sends an answer to its end to who reads on, however often the connection is looked at", async () => {
    const bytes = 48 << 20;
    let look = (): void => {};
    const endpoint = new HttpServer({
      ...bare(),
      listener: ({ socket }, res) => {
        // What Node does when nothing has been sent or read for as long as a connection may be idle.
        look = () => (socket as unknown as { _onTimeout(): void })._onTimeout();
        res.end(Buffer.alloc(bytes));
      },
      address: { host: "127.0.0.1", port: 0 },
      tls: {
        rules: { isClientCertRequired: false },
        material: { cert: fixture("localhost.cert.pem"), key: fixture("localhost.key.pem") },
      },
    });
    const port = await endpoint.listen();
    const call = request({ host: "127.0.0.1", port, rejectUnauthorized: false, agent: false }).end();
    const [answer] = (await once(call, "response")) as [IncomingMessage];
    let read = 0;
    let looks = 0;
    for await (const chunk of answer as AsyncIterable<Buffer>) {
      read += chunk.length;
      // The system holds up to 10 MB on the way.
      if (looks === 3 || read < (looks + 1) * (12 << 20)) continue;
      looks++;
      look();
    }
    await endpoint.close(0);
    assert.equal(read, bytes);
  });
});

function bare(): HttpServerOptions {
  return {
    listener: (_req, res) => res.end("ok"),
    address: undefined,
    tls: undefined,
    bodyBytesMax: 1_000,
    clock: new SystemClock(),
    log: silentLogger,
  };
}

async function collect(socket: Socket): Promise<string> {
  let received = "";
  socket.on("data", (chunk) => {
    received += chunk.toString("latin1");
  });
  await closed(socket);
  return received;
}

function closed(socket: Socket): Promise<void> {
  socket.on("error", () => {});
  return new Promise((resolve) => socket.once("close", () => resolve()));
}
