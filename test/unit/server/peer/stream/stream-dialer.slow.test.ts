import assert from "node:assert/strict";
import { createServer, type Server } from "node:http";
import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import { setTimeout as delay } from "node:timers/promises";
import type { PeerLimits } from "../../../../../src/server/peer/limits.ts";
import { encodeFrame } from "../../../../../src/server/peer/stream/frame.ts";
import { messageType } from "../../../../../src/server/raft/index.ts";
import { until } from "../../../../support/harness/polling.ts";
import { listenOnLoopback } from "../../../../support/harness/ports.ts";
import {
  isConnected,
  memberHeaders,
  message,
  PeerFixture,
  streamAcceptance,
  type TestMember,
} from "../peer-fixture.ts";

const NOWHERE = "http://127.0.0.1:1";

/** Returns the URL and the reason of each log line whose message starts with `text`. */
function logged({ log }: TestMember, text: string): string[] {
  const lines = log.lines.filter((line) => line.message.startsWith(text));
  return lines.map(({ fields }) => `${fields["url"]} ${fields["reason"]}`);
}

describe("A member connecting to a peer", () => {
  const servers: Server[] = [];
  const sockets = new Set<Duplex>();
  const fixture = new PeerFixture();

  afterEach(async () => {
    await fixture.close();
    for (const socket of sockets) socket.destroy();
    for (const server of servers.splice(0)) server.close();
  });

  /** Starts a fake peer that handles upgrade requests with `onUpgrade`, and returns its URL. */
  async function peer(
    onUpgrade: (socket: Socket, attempt: number) => void,
    isForBoth = false,
  ): Promise<string> {
    const server = createServer();
    let attempts = 0;
    server.on("connection", (socket: Socket) => sockets.add(socket));
    server.on("upgrade", (request, socket: Socket) => {
      socket.on("error", () => {});
      // The tests are about the urgent stream. The bulk stream is accepted and kept alive.
      if (request.headers["x-raft-stream"] === "urgent" || isForBoth) onUpgrade(socket, ++attempts);
      else acceptAndRespond(socket);
    });
    servers.push(server);
    return `http://127.0.0.1:${await listenOnLoopback(server)}`;
  }

  async function open(peerUrls: readonly string[], limits: Partial<PeerLimits> = {}): Promise<TestMember> {
    const member = await fixture.member(1n, { limits });
    member.network.setPeers([{ id: 2n, peerUrls }]);
    member.network.start(member.handler);
    return member;
  }

  const accept = (socket: Socket): void => void socket.write(streamAcceptance(2n, 1n));
  const pong = (number: number): Buffer => encodeFrame({ messages: [], ping: 0, pong: number });
  const acceptAndRespond = (socket: Socket): void => {
    accept(socket);
    socket.on("data", () => socket.write(pong(0)));
  };

  it("reports the peer as not running only if all of the peer's URLs refuse the connection", async () => {
    const gone = await open([NOWHERE, "http://127.0.0.1:2"]);
    await until(() => gone.handler.gonePeers.length > 0, "reported");
    let attempts = 0;
    const hangsUp = await peer((socket) => {
      attempts++;
      socket.destroy();
    }, true);
    const alive = await open([NOWHERE, hangsUp]);
    await until(() => attempts >= 6, "three rounds");
    assert.deepEqual(alive.handler.gonePeers, []);
  });

  it("tries the peer's URLs until one works, and logs why the others failed", async () => {
    const member = await open([NOWHERE, "gopher://x", await peer(acceptAndRespond)]);
    await until(() => isConnected(member, 2n), "connected");
    assert.match(
      logged(member, "cannot connect").join("\n"),
      /:1 .*ECONNREFUSED.*"gopher:\/\/x" is not a URL/s,
    );
  });

  it("connects to a working URL without waiting for unresponsive URLs to time out", async () => {
    const dead = [await peer(() => {}, true), await peer(() => {}, true)];
    const live = await peer((socket, attempt) => (attempt < 3 ? socket.destroy() : acceptAndRespond(socket)));
    const member = await open([...dead, live], { dialTimeoutMs: 600_000, dialStaggerMs: 20 });
    await until(() => isConnected(member, 2n), "connected");
  });

  it("waits at least about half the maximum retry delay (redialMsMax) after repeated failures", async () => {
    const timesMs: number[] = [];
    const url = await peer((socket) => {
      timesMs.push(performance.now());
      socket.destroy();
    });
    await open([url], { redialMsMin: 10, redialMsMax: 80 });
    await until(() => timesMs.length >= 8, "eight attempts");
    assert.ok(timesMs[7]! - timesMs[4]! >= 3 * 39, timesMs.join());
  });

  it("stops on a response that says it was removed from the cluster, but only if the response's headers identify the dialled peer", async () => {
    let sender = "";
    const url = await peer((socket) =>
      socket.end(`HTTP/1.1 410 Gone\r\n${sender}Content-Length: 5\r\n\r\ngone\u0007`),
    );
    const member = await open([url]);
    await until(
      () => logged(member, "cannot connect").includes(`${url} the peer responded with status 410: gone`),
      "logged",
    );
    assert.equal(member.handler.stops.length, 0);
    sender = memberHeaders(2n, 1n);
    await until(() => member.handler.stops[0]?.kind === "removed", "stopped");
  });

  it("rejects the connection if a member other than the dialled one accepts it", async () => {
    const member = await open([await peer((socket) => socket.write(streamAcceptance(3n, 1n)), true)]);
    await until(() => logged(member, "cannot connect").length > 0, "rejected");
    assert.ok(!isConnected(member, 2n));
  });

  it("abandons an attempt after dialTimeoutMs", async () => {
    const member = await open([await peer(() => {})], { dialTimeoutMs: 60 });
    await until(
      () => /timed out waiting for a response/.test(logged(member, "cannot connect").join()),
      "timed out",
    );
  });

  it("dials again if a half-open connection stays silent", async () => {
    let attempts = 0;
    const silent = await peer((socket, attempt) => {
      attempts = attempt;
      accept(socket);
    });
    const member = await open([silent], { linkHeartbeatMs: 60 });
    await until(() => /did not respond in time/.test(logged(member, "lost TCP streaming").join()), "lost");
    await until(() => attempts >= 2, "connected again");
  });

  it("stays connected while data arrives, even if its pings get no response", async () => {
    const member = await open([await peer(acceptAndRespond)], { linkSilenceHeartbeatsMax: 6 });
    await until(() => isConnected(member, 2n), "connected");
    await delay(500);
    assert.deepEqual(
      [logged(member, "lost TCP streaming"), member.metrics.of(2n).roundTripSeconds.count],
      [[], 0],
    );
  });

  it("delivers the peer's messages, and reconnects after a protocol violation", async () => {
    const frameOf = (from: bigint, to: bigint): Buffer =>
      encodeFrame({ messages: [message(messageType.vote, from, to)], ping: 0, pong: 0 });
    const forbidden = [frameOf(2n, 9n), frameOf(9n, 1n), Buffer.alloc(1_000, 255)];
    const url = await peer((socket, attempt) => {
      acceptAndRespond(socket);
      socket.write(Buffer.concat([frameOf(2n, 1n), forbidden[attempt - 1] ?? Buffer.alloc(0)]));
    });
    const member = await open([url]);
    await until(() => member.handler.messages.length > forbidden.length, "the allowed messages");
    assert.equal(member.metrics.of(2n).receiveFailures.value, forbidden.length);
  });

  it("reconnects at the last working URL even if the membership no longer lists that URL", async () => {
    const streams: Socket[] = [];
    const url = await peer((socket) => {
      acceptAndRespond(socket);
      streams.push(socket);
    });
    const member = await open([url]);
    await until(() => isConnected(member, 2n), "connected");
    member.network.setPeers([{ id: 2n, peerUrls: [NOWHERE] }]);
    streams[0]?.destroy();
    await until(() => streams.length >= 2, "connected again");
  });

  it("stops dialling when the network closes", async () => {
    let attempts = 0;
    const url = await peer((socket) => {
      attempts++;
      acceptAndRespond(socket);
    });
    const member = await open([url], { linkHeartbeatMs: 60_000 });
    await until(() => isConnected(member, 2n), "connected");
    await member.network.close();
    await delay(100);
    assert.equal(attempts, 1);
  });
});
