import assert from "node:assert/strict";
import { type EventEmitter, on, once } from "node:events";
import { readFileSync } from "node:fs";
import type { AddressInfo } from "node:net";
import { createServer, type TLSSocket } from "node:tls";
import { connect } from "../../../../src/client/index.ts";
import { caFile, listenOnLoopback, threeLevels } from "../../tls/tls-fixture.ts";
import { unusedPort } from "../fake-server.ts";

const pem = (name: string): Buffer =>
  readFileSync(new URL(`../../../support/fixtures/tls/${name}.pem`, import.meta.url));

describe("A client over TLS", () => {
  const ca = pem("localhost.cert");
  const told: unknown[] = [];
  const server = createServer({ cert: ca, key: pem("localhost.key"), ALPNProtocols: ["h2"] }, (socket) => {
    told.push((socket as TLSSocket & { readonly servername: unknown }).servername);
    socket.destroy();
  });

  before(async () => {
    server.listen(0);
    await once(server, "listening");
  });
  after(() => server.close());

  it("tells the server the name it was called by, but no address: Node would warn of that", async () => {
    const { port } = server.address() as AddressInfo;
    for (const host of ["localhost", "127.0.0.1"]) {
      const endpoints = `${host}:${port}`;
      const client = connect({ endpoints, tls: { ca }, timeoutMs: 2_000, retryRoundsMax: 1 });
      await assert.rejects(client.kv.get("a"));
      client.close();
    }
    assert.deepEqual([...new Set(told)], ["localhost", false]);
  });

  it("trusts an intermediate CA without its root", async () => {
    const { intermediate, leaf } = await threeLevels();
    const other = createServer({ ...leaf, ALPNProtocols: ["h2"] }, (socket) => socket.on("error", () => {}));
    const client = connect({
      endpoints: `127.0.0.1:${await listenOnLoopback(other)}`,
      tls: { ca: caFile(intermediate) },
    });
    try {
      const sent = once(other, "secureConnection").then(([socket]) => once(socket, "data"));
      assert.match(String(await Promise.race([sent, client.kv.get("a")])), /^PRI/);
    } finally {
      client.close();
      other.close();
    }
  });

  it("ends a watch whose servers it does not trust, with what is wrong with their certificate (CVE-2020-15136, GHSA-j86v)", async () => {
    const { port } = server.address() as AddressInfo;
    const untrusted = { code: "UNAVAILABLE", message: "self-signed certificate", outcome: "not-applied" };
    const client = connect({ endpoints: [`localhost:${port}`, `127.0.0.1:${port}`], tls: {} });
    const watcher = client.watch("a");
    await assert.rejects(watcher[Symbol.asyncIterator]().next(), untrusted);
    await assert.rejects(watcher.created, untrusted);
    await assert.rejects(client.kv.put("a", "1"), untrusted);
    client.close();
  });

  it("goes on with a watch while one server is away and another's certificate is not trusted", async () => {
    const { port } = server.address() as AddressInfo;
    const gone = await unusedPort();
    const endpoints = [`127.0.0.1:${port}`, `127.0.0.1:${gone}`];
    // Other calls choose endpoints too, so that a watch comes to the same one again: by chance, hence several.
    const watches = Array.from({ length: 8 }, async () => {
      const client = connect({ endpoints, tls: {}, timeoutMs: 300 });
      client.watch("a").once("error", assert.fail);
      for (let call = 0; call < 6; call++) await assert.rejects(client.kv.get("a"));
      client.close();
    });
    await Promise.all(watches);
  });

  it("goes on with watches and leases where a certificate that was good is wrong for a while (GHSA-h8g9)", async () => {
    const { port } = server.address() as AddressInfo;
    const client = connect({ endpoints: `localhost:${port}`, tls: { ca }, timeoutMs: 200 });
    await assert.rejects(client.kv.get("a"));
    server.setSecureContext({ cert: pem("other-name.cert"), key: pem("localhost.key") });
    const watcher = client.watch("a");
    watcher.once("error", assert.fail);
    const keeper = client.lease.keepAlive(7n);
    keeper.once("lost", assert.fail);
    const objected = async (each: EventEmitter): Promise<void> => {
      for await (const [{ message }] of on(each, "disconnected")) if (/certificate/.test(message)) return;
    };
    await Promise.all([objected(watcher), objected(keeper)]);
    client.close();
  });
});
