import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { get as httpGet } from "node:http";
import { connect as connectHttp2 } from "node:http2";
import { get as httpsGet } from "node:https";
import { join } from "node:path";
import { connect as connectTls, type TLSSocket } from "node:tls";
import { connect, type MetaStoreClient } from "../../../../src/client/index.ts";
import type { CertifiedKey } from "../../../../src/tls/index.ts";
import { freePorts } from "../../../support/harness/index.ts";
import {
  canRenegotiate,
  certificate,
  createCa,
  requireOpenssl,
  revocationList,
} from "../../tls/tls-fixture.ts";
import { ServerFixture, tlsFile } from "../server-fixture.ts";

describe("Member with --auto-tls and --peer-auto-tls", () => {
  const fixture = new ServerFixture();
  let client: MetaStoreClient | undefined;
  after(async () => {
    client?.destroy();
    await fixture.end();
  });

  it("serves TLS with a generated certificate for its listen and advertised hosts", async () => {
    const server = await fixture.start({
      "auto-tls": true,
      "listen-client-urls": "https://127.0.0.1:0",
      "advertise-client-urls": "https://a.example:2379",
      "peer-auto-tls": true,
      "listen-peer-urls": "https://127.0.0.1:0",
    });
    const ca = readFileSync(join(fixture.folder, "data", "fixtures", "client", "cert.pem"));
    assert.equal(new X509Certificate(ca).subjectAltName, "IP Address:127.0.0.1, DNS:a.example");
    client = connect({ endpoints: `https://${server.addresses.client[0]}`, tls: { ca } });
    await client.kv.put("a", "1");
    assert.ok(existsSync(join(fixture.folder, "data", "fixtures", "peer", "key.pem")));
  });
});

describe("Member with TLS on all ports", () => {
  const fixture = new ServerFixture();
  const file = (name: string): string => join(fixture.folder, name);
  let ca: CertifiedKey;
  let good: CertifiedKey;
  let revoked: CertifiedKey;
  let ports: number[];

  before(async function () {
    requireOpenssl(this);
    ca = await createCa("CA");
    good = await certificate("good", { issuer: ca });
    revoked = await certificate("revoked", { issuer: ca });
    const texts = { ...(await certificate("member", { issuer: ca })), ca: ca.cert };
    const crl = revocationList(fixture.folder, ca, [revoked.cert]);
    for (const [name, text] of Object.entries({ ...texts, crl })) writeFileSync(file(name), text);
    ports = await freePorts(5);
    const [clients, http, metrics, peers] = ports.map((port) => `https://127.0.0.1:${port}`);
    await fixture.start({
      "cert-file": file("cert"),
      "key-file": file("key"),
      "trusted-ca-file": file("ca"),
      "peer-cert-file": file("cert"),
      "peer-key-file": file("key"),
      "peer-trusted-ca-file": file("ca"),
      "client-crl-file": file("crl"),
      "peer-crl-file": file("crl"),
      "listen-client-urls": clients!,
      "listen-client-http-urls": http!,
      "listen-metrics-urls": metrics!,
      "listen-peer-urls": peers!,
      "initial-advertise-peer-urls": peers!,
      port: String(ports[4]),
    });
  });
  after(() => fixture.end());

  /** Returns the open connection if the member serves it, or undefined. */
  async function open(port: number, clientCertificate?: CertifiedKey): Promise<TLSSocket | undefined> {
    const socket = connectTls({ port, host: "127.0.0.1", ca: ca.cert, ...clientCertificate }).on(
      "error",
      () => {},
    );
    // A gRPC port responds with a SETTINGS frame, and an HTTP port with a status line.
    socket.write(port === ports[0] ? http2Preface : "GET /health HTTP/1.1\r\nHost: a\r\n\r\n");
    const response = await new Promise((resolve) =>
      socket.on("data", resolve).once("close", () => resolve("")),
    );
    if (response !== "" && !String(response).startsWith("HTTP/1.1 403")) return socket;
    socket.destroy();
    return undefined;
  }

  it("rejects revoked, untrusted and missing client certificates on every port (GHSA-3wh4-j44w-pg92)", async () => {
    const untrusted = await certificate("untrusted");
    for (const port of ports) {
      assert.ok((await open(port, good))?.destroy(), `good at ${port}`);
      assert.equal(await open(port, revoked), undefined, `revoked at ${port}`);
      assert.equal(await open(port, untrusted), undefined, `untrusted at ${port}`);
      assert.equal(await open(port), undefined, `no certificate at ${port}`);
    }
  });

  it("rejects renegotiation on each port", async () => {
    for (const port of ports) assert.equal(await canRenegotiate(port, good), false, `port ${port}`);
  });

  it("closes an open gRPC connection when its certificate is added to the CRL", async () => {
    const doomed = await certificate("doomed", { issuer: ca });
    const [socket, kept] = [await open(ports[0]!, doomed), await open(ports[0]!, good)];
    assert.ok(socket && kept);
    writeFileSync(file("crl"), revocationList(fixture.folder, ca, [doomed.cert]));
    await new Promise((resolve) => socket.once("close", resolve));
    assert.equal(kept.destroyed, false);
    kept.destroy();
  });
});

describe("Member with plaintext and TLS client URLs", () => {
  const fixture = new ServerFixture();
  after(() => fixture.end());
  const pair = { "cert-file": tlsFile("cert"), "key-file": tlsFile("key") };

  /** Returns the status of a request for a host that is not whitelisted, over HTTP/1.1 and over HTTP/2. */
  async function statusesAt(origin: string): Promise<unknown[]> {
    const tls = { rejectUnauthorized: false, servername: "localhost" };
    const get = origin.startsWith("https") ? httpsGet : httpGet;
    const [response] = await once(
      get(`${origin}/version`, { ...tls, agent: false, headers: { host: "other.example" } }),
      "response",
    );
    const session = connectHttp2(origin, tls);
    const [headers] = await once(
      session.request({ ":path": "/version", ":authority": "other.example" }).resume(),
      "response",
    );
    session.close();
    return [response.resume().statusCode, headers[":status"]];
  }

  it("applies --host-whitelist only to plaintext connections, even if one port serves both", async () => {
    const [plain, secure, both] = (await freePorts(3)).map((port) => `127.0.0.1:${port}`);
    const urls = `http://${plain},https://${secure},http://${both},https://${both}`;
    await fixture.start({ ...pair, "listen-client-urls": urls, "host-whitelist": "localhost" });
    for (const address of [plain, both]) assert.deepEqual(await statusesAt(`http://${address}`), [421, 421]);
    for (const address of [secure, both])
      assert.deepEqual(await statusesAt(`https://${address}`), [200, 200]);
  });
});

const http2Preface = Buffer.concat([
  Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"),
  Buffer.from([0, 0, 0, 4, 0, 0, 0, 0, 0]),
]);
