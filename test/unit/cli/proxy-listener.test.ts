import assert from "node:assert/strict";
import { ProxyListener } from "../../../src/cli/proxy-listener.ts";
import { canRenegotiate, certificate } from "../tls/tls-world.ts";

describe("ProxyListener", () => {
  it("rejects TLS renegotiation, also after its certificate was replaced", async () => {
    const { cert, key } = await certificate("proxy");
    const versions = { minVersion: "TLSv1.2", maxVersion: "TLSv1.3" } as const;
    const tls = { cert: Buffer.from(cert), key: Buffer.from(key), ca: undefined, ...versions };
    const listener = new ProxyListener({ tls, onCall: () => {}, onRequest: () => {} });
    try {
      const port = await listener.listen("127.0.0.1", 0);
      assert.equal(await canRenegotiate(port), false);
      await listener.setTls(tls);
      assert.equal(await canRenegotiate(port), false);
    } finally {
      listener.close();
    }
  });
});
