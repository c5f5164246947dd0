import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { connect as connectHttp2 } from "node:http2";
import { request as httpsRequest } from "node:https";
import { connect as connectTcp, createServer, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { connect } from "../../../../src/client/index.ts";
import { fromUtf8 } from "../../../../src/lib/bytes.ts";
import { SystemClock } from "../../../../src/lib/clock.ts";
import { NodeFs } from "../../../../src/lib/fs/fs.ts";
import { limits } from "../../../../src/lib/limits.ts";
import { silentLogger } from "../../../../src/lib/logger.ts";
import { authChange } from "../../../../src/server/auth/index.ts";
import { ServerMetrics } from "../../../../src/server/metrics/metrics.ts";
import { type Listeners, openListeners } from "../../../../src/server/runtime/listeners.ts";
import { openMemberTls } from "../../../../src/server/secrets/member-tls.ts";
import { freePort, listenOnLoopback } from "../../../support/harness/ports.ts";
import { skipIf } from "../../../support/harness/skip.ts";
import { startTestNode, type TestNode } from "../../../support/test-node.ts";
import { certificate, createCa } from "../../tls/tls-fixture.ts";
import { load } from "../config/config-fixture.ts";
import { tlsFile } from "../server-fixture.ts";

const anyPort = "http://127.0.0.1:0";

describe("The server's set of listening ports", () => {
  const open: { listeners: Listeners; metrics: ServerMetrics; node: TestNode }[] = [];

  async function listen(flags: Record<string, string | number | boolean>): Promise<Listeners> {
    const [clock, fs] = [new SystemClock(), new NodeFs()];
    const node = await startTestNode();
    const metrics = new ServerMetrics(clock, true);
    try {
      const config = load({ flags: { "listen-client-urls": anyPort, ...flags } });
      const listeners = await openListeners({
        node,
        config,
        metrics,
        tls: (await openMemberTls(config, fs, clock, silentLogger)).client,
        tracer: undefined,
        fs,
        clock,
        log: silentLogger,
      });
      open.push({ listeners, metrics, node });
      return listeners;
    } catch (error) {
      metrics.close();
      node.watchHub.close();
      throw error;
    }
  }

  afterEach(async () => {
    for (const { listeners, metrics, node } of open.splice(0)) {
      await listeners.close(0);
      metrics.close();
      node.watchHub.close();
    }
  });

  it("reports a URL that serves the web console, unless --ui=false", async () => {
    for (const flags of [{}, { "listen-client-http-urls": anyPort }]) {
      const { addresses } = await listen(flags);
      assert.match(await (await fetch(addresses.console!)).text(), /<div id="console">/);
    }
    const { addresses } = await listen({ ui: false });
    assert.equal(addresses.console, undefined);
    assert.equal((await fetch(`http://${addresses.client[0]}/ui`)).status, 404);
  });

  const put = async (endpoints: string): Promise<void> => {
    const client = connect({ endpoints, timeoutMs: 1_000 });
    try {
      await client.kv.put("a", "1");
    } finally {
      client.destroy();
    }
  };

  it("responds to Expect: 100-continue at the gateway with 100, or with 429 if the body is too large", async () => {
    const { clientPorts } = await listen({});
    const statusLineFor = async (bytes: number): Promise<string> => {
      const socket = connectTcp(clientPorts[0]!, "127.0.0.1");
      const head = `Host: a\r\nExpect: 100-continue\r\nContent-Length: ${bytes}`;
      socket.write(`POST /v3/kv/put HTTP/1.1\r\n${head}\r\n\r\n`);
      const [response] = (await once(socket, "data")) as [Buffer];
      socket.destroy();
      return response.toString("latin1").slice(0, 12);
    };
    assert.equal(await statusLineFor(3_100_000), "HTTP/1.1 100");
    assert.equal(await statusLineFor(3_200_000), "HTTP/1.1 429");
  });

  it("serves every client URL and reports the actual ports", async () => {
    const { addresses, clientPorts } = await listen({
      "listen-client-urls": `${anyPort},http://localhost:0`,
    });
    assert.equal(addresses.client.length, 2);
    assert.deepEqual(addresses.client, [`127.0.0.1:${clientPorts[0]}`, `localhost:${clientPorts[1]}`]);
    for (const address of addresses.client) {
      await put(address);
      assert.equal((await fetch(`http://${address}/version`)).status, 200);
    }
    assert.equal(addresses.keys, undefined);
    assert.deepEqual(addresses.metrics, []);
  });

  it("serves a Unix socket, replacing a stale socket file but not a live one", async () => {
    const folder = mkdtempSync(join(tmpdir(), "metastore-listeners-"));
    const path = join(folder, "client.sock");
    try {
      spawnSync(process.execPath, [
        "-e",
        `require("node:net").createServer().listen(${JSON.stringify(path)}, () => process.kill(process.pid, "SIGKILL"))`,
      ]);
      assert.ok(existsSync(path));
      const { addresses } = await listen({ "listen-client-urls": `unix://${path}` });
      assert.deepEqual(addresses.client, [`unix://${path}`]);
      await put(`unix://${path}`);
      await assert.rejects(listen({ "listen-client-urls": `unix://${path}` }), /EADDRINUSE/);
      await put(`unix://${path}`);
    } finally {
      rmSync(folder, { recursive: true, force: true });
    }
  });

  it("streams JSON gateway responses over HTTP/2", async () => {
    const { addresses } = await listen({});
    const session = connectHttp2(`http://${addresses.client[0]}`);
    try {
      const watch = session.request({ ":method": "POST", ":path": "/v3/watch" });
      watch.end('{"create_request":{"key":"Zm9v"}}');
      const [line] = (await once(watch, "data")) as [Buffer];
      assert.equal(JSON.parse(line.toString()).result.created, true);
      watch.close();
    } finally {
      session.destroy();
    }
  });

  it("rejects JSON gateway requests that rely on a client certificate if authentication is enabled (CVE-2018-16886)", async () => {
    const ca = await createCa("CA");
    const folder = mkdtempSync(join(tmpdir(), "metastore-listeners-"));
    const caFile = join(folder, "ca.crt");
    writeFileSync(caFile, ca.cert);
    const { addresses, clientPorts } = await listen({
      "listen-client-urls": "https://localhost:0",
      "cert-file": tlsFile("cert"),
      "key-file": tlsFile("key"),
      "trusted-ca-file": caFile,
      "client-cert-auth": true,
    });
    const alice = { ...(await certificate("alice", { issuer: ca })), ca: readFileSync(tlsFile("cert")) };
    const post = async (): Promise<number[]> => {
      const options = { port: clientPorts[0], method: "POST", path: "/v3/kv/range", ...alice };
      const one = httpsRequest(options).end('{"key":"YQ=="}');
      const [response] = (await once(one, "response")) as [IncomingMessage];
      response.resume();
      const session = connectHttp2(`https://${addresses.client[0]}`, alice);
      const two = session.request({ ":method": "POST", ":path": options.path });
      two.end('{"key":"YQ=="}');
      const [headers] = (await once(two, "response")) as [Record<string, number>];
      session.destroy();
      return [response.statusCode ?? 0, headers[":status"] ?? 0];
    };
    try {
      assert.deepEqual(await post(), [200, 200]);
      for (const change of [
        authChange("userAdd", { name: "root" }),
        authChange("userGrantRole", { name: "root", role: "root" }),
        authChange("enable", { tokenKey: fromUtf8("key") }),
      ])
        open[0]?.node.authorizer.users.apply(change);
      assert.deepEqual(await post(), [400, 400]);
    } finally {
      rmSync(folder, { recursive: true, force: true });
    }
  });

  it("serves TLS and plaintext on one port that is listed as both https and http", async () => {
    const port = await freePort();
    await listen({
      "listen-client-urls": `http://localhost:${port},https://localhost:${port}`,
      "cert-file": tlsFile("cert"),
      "key-file": tlsFile("key"),
    });
    await put(`http://localhost:${port}`);
    assert.equal((await fetch(`http://localhost:${port}/version`)).status, 200);
    const client = connect({
      endpoints: `https://localhost:${port}`,
      tls: { ca: readFileSync(tlsFile("cert")) },
    });
    try {
      await client.kv.put("a", "1");
    } finally {
      client.destroy();
    }
  });

  it("reports an IPv6 address in brackets", async function () {
    const server = createServer();
    const isServed = await new Promise<boolean>((resolve) => {
      server.once("error", () => resolve(false));
      server.listen(0, "::1", () => resolve(true));
    });
    server.close();
    skipIf(this, !isServed && "this host has no IPv6 loopback address");
    const { addresses, clientPorts } = await listen({ "listen-client-urls": "http://[::1]:0" });
    assert.deepEqual(addresses.client, [`[::1]:${clientPorts[0]}`]);
    await put(addresses.client[0] ?? "");
  });

  it("serves only gRPC on the client URLs if --listen-client-http-urls is set", async () => {
    const port = await freePort();
    const { addresses } = await listen({ "listen-client-http-urls": `http://127.0.0.1:${port}` });
    await put(addresses.client[0] ?? "");
    await assert.rejects(fetch(`http://${addresses.client[0]}/version`));
    assert.equal((await fetch(`http://127.0.0.1:${port}/version`)).status, 200);
  });

  it("serves the short key paths (/KEY) only on --port, and not on metrics or client URLs", async () => {
    const { addresses } = await listen({ port: 0, "listen-metrics-urls": `${anyPort},${anyPort}` });
    assert.equal(addresses.metrics.length, 2);
    for (const at of addresses.metrics) {
      assert.equal((await fetch(`http://${at}/metrics`)).status, 200);
      assert.equal((await fetch(`http://${at}/a`)).status, 404);
    }
    await put(addresses.client[0] ?? "");
    assert.equal(await (await fetch(`http://${addresses.keys}/a`)).text(), "1");
    assert.equal((await fetch(`http://${addresses.client[0]}/a`)).status, 404);
  });

  it("treats a WebSocket handshake on the metrics port as an ordinary request, and serves nothing but metrics and probes there", async () => {
    const { addresses } = await listen({ "listen-metrics-urls": anyPort });
    const [host = "", port] = addresses.metrics[0]?.split(":") ?? [];
    const socket = connectTcp(Number(port), host);
    socket.write("GET /v3/watch HTTP/1.1\r\nHost: a\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n");
    assert.match(String(await once(socket, "data")), /^HTTP\/1.1 404 .*Connection: keep-alive/s);
    socket.destroy();
    for (const path of ["/", "/ui", "/version", "/debug/vars", "/v1/status", "/v3/kv/range"])
      assert.equal((await fetch(`http://${host}:${port}${path}`)).status, 404, path);
  });

  for (const [state, sent] of [
    ["silent", ""],
    ["partway through a request", "G"],
    ["idle after a request", "GET /livez HTTP/1.1\r\nHost: a\r\n\r\n"],
  ] as const) {
    it(`still serves /livez when the metrics port is at its connection limit (metricsConnectionsMax) and the connections are ${state}`, async () => {
      const { addresses } = await listen({ "listen-metrics-urls": anyPort });
      const [host = "", port] = addresses.metrics[0]?.split(":") ?? [];
      const idle: Socket[] = [];
      while (idle.length < limits.metricsConnectionsMax) {
        const socket = connectTcp(Number(port), host).on("error", () => {});
        idle.push(socket.resume());
        await new Promise((resolve) => socket.write(sent, resolve));
        if (sent.endsWith("\n")) await once(socket, "data");
      }
      const firstClosed = new Promise((resolve) => {
        for (const socket of idle) socket.once("close", () => resolve(idle.indexOf(socket)));
      });
      assert.equal((await fetch(`http://${host}:${port}/livez`)).status, 200);
      assert.equal(await firstClosed, 0);
      for (const socket of idle) socket.destroy();
    });
  }

  it("closes all listeners if one cannot be opened", async () => {
    const taken = createServer();
    const port = await listenOnLoopback(taken);
    const spare = await freePort();
    const flags = {
      "listen-client-urls": `http://127.0.0.1:${spare}`,
      "listen-metrics-urls": `http://127.0.0.1:${port}`,
    };
    await assert.rejects(listen(flags), { code: "EADDRINUSE" });
    await new Promise((resolve) => taken.close(resolve));
    await listen(flags);
  });
});
