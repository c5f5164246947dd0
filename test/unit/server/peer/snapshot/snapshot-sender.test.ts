import assert from "node:assert/strict";
import { createServer, type RequestListener, type Server } from "node:http";
import type { StateSnapshot } from "../../../../../src/server/state/index.ts";
import { until } from "../../../../support/harness/polling.ts";
import { listenOnLoopback } from "../../../../support/harness/ports.ts";
import { PeerFixture, snapshotMessage, stateOf, type TestMember } from "../peer-fixture.ts";

describe("SnapshotSender", () => {
  const fixture = new PeerFixture();
  const servers: Server[] = [];
  afterEach(async () => {
    await fixture.close();
    for (const server of servers.splice(0)) {
      server.closeAllConnections();
      server.close();
    }
  });

  /** Starts a fake receiver that handles snapshot requests with `listener`, and returns its URL. */
  async function receiver(listener: RequestListener, sendsContinue = true): Promise<string> {
    const server = createServer();
    server.on("checkContinue", (request, response) => {
      request.on("error", () => {});
      if (sendsContinue) response.writeContinue();
      listener(request, response);
    });
    servers.push(server);
    return `http://127.0.0.1:${await listenOnLoopback(server)}`;
  }

  async function sender(
    peerUrls: readonly string[],
    limits: Record<string, number> = {},
  ): Promise<TestMember> {
    const member = await fixture.member(1n, { limits });
    member.network.setPeers([{ id: 2n, peerUrls }]);
    member.network.start(member.handler);
    return member;
  }

  async function outcomeOf(
    member: TestMember,
    chunks: StateSnapshot["chunks"],
  ): Promise<{ succeeded: boolean; reason: string }> {
    const state = stateOf(chunks);
    member.network.sendSnapshot(snapshotMessage(1n, 2n), state);
    await until(() => member.handler.snapshotsSent.length === 1, "the outcome is reported");
    assert.equal(state.closes(), 1);
    const line = member.log.lines.find(({ message }) => message === "failed to send a snapshot to a peer");
    return { succeeded: member.handler.snapshotsSent[0]!.succeeded, reason: String(line?.fields["reason"]) };
  }

  const many = function* (): Generator<Buffer> {
    for (let i = 0; i < 1_000; i++) yield Buffer.alloc(100_000);
  };

  it("uses the first URL that is reachable", async () => {
    const target = await receiver((request, response) => {
      request.resume();
      request.on("end", () => response.writeHead(204).end());
    });
    const member = await sender(["http://127.0.0.1:1", "nonsense", target]);
    assert.deepEqual((await outcomeOf(member, [Buffer.from("x")])).succeeded, true);
  });

  it("sends chunks from an async iterator, and closes the iterator if the receiver rejects the snapshot", async () => {
    for (const status of [204, 400]) {
      let bytes = 0;
      const target = await receiver((request, response) => {
        request.on("data", (chunk: Buffer) => {
          bytes += chunk.length;
          if (status === 400 && !response.headersSent) response.writeHead(400).end("no");
        });
        request.on("end", () => response.writeHead(status).end());
      });
      let isOver = false;
      const chunks = (async function* () {
        try {
          for (let i = 0; i < 50; i++) {
            await new Promise((resolve) => setImmediate(resolve));
            yield Buffer.alloc(10_000);
          }
        } finally {
          isOver = true;
        }
      })();
      const { succeeded } = await outcomeOf(await sender([target]), chunks);
      assert.equal(succeeded, status === 204);
      if (succeeded) assert.ok(bytes > 500_000);
      await until(() => isOver, "the iterator is closed");
    }
  });

  it("fails if no URL is reachable, and logs the last URL's error", async () => {
    const member = await sender(["nonsense", "http://127.0.0.1:1"]);
    const { succeeded, reason } = await outcomeOf(member, [Buffer.from("x")]);
    assert.equal(succeeded, false);
    assert.match(reason, /^http:\/\/127\.0\.0\.1:1: .*ECONNREFUSED/);
  });

  it("produces no chunks and logs the reason if the receiver rejects the request", async () => {
    const target = await receiver((_request, response) => {
      response.writeHead(503, { "Content-Type": "text/plain" }).end("too busy");
    }, false);
    const member = await sender([target]);
    let made = 0;
    const chunks = (function* () {
      made++;
      yield Buffer.alloc(1);
    })();
    const { succeeded, reason } = await outcomeOf(member, chunks);
    assert.equal(succeeded, false);
    assert.equal(reason, "the peer responded with status 503: too busy");
    assert.equal(made, 0);
  });

  it("stops if the receiver rejects the snapshot during the transfer", async () => {
    const target = await receiver((request, response) => {
      let bytes = 0;
      request.on("data", (chunk: Buffer) => {
        bytes += chunk.length;
        if (bytes > 1_000_000 && !response.headersSent) response.writeHead(400).end("the digest is wrong");
      });
    });
    const member = await sender([target]);
    const { succeeded, reason } = await outcomeOf(member, many());
    assert.equal(succeeded, false);
    assert.match(reason, /responded with status 400: the digest is wrong/);
  });

  it("succeeds if the receiver responds with 204 before the transfer is complete", async () => {
    const target = await receiver((request, response) => {
      request.once("data", () => response.writeHead(204).end());
      request.resume();
    });
    const member = await sender([target]);
    assert.equal((await outcomeOf(member, many())).succeeded, true);
  });

  it("fails if the receiver reads nothing for snapshotStallMs", async () => {
    const target = await receiver((request) => request.pause());
    const member = await sender([target], { snapshotStallMs: 100 });
    const { succeeded, reason } = await outcomeOf(member, many());
    assert.equal(succeeded, false);
    assert.equal(reason, "timed out waiting for the peer to read snapshot data");
  });

  it("fails if the receiver does not confirm the snapshot within snapshotResponseMs", async () => {
    const target = await receiver((request) => request.resume());
    const member = await sender([target], { snapshotResponseMs: 100 });
    const { succeeded, reason } = await outcomeOf(member, [Buffer.from("x")]);
    assert.equal(succeeded, false);
    assert.match(reason, /timed out waiting for the peer to confirm/);
  });

  it("fails if the receiver does not send 100 Continue within dialTimeoutMs", async () => {
    const target = await receiver(() => {}, false);
    const member = await sender([target], { dialTimeoutMs: 100 });
    const { succeeded, reason } = await outcomeOf(member, [Buffer.from("x")]);
    assert.equal(succeeded, false);
    assert.match(reason, /timed out waiting for a response/);
  });

  it("fails when the connection breaks", async () => {
    const target = await receiver((request) => {
      request.once("data", () => request.destroy());
    });
    const member = await sender([target]);
    assert.equal((await outcomeOf(member, many())).succeeded, false);
  });

  it("fails and closes the chunk iterator if the state cannot be read", async () => {
    const target = await receiver((request) => request.resume());
    const member = await sender([target]);
    let isReturned = false;
    const chunks: Iterable<Buffer> = {
      [Symbol.iterator]: () => ({
        next: () => {
          throw new Error("the engine broke");
        },
        return: () => {
          isReturned = true;
          return { done: true, value: undefined };
        },
      }),
    };
    const { succeeded, reason } = await outcomeOf(member, chunks);
    assert.deepEqual([succeeded, reason, isReturned], [false, "the engine broke", true]);
  });
});
