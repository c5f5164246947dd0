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

/** Deferred work waits until the test ends the turn. */
class TurnClock extends SystemClock {
  #deferred: (() => void)[] = [];

  override defer(fn: () => void): void {
    this.#deferred.push(fn);
  }

  get isTurnAwaited(): boolean {
    return this.#deferred.length > 0;
  }

  endTurn(): void {
    for (const fn of this.#deferred.splice(0)) fn();
  }
}

describe("TLS handshakes", () => {
  const clients: Socket[] = [];
  let clock: TurnClock;
  let server: Server;

  async function listen(silenceMsMax: number): Promise<void> {
    clock = new TurnClock();
    const cert = tlsFile("localhost.cert.pem");
    server = queueHandshakes(
      createServer({ cert, key: tlsFile("localhost.key.pem") }, (socket) => socket.on("error", () => {})),
      clock,
      silenceMsMax,
    );
    await once(server.listen(0, "127.0.0.1"), "listening");
  }

  afterEach(() => {
    for (const client of clients.splice(0)) client.destroy();
    server.close();
  });

  /** Both ends of a new connection. */
  async function come(isTls: boolean): Promise<{ client: Socket; accepted: Socket }> {
    const accepted = once(server, "connection") as Promise<[Socket]>;
    const address = { port: (server.address() as AddressInfo).port, host: "127.0.0.1" };
    const client = isTls ? connectTls({ ...address, rejectUnauthorized: false }) : connect(address);
    client.on("error", () => {});
    clients.push(client);
    return { client, accepted: (await accepted)[0] };
  }

  it("begin one in each turn of the event loop, in the order in which the first bytes came", async () => {
    await listen(60_000);
    await come(false); // says nothing, and keeps nobody waiting
    const served: Promise<unknown>[] = [];
    for (let count = 0; count < 4; count++) {
      const { client, accepted } = await come(true);
      served.push(once(client, "secureConnect"));
      await once(accepted, "readable");
    }
    for (const [index, isServed] of served.entries()) {
      assert(clock.isTurnAwaited, `the handshake of client ${index} has begun too early`);
      clock.endTurn();
      await isServed;
    }
    assert(!clock.isTurnAwaited);
  });

  it("pass over clients that are gone", async () => {
    await listen(60_000);
    const gone = await come(true);
    await once(gone.accepted, "readable");
    const { client, accepted } = await come(true);
    await once(accepted, "readable");
    gone.accepted.destroy();
    clock.endTurn();
    await once(client, "secureConnect");
  });

  it("are not waited for when a client says nothing", async () => {
    await listen(20);
    const { client, accepted } = await come(false);
    const closed = once(client, "close");
    while (!clock.isTurnAwaited) await delay(5);
    assert(!accepted.destroyed, "what has come by then is read first");
    clock.endTurn();
    await closed;
    assert(!clock.isTurnAwaited);
  });
});
