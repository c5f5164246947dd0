import assert from "node:assert/strict";
import { generateKeyPairSync } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { findMembers } from "../../../../../src/cli/cluster/discovery.ts";
import { clientPemFlags, readCaFile, readPair } from "../../../../../src/cli/framework/input/pem-files.ts";
import { UsageError } from "../../../../../src/lib/errors.ts";

const pem = (name: string): string =>
  fileURLToPath(new URL(`../../../../support/fixtures/tls/${name}.pem`, import.meta.url));
const cert = pem("localhost.cert");
const key = pem("localhost.key");

describe("The functions that read TLS certificate and key files", () => {
  const folder = mkdtempSync(join(tmpdir(), "metastore-pem-"));
  after(() => rmSync(folder, { recursive: true }));

  it("reject a file with the wrong content, naming the flag and the file", async () => {
    const usageError = (message: RegExp) => (error: unknown) =>
      error instanceof UsageError && message.test(error.message);
    await assert.rejects(
      readCaFile(key, clientPemFlags),
      usageError(/^--cacert: .*localhost.key.pem contains no certificate$/),
    );
    await assert.rejects(
      readPair(key, key, clientPemFlags),
      usageError(/^--cert: .* contains no certificate$/),
    );
    await assert.rejects(
      readPair(cert, cert, clientPemFlags),
      usageError(/^--key: .* contains no usable private key/),
    );
    await assert.rejects(
      readPair(cert, join(folder, "none"), clientPemFlags),
      usageError(/^cannot read .*none/),
    );
  });

  it("name the discovery flag, such as --discovery-cacert, in the error for an invalid file", async () => {
    // The files are read before any other argument is used.
    const discover = (tls: object): Promise<unknown> =>
      Reflect.apply(findMembers, undefined, [{ token: "t", endpoints: ["127.0.0.1:1"], tls }, {}]);
    await assert.rejects(discover({ caFile: key }), /: --discovery-cacert: /);
    await assert.rejects(discover({ certFile: key, keyFile: key }), /: --discovery-cert: /);
    await assert.rejects(discover({ certFile: cert, keyFile: cert }), /: --discovery-key: /);
  });

  it("reject a key that does not match the certificate", async () => {
    const other = join(folder, "other.pem");
    const { privateKey } = generateKeyPairSync("ec", { namedCurve: "prime256v1" });
    writeFileSync(other, privateKey.export({ type: "pkcs8", format: "pem" }));
    await assert.rejects(
      readPair(cert, other, clientPemFlags),
      /other.pem does not match the certificate .*localhost.cert.pem/,
    );
    assert.ok((await readPair(cert, key, clientPemFlags)).key.length > 0);
  });
});
