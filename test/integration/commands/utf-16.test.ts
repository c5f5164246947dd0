import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { cleanUp, metastore, startCli, startTestServer, temporaryFolder } from "../support/cli-process.ts";

describe("Input that Windows PowerShell has saved as UTF-16", () => {
  const bytes = Buffer.from("\ufeffa: 1\r\n", "utf16le");
  let file: string;
  let env: Record<string, string>;
  before(async () => {
    file = join(temporaryFolder(), "input");
    writeFileSync(file, bytes);
    env = { METASTORE_ENDPOINTS: (await startTestServer()).endpoint, METASTORE_TIMEOUT: "30s" };
  });
  after(cleanUp);

  for (const line of [
    "import",
    "txn",
    "get a --user jo --password-file",
    "user add jo --new-password-file",
    "serve --config-file",
  ])
    it(`is rejected by "${line}", which names the encoding`, async () => {
      const { exitCode, stderr } = await metastore([...line.split(" "), file], { env });
      assert.match(stderr, /UTF-16/);
      assert.equal(exitCode, 2);
    });

  it('is rejected by "batch", which names the encoding', async () => {
    const batch = await startCli(["batch"], env);
    batch.process.stdin.end(bytes);
    assert.equal(await batch.exited, 2);
    assert.match(batch.stderr, /UTF-16/);
  });
});
