import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { type AddressInfo, connect, type Socket } from "node:net";
import { setTimeout as delay } from "node:timers/promises";
import { connect as connectTls, createServer, type Server } from "node:tls";
import { SystemClock } from "../../../src/lib/clock.ts";
import { queueHandshakes } from "../../../src/tls/handshake-queue.ts";

const tlsFile = (name: string): Buffer =>
  readFileSync(new URL(`../../support/fixtures/tls/${name}`, import.meta.url));

/** A clock that runs deferred callbacks only when the test ends the event-loop iteration. */
class ManualDeferClock extends SystemClock {
  #deferred: (() => void)[] = [];

  override defer(fn: () => void): void {
    this.#deferred.push(fn);
  }

  get hasDeferred(): boolean {
    return this.#deferred.length > 0;
  }

  endIteration(): void {
    for (const fn of this.#deferred.splice(0)) fn();
  }
}

describe("queueHandshakes", () => {
  const clients: Socket[] = [];
  let clock: ManualDeferClock;
  let server: Server;

  async function listen(idleTimeoutMs: number): Promise<void> {
    clock = new ManualDeferClock();
    const cert = tlsFile("localhost.cert.pem");
    server = queueHandshakes(
      createServer({ cert, key: tlsFile("localhost.key.pem") }, (socket) => socket.on("error", () => {})),
      clock,
      idleTimeoutMs,
    );
    await once(server.listen(0, "127.0.0.1"), "listening");
  }

  afterEach(() => {
    for (const client of clients.splice(0)) client.destroy();
    server.close();
  });

  /** Opens a connection and returns both of its ends. */
  async function openConnection(isTls: boolean): Promise<{ client: Socket; accepted: Socket }> {
    const accepted = once(server, "connection") as Promise<[Socket]>;
    const address = { port: (server.address() as AddressInfo).port, host: "127.0.0.1" };
    const client = isTls ? connectTls({ ...address, rejectUnauthorized: false }) : connect(address);
    client.on("error", () => {});
    clients.push(client);
    return { client, accepted: (await accepted)[0] };
  }

  it("starts one handshake per event-loop iteration, in the order in which the first bytes arrived", async () => {
    await listen(60_000);
    await openConnection(false); // This client sends nothing and must not delay the others.
    const served: Promise<unknown>[] = [];
    for (let count = 0; count < 4; count++) {
      const { client, accepted } = await openConnection(true);
      served.push(once(client, "secureConnect"));
      await once(accepted, "readable");
    }
    for (const [index, isServed] of served.entries()) {
      assert(clock.hasDeferred, `the handshake of client ${index} started too early`);
      clock.endIteration();
      await isServed;
    }
    assert(!clock.hasDeferred);
  });

  it("skips connections that closed while they were queued", async () => {
    await listen(60_000);
    const gone = await openConnection(true);
    await once(gone.accepted, "readable");
    const { client, accepted } = await openConnection(true);
    await once(accepted, "readable");
    gone.accepted.destroy();
    clock.endIteration();
    await once(client, "secureConnect");
  });

  it("closes a connection that sends nothing within the timeout", async () => {
    await listen(20);
    const { client, accepted } = await openConnection(false);
    const closed = once(client, "close");
    while (!clock.hasDeferred) await delay(5);
    assert(!accepted.destroyed, "pending input must be read before the connection is closed");
    clock.endIteration();
    await closed;
    assert(!clock.hasDeferred);
  });
});
