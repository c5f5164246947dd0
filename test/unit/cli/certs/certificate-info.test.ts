import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { certificateRow, certificatesAt } from "../../../../src/cli/certs/certificate-info.ts";
import { UsageError } from "../../../../src/lib/errors.ts";
import { authority, certificate } from "../../tls/tls-fixture.ts";

describe("What is told of certificates", () => {
  const folder = mkdtempSync(join(tmpdir(), "metastore-facts-"));
  after(() => rmSync(folder, { recursive: true }));
  const place = (name: string, text: string): string => {
    writeFileSync(join(folder, name), text);
    return join(folder, name);
  };

  it("is told of each in a file, of all in a directory, and of those that a member has made for itself", async () => {
    const bundle = place("ca.pem", (await authority("old")).cert + (await authority("new")).cert);
    assert.deepEqual(
      (await certificatesAt(bundle)).map(({ name }) => name),
      ["old", "new"],
    );
    const own = await certificate("own");
    place("own.crt", own.cert);
    place("own.key", own.key);
    for (const side of ["client", "peer"]) {
      mkdirSync(join(folder, "fixtures", side), { recursive: true });
      place(`fixtures/${side}/cert.pem`, (await certificate(side)).cert);
    }
    const found = await certificatesAt(folder);
    assert.deepEqual(
      found.map(({ name }) => name),
      ["old", "new", "own", "client", "peer"],
    );
  });

  it("has the time that is left in whole days", async () => {
    const path = place("n.pem", (await certificate("n", { startWallMs: 0, endWallMs: 5 * 86_400_000 })).cert);
    const [facts] = await certificatesAt(path);
    const left = (days: number): string | undefined => certificateRow(facts!, days * 86_400_000).at(-1);
    assert.deepEqual([left(0), left(3.9), left(4.5), left(5)], ["5 days", "1 day", "0 days", "ended"]);
    assert.deepEqual(certificateRow(facts!, 0), [path, "n", "127.0.0.1,localhost", "1970-01-06", "5 days"]);
  });

  it("is an error where there is none", async () => {
    for (const path of [place("k.pem", (await certificate("k")).key), join(folder, "none")]) {
      await assert.rejects(certificatesAt(path), UsageError);
    }
  });
});
