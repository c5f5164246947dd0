import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { createPrivateKey, X509Certificate } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { CertifiedKey } from "../../../src/tls/index.ts";
import { certificate, createCa, requireOpenssl } from "./tls-fixture.ts";

const parsed = ({ cert }: CertifiedKey): X509Certificate => new X509Certificate(cert);

describe("generateCertificate", () => {
  const folder = mkdtempSync(join(tmpdir(), "metastore-certificate-"));
  after(() => rmSync(folder, { recursive: true, force: true }));
  const file = (name: string, text: string): string => {
    writeFileSync(join(folder, name), text);
    return join(folder, name);
  };
  const openssl = (...args: string[]): string =>
    execFileSync("openssl", args, { encoding: "utf8", stdio: "pipe" });

  it("sets the requested name, hosts and validity period, with a matching key and a unique serial number", async () => {
    const hosts = ["a.example", "10.0.0.1", "::1", "fe80::1:2", "::ffff:1.2.3.4"];
    const made = await certificate("näme", { hosts, startWallMs: 1e12, endWallMs: 3e12 });
    const { subject, subjectAltName, validFrom, validTo, ca } = parsed(made);
    assert.equal(subject, "CN=näme");
    assert.equal(
      subjectAltName,
      "DNS:a.example, IP Address:10.0.0.1, IP Address:0:0:0:0:0:0:0:1, IP Address:FE80:0:0:0:0:0:1:2, " +
        "IP Address:0:0:0:0:0:FFFF:102:304",
    );
    assert.deepEqual([Date.parse(validFrom), Date.parse(validTo), ca], [1e12, 3e12, false]);
    assert.ok(parsed(made).checkPrivateKey(createPrivateKey(made.key)));
    assert.notEqual(parsed(made).serialNumber, parsed(await certificate("näme")).serialNumber);
  });

  it("creates a certificate that OpenSSL's strict verification accepts with the issuing CA, and that fails with another CA", async function () {
    requireOpenssl(this);
    const ca = await createCa("MetaStore");
    const paths = [
      file("ca.pem", ca.cert),
      file("n1.pem", (await certificate("n1", { issuer: ca })).cert),
    ] as const;
    assert.match(openssl("verify", "-x509_strict", "-purpose", "sslserver", "-CAfile", ...paths), /OK/);
    assert.match(openssl("verify", "-x509_strict", "-purpose", "sslclient", "-CAfile", ...paths), /OK/);
    const other = file("other.pem", (await createCa("MetaStore")).cert);
    assert.throws(() => openssl("verify", "-CAfile", other, paths[1]));
  });

  it("signs with an OpenSSL-generated CA that has an RSA key and a multi-part subject", async function () {
    requireOpenssl(this);
    const [key, cert] = [join(folder, "rsa.key"), join(folder, "rsa.pem")];
    const subject = ["-subj", "/O=Old/OU=IT/CN=Old CA", "-keyout", key, "-out", cert];
    openssl("req", "-x509", "-newkey", "rsa:2048", "-nodes", ...subject);
    const old = { cert: readFileSync(cert, "utf8"), key: readFileSync(key, "utf8") };
    const path = file("n2.pem", (await certificate("n2", { issuer: old })).cert);
    assert.match(openssl("verify", "-CAfile", cert, path), /OK/);
  });

  it("rejects a CA key that is neither RSA nor ECDSA", async function () {
    requireOpenssl(this);
    const [key, cert] = [join(folder, "ed.key"), join(folder, "ed.pem")];
    openssl("req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=x", "-keyout", key, "-out", cert);
    const odd = { cert: readFileSync(cert, "utf8"), key: readFileSync(key, "utf8") };
    await assert.rejects(certificate("n3", { issuer: odd }), /neither RSA nor ECDSA/);
  });
});
