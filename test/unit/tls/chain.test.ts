import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { X509Certificate } from "node:crypto";
import type { DetailedPeerCertificate } from "node:tls";
import { validateChain } from "../../../src/tls/chain.ts";
import type { CertifiedKey } from "../../../src/tls/index.ts";
import { caFile, certificate, createCa, requireOpenssl, serialsOf, threeLevels } from "./tls-fixture.ts";

const { root, intermediate, leaf } = await threeLevels();

/** Links certificates as `getPeerCertificate(true)` does. */
function reported(first: CertifiedKey, ...[next, ...rest]: readonly CertifiedKey[]): DetailedPeerCertificate {
  const issuerCertificate = next && reported(next, ...rest);
  return {
    ...new X509Certificate(first.cert).toLegacyObject(),
    issuerCertificate,
  } as DetailedPeerCertificate;
}

describe("validateChain", () => {
  it("accepts a chain that ends at a root, an intermediate or a leaf in the CA file", () => {
    for (const anchor of [root, intermediate, leaf]) {
      const ca = Buffer.from(new X509Certificate(anchor.cert).toString());
      assert.equal(validateChain(reported(leaf, intermediate), { ca, revoked: new Set() }), undefined);
    }
  });

  it("rejects a certificate if its intermediate CA is neither in the presented chain nor in the CA file", () => {
    assert.match(validateChain(reported(leaf), { ca: caFile(root) }) ?? "", /no valid chain/);
  });

  it("applies an earlier acceptance neither to another chain of the certificate nor to another CRL", () => {
    const trust = { ca: caFile(root) };
    assert.equal(validateChain(reported(leaf, intermediate), trust), undefined);
    assert.match(validateChain(reported(leaf), trust) ?? "", /no valid chain/);
    const reloaded = { ...trust, revoked: serialsOf(leaf) };
    for (let attempt = 0; attempt < 2; attempt++)
      assert.match(validateChain(reported(leaf, intermediate), reloaded) ?? "", /revoked/);
  });

  it("rejects a chain whose issuer has the right name but did not sign the certificate", async () => {
    const namesake = await certificate("intermediate", { issuer: root, isCa: true });
    assert.match(validateChain(reported(leaf, namesake, root), { ca: caFile(root) }) ?? "", /no valid chain/);
  });

  it("rejects a chain whose root is not in the CA file", async () => {
    for (const ca of [caFile(await createCa("root")), undefined]) {
      assert.match(validateChain(reported(leaf, intermediate, root), { ca }) ?? "", /no valid chain/);
    }
  });

  it("rejects a revoked intermediate in the CA file even if the client omits it", () => {
    const trust = { ca: caFile(root, intermediate), revoked: serialsOf(intermediate) };
    assert.match(validateChain(reported(leaf), trust) ?? "", /revoked/);
  });

  it("rejects a revoked intermediate CA certificate even if it has the same subject name as the root CA", async () => {
    const rollover = await certificate("root", { issuer: root, isCa: true, hosts: [] });
    const chain = reported(await certificate("leaf", { issuer: rollover }), rollover);
    assert.equal(validateChain(chain, { ca: caFile(root) }), undefined);
    assert.match(validateChain(chain, { ca: caFile(root), revoked: serialsOf(rollover) }) ?? "", /revoked/);
  });

  it("rejects a negative serial number if there is a CRL", function () {
    requireOpenssl(this);
    const args = "req -x509 -newkey ed25519 -nodes -subj /CN=negative -set_serial -5 -keyout -";
    const output = execFileSync("openssl", args.split(" "), { encoding: "utf8", stdio: "pipe" });
    const cert = output.slice(output.indexOf("-----BEGIN CERTIFICATE"));
    const [chain, ca] = [reported({ cert, key: "" }), Buffer.from(cert)];
    assert.equal(validateChain(chain, { ca }), undefined);
    assert.match(validateChain(chain, { ca, revoked: new Set() }) ?? "", /serial -05 is negative/);
  });

  it("ignores a CRL entry that has the root's serial number", () => {
    assert.equal(
      validateChain(reported(leaf, intermediate), { ca: caFile(root), revoked: serialsOf(root) }),
      undefined,
    );
  });

  it("follows a chain of at most 10 certificates", async () => {
    const chain: [CertifiedKey, ...CertifiedKey[]] = [intermediate];
    while (chain.length < 11) {
      chain.unshift(await certificate(`level ${chain.length}`, { issuer: chain[0], isCa: true }));
    }
    const [first, second = first, ...rest] = chain;
    assert.equal(validateChain(reported(second, ...rest), { ca: caFile(root) }), undefined);
    assert.match(
      validateChain(reported(first, second, ...rest), { ca: caFile(root) }) ?? "",
      /no valid chain/,
    );
  });
});
