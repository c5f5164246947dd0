import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { connect, createServer, type Server } from "node:tls";
import { diallingOptions, type TlsMaterial, type TlsRules } from "../../../src/tls/index.ts";
import { authority, certificate } from "./tls-world.ts";

describe("A dialler with TLS", () => {
  const ca = authority("CA");
  const served = certificate("server", { authority: ca });
  const own = { ...certificate("own", { authority: ca }), ca: Buffer.from(ca.cert) };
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
    await once(server.listen(0, "127.0.0.1"), "listening");
    port = (server.address() as AddressInfo).port;
  });
  after(() => server.close());

  async function dial(rules: Partial<TlsRules> = {}, material: Partial<TlsMaterial> = {}): Promise<string> {
    const source = { rules: { isClientCertRequired: true, ...rules }, material: { ...own, ...material } };
    const socket = connect({ port, host: "127.0.0.1", ...diallingOptions(source, "127.0.0.1") });
    const [said] = (await once(socket, "data")) as [Buffer];
    socket.destroy();
    return said.toString();
  }

  it("shows its certificate, or the one that it has for those that it dials", async () => {
    assert.equal(await dial(), "own");
    assert.equal(await dial({}, { dialling: certificate("other", { authority: ca }) }), "other");
  });

  it("speaks only with servers whose certificate is the authority's, allowed and not revoked", async () => {
    assert.equal(await dial({ allowedNames: ["server"] }), "own");
    await assert.rejects(dial({ allowedNames: ["another"] }), /authentication failed/);
    await assert.rejects(dial({ allowedHosts: ["another"] }), /authentication failed/);
    await assert.rejects(dial({}, { ca: Buffer.from(authority("Other").cert) }), /certificate/);
    const revoked = new Set([new X509Certificate(served.cert).serialNumber]);
    await assert.rejects(dial({}, { revoked }), /revoked/);
  });

  it("speaks with everybody where certificates are self-signed", async () => {
    assert.equal(await dial({ isSelfSigned: true }, { ca: undefined }), "own");
  });
});
