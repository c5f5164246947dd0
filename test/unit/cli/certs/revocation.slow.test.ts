import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { X509Certificate } from "node:crypto";
import {
  appendFileSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { makeCertificates } from "../../../../src/cli/certs/certificate-directory.ts";
import { exportCertificate } from "../../../../src/cli/certs/export-certificate.ts";
import { revokeCertificates } from "../../../../src/cli/certs/revocation.ts";
import { parseOwner } from "../../../../src/cli/framework/input/certificate-owner.ts";
import { readRevocationList } from "../../../../src/tls/index.ts";
import { requireOpenssl } from "../../tls/tls-fixture.ts";

describe("Certificate revocation", () => {
  let folder: string;
  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), "metastore-revocation-"));
  });
  afterEach(() => rmSync(folder, { recursive: true }));

  const file = (name: string): string => join(folder, name);
  const listed = (name = "ca.crl") => readRevocationList(readFileSync(file(name)));
  /** Issues certificates and returns their serial numbers. */
  async function issue(owner: string, subfolder = ""): Promise<string[]> {
    const options = { folder: file(subfolder), days: 10, isOverwriting: true };
    const { certificates } = await makeCertificates([parseOwner(owner)], options);
    return certificates.map(({ certPath }) => new X509Certificate(readFileSync(certPath)).serialNumber);
  }

  it("lists all earlier certificates of a member, but no later one and none of another name", async () => {
    const earlier = [...(await issue("n1=a")), ...(await issue("n1=a"))];
    await issue("n10=a");
    assert.deepEqual(await listed(), new Set());
    await revokeCertificates("n1", folder);
    await issue("n1=a");
    assert.deepEqual(await listed(), new Set(earlier));
  });

  it("keeps the existing entries, also if a name is revoked twice", async () => {
    const serials = [...(await issue("a")), ...(await issue("b"))];
    for (const name of ["a", "b", "b"]) await revokeCertificates(name, folder);
    assert.deepEqual(await listed(), new Set(serials));
  });

  it("finds a certificate in the directory if the record of issued certificates is lost", async () => {
    const serials = await issue("a");
    rmSync(file("ca.issued"));
    assert.deepEqual((await revokeCertificates("a", folder)).serials, serials);
  });

  it("covers the certificates of the old and the new CA during a rotation", async () => {
    const serials = [...(await issue("a")), ...(await issue("b"))];
    await revokeCertificates("a", folder);
    mkdirSync(file("new"));
    for (const name of ["ca.crl", "ca.issued"]) copyFileSync(file(name), file(`new/${name}`));
    serials.push(...(await issue("b", "new")));
    appendFileSync(file("new/ca.pem"), readFileSync(file("ca.pem")));
    await revokeCertificates("b", file("new"));
    assert.deepEqual(await listed("new/ca.crl"), new Set(serials));
  });

  it("loses no entry that it reports as revoked if commands run concurrently", async () => {
    for (const name of ["a", "b"]) await issue(name);
    const results = await Promise.allSettled(["a", "b"].map((name) => revokeCertificates(name, folder)));
    const reported = results.flatMap((each) => (each.status === "fulfilled" ? each.value.serials : []));
    assert.notEqual(reported.length, 0);
    assert.deepEqual(await listed(), new Set(reported));
  });

  it("fails without a change if the name is unknown, the CA is missing or the list is corrupt", async () => {
    await assert.rejects(revokeCertificates("a", folder), /there is no CA in /);
    await issue("a");
    for (const name of ["b", "MetaStore client CA"])
      await assert.rejects(revokeCertificates(name, folder), /no certificate was issued for /);
    writeFileSync(file("ca.crl"), "corrupt");
    await assert.rejects(revokeCertificates("a", folder), /cannot read the revocation list /);
    assert.equal(readFileSync(file("ca.crl"), "utf8"), "corrupt");
    assert.equal(existsSync(file("ca.crl.new")), false);
  });

  it("writes a list of which no partial copy is accepted", async () => {
    await issue("n1=a");
    await revokeCertificates("n1", folder);
    const list = readFileSync(file("ca.crl"));
    for (let length = 0; length < list.length; length++)
      await assert.rejects(readRevocationList(list.subarray(0, length)), `${length} bytes`);
  });

  it("writes a signed list in DER, with which OpenSSL rejects only the revoked certificate", async function () {
    requireOpenssl(this);
    for (const name of ["a", "b"]) await issue(name);
    await revokeCertificates("a", folder);
    execFileSync("openssl", "crl -inform DER -in ca.crl -out list".split(" "), { cwd: folder });
    const args = "verify -crl_check -CRLfile list -CAfile ca.pem a.pem b.pem".split(" ");
    const { stdout, stderr } = spawnSync("openssl", args, { cwd: folder, encoding: "utf8" });
    assert.match(stdout + stderr, /certificate revoked/);
    assert.deepEqual(stdout.match(/^.*: OK$/gm), ["b.pem: OK"]);
  });

  it("prevents the export of a revoked certificate", async () => {
    await issue("a");
    await revokeCertificates("a", folder);
    await assert.rejects(exportCertificate("a", folder), /a\.pem is revoked/);
  });
});
