import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { NodeFs } from "../../../../src/lib/fs/fs.ts";
import { readAuthentication } from "../../../../src/server/secrets/jwt-keys.ts";

describe("readAuthentication", () => {
  const folder = mkdtempSync(join(tmpdir(), "metastore-jwt-"));
  after(() => rmSync(folder, { recursive: true }));
  const rest = { tokenTtlMs: 1, bcryptCost: 4, passwordLengthMin: 0, isCertificateUser: false };
  const jwt = { signMethod: "HS256", ttlMs: 5, publicKeyFile: undefined };

  it("reads the JWT key files", async () => {
    const privateKeyFile = join(folder, "secret");
    writeFileSync(privateKeyFile, "key");
    const read = await readAuthentication(new NodeFs(), { ...rest, jwt: { ...jwt, privateKeyFile } });
    assert.equal(read.jwt?.privateKey?.toString(), "key");
    assert.equal((await readAuthentication(new NodeFs(), { ...rest, jwt: undefined })).jwt, undefined);
  });

  it("names the flag and the file if a key is unreadable", async () => {
    const missing = { ...rest, jwt: { ...jwt, privateKeyFile: join(folder, "missing") } };
    await assert.rejects(readAuthentication(new NodeFs(), missing), /--auth-token: .*missing/);
  });
});
