import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { validateServerIdentity } from "../../../src/lib/trust-anchors.ts";
import { certificate } from "../tls/tls-fixture.ts";

describe("Host name matching", () => {
  const cases: [names: string[], accepted: string[], rejected: string[]][] = [
    [["*.store"], ["m0.store", "M0.Store.", "a_b.store"], ["store", ".store", "a.b.store", "m0.stores"]],
    [
      ["A.example", "b.example"],
      ["a.example", "b.example."],
      ["c.example", "common.example"],
    ],
    [["m*.a.example", "a.*.example", "*"], [], ["m0.a.example", "a.b.example", "localhost"]],
    [
      ["10.0.0.1", "::1"],
      ["10.0.0.1", "::1", "[0::1]"],
      ["10.0.0.2", "::2"],
    ],
    [["*.0.0.1"], [], ["10.0.0.1"]],
    [["a.example, DNS:b.example, DNS:c.example"], [], ["a.example", "b.example"]],
    [[], [], ["common.example"]],
  ];
  for (const [hosts, accepted, rejected] of cases) {
    it(`follows etcd for a certificate with the alternative names ${JSON.stringify(hosts)}`, async () => {
      const presented = new X509Certificate(
        (await certificate("common.example", { hosts })).cert,
      ).toLegacyObject();
      for (const host of accepted) assert.equal(validateServerIdentity(host, presented), undefined, host);
      for (const host of rejected)
        assert.match(
          String(validateServerIdentity(host, presented)),
          /reissue (it|the certificate) with .* in subjectAltName/,
          host,
        );
    });
  }
});
