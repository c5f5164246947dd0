import assert from "node:assert/strict";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { createPrng } from "../../../src/lib/prng.ts";
import { type LinkFault, Links } from "../../e2e/cluster/harness/links.ts";
import { PeerProxy } from "../../e2e/cluster/harness/peer-proxy.ts";
import { until } from "../../support/harness/polling.ts";
import { listenOnLoopback } from "../../support/harness/ports.ts";

/** A fake member that records the bytes it receives and echoes them in upper case. */
class EchoMember {
  readonly server: Server;
  received = "";

  constructor() {
    this.server = createServer({ allowHalfOpen: true }, (socket) => {
      socket.on("error", () => {});
      socket.on("data", (bytes) => {
        this.received += bytes.toString();
        socket.write(bytes.toString().toUpperCase());
      });
      socket.on("end", () => socket.end());
    });
  }
}

class Peer {
  readonly socket: Socket;
  received = "";
  isReset = false;

  constructor(port: number, id: string) {
    this.socket = connect(port, "127.0.0.1");
    this.socket.on("data", (bytes) => {
      this.received += bytes.toString();
    });
    this.socket.on("error", () => {
      this.isReset = true;
    });
    this.socket.write(`POST /raft/stream HTTP/1.1\r\nX-Server-From: ${id}\r\n\r\n`);
  }
}

describe("PeerProxy (injects network faults between members)", () => {
  const links = new Links();
  const member = new EchoMember();
  let proxy: PeerProxy;
  const peers: Peer[] = [];

  before(async () => {
    await listenOnLoopback(member.server);
    proxy = await PeerProxy.listen({
      name: "target",
      targetPort: (member.server.address() as AddressInfo).port,
      links,
      nameOf: (id) => ({ a1: "a", b2: "b" })[id],
      names: () => ["a", "b", "target"],
      messageSender: () => "dialler",
      prng: createPrng(1),
    });
  });
  after(async () => {
    await proxy.close();
    member.server.close();
  });
  beforeEach(() => {
    member.received = "";
  });
  afterEach(() => {
    for (const { socket } of peers.splice(0)) socket.destroy();
    links.heal();
  });

  /** Opens a connection as the peer with `id` and waits for the response to its first request. */
  const opened = async (id: string): Promise<Peer> => {
    const peer = new Peer(proxy.port, id);
    peers.push(peer);
    await until(() => peer.received.includes("POST"));
    peer.received = "";
    member.received = "";
    return peer;
  };
  const assertRemains = async (holds: () => boolean): Promise<void> => {
    for (let i = 0; i < 10; i++) {
      assert.ok(holds());
      await sleep(5);
    }
  };

  it("forwards bytes in both directions on a healthy link", async () => {
    const peer = await opened("a1");
    peer.socket.write("hello");
    await until(() => peer.received === "HELLO");
    assert.equal(member.received, "hello");
  });

  it("holds the bytes of a stalled link until it is restored, without affecting other peers", async () => {
    const [a, b] = [await opened("a1"), await opened("b2")];
    links.set(["a"], ["target"], { kind: "stall" });
    a.socket.write("from a");
    b.socket.write("from b");
    await until(() => b.received === "FROM B");
    await assertRemains(() => a.received === "");
    links.heal();
    await until(() => a.received === "FROM A");
  });

  it("discards data on a link that is set to drop it, and resets the connection when the link is restored", async () => {
    const peer = await opened("a1");
    links.set(["a"], ["target"], { kind: "drop" });
    peer.socket.write("lost");
    await assertRemains(() => member.received === "" && !peer.isReset);
    links.heal();
    await until(() => peer.isReset);
    assert.equal(member.received, "");
  });

  it("resets existing and new connections on a link that is set to reset them", async () => {
    const old = await opened("a1");
    links.set(["a"], ["target"], { kind: "reset" });
    await until(() => old.isReset);
    const late = new Peer(proxy.port, "a1");
    peers.push(late);
    await until(() => late.isReset);
  });

  it("delivers requests but holds back responses if only the return direction of a link is stalled", async () => {
    const peer = await opened("a1");
    links.set(["target"], ["a"], { kind: "stall" });
    peer.socket.write("there");
    await until(() => member.received === "there");
    await assertRemains(() => peer.received === "");
    links.heal();
    await until(() => peer.received === "THERE");
  });

  it("still forwards responses on a connection if only Raft messages are stalled in that direction", async () => {
    const peer = await opened("a1");
    links.set(["target"], ["a"], { kind: "stall" }, "messages");
    peer.socket.write("there");
    await until(() => peer.received === "THERE");
  });

  it("delays the bytes of a slow link and preserves their order", async () => {
    const peer = await opened("a1");
    const slow: LinkFault = { kind: "slow", delayMs: 60, jitterMs: 40, bytesPerSecond: 1_000_000 };
    links.set(["a"], ["target"], slow);
    const beganMs = performance.now();
    for (const piece of ["one ", "two ", "three"]) {
      peer.socket.write(piece);
      await sleep(2);
    }
    await until(() => member.received.length === 13);
    assert.equal(member.received, "one two three");
    assert.ok(performance.now() - beganMs >= 60);
  });

  it("holds back the close of a connection on a stalled link until the link is restored", async () => {
    const peer = await opened("a1");
    let hasEnded = false;
    links.set(["a"], ["target"], { kind: "stall" });
    peer.socket.end();
    peer.socket.once("end", () => {
      hasEnded = true;
    });
    await assertRemains(() => !hasEnded);
    links.heal();
    await until(() => hasEnded);
  });

  it("stalls a connection whose sender is unknown only if the links from all members to the target are stalled", async () => {
    const anonymous = connect(proxy.port, "127.0.0.1");
    let response = "";
    anonymous.on("data", (bytes) => {
      response += bytes.toString();
    });
    links.set(["a"], ["target"], { kind: "stall" });
    anonymous.write("GET /version HTTP/1.1\r\n\r\n");
    await until(() => response.includes("VERSION"));
    response = "";
    links.set(["b"], ["target"], { kind: "stall" });
    anonymous.write("more");
    await assertRemains(() => response === "");
    links.heal();
    await until(() => response === "MORE");
    anonymous.destroy();
  });
});
