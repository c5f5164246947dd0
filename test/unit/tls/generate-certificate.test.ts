import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { createPrivateKey, X509Certificate } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { CertifiedKey } from "../../../src/tls/index.ts";
import { authority, certificate, requireOpenssl } from "./tls-fixture.ts";

const parsed = ({ cert }: CertifiedKey): X509Certificate => new X509Certificate(cert);

describe("A certificate that we make", () => {
  const folder = mkdtempSync(join(tmpdir(), "metastore-certificate-"));
  after(() => rmSync(folder, { recursive: true, force: true }));
  const file = (name: string, text: string): string => {
    writeFileSync(join(folder, name), text);
    return join(folder, name);
  };
  const openssl = (...words: string[]): string =>
    execFileSync("openssl", words, { encoding: "utf8", stdio: "pipe" });

  it("has the name, the hosts and the time that were asked for, and its own key", async () => {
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

  it("is believed by OpenSSL, strictly, where its authority is", async function () {
    requireOpenssl(this);
    const ca = await authority("MetaStore");
    const paths = [
      file("ca.pem", ca.cert),
      file("n1.pem", (await certificate("n1", { issuer: ca })).cert),
    ] as const;
    assert.match(openssl("verify", "-x509_strict", "-purpose", "sslserver", "-CAfile", ...paths), /OK/);
    assert.match(openssl("verify", "-x509_strict", "-purpose", "sslclient", "-CAfile", ...paths), /OK/);
    const other = file("other.pem", (await authority("MetaStore")).cert);
    assert.throws(() => openssl("verify", "-CAfile", other, paths[1]));
  });

  it("may be signed by an authority that OpenSSL has made, with an RSA key and a longer name", async function () {
    requireOpenssl(this);
    const [key, cert] = [join(folder, "rsa.key"), join(folder, "rsa.pem")];
    const subject = ["-subj", "/O=Old/OU=IT/CN=Old CA", "-keyout", key, "-out", cert];
    openssl("req", "-x509", "-newkey", "rsa:2048", "-nodes", ...subject);
    const old = { cert: readFileSync(cert, "utf8"), key: readFileSync(key, "utf8") };
    const path = file("n2.pem", (await certificate("n2", { issuer: old })).cert);
    assert.match(openssl("verify", "-CAfile", cert, path), /OK/);
  });

  it("is not made with the key of an authority that is neither RSA nor ECDSA", async function () {
    requireOpenssl(this);
    const [key, cert] = [join(folder, "ed.key"), join(folder, "ed.pem")];
    openssl("req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=x", "-keyout", key, "-out", cert);
    const odd = { cert: readFileSync(cert, "utf8"), key: readFileSync(key, "utf8") };
    await assert.rejects(certificate("n3", { issuer: odd }), /neither RSA nor ECDSA/);
  });
});
