import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { certificateRow, certificatesAt } from "../../../../src/cli/certs/certificate-info.ts";
import { UsageError } from "../../../../src/lib/errors.ts";
import { certificate, createCa } from "../../tls/tls-fixture.ts";

describe("Certificate inspection", () => {
  const folder = mkdtempSync(join(tmpdir(), "metastore-facts-"));
  after(() => rmSync(folder, { recursive: true }));
  const writeFixture = (name: string, text: string): string => {
    writeFileSync(join(folder, name), text);
    return join(folder, name);
  };

  it("finds the certificates in a bundle, in a directory, and in a member's data directory", async () => {
    const bundle = writeFixture("ca.pem", (await createCa("old")).cert + (await createCa("new")).cert);
    assert.deepEqual(
      (await certificatesAt(bundle)).map(({ name }) => name),
      ["old", "new"],
    );
    const own = await certificate("own");
    writeFixture("own.crt", own.cert);
    writeFixture("own.key", own.key);
    for (const side of ["client", "peer"]) {
      mkdirSync(join(folder, "fixtures", side), { recursive: true });
      writeFixture(`fixtures/${side}/cert.pem`, (await certificate(side)).cert);
    }
    const found = await certificatesAt(folder);
    assert.deepEqual(
      found.map(({ name }) => name),
      ["old", "new", "own", "client", "peer"],
    );
  });

  it("shows the remaining validity in whole days", async () => {
    const path = writeFixture(
      "n.pem",
      (await certificate("n", { startWallMs: 0, endWallMs: 5 * 86_400_000 })).cert,
    );
    const [info] = await certificatesAt(path);
    const left = (days: number): string | undefined => certificateRow(info!, days * 86_400_000).at(-1);
    assert.deepEqual([left(0), left(3.9), left(4.5), left(5)], ["5 days", "1 day", "0 days", "expired"]);
    assert.deepEqual(certificateRow(info!, 0), [path, "n", "127.0.0.1,localhost", "1970-01-06", "5 days"]);
  });

  it("fails with a usage error if the path has no certificate", async () => {
    for (const path of [writeFixture("k.pem", (await certificate("k")).key), join(folder, "none")]) {
      await assert.rejects(certificatesAt(path), UsageError);
    }
  });

  it("fails with a usage error that names the file if a PEM file in a directory cannot be read", async () => {
    const directory = join(folder, "unreadable");
    const path = join(directory, "member.pem");
    // Reading a directory fails for every user, whereas root can read a file without permissions.
    mkdirSync(path, { recursive: true });
    await assert.rejects(
      certificatesAt(directory),
      (error) => error instanceof UsageError && error.message.startsWith(`cannot read ${path}: `),
    );
  });
});
