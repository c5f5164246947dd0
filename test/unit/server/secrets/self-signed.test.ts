import assert from "node:assert/strict";
import { createPrivateKey, X509Certificate } from "node:crypto";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { StorageFailure } from "../../../../src/lib/errors.ts";
import { NodeFs } from "../../../../src/lib/fs/fs.ts";
import { selfSignedPair } from "../../../../src/server/secrets/self-signed.ts";
import { missing } from "../../../support/harness/facilities.ts";
import { skipIf } from "../../../support/harness/skip.ts";
import { TestClock } from "../../../support/harness/test-clock.ts";
import { RecordingLog } from "../peer/peer-fixture.ts";

describe("Generation of a self-signed TLS certificate", () => {
  const root = mkdtempSync(join(tmpdir(), "metastore-self-signed-"));
  const folder = join(root, "fixtures", "client");
  const log = new RecordingLog();
  after(() => rmSync(root, { recursive: true, force: true }));

  const make = async (clock = new TestClock()): Promise<X509Certificate> => {
    const hosts = ["127.0.0.1", "a.example"];
    const { pair, save } = await selfSignedPair({
      flag: "--auto-tls",
      folder,
      hosts,
      years: 2,
      fs: new NodeFs(),
      clock,
      log,
    });
    await save();
    assert.equal(pair.cert.path, join(folder, "cert.pem"));
    return new X509Certificate(readFileSync(pair.cert.path));
  };

  it("generates a certificate for the given hosts and validity", async () => {
    const made = await make();
    assert.equal(made.subjectAltName, "IP Address:127.0.0.1, DNS:a.example");
    const days = (Date.parse(made.validTo) - Date.now()) / 86_400_000;
    assert.equal(Math.round(days), 730);
    assert.equal(log.lines.length, 1);
  });

  it("gives the key file the mode 0600", async function () {
    skipIf(this, missing.fileModes);
    await make();
    assert.equal(statSync(join(folder, "key.pem")).mode & 0o777, 0o600);
  });

  it("replaces a pair that a crash has left empty or with another certificate's key", async () => {
    const keyPath = join(folder, "key.pem");
    const formerKey = readFileSync(keyPath);
    for (const key of [Buffer.alloc(0), formerKey]) {
      writeFileSync(keyPath, key);
      assert.ok((await make()).checkPrivateKey(createPrivateKey(readFileSync(keyPath))));
    }
  });

  it("reuses the existing certificate unless it expires within 30 days", async () => {
    const { serialNumber } = await make();
    assert.equal((await make()).serialNumber, serialNumber);
    const later = new TestClock();
    later.moveBy(701 * 86_400_000);
    assert.notEqual((await make(later)).serialNumber, serialNumber);
  });

  it("reports a storage failure that names the directory if a stored file cannot be read", async () => {
    await make();
    rmSync(join(folder, "key.pem"));
    mkdirSync(join(folder, "key.pem"));
    await assert.rejects(
      make(),
      (error) => error instanceof StorageFailure && error.message.includes(folder),
    );
  });
});
