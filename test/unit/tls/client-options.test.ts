import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { createServer, type Server } from "node:tls";
import { connectTls, type TlsMaterial, type TlsRules } from "../../../src/tls/index.ts";
import { listenOnLoopback } from "../../support/harness/ports.ts";
import { caFile, certificate, createCa, serialsOf, threeLevels } from "./tls-fixture.ts";

const ca = await createCa("CA");
const served = await certificate("server", { issuer: ca });
const own = { ...(await certificate("own", { issuer: ca })), ca: Buffer.from(ca.cert) };

describe("An outgoing TLS connection", () => {
  let server: Server;
  let port: number;

  before(async () => {
    server = createServer(
      { ...served, ca: ca.cert, requestCert: true, rejectUnauthorized: false },
      (socket) => {
        socket.on("error", () => {});
        socket.end(String(socket.getPeerCertificate().subject.CN));
      },
    );
    port = await listenOnLoopback(server);
  });
  after(() => server.close());

  async function dial(rules: Partial<TlsRules> = {}, material: Partial<TlsMaterial> = {}): Promise<string> {
    const source = { rules: { isClientCertRequired: true, ...rules }, material: { ...own, ...material } };
    const socket = connectTls(source, { port, host: "127.0.0.1" });
    const [received] = (await once(socket, "data")) as [Buffer];
    socket.destroy();
    return received.toString();
  }

  it("presents the member's client certificate if one is configured, and the member's server certificate otherwise", async () => {
    assert.equal(await dial(), "own");
    assert.equal(await dial({}, { dialling: await certificate("other", { issuer: ca }) }), "other");
  });

  it("accepts only a server certificate that is signed by the CA, allowed and not revoked", async () => {
    assert.equal(await dial({ allowedNames: ["server"] }), "own");
    await assert.rejects(dial({ allowedNames: ["another"] }), /authentication failed/);
    await assert.rejects(dial({ allowedHosts: ["another"] }), /authentication failed/);
    await assert.rejects(dial({}, { ca: Buffer.from((await createCa("Other")).cert) }), /certificate/);
    const revoked = new Set([new X509Certificate(served.cert).serialNumber]);
    await assert.rejects(dial({}, { revoked }), /revoked/);
  });

  it("trusts an intermediate CA without its root", async () => {
    const { intermediate, leaf } = await threeLevels();
    const other = createServer(leaf, (socket) => socket.end());
    const source = { rules: { isClientCertRequired: true }, material: { ...own, ca: caFile(intermediate) } };
    try {
      await once(
        connectTls(source, { host: "127.0.0.1", port: await listenOnLoopback(other) }).resume(),
        "end",
      );
    } finally {
      other.close();
    }
  });

  it("sends no data to a server whose certificate is revoked", async () => {
    let received = "";
    const other = createServer(served, (socket) =>
      socket.on("error", () => {}).on("data", (data) => (received += data)),
    );
    const source = {
      rules: { isClientCertRequired: true },
      material: { ...own, revoked: serialsOf(served) },
    };
    const socket = connectTls(source, { host: "127.0.0.1", port: await listenOnLoopback(other) });
    socket.write("secret");
    const [error] = await once(socket, "error");
    await once(other.close(), "close");
    assert.match(String(error), /revoked/);
    assert.equal(received, "");
  });

  it("accepts a server certificate from an unknown CA in self-signed mode", async () => {
    assert.equal(await dial({ isSelfSigned: true }, { ca: undefined }), "own");
  });
});
