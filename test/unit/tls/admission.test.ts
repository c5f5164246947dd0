import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { connect, createServer, type DetailedPeerCertificate, type TLSSocket } from "node:tls";
import { objectionTo } from "../../../src/tls/admission.ts";
import {
  type CertifiedKey,
  certificateOf,
  recordIdentity,
  verifiedCommonName,
} from "../../../src/tls/index.ts";
import { authority, certificate } from "./tls-world.ts";

describe("The certificate of the other side", () => {
  it("is recorded only if it was verified, and remains available after the connection closes", async () => {
    const ca = authority("CA");
    const known = certificate("known", { authority: ca });
    const server = createServer({ ...known, ca: ca.cert, requestCert: true, rejectUnauthorized: false });
    await once(server.listen(0, "127.0.0.1"), "listening");
    const { port } = server.address() as AddressInfo;
    try {
      for (const [shown, name] of [
        [known, "known"],
        [certificate("untrusted"), undefined],
        [{}, undefined],
      ] as const) {
        const client = connect({ port, host: "127.0.0.1", ca: ca.cert, ...shown });
        client.on("error", () => {});
        const [socket] = (await once(server, "secureConnection")) as [TLSSocket];
        recordIdentity(socket);
        client.destroy();
        socket.destroy();
        assert.deepEqual([certificateOf(socket)?.subject.CN, verifiedCommonName(socket)], [name, name]);
      }
      assert.equal(certificateOf({}), undefined);
    } finally {
      server.close();
    }
  });

  it("counts where lists of revoked ones are kept only if nothing between it and the authority is out of sight", () => {
    const ca = authority("CA");
    const between = certificate("between", { authority: ca, isAuthority: true });
    const objection = (signer: CertifiedKey, revoked?: ReadonlySet<string>): string | undefined => {
      const leaf = new X509Certificate(certificate("leaf", { authority: signer }).cert);
      const material = { ...ca, ca: Buffer.from(ca.cert), revoked };
      // As Node 24.21 shows it: alone.
      const shown = leaf.toLegacyObject() as DetailedPeerCertificate;
      return objectionTo(shown, { rules: { isClientCertRequired: true }, material });
    };
    assert.equal(objection(ca, new Set()), undefined);
    assert.equal(objection(between), undefined);
    assert.match(objection(between, new Set()) ?? "", /cannot be seen in this version of Node/);
  });
});
