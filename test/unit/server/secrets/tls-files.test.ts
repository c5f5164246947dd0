import assert from "node:assert/strict";
import { generateKeyPairSync } from "node:crypto";
import { readFileSync } from "node:fs";
import type { TlsFiles } from "../../../../src/server/config/index.ts";
import { loadTlsFiles, tlsMaterialOf } from "../../../../src/server/secrets/tls-reloader.ts";
import type { TlsMaterial } from "../../../../src/tls/index.ts";
import { SimFs } from "../../../simulation/environment/disk.ts";
import { usageError } from "../config/config-fixture.ts";
import { tlsFile } from "../server-fixture.ts";

describe("tlsMaterialOf", () => {
  const cert = readFileSync(tlsFile("cert"));
  const key = readFileSync(tlsFile("key"));
  const fs = new SimFs({ seed: 1 });
  fs.place("/cert", cert);
  fs.place("/key", key);
  const pem = { type: "pkcs8", format: "pem" } as const;
  const others = {
    "/same-kind": generateKeyPairSync("ec", { namedCurve: "prime256v1" }).privateKey.export(pem),
    "/other-kind": generateKeyPairSync("ed25519").privateKey.export(pem),
    "/locked": generateKeyPairSync("ed25519").privateKey.export({
      ...pem,
      cipher: "aes-256-cbc",
      passphrase: "x",
    }),
  };
  for (const [path, other] of Object.entries(others)) fs.place(path, Buffer.from(other));
  fs.place("/text", Buffer.from("no PEM at all"));

  const file = (flag: string, path: string) => ({ flag, path });
  async function read(
    certPath = "/cert",
    keyPath = "/key",
    more: Partial<TlsFiles> = {},
  ): Promise<TlsMaterial> {
    const pair = { cert: file("--cert-file", certPath), key: file("--key-file", keyPath) };
    const files = { diallingPair: undefined, ca: undefined, crl: undefined, ...more, pair };
    return tlsMaterialOf(files, await loadTlsFiles(fs, files));
  }

  it("returns the contents of valid files", async () => {
    const bare = { cert, key, dialling: undefined, ca: undefined, revoked: undefined };
    assert.deepEqual(await read(), bare);
    const diallingPair = { cert: file("--a", "/cert"), key: file("--b", "/key") };
    const more = { ca: file("--trusted-ca-file", "/cert"), diallingPair };
    assert.deepEqual(await read("/cert", "/key", more), { ...bare, ca: cert, dialling: { cert, key } });
  });

  it("names the flag and path of an unreadable file", async () => {
    await assert.rejects(read("/none"), usageError(/^--cert-file: .*\/none/));
    await assert.rejects(read("/cert", "/none"), usageError(/^--key-file: .*\/none/));
    const none = file("--trusted-ca-file", "/none");
    await assert.rejects(read("/cert", "/key", { ca: none }), usageError(/^--trusted-ca-file: .*\/none/));
  });

  it("names the flag and path of a file with the wrong contents", async () => {
    await assert.rejects(
      read("/text"),
      usageError(/^--cert-file: \/text does not contain a valid certificate/),
    );
    await assert.rejects(
      read("/key"),
      usageError(/^--cert-file: \/key does not contain a valid certificate/),
    );
    await assert.rejects(
      read("/cert", "/cert"),
      usageError(/^--key-file: \/cert does not contain a valid private key/),
    );
    const text = file("--x", "/text");
    await assert.rejects(
      read("/cert", "/key", { ca: text }),
      usageError(/^--x: \/text does not contain a valid certificate/),
    );
    await assert.rejects(
      read("/cert", "/key", { crl: text }),
      usageError(/^--x: \/text does not contain a valid certificate revocation list/),
    );
  });

  it("rejects a key that does not match the certificate", async () => {
    for (const path of ["/same-kind", "/other-kind"]) {
      await assert.rejects(
        read("/cert", path),
        usageError(/^--key-file: .* does not match the certificate \/cert$/),
      );
    }
  });

  it("rejects a key that is encrypted with a passphrase", async () => {
    await assert.rejects(read("/cert", "/locked"), usageError(/^--key-file: \/locked/));
  });
});
