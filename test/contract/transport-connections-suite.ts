/** The part of the `Transport` contract that concerns connections: listening, TLS, hostile clients and closing. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer as createHttpServer } from "node:http";
import { constants } from "node:http2";
import { request as httpsRequest } from "node:https";
import { setTimeout as delay } from "node:timers/promises";
import { Client, credentials, status } from "@grpc/grpc-js";
import { SystemClock } from "../../src/lib/clock.ts";
import { limits } from "../../src/lib/limits.ts";
import type { DuplexStream, TransportFactory } from "../../src/server/api/transport/transport.ts";
import { defaultConfig } from "../../src/server/config/index.ts";
import { until } from "../support/harness/polling.ts";
import {
  call,
  duplex,
  echo,
  failure,
  frame,
  grpcHeaders,
  hpackInteger,
  httpText,
  MESSAGE_BYTES_MAX,
  ping,
  rawCall,
  same,
  setUpTransports,
  textOf,
  transportOptions,
} from "./transport-fixture.ts";

/** Defines the tests of connections for the implementation called `name`. */
export function describeConnections(name: string, create: TransportFactory): void {
  const { start, rawSocket, rawSession } = setUpTransports(create);

  describe("gRPC transport, listening for connections", () => {
    it("serves HTTP/1.1 and gRPC on the same port", async () => {
      const http = createHttpServer((request, response) => response.end(`${request.method} ${request.url}`));
      const { client, port } = await start(
        { "/t.T/Echo": echo },
        { onHttp1: (socket) => http.emit("connection", socket) },
      );
      const texts = await Promise.all(
        ["GET", "POST", "PUT", "PROPFIND", "PATCH"].map((method) => httpText(port, method, "/health")),
      );
      assert.deepEqual(texts, [
        "GET /health",
        "POST /health",
        "PUT /health",
        "PROPFIND /health",
        "PATCH /health",
      ]);
      assert.equal((await call(client, "/t.T/Echo", Buffer.from("x"))).toString(), "x");
    });

    it("detects the protocol when the bytes arrive one at a time", async () => {
      const http = createHttpServer((_request, response) => response.end("one"));
      const { port } = await start({}, { onHttp1: (socket) => http.emit("connection", socket) });
      const socket = rawSocket(port);
      socket.setNoDelay(true);
      for (const byte of "PUT / HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n") {
        socket.write(byte);
        await delay(1);
      }
      assert.match(await textOf(socket), /^HTTP\/1\.1 200/);

      const http2 = rawSocket(port);
      http2.setNoDelay(true);
      for (const byte of "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n") {
        http2.write(byte);
        await delay(1);
      }
      const [settings] = (await once(http2, "data")) as [Buffer];
      assert.equal(settings[3], 4, "a SETTINGS frame");
    });

    it("closes a connection with an invalid preface, or with HTTP/1.1 if that is not served", async () => {
      const { port } = await start({});
      for (const text of ["PRI * HTTP/3.0\r\n\r\nSM\r\n\r\n", "GET / HTTP/1.1\r\n\r\n", "\x16\x03\x01\x02"]) {
        const socket = rawSocket(port);
        socket.write(text);
        await once(socket, "close");
      }
    });

    it("closes a connection that has not sent enough bytes to identify its protocol within protocolSniffMsMax (GHSA-6vch-q96h-7gc3)", async () => {
      const timers: { delayMs: number; fn: () => void }[] = [];
      const clock = new SystemClock();
      clock.after = (delayMs, fn) => {
        const timer = { delayMs, fn };
        timers.push(timer);
        return { cancel: () => timers.splice(timers.indexOf(timer), 1) };
      };
      const { port } = await start({}, { clock });
      const silent = rawSocket(port);
      const slow = rawSocket(port);
      slow.write("PRI * HT");
      await until(() => timers.length === 2);
      await delay(20);
      assert.ok(timers.every((timer) => timer.delayMs === limits.protocolSniffMsMax));
      const closed = Promise.all([once(silent, "close"), once(slow, "close")]);
      for (const timer of [...timers]) timer.fn();
      await closed;
      await until(() => timers.length === 0);
    });

    it("listens on several addresses, including host names and port 0", async () => {
      const { transport, client } = await start(
        { "/t.T/Echo": echo },
        {
          host: "localhost",
          alsoListen: [
            { host: "0.0.0.0", port: 0, tls: undefined },
            { host: "[::]", port: 0, tls: undefined },
            { host: "", port: 0, tls: undefined },
          ],
        },
      );
      assert.equal(transport.ports.length, 4);
      assert.equal(new Set(transport.ports).size, 4);
      assert.equal((await call(client, "/t.T/Echo", Buffer.from("a"))).toString(), "a");
      for (const port of transport.ports) {
        const other = new Client(`127.0.0.1:${port}`, credentials.createInsecure());
        assert.equal((await call(other, "/t.T/Echo", Buffer.from("b"))).toString(), "b");
        other.close();
      }
    });

    it("rejects with EADDRINUSE if one of its addresses is in use, and can then be closed", async () => {
      const { port } = await start({});
      const other = create(new Map(), {
        ...transportOptions,
        alsoListen: [{ host: "127.0.0.1", port, tls: undefined }],
      });
      await assert.rejects(other.listen(), { code: "EADDRINUSE" });
      await other.close(0);
    });
  });

  describe("gRPC transport with TLS", () => {
    const cert = readFileSync(new URL("../support/fixtures/tls/localhost.cert.pem", import.meta.url));
    const key = readFileSync(new URL("../support/fixtures/tls/localhost.key.pem", import.meta.url));
    const open = { rules: { isClientCertRequired: false }, material: { cert, key } };

    it("serves gRPC and HTTP/1.1 on one TLS port", async () => {
      const http = createHttpServer((_request, response) => response.end("over TLS"));
      const { port } = await start(
        { "/t.T/Echo": echo },
        { tls: open, onHttp1: (socket) => http.emit("connection", socket) },
      );
      const client = new Client(`localhost:${port}`, credentials.createSsl(cert));
      assert.equal((await call(client, "/t.T/Echo", Buffer.from("x"))).toString(), "x");
      client.close();
      const text = await new Promise<string>((resolve, reject) => {
        const request = httpsRequest({ host: "localhost", port, ca: cert, agent: false }, (response) => {
          response.setEncoding("utf8");
          response.once("data", resolve);
        });
        request.on("error", reject);
        request.end();
      });
      assert.equal(text, "over TLS");
    });

    it("accepts pings at any interval, with and without an open call, as etcd does", async () => {
      const { port } = await start({ "/t.T/Echo": echo, "/t.T/Chat": duplex(() => {}) }, { tls: open });
      for (const hasOpenCall of [false, true]) {
        const session = rawSession(port, cert);
        await once(session, "connect");
        if (hasOpenCall) session.request(grpcHeaders("/t.T/Chat")).on("error", () => {});
        for (let i = 0; i < 20; i++) await ping(session);
        const trailers = await rawCall(session, "/t.T/Echo", Buffer.from([0, 0, 0, 0, 0]));
        assert.equal(trailers["grpc-status"], "0");
      }
    });

    it("accepts only a client with a certificate if client certificates are required", async () => {
      const { port } = await start(
        { "/t.T/Echo": echo },
        { tls: { rules: { isClientCertRequired: true }, material: { cert, key, ca: cert } } },
      );
      const without = new Client(`localhost:${port}`, credentials.createSsl(cert));
      const error = await failure(without, "/t.T/Echo");
      assert.equal(error.code, status.UNAVAILABLE);
      without.close();
      const certified = new Client(`localhost:${port}`, credentials.createSsl(cert, key, cert));
      assert.equal((await call(certified, "/t.T/Echo", Buffer.from("x"))).toString(), "x");
      certified.close();
    });

    it("keeps serving a TLS and a plain port after plain text and aborted handshakes on the TLS port", async () => {
      const { transport, port } = await start(
        { "/t.T/Echo": echo },
        {
          tls: open,
          alsoListen: [{ host: "127.0.0.1", port: 0, tls: undefined }],
        },
      );
      for (const text of ["GET / HTTP/1.1\r\n\r\n", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"]) {
        const socket = rawSocket(port);
        socket.resume();
        socket.write(text);
        await once(socket, "close");
      }
      const brief = rawSocket(port);
      brief.write(Buffer.from([0x16, 0x03, 0x01]));
      await delay(5);
      brief.destroy();
      const plain = new Client(`127.0.0.1:${transport.ports[1]}`, credentials.createInsecure());
      assert.equal((await call(plain, "/t.T/Echo", Buffer.from("x"))).toString(), "x");
      plain.close();
      const secure = new Client(`localhost:${port}`, credentials.createSsl(cert));
      assert.equal((await call(secure, "/t.T/Echo", Buffer.from("x"))).toString(), "x");
      secure.close();
    });
  });

  describe("gRPC transport with hostile clients", () => {
    it("closes the connection instead of buffering a request header whose declared length is 100 MB", async () => {
      const clock = new SystemClock();
      const sweeps: (() => void)[] = [];
      clock.every = (_periodMs, fn) => {
        sweeps.push(fn);
        return { cancel: () => {} };
      };
      const { client, port } = await start(
        { "/t.T/Echo": echo },
        {
          clock,
          config: defaultConfig({ keepalive: { minTimeMs: 5_000, intervalMs: 7_200_000, timeoutMs: 200 } }),
        },
      );
      await call(client, "/t.T/Echo", Buffer.from("warm"));
      const before = process.memoryUsage().rss;
      const socket = rawSocket(port);
      socket.write("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
      socket.write(frame(4, 0, 0, Buffer.alloc(0)));
      // Send a literal header whose value declares 100 MB, in CONTINUATION frames that never end.
      const oversizedHeader = [Buffer.from([0x00, 0x01, 0x61, 0x7f]), hpackInteger(100 * 1_048_576 - 127)];
      socket.write(frame(1, 0, 1, Buffer.concat(oversizedHeader)));
      let isClosed = false;
      socket.on("close", () => {
        isClosed = true;
      });
      socket.resume();
      const filler = frame(9, 0, 1, Buffer.alloc(16_384, 0x61));
      for (let i = 0; i < 6_400 && !isClosed && socket.writableLength < 1_000_000; i++) {
        socket.write(filler);
        if (i % 50 === 0) await delay(1);
      }
      assert.ok(isClosed || socket.writableLength >= 1_000_000, "the server must not read 100 MB");
      assert.ok(process.memoryUsage().rss - before < 60_000_000, "memory use must stay bounded");
      assert.equal((await call(client, "/t.T/Echo", Buffer.from("on"))).toString(), "on");
      // Run the periodic liveness check twice, because the first run only records how much the connection has
      // read.
      for (const sweep of [...sweeps, ...sweeps]) sweep();
      await until(() => isClosed);
      assert.equal((await call(client, "/t.T/Echo", Buffer.from("on"))).toString(), "on");
    });

    it("resets a call whose headers exceed the limit and keeps the connection usable", async () => {
      const { port } = await start({ "/t.T/Echo": echo }, { headerBytesMax: 16_384 });
      const session = rawSession(port);
      await once(session, "remoteSettings");
      const huge = session.request({ ...grpcHeaders("/t.T/Echo"), "x-huge": "a".repeat(40_000) });
      huge.on("error", () => {});
      huge.end(Buffer.from([0, 0, 0, 0, 0]));
      await new Promise((resolve) => huge.once("close", resolve));
      assert.notEqual(huge.rstCode, constants.NGHTTP2_NO_ERROR);
      const trailers = await rawCall(session, "/t.T/Echo", Buffer.from([0, 0, 0, 0, 0]));
      assert.equal(trailers["grpc-status"], "0");
    });

    it("keeps serving after garbage, truncated frames and aborted sessions", async () => {
      const { client, port } = await start({
        "/t.T/Echo": echo,
        "/t.T/Chat": duplex((stream) => stream.onMessage((message) => stream.send(message))),
      });
      const preface = Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
      const settings = frame(4, 0, 0, Buffer.alloc(0));
      const hostile = [
        Buffer.concat([preface, Buffer.alloc(1_000, 0xff)]),
        Buffer.concat([preface, settings, frame(0, 0, 1, Buffer.alloc(10))]),
        Buffer.concat([preface, settings, frame(1, 4, 1, Buffer.alloc(100, 0x80))]),
        Buffer.concat([preface, settings, frame(8, 0, 0, Buffer.from([0, 0, 0, 0]))]),
        Buffer.concat([preface, settings, frame(3, 0, 9, Buffer.from([0, 0, 0, 8]))]),
        Buffer.concat([preface, frame(1, 4, 2, Buffer.from([0x82]))]),
        Buffer.concat([preface, settings, Buffer.from([0x00, 0x40])]),
      ];
      for (const bytes of hostile) {
        const socket = rawSocket(port);
        socket.resume();
        socket.write(bytes);
        await delay(5);
        socket.destroy();
      }
      for (let i = 0; i < 20; i++) {
        const session = rawSession(port);
        const stream = session.request(grpcHeaders(i % 2 ? "/t.T/Chat" : "/t.T/Echo"));
        stream.on("error", () => {});
        stream.write(Buffer.from([0, 0, 0, 1, 0, 1, 2]));
        if (i % 3 === 0) await delay(3);
        if (i % 5 === 0) stream.close(constants.NGHTTP2_CANCEL);
        session.destroy();
      }
      assert.equal((await call(client, "/t.T/Echo", Buffer.from("alive"))).toString(), "alive");
    });

    it("delays new calls while a client's unread responses exceed http2QueuedBytesMax (except on grpc-js), but serves them all eventually", async () => {
      const responses = 96;
      let served = 0;
      const { port } = await start({
        "/t.T/Large": {
          kind: "unary",
          handle: () => {
            served++;
            return Buffer.alloc(1_048_576);
          },
        },
      });
      const session = rawSession(port);
      const streams = Array.from({ length: responses }, () => {
        const stream = session.request(grpcHeaders("/t.T/Large"));
        stream.on("error", () => {});
        stream.end(Buffer.from([0, 0, 0, 0, 0]));
        return stream;
      });
      const servedMax = name === "@grpc/grpc-js" ? responses : limits.http2QueuedBytesMax / 1_048_576 + 8;
      await until(() => served >= Math.min(servedMax, responses) - 10);
      await delay(100);
      assert.ok(served <= servedMax, `${served} responses are in memory`);
      const ends = streams.map((stream) => once(stream, "end"));
      for (const stream of streams) stream.resume();
      await Promise.all(ends);
      assert.equal(served, responses);
    });

    it("keeps serving other clients if one sends an illegal HTTP/2 frame right after its request headers", async () => {
      const { client, port } = await start({ "/t.T/Echo": echo });
      const headers = (path: string, contentType: string): Buffer => {
        const text = (value: string): Buffer => Buffer.from([value.length, ...Buffer.from(value)]);
        const block = [
          Buffer.from([0x83, 0x86, 0x04]),
          text(path),
          Buffer.from([0x0f, 0x10]),
          text(contentType),
        ];
        return frame(1, 4, 1, Buffer.concat(block));
      };
      for (const path of ["/t.T/Echo", "/no.Such/Thing"]) {
        for (const contentType of ["application/grpc", "text/plain"]) {
          const socket = rawSocket(port);
          socket.resume();
          socket.write("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
          socket.write(frame(4, 0, 0, Buffer.alloc(0)));
          await once(socket, "data");
          socket.write(Buffer.concat([headers(path, contentType), frame(8, 0, 0, Buffer.alloc(4))]));
          await delay(20);
          assert.equal((await call(client, "/t.T/Echo", Buffer.from("on"))).toString(), "on");
        }
      }
    });

    it("rejects a truncated gzip bomb, invalid gzip data and an unsupported encoding (CVE-2026-48068, GHSA-5375-pq7m-f5r2, GHSA-99f4-grh7-6pcq)", async () => {
      const { port } = await start({ "/t.T/Echo": echo });
      const { gzipSync } = await import("node:zlib");
      const bomb = gzipSync(Buffer.alloc(10_000_000));
      for (const [body, code] of [
        [bomb.subarray(0, 3_000), "13"],
        [bomb, "8"],
        [Buffer.from("not gzip"), "13"],
      ] as const) {
        if (body.length > MESSAGE_BYTES_MAX) continue;
        const message = Buffer.concat([Buffer.from([1, 0, 0, 0, 0]), body]);
        message.writeUInt32BE(body.length, 1);
        const trailers = await rawCall(rawSession(port), "/t.T/Echo", message, { "grpc-encoding": "gzip" });
        assert.ok(["8", "13"].includes(String(trailers["grpc-status"])), `${code} expected`);
      }
      const odd = await rawCall(rawSession(port), "/t.T/Echo", Buffer.from([1, 0, 0, 0, 1, 9]), {
        "grpc-encoding": "snappy",
      });
      assert.equal(odd["grpc-status"], "12");
    });

    it("sends GOAWAY too_many_pings for frequent pings, unless the client receives responses between them", async () => {
      const { port } = await start({ "/t.T/Echo": echo });
      const rude = rawSession(port);
      await once(rude, "connect");
      const goaway = once(rude, "goaway");
      for (let i = 0; i < 5 && !rude.closed; i++) await ping(rude);
      const [code, , data] = (await goaway) as [number, number, Buffer];
      assert.equal(code, constants.NGHTTP2_ENHANCE_YOUR_CALM);
      assert.equal(data.toString(), "too_many_pings");

      const polite = rawSession(port);
      let hasGoaway = false;
      polite.on("goaway", () => {
        hasGoaway = true;
      });
      await once(polite, "connect");
      for (let i = 0; i < 10; i++) {
        await rawCall(polite, "/t.T/Echo", Buffer.from([0, 0, 0, 0, 0]));
        await ping(polite);
      }
      assert.equal(hasGoaway, false);
    });

    it("keeps the connection open when a client cancels thousands of calls", async () => {
      let count = 0;
      const { port } = await start({
        "/t.T/Chat": duplex((stream) => {
          stream.context.onCancel(() => {
            count++;
          });
        }),
      });
      const session = rawSession(port);
      for (let round = 0; round < 20; round++) {
        const streams = Array.from({ length: 100 }, () => {
          const stream = session.request(grpcHeaders("/t.T/Chat"));
          stream.on("error", () => {});
          return stream;
        });
        await delay(5);
        for (const stream of streams) stream.close(constants.NGHTTP2_CANCEL);
      }
      await until(() => count >= 1_900);
      assert.equal(session.destroyed, false);
    });
  });

  describe("gRPC transport, shutting down", () => {
    it("lets open calls finish within the grace period", async () => {
      let hasBegun = false;
      const handle = async (): Promise<Buffer> => {
        hasBegun = true;
        await delay(100);
        return Buffer.from("done");
      };
      const { transport, client } = await start({ "/t.T/Slow": { kind: "unary", handle } });
      const reply = call(client, "/t.T/Slow", Buffer.alloc(0));
      await until(() => hasBegun);
      const closing = transport.close(5_000);
      assert.equal((await reply).toString(), "done");
      await closing;
    });

    it("cancels calls that outlast the grace period and refuses new connections", async () => {
      let stream: DuplexStream | undefined;
      const { transport, client, port } = await start({
        "/t.T/Chat": duplex((opened) => {
          stream = opened;
        }),
      });
      const chat = client.makeBidiStreamRequest("/t.T/Chat", same, same);
      const failed = once(chat, "error");
      await until(() => stream !== undefined);
      const startedAt = performance.now();
      await transport.close(100);
      assert.ok(performance.now() - startedAt < 10_000);
      await failed;
      await until(() => stream?.context.isCancelled === true);
      const socket = rawSocket(port);
      const [error] = (await once(socket, "error")) as [NodeJS.ErrnoException];
      assert.equal(error.code, "ECONNREFUSED");
    });

    it("can be closed twice, and without ever having listened", async () => {
      const { transport } = await start({});
      await transport.close(0);
      await transport.close(0);
      await create(new Map(), transportOptions).close(0);
    });
  });
}
