import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { NodeFs } from "../../../../src/lib/fs/fs.ts";
import { defaultConfig } from "../../../../src/server/config/index.ts";
import { readJwtKeys } from "../../../../src/server/secrets/jwt-keys.ts";

describe("readJwtKeys", () => {
  const folder = mkdtempSync(join(tmpdir(), "metastore-jwt-"));
  after(() => rmSync(folder, { recursive: true }));
  const jwt = { signMethod: "HS256", ttlMs: 5, publicKeyFile: undefined };

  it("reads the JWT key files", async () => {
    const privateKeyFile = join(folder, "secret");
    writeFileSync(privateKeyFile, "key");
    const read = await readJwtKeys(new NodeFs(), defaultConfig({ jwt: { ...jwt, privateKeyFile } }));
    assert.equal(read?.privateKey?.toString(), "key");
    assert.equal(await readJwtKeys(new NodeFs(), defaultConfig()), undefined);
  });

  it("names the flag and the file if a key is unreadable", async () => {
    const missing = defaultConfig({ jwt: { ...jwt, privateKeyFile: join(folder, "missing") } });
    await assert.rejects(readJwtKeys(new NodeFs(), missing), /--auth-token: .*missing/);
  });
});
