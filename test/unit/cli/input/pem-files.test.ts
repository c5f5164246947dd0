import assert from "node:assert/strict";
import { generateKeyPairSync } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { readCaFile, readPair } from "../../../../src/cli/input/pem-files.ts";
import { UsageError } from "../../../../src/lib/errors.ts";

const pem = (name: string): string =>
  fileURLToPath(new URL(`../../../support/fixtures/tls/${name}.pem`, import.meta.url));
const cert = pem("localhost.cert");
const key = pem("localhost.key");

describe("The files of --cacert, --cert and --key", () => {
  const folder = mkdtempSync(join(tmpdir(), "metastore-pem-"));
  after(() => rmSync(folder, { recursive: true }));

  it("are refused by name when they hold something else", async () => {
    const refused = (message: RegExp) => (error: unknown) =>
      error instanceof UsageError && message.test(error.message);
    await assert.rejects(readCaFile(key), refused(/^--cacert: .*localhost.key.pem holds no certificate$/));
    await assert.rejects(readPair(key, key), refused(/^--cert: .* holds no certificate$/));
    await assert.rejects(readPair(cert, cert), refused(/^--key: .* holds no private key/));
    await assert.rejects(readPair(cert, join(folder, "none")), refused(/^cannot read .*none/));
  });

  it("are refused when the key is that of another certificate", async () => {
    const other = join(folder, "other.pem");
    const { privateKey } = generateKeyPairSync("ec", { namedCurve: "prime256v1" });
    writeFileSync(other, privateKey.export({ type: "pkcs8", format: "pem" }));
    await assert.rejects(readPair(cert, other), /other.pem is not the key of .*localhost.cert.pem/);
    assert.ok((await readPair(cert, key)).key.length > 0);
  });
});
