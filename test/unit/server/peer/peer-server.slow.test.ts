import assert from "node:assert/strict";
import { createServer } from "node:net";
import { unknownIdentityInfo } from "../../../../src/server/node/index.ts";
import { decodeMembers } from "../../../../src/server/peer/admission/members-json.ts";
import { settleIo, until } from "../../../support/harness/polling.ts";
import { listenOnLoopback } from "../../../support/harness/ports.ts";
import {
  CLUSTER_ID,
  memberHeaders,
  PeerFixture,
  rawConnection,
  rawRequest,
  rawStream,
  streamRequest,
  type TestMember,
} from "./peer-fixture.ts";

describe("The HTTP server on the peer port", () => {
  const fixture = new PeerFixture();
  afterEach(() => fixture.close());

  async function started(limits: Record<string, number> = {}): Promise<TestMember> {
    const member = await fixture.member(1n, { limits });
    member.network.setPeers([{ id: 2n, peerUrls: ["http://127.0.0.1:1"] }]);
    member.network.start(member.handler);
    return member;
  }

  const get = (path: string, headers = ""): string => `GET ${path} HTTP/1.1\r\nHost: x\r\n${headers}\r\n`;
  const statusOf = (reply: string): number => Number(/^HTTP\/1\.1 (\d{3}) /.exec(reply)?.[1]);

  it("serves /version, /members and /health before it accepts Raft traffic", async () => {
    const { url } = await fixture.member(0x8e9e05c52164694dn);
    const version = await fetch(`${url}/version`);
    assert.equal(version.headers.get("content-type"), "application/json");
    assert.equal(await version.text(), '{"etcdserver":"3.7.0","etcdcluster":"3.7.0","storage":"3.7.0"}');
    const members = await fetch(`${url}/members`);
    assert.equal(members.headers.get("x-etcd-cluster-id"), CLUSTER_ID.toString(16));
    const text = await members.text();
    assert.match(text, /^\[\{"id":10276657743932975437,/);
    assert.equal(decodeMembers(text)[0]?.peerUrls[0], url);
    const health = await fetch(`${url}/health`);
    assert.equal(health.status, 200);
    assert.equal(await health.text(), '{"health":"true","reason":""}');
  });

  it("rejects plain HTTP requests for host names outside --host-whitelist, except those that open a Raft connection", async () => {
    const member = await fixture.member(1n, { hostWhitelist: ["listed.example"] });
    member.network.setPeers([{ id: 2n, peerUrls: ["http://127.0.0.1:1"] }]);
    member.network.start(member.handler);
    const statusFor = async (line: string, host: string): Promise<number> =>
      statusOf(
        await rawRequest(member.url, `${line} HTTP/1.1\r\nHost: ${host}\r\nConnection: close\r\n\r\n`),
      );
    assert.equal(await statusFor("GET /members", "rebound.example"), 421);
    assert.equal(await statusFor("POST /raft/snapshot", "rebound.example"), 421);
    assert.equal(await statusFor("GET /members", "listed.example:2380"), 200);
    assert.equal(await statusFor("GET /members", "10.0.0.1:2380"), 200);
    (await rawStream(member, 2n)).socket.destroy();
  });

  it("rejects a web page's POST for an unknown host name by default, but lets a peer use that name", async () => {
    const { url } = await fixture.member(1n);
    const statusFor = async (line: string, headers: string): Promise<number> =>
      statusOf(await rawRequest(url, `${line} HTTP/1.1\r\n${headers}\r\nConnection: close\r\n\r\n`));
    const host = "Host: rebound.example";
    for (const line of ["POST /raft/snapshot", "POST /rejoin"])
      assert.equal(await statusFor(line, `${host}\r\nOrigin: http://rebound.example`), 421, line);
    assert.equal(await statusFor("GET /members", host), 200);
  });

  it("applies --host-whitelist to requests with an Upgrade header", async () => {
    const { url } = await fixture.member(1n, { hostWhitelist: ["listed.example"] });
    const statusFor = async (path: string, host: string, protocol: string): Promise<number> => {
      const headers = `Host: ${host}\r\nConnection: Upgrade\r\nUpgrade: ${protocol}`;
      return statusOf(await rawRequest(url, `GET ${path} HTTP/1.1\r\n${headers}\r\n\r\n`));
    };
    for (const protocol of ["websocket", "h2c"]) {
      for (const path of ["/members", "/version", "/health", "/raft/stream"])
        assert.equal(await statusFor(path, "rebound.example", protocol), 421, `${protocol} ${path}`);
      assert.equal(await statusFor("/members", "listed.example", protocol), 200);
    }
  });

  it("responds to /health with 503 if the member is unhealthy", async () => {
    const { url } = await fixture.member(1n, {
      status: () => ({
        members: () => [],
        isRemoved: () => false,
        clusterVersion: 0,
        identityInfo: unknownIdentityInfo,
        isHealthy: false,
        hasLeaderContact: false,
      }),
    });
    const health = await fetch(`${url}/health`);
    assert.equal(health.status, 503);
    assert.match(await health.text(), /"health":"false"/);
  });

  it("accepts a new connection at the connection limit without closing another member's Raft connection", async () => {
    const member = await started({ connectionsMax: 4 });
    const stream = await rawStream(member, 2n);
    const idleClients = await Promise.all(Array.from({ length: 10 }, () => rawConnection(member.url)));
    assert.equal((await fetch(`${member.url}/version`)).status, 200);
    assert.equal(stream.isClosed, false);
    for (const { socket } of [stream, ...idleClients]) socket.destroy();
  });

  it("responds with 404 to unknown paths and 405 to unsupported methods", async () => {
    const { url } = await started();
    for (const path of ["/", "/raft", "/members/", "/v3/kv/put", "/raft/stream/x", "/..%2f"]) {
      assert.equal((await fetch(`${url}${path}`)).status, 404, path);
    }
    const post = await fetch(`${url}/members`, { method: "POST", body: "x" });
    assert.equal(post.status, 405);
    assert.equal(post.headers.get("allow"), "GET");
    assert.equal((await fetch(`${url}/raft/snapshot`)).status, 405);
    assert.equal((await fetch(`${url}/raft/stream`)).status, 426);
    const head = await fetch(`${url}/version`, { method: "HEAD" });
    assert.equal(head.status, 200);
    assert.equal(await head.text(), "");
  });

  it("ignores upgrades to other protocols", async () => {
    const { url } = await started();
    const offer = "Connection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AAMAAABk\r\n";
    const reply = await rawRequest(url, get("/version", offer));
    assert.equal(statusOf(reply), 200);
    assert.match(reply, /"etcdserver":"3\.7\.0"/);
    assert.equal(
      statusOf(await rawRequest(url, get("/raft/stream", "Connection: Upgrade\r\nUpgrade: websocket\r\n"))),
      426,
    );
  });

  it("accepts Raft connections from cluster members, and rejects invalid attempts with a matching HTTP status", async () => {
    const member = await started();
    const { url } = member;
    member.removedIds.add(7n);
    const cases: [string, number][] = [
      [streamRequest(2n, 1n), 101],
      [streamRequest(2n, 1n, { "X-Raft-Stream": "bulk" }), 101],
      [streamRequest(2n, 1n, { "X-Raft-Stream": "other" }), 426],
      [streamRequest(2n, 1n, { "X-Etcd-Cluster-ID": "beef" }), 412],
      [streamRequest(2n, 3n), 412],
      [streamRequest(2n, 1n, { "X-Server-Version": "9.0.0" }), 412],
      [streamRequest(7n, 1n), 410],
      [streamRequest(3n, 1n), 404],
      [streamRequest(2n, 1n, { "X-Server-From": "zz" }), 400],
    ];
    for (const [request, status] of cases) {
      assert.equal(statusOf(await rawRequest(url, request)), status, request);
    }
    const post = `POST /raft/snapshot HTTP/1.1\r\nContent-Length: 1\r\n${memberHeaders(3n, 1n)}\r\nx`;
    assert.equal(statusOf(await rawRequest(url, post)), 404);
  });

  it("logs a repeated rejection only once", async () => {
    const member = await started();
    for (let i = 0; i < 3; i++) await rawRequest(member.url, streamRequest(3n, 1n, { "X-Peer-URLs": "c:1" }));
    const lines = member.log.lines.filter(({ message }) => message === "rejected a peer connection");
    assert.equal(lines.length, 1);
    assert.deepEqual(
      { peer: lines[0]?.fields["peer"], peerUrls: lines[0]?.fields["peerUrls"] },
      { peer: "3", peerUrls: "c:1" },
    );
    for (let i = 0; i < 90; i++) await rawRequestQuickly(member.url, streamRequest(BigInt(i + 10), 1n));
    assert.ok(member.log.lines.length <= 70, "invented member ids must not flood the log");
  });

  it("rejects Raft connections with 503 while the member is still starting", async () => {
    const { url } = await fixture.member(1n);
    assert.equal(statusOf(await rawRequest(url, streamRequest(2n, 1n))), 503);
  });

  it("survives non-HTTP data, incomplete requests, oversized headers and endless bodies", async () => {
    const member = await started({ headersTimeoutMs: 150, headerBytesMax: 8_192 });
    const { url } = member;
    assert.equal(statusOf(await rawRequest(url, "\x16\x03\x01garbage\r\n\r\n")), 400);
    assert.equal(
      statusOf(await rawRequest(url, `GET / HTTP/1.1\r\nHost: x\r\nA: ${"a".repeat(9_000)}\r\n\r\n`)),
      400,
    );
    assert.equal(
      statusOf(await rawRequest(url, "GET /version HTTP/1.1\r\n\r\n")),
      400,
      "a request without a Host header must be rejected",
    );
    const slow = await rawConnection(url);
    slow.socket.write("GET /version HTTP/1.1\r\nHost:");
    const silent = await rawConnection(url);
    const endless = await rawConnection(url);
    endless.socket.write("POST /version HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n");
    const feeding = setInterval(() => endless.socket.write("1\r\nx\r\n"), 50);
    try {
      await until(() => slow.isClosed && silent.isClosed && endless.isClosed, "all three closed");
    } finally {
      clearInterval(feeding);
    }
    assert.equal(statusOf(endless.received.toString()), 405);
    assert.equal((await fetch(`${url}/version`)).status, 200, "other clients must still be served");
  });

  it("closes excess connections when more than connectionsMax are open", async () => {
    const { url } = await started({ connectionsMax: 5 });
    const connections = await Promise.all(Array.from({ length: 20 }, () => rawConnection(url)));
    await until(
      () => connections.filter(({ isClosed }) => isClosed).length === 15,
      "the excess connections are closed",
    );
    for (const { socket } of connections) socket.destroy();
    await settleIo();
    assert.equal((await fetch(`${url}/version`)).status, 200);
  });

  it("fails with EADDRINUSE if one of its addresses is in use", async () => {
    const blocker = createServer();
    const port = await listenOnLoopback(blocker);
    const listen = [
      { host: "127.0.0.1", port: 0, isTls: false },
      { host: "127.0.0.1", port, isTls: false },
    ];
    await assert.rejects(fixture.member(1n, { listen }), { code: "EADDRINUSE" });
    blocker.close();
  });

  it("listens on all its addresses and reports the bound ports", async () => {
    const listen = [
      { host: "127.0.0.1", port: 0, isTls: false },
      { host: "localhost", port: 0, isTls: false },
    ];
    const { network } = await fixture.member(1n, { listen });
    assert.deepEqual(network.addresses, [`127.0.0.1:${network.ports[0]}`, `localhost:${network.ports[1]}`]);
    for (const address of network.addresses)
      assert.equal((await fetch(`http://${address}/version`)).status, 200);
  });

  it("releases its port on close, even with idle and upgraded connections open", async () => {
    const member = await started();
    const idle = await rawConnection(member.url);
    const stream = await rawConnection(member.url);
    stream.socket.write(streamRequest(2n, 1n));
    await until(() => stream.received.length > 0, "the stream");
    await member.network.close();
    await until(() => idle.isClosed && stream.isClosed, "both closed");
    const port = member.network.ports[0] ?? 0;
    await fixture.member(1n, { listen: [{ host: "127.0.0.1", port, isTls: false }] });
  });
});

async function rawRequestQuickly(url: string, request: string): Promise<void> {
  const connection = await rawConnection(url);
  connection.socket.write(request);
  await until(() => connection.isClosed, "the connection is closed");
}
