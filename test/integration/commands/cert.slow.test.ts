import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { buildCli } from "../support/cli-build.ts";
import { cleanUp, metastore, temporaryFolder } from "../support/cli-process.ts";

describe("metastore cert", function () {
  this.timeout(60_000);
  after(cleanUp);

  it("creates certificates, and exits with 10 if one expires soon", async () => {
    const dir = join(temporaryFolder(), "certificates");
    const run = async (...args: string[]): Promise<[number | null, string]> => {
      const { exitCode, stdout, stderr } = await metastore(["cert", ...args]);
      return [exitCode, String(stdout) + stderr];
    };
    const [made, text] = await run("init", "n1=10.0.0.1", "admin", "--days", "20", "--dir", dir);
    assert.equal(made, 0, text);
    assert.match(text, /n1\.pem +\S+n1\.key +10\.0\.0\.1 +\d{4}-\d\d-\d\d$/m);
    const [twice, errorText] = await run("init", "n1=10.0.0.1", "--dir", dir);
    assert.equal(twice, 2);
    assert.match(errorText, /--overwrite/);
    const [soon, table] = await run("status", dir);
    assert.equal(soon, 10);
    assert.match(table, /^\S+n1\.pem +n1 +10\.0\.0\.1 +\S+ +\d+ days$/m);
    assert.equal((await run("status", dir, "--within", "10d"))[0], 0);
    writeFileSync(join(dir, "old.pem"), "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n");
    assert.match((await run("status", dir))[1], /^Error: \S+old\.pem contains a corrupt certificate: /);
  });

  it("leaves no temporary file and no key without its certificate when interrupted by SIGTERM", async () => {
    const owners = Array.from({ length: 100 }, (_, index) => `n${index}`);
    const program = join(await buildCli(), "bin", "run.js");
    for (const last of ["n1.key", "n5.key"]) {
      const dir = join(temporaryFolder(), "certificates");
      const words = [program, "cert", "init", ...owners, "--dir", dir];
      const child = spawn(process.execPath, words, { stdio: "ignore" });
      const over = once(child, "exit");
      while (!existsSync(join(dir, last)) && child.exitCode === null) await sleep(1);
      child.kill("SIGTERM");
      assert.deepEqual(await over, [null, "SIGTERM"]);
      const files = readdirSync(dir);
      assert.deepEqual(
        files.filter((name) => !/\.(key|pem)$/.test(name)),
        [],
      );
      for (const name of files) assert.ok(files.includes(name.replace(/key$/, "pem")), name);
    }
  });
});
