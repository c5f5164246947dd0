import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { connect as connectHttp2 } from "node:http2";
import { connect, type Socket } from "node:net";
import { duplexPair } from "node:stream";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { Client, credentials } from "@grpc/grpc-js";
import { PREFACE } from "../../../../../src/server/api/grpc/http2/frames.ts";
import { createGrpcServer } from "../../../../../src/server/api/grpc/index.ts";
import { ConnectionLimiter } from "../../../../../src/server/api/transport/connection-limiter.ts";
import type { CallContext, MethodTable } from "../../../../../src/server/api/transport/transport.ts";
import type { CertifiedKey } from "../../../../../src/tls/index.ts";
import { transportOptions } from "../../../../contract/transport-fixture.ts";
import { describeTransport } from "../../../../contract/transport-suite.ts";
import { SimClock } from "../../../../simulation/environment/clock.ts";
import { settleIo, until } from "../../../../support/harness/polling.ts";
import { TestClock } from "../../../../support/harness/test-clock.ts";
import { certificate, createCa } from "../../../tls/tls-fixture.ts";

const run = promisify(execFile);

describeTransport("GrpcServer", createGrpcServer);

describe("GrpcServer with thousands of short-lived connections", () => {
  it("frees closed connections early enough that V8's old-generation heap barely grows", async function () {
    this.timeout(60_000);
    // The flags turn off the decisions of V8 that depend on timing. With a Map of connections, the growth is about 40 MB.
    // The sockets alone take 10 MB.
    const flags = [
      "--expose-gc",
      "--min-semi-space-size=16",
      "--no-allocation-site-pretenuring",
      "--no-incremental-marking",
    ];
    const churn = fileURLToPath(new URL("connection-churn.ts", import.meta.url));
    const { stdout } = await run(process.execPath, [...flags, churn]);
    assert.ok(Number(stdout) < 20_000_000, `old space grew by ${stdout} bytes over 6,400 connections`);
  });
});

describe("GrpcServer.close", () => {
  it("responds to writes in flight even after the grace period", async () => {
    const [begun, written] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    const handle = async (): Promise<Buffer> => {
      begun.resolve();
      await written.promise;
      return Buffer.from("written");
    };
    const transport = createGrpcServer(
      new Map([["/t.T/Write", { kind: "unary", handle }]]),
      transportOptions,
    );
    const client = new Client(`127.0.0.1:${await transport.listen()}`, credentials.createInsecure());
    const same = (bytes: Buffer): Buffer => bytes;
    const response = new Promise<Buffer | undefined>((resolve, reject) => {
      client.makeUnaryRequest("/t.T/Write", same, same, Buffer.alloc(0), (error, bytes) =>
        error === null ? resolve(bytes) : reject(error),
      );
    });
    await begun.promise;
    const closing = transport.close(10, async () => {
      written.resolve();
      await new Promise((resolve) => setImmediate(resolve));
    });
    assert.equal(String(await response), "written");
    client.close();
    await closing;
  });
});

describe("GrpcServer on a port that also serves HTTP/1.1", () => {
  it("keeps a half-closed HTTP/1.1 connection open during shutdown until it has its response", async () => {
    const http = createServer();
    Object.assign(http, { httpAllowHalfOpen: true });
    const onHttp1 = (socket: unknown): void => void http.emit("connection", socket);
    const transport = createGrpcServer(new Map(), { ...transportOptions, onHttp1 });
    const client = connect({ port: await transport.listen(), host: "127.0.0.1", allowHalfOpen: true });
    client.end("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
    const [, res] = await once(http, "request");
    const closing = transport.close(10_000);
    await settleIo();
    res.end("late");
    let response = "";
    for await (const chunk of client) response += String(chunk);
    assert.match(response, /late$/);
    await closing;
  });
});

describe("GrpcServer with client certificates", () => {
  it("passes the certificate's common name to handlers only if client certificates are required", async () => {
    const [ca, other] = [await createCa("CA"), await certificate("alice")];
    const pair = await certificate("server", { issuer: ca });
    const names: (string | undefined)[] = [];
    const handle = (request: Buffer, { commonName }: CallContext): Buffer => {
      names.push(commonName);
      return request;
    };
    const call = async (isClientCertRequired: boolean, shown: CertifiedKey): Promise<void> => {
      const tls = { rules: { isClientCertRequired }, material: { ...pair, ca: Buffer.from(ca.cert) } };
      const methods: MethodTable = new Map([["/t.T/Echo", { kind: "unary", handle }]]);
      const transport = createGrpcServer(methods, { ...transportOptions, tls });
      const pem = [ca.cert, shown.key, shown.cert].map((text) => Buffer.from(text));
      const client = new Client(`localhost:${await transport.listen()}`, credentials.createSsl(...pem));
      await new Promise((resolve) =>
        client.makeUnaryRequest("/t.T/Echo", (bytes: Buffer) => bytes, String, Buffer.from("x"), resolve),
      );
      client.close();
      await transport.close(0);
    };
    await call(true, await certificate("alice", { issuer: ca }));
    await call(false, other);
    assert.deepEqual(names, ["alice", undefined]);
  });
});

describe("GrpcServer at the connection limit", () => {
  it("destroys an idle connection that ignores GOAWAY", async () => {
    const limiterClock = new SimClock();
    const limiter = new ConnectionLimiter(4, limiterClock, transportOptions.log);
    const transport = createGrpcServer(new Map(), { ...transportOptions, connectionLimiter: limiter });
    const port = await transport.listen();
    const sockets: Socket[] = [];
    /** Connects a client that ignores GOAWAY, and returns whether the server responds to it. */
    const isServed = async (): Promise<boolean> => {
      const socket = connect({ port, host: "127.0.0.1", allowHalfOpen: true });
      sockets.push(socket.on("error", () => {}));
      socket.write(Buffer.concat([PREFACE, Buffer.from([0, 0, 0, 4, 0, 0, 0, 0, 0])]));
      return new Promise((resolve) => {
        socket.once("data", () => resolve(true));
        for (const event of ["end", "close"]) socket.once(event, () => resolve(false));
      });
    };
    try {
      for (let i = 0; i < 4; i++) assert.equal(await isServed(), true);
      assert.equal(await isServed(), false);
      limiterClock.advance(1_000);
      assert.equal(await isServed(), false);
      assert.equal(await isServed(), true);
    } finally {
      for (const socket of sockets) socket.destroy();
      await transport.close(0);
    }
  });

  it("does not close a connection as idle while part of its last response is still unsent", async () => {
    const limiterClock = new SimClock();
    const limiter = new ConnectionLimiter(1, limiterClock, transportOptions.log);
    const part = Buffer.alloc(500_000);
    const handle = (): Buffer => part;
    const methods: MethodTable = new Map([["/t.T/Read", { kind: "unary", handle }]]);
    const transport = createGrpcServer(methods, { ...transportOptions, connectionLimiter: limiter });
    const port = await transport.listen();
    const socket = connect(port, "127.0.0.1");
    const [near, far] = duplexPair();
    far.pipe(socket);
    const client = connectHttp2("http://localhost", {
      createConnection: () => near,
      settings: { initialWindowSize: 2 ** 31 - 1 },
    });
    client.setLocalWindowSize(2 ** 31 - 1);
    let [requested, read] = [0, 0];
    const responseBudget = transportOptions.memory.responses;
    const before = responseBudget.bytes;
    // Call until the kernel's buffer is full, so that the last response is complete but partly still in this
    // process.
    for (; responseBudget.bytes === before; requested++) {
      const call = client.request({
        ":method": "POST",
        ":path": "/t.T/Read",
        "content-type": "application/grpc",
      });
      call.on("data", (chunk: Buffer) => {
        read += chunk.length;
      });
      call.end(Buffer.alloc(5));
      await settleIo();
    }
    for (let i = 0; i < 3; i++) {
      const refused = connect(port, "127.0.0.1").on("error", () => {});
      await new Promise((resolve) => refused.resume().once("close", resolve));
      limiterClock.advance(1_000);
    }
    socket.pipe(far);
    socket.on("error", () => {});
    await until(() => read >= requested * (part.length + 5));
    client.destroy();
    socket.destroy();
    await transport.close(0);
    assert.equal(read, requested * (part.length + 5));
  });
});

describe("GrpcServer after 30 connections that violated the protocol", () => {
  const settings = Buffer.from([0, 0, 0, 4, 0, 0, 0, 0, 0]);
  const tlsFile = (name: string): Buffer =>
    readFileSync(new URL(`../../../../support/fixtures/tls/${name}`, import.meta.url));
  const cases = {
    "with invalid frames": Buffer.concat([PREFACE, settings, Buffer.alloc(9, 0xff)]),
    "by disconnecting in the middle of a frame": Buffer.concat([PREFACE, settings.subarray(0, 5)]),
    "with plaintext HTTP on the TLS port": Buffer.from("GET /health HTTP/1.1\r\nHost: x\r\n\r\n"),
  };
  for (const [how, bytes] of Object.entries(cases)) {
    it(`still responds immediately to a well-behaved client from the same IP address (the earlier connections failed ${how})`, async () => {
      const tls = {
        rules: { isClientCertRequired: false },
        material: { cert: tlsFile("localhost.cert.pem"), key: tlsFile("localhost.key.pem") },
      };
      const alsoListen = [{ host: "127.0.0.1", port: 0, tls }];
      const transport = createGrpcServer(new Map(), {
        ...transportOptions,
        alsoListen,
        // No timer fires, so any deliberate delay makes the test hang.
        clock: new TestClock(),
      });
      await transport.listen();
      const [plain = 0, secure = 0] = transport.ports;
      for (let i = 0; i < 30; i++) {
        const socket = connect(bytes.includes("GET") ? secure : plain, "127.0.0.1").resume();
        socket.on("error", () => {});
        socket.end(bytes);
        await once(socket, "close");
      }
      const wellBehaved = connect(plain, "127.0.0.1");
      wellBehaved.write(Buffer.concat([PREFACE, settings]));
      await once(wellBehaved, "data");
      wellBehaved.destroy();
      await transport.close(0);
    });
  }
});
