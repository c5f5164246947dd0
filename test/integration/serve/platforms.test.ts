import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { freePort } from "../../support/harness/ports.ts";
import { repositoryRoot } from "../../support/harness/programs.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { buildCli } from "../support/cli-build.ts";
import { cleanUp, startProgram, temporaryFolder } from "../support/cli-process.ts";

/** Runs a command that starts a member, and waits until the member serves. */
async function start(...command: string[]) {
  const url = `http://127.0.0.1:${await freePort()}`;
  const flags = [
    `--data-dir=${temporaryFolder()}`,
    `--listen-client-urls=${url}`,
    "--listen-peer-urls=http://127.0.0.1:0",
  ];
  const member = startProgram([...command, ...flags], { cwd: repositoryRoot });
  await member.prints("serving the etcd API");
  return { member, url };
}

/** Starts a member after a script that simulates another system. */
async function startAfter(script: string) {
  const preload = join(temporaryFolder(), "preload.cjs");
  writeFileSync(preload, script);
  return start(process.execPath, "--require", preload, join(await buildCli(), "bin/run.js"), "serve");
}

describe("A member on a system that lacks a facility", () => {
  afterEach(cleanUp);

  it("creates one diagnostic report without /proc, before it opens a socket", async () => {
    const { member, url } = await startAfter(`
      const fs = require("node:fs"), { readFileSync } = fs, { getReport } = process.report;
      fs.readFileSync = (path, ...rest) => readFileSync(path === "/proc/self/limits" ? "" : path, ...rest);
      process.report.getReport = () => {
        const report = getReport();
        fs.writeSync(2, "sockets in the report: " + report.libuv.filter(({ type }) => type === "tcp").length + "\\n");
        return report;
      };`);
    assert.match(await (await fetch(`${url}/debug/vars`)).text(), /file_descriptor_limit/);
    await member.kill();
    assert.deepEqual(member.stderr.match(/sockets in the report: \d+/g), ["sockets in the report: 0"]);
  });

  it("serves if replacing its process throws", async () => {
    await startAfter('process.execve = () => { throw new Error("EPERM"); };');
  });

  it("serves if Node's executable cannot be run again, for which Node 26.0 aborts", async () => {
    await startAfter("process.execPath = __filename; process.execve = () => process.exit(134);");
  });
});

describe("metastore on an older Node", () => {
  afterEach(cleanUp);

  it("names the version that it needs in one line, and creates no file", async () => {
    const preload = join(temporaryFolder(), "preload.cjs");
    writeFileSync(preload, 'Object.defineProperty(process.versions, "node", { value: "25.9.0" });');
    const urls = ["--listen-client-urls=http://127.0.0.1:0", "--listen-peer-urls=http://127.0.0.1:0"];
    const args = ["--require", preload, join(await buildCli(), "bin/run.js"), "serve", ...urls];
    const cwd = temporaryFolder();
    const { status, stdout, stderr } = spawnSync(process.execPath, args, {
      cwd,
      encoding: "utf8",
      timeout: 30_000,
    });
    assert.equal(stderr, "metastore needs Node 26 or later, but this is Node 25.9.0\n");
    assert.deepEqual([status, stdout, readdirSync(cwd)], [1, "", []]);
  });
});

describe("npm start", () => {
  afterEach(cleanUp);

  for (const signal of ["SIGTERM", "SIGINT"] as const)
    it(`passes its arguments and ${signal} to the server, which stops cleanly`, async function () {
      skipIf(this, process.platform === "win32" && "Windows has no signals");
      const { member, url } = await start("npm", "start", "--ignore-scripts", "--");
      assert.equal(await member.kill(signal), 0);
      await assert.rejects(fetch(`${url}/health`));
    });
});
