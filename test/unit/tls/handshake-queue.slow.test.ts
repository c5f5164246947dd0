import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { type AddressInfo, connect, type Socket } from "node:net";
import { buffer } from "node:stream/consumers";
import { type ConnectionOptions, connect as connectTls, createServer, type Server } from "node:tls";
import { limits } from "../../../src/lib/limits.ts";
import { queueHandshakes } from "../../../src/tls/handshake-queue.ts";
import { costlyChain } from "../../support/harness/costly-chain.ts";
import { settleIo, until } from "../../support/harness/polling.ts";
import { listenOnLoopback } from "../../support/harness/ports.ts";
import { TestClock } from "../../support/harness/test-clock.ts";
import { certificate } from "./tls-fixture.ts";

const tlsFile = (name: string): Buffer =>
  readFileSync(new URL(`../../support/fixtures/tls/${name}`, import.meta.url));

describe("queueHandshakes", () => {
  const clients: Socket[] = [];
  let clock: TestClock;
  let deferred: (() => void)[];
  let server: Server;

  async function listen(idleTimeoutMs: number): Promise<void> {
    clock = new TestClock();
    deferred = [];
    clock.heldCallbacks = deferred;
    const cert = tlsFile("localhost.cert.pem");
    server = queueHandshakes(
      createServer(
        { cert, key: tlsFile("localhost.key.pem"), requestCert: true, rejectUnauthorized: false },
        (socket) => socket.on("error", () => {}),
      ),
      clock,
      idleTimeoutMs,
    );
    await listenOnLoopback(server);
  }

  afterEach(() => {
    for (const client of clients.splice(0)) client.destroy();
    server.close();
  });

  /** Opens a connection and returns both of its ends. */
  async function openConnection(
    isTls: boolean,
    options: ConnectionOptions = {},
  ): Promise<{ client: Socket; accepted: Socket }> {
    const accepted = once(server, "connection") as Promise<[Socket]>;
    const address = { port: (server.address() as AddressInfo).port, host: "127.0.0.1" };
    const client = isTls
      ? connectTls({ ...address, ...options, rejectUnauthorized: false })
      : connect(address);
    client.on("error", () => {});
    clients.push(client);
    return { client, accepted: (await accepted)[0] };
  }

  /** Runs the callbacks that have been deferred so far. */
  function endIteration(): void {
    for (const fn of deferred.splice(0)) fn();
  }

  /** Ends event-loop iterations until `event` has happened. */
  async function runUntil<T>(event: Promise<T>): Promise<T> {
    const timer = setInterval(() => endIteration(), 1);
    return await event.finally(() => clearInterval(timer));
  }

  it("starts one handshake per event-loop iteration, in the order in which the first bytes arrived", async () => {
    await listen(60_000);
    await openConnection(false); // This client sends nothing and must not delay the others.
    const queued: Socket[] = [];
    for (let count = 0; count < 4; count++) {
      const { accepted } = await openConnection(true);
      queued.push(accepted);
      await once(accepted, "readable");
    }
    for (const started of [1, 2, 3, 4]) {
      endIteration();
      assert.deepEqual(
        queued.map(({ readableLength }) => readableLength === 0),
        queued.map((_, index) => index < started),
      );
    }
  });

  it("runs several handshake steps after an event-loop iteration that was busy with other work", async () => {
    await listen(60_000);
    const queued: Socket[] = [];
    for (let count = 0; count < 3; count++) {
      const { accepted } = await openConnection(true);
      queued.push(accepted);
      await once(accepted, "readable");
    }
    clock.moveBy(10);
    endIteration();
    assert.ok(queued.every(({ readableLength }) => readableLength === 0));
  });

  it("does not check the client's certificates before their turn, and pauses after a slow check", async () => {
    await listen(60_000);
    let completed = 0;
    server.on("secureConnection", () => {
      completed++;
      clock.moveBy(120);
    });
    for (let count = 0; count < 2; count++) await once((await openConnection(true)).accepted, "readable");
    endIteration();
    endIteration();
    await Promise.all(clients.map((client) => once(client, "secureConnect")));
    await until(() => deferred.length > 0);
    assert.equal(completed, 0);
    endIteration();
    assert.equal(completed, 1);
    await clock.advanceInSteps(399, 399);
    endIteration();
    assert.equal(completed, 1);
    clock.advance(1);
    await runUntil(until(() => completed === 2));
  });

  for (const maxVersion of ["TLSv1.2", "TLSv1.3"] as const) {
    it(`closes a ${maxVersion} connection whose certificate chain exceeds tlsHandshakeBytesMax`, async () => {
      await listen(60_000);
      server.on("secureConnection", () => assert.fail("the handshake completed"));
      const failed = once(server, "tlsClientError");
      await openConnection(true, { ...costlyChain(14), maxVersion });
      const [error] = await runUntil(failed);
      assert.match(error.message, new RegExp(`handshake exceeds ${limits.tlsHandshakeBytesMax} bytes`));
    });

    it(`accepts a ${maxVersion} certificate of 12 KB, and delivers a large request that follows it immediately`, async () => {
      await listen(60_000);
      server.on("secureConnection", (socket) => socket.pipe(socket));
      const hosts = Array.from({ length: 200 }, (_, index) => `${"h".repeat(46)}${index}.example`);
      const { client } = await openConnection(true, {
        ...(await certificate("large", { hosts })),
        maxVersion,
      });
      const request = randomBytes(1_000_000);
      client.end(request);
      assert.ok(request.equals(await runUntil(buffer(client))));
    });
  }

  it("lets an ordinary handshake overtake waiting handshakes with long chains", async () => {
    await listen(60_000);
    for (let count = 0; count < 6; count++)
      await once((await openConnection(true, costlyChain(4))).accepted, "readable");
    for (const _ of clients) endIteration();
    await Promise.all(clients.map((client) => once(client, "secureConnect")));
    const { client } = await openConnection(true);
    const order: (number | undefined)[] = [];
    server.on("secureConnection", ({ remotePort }) => order.push(remotePort));
    while (order.length < clients.length) {
      await settleIo();
      endIteration();
    }
    assert.notEqual(order.at(-1), client.localPort);
  });

  it("skips connections that closed while they were queued", async () => {
    await listen(60_000);
    const gone = await openConnection(true);
    await once(gone.accepted, "readable");
    const { client, accepted } = await openConnection(true);
    await once(accepted, "readable");
    await once(gone.accepted.destroy(), "close");
    endIteration();
    await once(client, "secureConnect");
  });

  it("closes a connection that sends nothing within the timeout", async () => {
    await listen(20);
    const { client, accepted } = await openConnection(false);
    const closed = once(client, "close");
    clock.advance(20);
    assert(!accepted.destroyed, "pending input must be read before the connection is closed");
    endIteration();
    await closed;
    assert(deferred.length === 0);
  });
});
