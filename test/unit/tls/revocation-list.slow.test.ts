import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { generateRevocationList, readRevocationList } from "../../../src/tls/index.ts";
import { certificate, createCa, requireOpenssl, revocationList, serialsOf } from "./tls-fixture.ts";

const ca = await createCa("CA");
const derOf = (pem: Buffer): Buffer =>
  Buffer.from(pem.toString().replaceAll(/-----.*-----|\n/g, ""), "base64");

describe("Reading a certificate revocation list", () => {
  const folder = mkdtempSync(join(tmpdir(), "metastore-crl-"));
  before(function () {
    requireOpenssl(this);
  });
  after(() => rmSync(folder, { recursive: true, force: true }));

  it("returns serial numbers in Node's format from DER, PEM and concatenated PEM", async () => {
    const [a, b, c] = [await certificate("a"), await certificate("b"), await certificate("c")];
    const pem = revocationList(folder, ca, [a.cert, b.cert]);
    assert.deepEqual(await readRevocationList(pem), serialsOf(a, b));
    assert.deepEqual(await readRevocationList(derOf(pem)), serialsOf(a, b));
    const both = Buffer.concat([pem, revocationList(folder, ca, [c.cert])]);
    assert.deepEqual(await readRevocationList(both), serialsOf(a, b, c));
  });

  it("formats serial number 0 as Node's X509Certificate does", async () => {
    const args = "req -x509 -newkey ed25519 -nodes -subj /CN=zero -set_serial 0 -keyout zero.key".split(" ");
    const cert = execFileSync("openssl", args, { cwd: folder, encoding: "utf8", stdio: "pipe" });
    const serials = await readRevocationList(revocationList(folder, ca, [cert]));
    assert.ok(serials.has(new X509Certificate(cert).serialNumber));
  });

  it("reads a CRL whose next update is overdue", async () => {
    const expired = await certificate("expired", { isCa: true, startWallMs: 0, endWallMs: 1_000 });
    const serials = ["80AB", "01"];
    assert.deepEqual(
      await readRevocationList(await generateRevocationList(expired, serials)),
      new Set(serials),
    );
  });

  it("reads an empty CRL", async () => {
    assert.deepEqual(await readRevocationList(revocationList(folder, ca, [])), new Set());
  });

  it("reads a CRL with 4,096 entries, including serial numbers with a leading zero or a high bit", async () => {
    const serials = Array.from({ length: 4_096 }, (_, i) =>
      (0x100 + 15 * i).toString(16).toUpperCase().padStart(4, "0"),
    );
    const index = serials
      .map((serial) => `R\t400101000000Z\t200101000000Z\t${serial}\tunknown\t/CN=n\n`)
      .join("");
    assert.deepEqual(await readRevocationList(revocationList(folder, ca, [], index)), new Set(serials));
  });

  it("rejects text, an empty file, a certificate and a truncated CRL", async () => {
    const truncated = derOf(revocationList(folder, ca, [ca.cert])).subarray(0, -9);
    for (const file of [Buffer.from("text"), Buffer.alloc(0), new X509Certificate(ca.cert).raw, truncated]) {
      await assert.rejects(readRevocationList(file));
    }
  });
});
