import assert from "node:assert/strict";
import { type EventEmitter, on, once } from "node:events";
import { readFileSync } from "node:fs";
import type { AddressInfo } from "node:net";
import { createServer, type TLSSocket } from "node:tls";
import { connect } from "../../../../src/client/index.ts";
import { freePort, listenOnLoopback } from "../../../support/harness/ports.ts";
import { caFile, threeLevels } from "../../tls/tls-fixture.ts";

const pem = (name: string): Buffer =>
  readFileSync(new URL(`../../../support/fixtures/tls/${name}.pem`, import.meta.url));

describe("The client over TLS", () => {
  const ca = pem("localhost.cert");
  const serverNames: unknown[] = [];
  const server = createServer({ cert: ca, key: pem("localhost.key"), ALPNProtocols: ["h2"] }, (socket) => {
    serverNames.push((socket as TLSSocket & { readonly servername: unknown }).servername);
    socket.destroy();
  });

  before(async () => {
    server.listen(0);
    await once(server, "listening");
  });
  after(() => server.close());

  it("sends a host name as the server name (SNI), but not an IP address", async () => {
    const { port } = server.address() as AddressInfo;
    for (const host of ["localhost", "127.0.0.1"]) {
      const endpoints = `${host}:${port}`;
      const client = connect({ endpoints, tls: { ca }, timeoutMs: 2_000, maxRetryRounds: 1 });
      await assert.rejects(client.get("a"));
      client.destroy();
    }
    assert.deepEqual([...new Set(serverNames)], ["localhost", false]);
  });

  it("reports the error of the function in the option tls as the cause if the function has never succeeded", async () => {
    const cause = new Error("the file is missing");
    const endpoints = `127.0.0.1:${(server.address() as AddressInfo).port}`;
    const longTimeouts = { timeoutMs: 60_000, connectTimeoutMs: 60_000, maxRetryRounds: 1 };
    const client = connect({ endpoints, tls: () => Promise.reject(cause), ...longTimeouts });
    await assert.rejects(client.kv.put("a", "1"), { reason: "noCredentials", retryable: true, cause });
    client.destroy();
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
      assert.match(String(await Promise.race([sent, client.get("a")])), /^PRI/);
    } finally {
      client.destroy();
      other.close();
    }
  });

  it("fails a watch with the certificate error if no endpoint is trusted (CVE-2020-15136, GHSA-j86v)", async () => {
    const { port } = server.address() as AddressInfo;
    const untrusted = { code: "UNAVAILABLE", message: /^self-signed certificate/, outcome: "not-applied" };
    const client = connect({ endpoints: [`localhost:${port}`, `127.0.0.1:${port}`], tls: {} });
    const watcher = client.watch("a");
    await assert.rejects(watcher[Symbol.asyncIterator]().next(), untrusted);
    await assert.rejects(watcher.created, untrusted);
    await assert.rejects(client.kv.put("a", "1"), untrusted);
    client.destroy();
  });

  it("keeps retrying a watch if one endpoint is down and the other has an untrusted certificate", async () => {
    const { port } = server.address() as AddressInfo;
    const gone = await freePort();
    const endpoints = [`127.0.0.1:${port}`, `127.0.0.1:${gone}`];
    // Unary calls also cause failovers, so a watch may or may not retry the same endpoint. Several clients
    // make that case likely.
    const watches = Array.from({ length: 8 }, async () => {
      const client = connect({ endpoints, tls: {}, timeoutMs: 300 });
      client.watch("a").once("error", assert.fail);
      for (let call = 0; call < 6; call++) await assert.rejects(client.get("a"));
      client.destroy();
    });
    await Promise.all(watches);
  });

  it("keeps retrying watches and lease renewals if the server switches to an invalid certificate (GHSA-h8g9)", async () => {
    const { port } = server.address() as AddressInfo;
    const client = connect({ endpoints: `localhost:${port}`, tls: { ca }, timeoutMs: 200 });
    // The client must have trusted the server once, even if the handshake takes longer than the call.
    await Promise.all([once(server, "secureConnection"), assert.rejects(client.get("a"))]);
    server.setSecureContext({ cert: pem("other-name.cert"), key: pem("localhost.key") });
    const watcher = client.watch("a");
    watcher.once("error", assert.fail);
    const keepAlive = client.leases.keepAlive(7n);
    keepAlive.once("lost", assert.fail);
    const sawCertificateError = async (each: EventEmitter): Promise<void> => {
      for await (const [{ message }] of on(each, "disconnected")) if (/certificate/.test(message)) return;
    };
    await Promise.all([sawCertificateError(watcher), sawCertificateError(keepAlive)]);
    client.destroy();
  });
});
