import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer, type TLSSocket } from "node:tls";
import { certificateOf, verifiedCommonName } from "../../../src/tls/index.ts";
import { admitConnection } from "../../../src/tls/verify-peer.ts";
import { listenOnLoopback } from "../../support/harness/ports.ts";
import { certificate, createCa } from "./tls-fixture.ts";

describe("admitConnection", () => {
  it("remembers a TLS client's certificate, even after the connection closes, but only if the certificate was verified", async () => {
    const ca = await createCa("CA");
    const material = { ca: Buffer.from(ca.cert) };
    const known = await certificate("known", { issuer: ca });
    const server = createServer({ ...known, ca: ca.cert, requestCert: true, rejectUnauthorized: false });
    const port = await listenOnLoopback(server);
    try {
      for (const [shown, name] of [
        [known, "known"],
        [await certificate("untrusted"), undefined],
        [{}, undefined],
      ] as const) {
        const client = connect({ port, host: "127.0.0.1", ca: ca.cert, ...shown });
        client.on("error", () => {});
        const [socket] = (await once(server, "secureConnection")) as [TLSSocket];
        admitConnection(socket, { rules: {}, material }, material);
        client.destroy();
        socket.destroy();
        assert.deepEqual([certificateOf(socket)?.subject.CN, verifiedCommonName(socket)], [name, name]);
      }
      assert.equal(certificateOf({}), undefined);
    } finally {
      server.close();
    }
  });
});
