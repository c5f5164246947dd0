import assert from "node:assert/strict";
import { truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { cleanUp, metastore, startCli, startTestServer, temporaryFolder } from "../support/cli-process.ts";

describe("Files that users have saved", () => {
  const ofPowerShell = (text: string): Buffer => Buffer.from(`\ufeff${text}\r\n\r\n`, "utf16le");
  let file: string;
  let env: Record<string, string>;
  const run = (line: string, bytes: Buffer) => {
    writeFileSync(file, bytes);
    return metastore([...line.split(" "), file], { env });
  };
  const stored = async (key: string) => (await metastore(["get", key, "--raw"], { env })).stdout;
  before(async () => {
    file = join(temporaryFolder(), "input");
    env = { METASTORE_ENDPOINTS: (await startTestServer()).endpoint, METASTORE_TIMEOUT: "30s" };
  });
  after(cleanUp);

  for (const line of [
    "get a --user jo --password-file",
    "user add jo --new-password-file",
    "serve --config-file",
    "import",
    "txn",
  ])
    it(`are rejected by "${line}" if they are not UTF-8, with their name`, async () => {
      const { exitCode, stderr } = await run(line, Buffer.from("a: grün\r\n", "latin1"));
      assert.ok(stderr.includes(`${file} is not UTF-8 text`), stderr);
      assert.equal(exitCode, 2);
    });

  it('are read by "batch" if Windows PowerShell has saved them', async () => {
    const batch = await startCli(["batch"], env);
    batch.process.stdin.end(ofPowerShell("put colour grün"));
    assert.equal(await batch.exited, 0, batch.stderr);
    assert.equal((await stored("colour")).toString(), "grün");
  });

  for (const [command, text] of [
    ["import", "import: grün"],
    ["txn", "\r\nput txn grün"],
  ] as const)
    it(`are read by "${command}" if Windows PowerShell has saved them`, async () => {
      const { exitCode, stderr } = await run(command, ofPowerShell(text));
      assert.equal(exitCode, 0, stderr);
      assert.equal((await stored(command)).toString(), "grün");
    });

  it('are stored byte for byte by "put --file", up to the limit', async () => {
    await run("put raw --file", ofPowerShell("grün"));
    assert.deepEqual(await stored("raw"), ofPowerShell("grün"));
    truncateSync(file, 2 ** 27 + 1);
    const { exitCode, stderr } = await metastore(["put", "raw", "--file", file], { env });
    assert.deepEqual([exitCode, /is larger than 128 MiB/.test(stderr)], [2, true], stderr);
  });

  it('lose what a Windows editor adds in "edit", unless the value had it', async () => {
    for (const [original, saved, expected] of [
      ["a", "\ufeffb\r\nc\r\n", "b\nc"],
      ["a\r\nb", "a\r\nc\r\n", "a\r\nc"],
      ["a\n", "b\n", "b\n"],
    ] as const) {
      await metastore(["put", "edited", original], { env });
      writeFileSync(file, saved);
      const { stderr } = await metastore(["edit", "edited"], { env: { ...env, VISUAL: `cp '${file}'` } });
      assert.equal((await stored("edited")).toString(), expected, stderr);
    }
  });

  it("set the password that the user sees", async () => {
    await run("user add root --new-password-file", ofPowerShell("grün-kettle"));
    await metastore(["user", "grant", "root", "root"], { env });
    const typed = ["--user", "root:grün-kettle"];
    assert.equal((await metastore(["auth", "enable", ...typed], { env })).exitCode, 0);
    assert.equal((await metastore(["user", "list", ...typed], { env })).exitCode, 0);
    const withMark = Buffer.from("\ufeffgrün-kettle\r\n");
    assert.equal((await run("user list --user root --password-file", withMark)).exitCode, 0);
  });
});
