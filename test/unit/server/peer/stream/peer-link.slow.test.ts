import assert from "node:assert/strict";
import { mock } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { messageType } from "../../../../../src/server/raft/index.ts";
import { settleIo, until } from "../../../../support/harness/polling.ts";
import { listenOnLoopback } from "../../../../support/harness/ports.ts";
import { TestClock } from "../../../../support/harness/test-clock.ts";
import {
  isConnected,
  message,
  PeerFixture,
  rawStream,
  startWithPeers,
  streamAcceptance,
  type TestMember,
} from "../peer-fixture.ts";

const heartbeat = (to = 2n) => message(messageType.heartbeat, 1n, to);
const megabyte = (index: number) =>
  message(messageType.app, 1n, 2n, {
    index,
    entries: [{ term: 1, index, type: 0, data: Buffer.alloc(1_000_000) }],
  });

describe("The link to another member", () => {
  const fixture = new PeerFixture();
  afterEach(() => fixture.close());

  it("reports an unreachable peer at most once per unreachableIntervalMs", async () => {
    const clock = new TestClock();
    const a = await fixture.member(1n, {
      clock,
      limits: { unreachableIntervalMs: 1_000, redialMsMin: 10_000, redialMsMax: 10_000 },
    });
    a.network.setPeers([{ id: 2n, peerUrls: ["http://127.0.0.1:1"] }]);
    a.network.start(a.handler);
    const heartbeatSent = mock.method(a.metrics, "heartbeatSent");
    for (let i = 0; i < 50; i++) {
      a.network.send([heartbeat()]);
      await clock.advanceInSteps(2);
    }
    assert.equal(a.handler.unreachables.length, 1);
    assert.equal(a.metrics.of(2n).sendFailures.value, 50);
    a.network.send([{ ...heartbeat(), type: messageType.heartbeatResp }]);
    assert.equal(heartbeatSent.mock.callCount(), 50, "only heartbeats count as heartbeats");
    clock.advance(1_000);
    a.network.send([heartbeat()]);
    await until(() => a.handler.unreachables.length === 2, "the peer is reported again");
  });

  it("keeps its original connection time when an outgoing connection is added to an incoming one", async () => {
    const [a, b] = [await fixture.member(1n), await fixture.member(2n)];
    startWithPeers(a, [{ ...b, url: "http://127.0.0.1:1" }]);
    startWithPeers(b, [a]);
    await until(() => isConnected(a, 2n), "the peer has connected");
    const sinceMs = a.network.connectedSinceMs(2n);
    assert.equal(a.metrics.of(2n).roundTripSeconds.count, 0);
    a.network.setPeers([{ id: 2n, peerUrls: [b.url] }]);
    await until(() => a.metrics.of(2n).roundTripSeconds.count > 0, "this member has dialled the peer");
    assert.equal(a.network.connectedSinceMs(2n), sinceMs);
  });

  it("delivers a heartbeat without waiting for all of the large append messages that were queued before it", async () => {
    const [a, b] = await fixture.cluster(2);
    for (let i = 1; i <= 25; i++) a!.network.send([megabyte(i)]);
    a!.network.send([heartbeat()]);
    await until(
      () => b!.handler.messages.some(({ type }) => type === messageType.heartbeat),
      "the heartbeat",
    );
    const before = b!.handler.messages.filter(({ type }) => type === messageType.app).length;
    assert.ok(before < 25, `${before} appends came first`);
    await until(() => b!.handler.messages.length === 26, "all");
  });

  it("drops messages once a peer that never reads has filled the send queues (bulkQueueBytesMax, urgentQueueBytesMax)", async () => {
    const a = await fixture.member(1n, {
      limits: { linkHeartbeatMs: 5_000, bulkQueueBytesMax: 8_000_000, urgentQueueBytesMax: 1_000_000 },
    });
    const b = await stalled(a);
    const shared = Buffer.alloc(100_000);
    const before = process.memoryUsage();
    for (let i = 0; i < 2_000; i++) {
      a.network.send([
        message(messageType.app, 1n, 2n, { entries: [{ term: 1, index: i, type: 0, data: shared }] }),
        message(messageType.heartbeat, 1n, 2n, { context: shared }),
      ]);
      if (i % 20 === 0) await settleIo(2);
    }
    const after = process.memoryUsage();
    const grown = after.arrayBuffers + after.heapUsed - before.arrayBuffers - before.heapUsed;
    assert.ok(grown < 40_000_000, `${grown} bytes`);
    assert.ok(a.handler.unreachables.length > 0);
    assert.ok(a.metrics.of(2n).sendFailures.value > 3_000);
    b();
  });

  it("logs each connect and disconnect, but a repeated connection failure only once", async () => {
    // A timeout on a busy host would be logged as an additional failure or disconnect.
    const limits = { dialTimeoutMs: 10_000, linkHeartbeatMs: 5_000 };
    const a = await fixture.member(1n, { limits });
    const b = await fixture.member(2n, { limits });
    // Member b has a leader and does not know a, so it responds with 404 to every attempt.
    startWithPeers(a, [a, b]);
    b.network.start(b.handler);
    await until(() => a.log.count("cannot connect to peer; retrying") > 0, "the failure is logged");
    await delay(200);
    assert.equal(a.log.count("cannot connect to peer; retrying"), 1);
    assert.match(
      String(a.log.lines[0]?.fields["reason"]),
      /^the peer responded with status 404: the sender 1 is not a known member/,
    );
    // If b dialled too, its connection could arrive during the shutdown, and count as a second connect and disconnect.
    b.network.setPeers([{ id: 1n, peerUrls: ["http://127.0.0.1:1"] }]);
    await until(() => isConnected(a, 2n), "connected");
    assert.equal(a.log.count("established TCP streaming connection with remote peer"), 1);
    await b.network.close();
    await until(() => !isConnected(a, 2n), "lost");
    assert.equal(a.log.count("lost TCP streaming connection with remote peer"), 1);
    assert.equal(a.metrics.of(2n).active.value, 0);
    assert.equal(a.metrics.of(2n).disconnections.value, 1);
  });

  it("keeps the old connection when the peer's URL is updated, and switches to the new URL once the peer has moved", async () => {
    const [a, b] = [await fixture.member(1n), await fixture.member(2n)];
    startWithPeers(a, [b]);
    // Member b cannot dial back, so only member a's connections exist.
    startWithPeers(b, [{ ...a, url: "http://127.0.0.1:1" }]);
    await until(() => isConnected(a, 2n), "connected");
    a.network.setPeers([{ id: 2n, peerUrls: ["http://127.0.0.1:2"] }]);
    await settleIo();
    assert.ok(isConnected(a, 2n));
    assert.equal(String(await a.network.callPeer(2n, "Ask", Buffer.from("x"), 1_000)), "Ask:x");

    const moved = await fixture.member(2n);
    startWithPeers(moved, [{ ...a, url: "http://127.0.0.1:1" }]);
    a.network.setPeers([{ id: 2n, peerUrls: [moved.url] }]);
    await b.network.close();
    await until(
      () => a.log.lines.some(({ fields }) => fields["url"] === moved.url),
      "connected at the new URL",
    );
    await until(() => isConnected(a, 2n), "both streams");
  });

  it("sends its queued messages to a responsive peer before the network closes", async () => {
    const [a, b] = await fixture.cluster(2, { limits: { closeGraceMs: 2_000 } });
    for (let i = 1; i <= 5; i++) a!.network.send([megabyte(i)]);
    a!.network.send([message(messageType.timeoutNow, 1n, 2n)]);
    await a!.network.close();
    await until(() => b!.handler.messages.length === 6, "all six");
  });

  it("delivers the response to a call that removes its caller, although the caller is still sending", async () => {
    const [a, b] = await fixture.cluster(2);
    b!.handler.onCall = async () => {
      b!.removedIds.add(1n);
      b!.network.setPeers([]);
      // The caller writes again after this member has finished with the connection, and before it reads the response.
      setImmediate(() => {
        for (let i = 0; i < 3; i++)
          a!.network.callPeer(2n, "late", Buffer.of(), 3_000).catch(() => undefined);
      });
      return Buffer.from("removed");
    };
    const response = await a!.network.callPeer(2n, "remove", Buffer.of(), 3_000);
    assert.equal(Buffer.from(response).toString(), "removed");
    await until(() => !isConnected(a!, 2n), "disconnected");
  });

  it("does not report unreachable peers after the network is closed", async () => {
    const [a, b] = await fixture.cluster(2);
    await a!.network.close();
    const reportsBefore = a!.handler.unreachables.length;
    a!.network.send([heartbeat(), heartbeat(9n)]);
    await b!.network.close();
    await settleIo();
    assert.equal(a!.handler.unreachables.length, reportsBefore);
  });

  /**
   * Connects `a` to a fake peer 2 that accepts both streams and then reads nothing. Returns a function that
   * stops the peer.
   */
  async function stalled(a: TestMember): Promise<() => void> {
    const { createServer } = await import("node:http");
    const sockets: import("node:stream").Duplex[] = [];
    const server = createServer();
    server.on("upgrade", (_request, socket) => {
      socket.on("error", () => {});
      socket.pause();
      socket.write(streamAcceptance(2n, 1n));
      sockets.push(socket);
    });
    const port = await listenOnLoopback(server);
    a.network.setPeers([{ id: 2n, peerUrls: [`http://127.0.0.1:${port}`] }]);
    a.network.start(a.handler);
    await until(() => isConnected(a, 2n), "connected");
    return () => {
      for (const socket of sockets) socket.destroy();
      server.close();
    };
  }

  it("falls back to at most announcedUrlsMax URLs reported by the peer itself if its URLs in the member list are unreachable", async () => {
    const ownUrls: string[] = [];
    const a = await fixture.member(1n, { limits: { announcedUrlsMax: 1 } });
    const b = await fixture.member(2n, { ownUrls });
    ownUrls.push(b.url, "http://127.0.0.1:2");
    startWithPeers(a, [{ ...b, url: "http://127.0.0.1:1" }]);
    startWithPeers(b, [a]);
    await until(() => a.metrics.of(2n).roundTripSeconds.count > 0, "dialled where the peer listens");
    assert.ok(!a.log.lines.some(({ fields }) => fields["url"] === ownUrls[1]));
  });

  it("counts as connected only if both of its connections, for urgent and for bulk messages, are open", async () => {
    const a = await fixture.member(1n, { limits: { linkHeartbeatMs: 60_000 } });
    a.network.setPeers([{ id: 2n, peerUrls: ["http://127.0.0.1:1"] }]);
    a.network.start(a.handler);
    await rawStream(a, 2n);
    assert.ok(!isConnected(a, 2n));
    await rawStream(a, 2n, "bulk");
    assert.ok(isConnected(a, 2n));
  });
});
