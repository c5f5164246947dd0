import assert from "node:assert/strict";
import { execFile, spawnSync } from "node:child_process";
import { existsSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { heapGrowthPercentMax } from "../../../src/lib/gc-tuning.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { buildCli } from "../support/cli-build.ts";
import { cleanUp, metastore, startCli, startProgram, temporaryFolder } from "../support/cli-process.ts";

/** A preload script that prints each V8 flag that the server sets, and exits after the last one. */
const preload = `import { syncBuiltinESMExports } from "node:module";
import v8 from "node:v8";
v8.setFlagsFromString = (flag) => {
  process.stderr.write("given to V8: " + flag + "\\n");
  if (flag.startsWith("--heap")) process.exit(0);
};
syncBuiltinESMExports();`;
const env = { NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(preload)}` };

describe("metastore serve", function () {
  this.timeout(60_000);
  after(cleanUp);

  it("disables V8's incremental marking tasks and limits heap growth", async () => {
    const listen = ["--listen-client-urls", "http://127.0.0.1:0", "--listen-peer-urls", "http://127.0.0.1:0"];
    const { stderr } = await metastore(["serve", "--data-dir", temporaryFolder(), ...listen], { env });
    assert.deepEqual(stderr.match(/(?<=^given to V8: ).*$/gm), [
      "--no-incremental-marking-task",
      `--heap-growing-percent=${heapGrowthPercentMax}`,
    ]);
  });

  it("runs through a link named etcd and accepts Go-style flags", async () => {
    const link = join(temporaryFolder(), "etcd");
    symlinkSync(join(await buildCli(), "bin/run.js"), link);
    const { stdout } = await promisify(execFile)(link, ["-version"]);
    assert.match(stdout, /^etcd Version: 3\.\d+\.\d+\n/);
    const failing = promisify(execFile)(link, ["-name=a", "--name=a", "--data-dir", "/dev/null/data"]);
    await assert.rejects(failing, ({ stderr }: { stderr: string }) => stderr.includes("/dev/null/data"));
  });

  it("has etcd's process name and command line when it runs through a link named etcd", async function () {
    skipIf(this, process.platform !== "linux" && "needs /proc");
    const folder = temporaryFolder();
    symlinkSync(join(await buildCli(), "bin/run.js"), join(folder, "etcd"));
    const args = ["client", "peer"].map((side) => `--listen-${side}-urls=http://127.0.0.1:0`);
    const server = startProgram([join(folder, "etcd"), ...args], { cwd: folder });
    await server.prints("ready to serve client requests");
    const { pid } = server.process;
    assert.equal(readFileSync(`/proc/${pid}/comm`, "utf8"), "etcd\n");
    assert.ok(readFileSync(`/proc/${pid}/cmdline`, "utf8").startsWith(`etcd ${args.join(" ")}`));
    await server.kill();
  });

  it("opens no debugger when it receives SIGUSR1", async function () {
    skipIf(this, process.platform === "win32" && "needs signals");
    const listen = ["client", "peer"].map((side) => `--listen-${side}-urls=http://127.0.0.1:0`);
    const program = ["--inspect-port=0", join(await buildCli(), "bin/run.js"), "serve", ...listen];
    const server = startProgram([process.execPath, ...program], { cwd: temporaryFolder() });
    await server.prints("\n");
    server.process.kill("SIGUSR1");
    await server.prints("serving the etcd API");
    assert.equal(await server.kill("SIGTERM"), 0);
    assert.doesNotMatch(server.stderr, /Debugger/);
  });

  it("uses a config file that is a pipe, although it restarts itself with a larger heap", async function () {
    skipIf(this, process.platform === "win32" && "needs a shell");
    const url = "http://127.0.0.1:0";
    const urls = { "listen-client-urls": url, "listen-peer-urls": url };
    const settings = JSON.stringify({ name: "piped", "quota-backend-bytes": -1, ...urls });
    const folder = temporaryFolder();
    const script = 'mkfifo config; echo "$1" > config & exec "$2" "$3" serve --config-file config';
    const program = [process.execPath, join(await buildCli(), "bin/run.js")];
    const server = startProgram(["sh", "-c", script, "sh", settings, ...program], { cwd: folder });
    await server.prints("serving the etcd API");
    await server.kill();
    assert.ok(existsSync(join(folder, "piped.metastore")));
  });

  it("starts in a terminal and stops at Ctrl-C, although it restarts itself with a larger heap", async function () {
    skipIf(this, spawnSync("script", ["--version"]).status !== 0 && "needs util-linux's script");
    const listen = ["client", "peer"].map((side) => `--listen-${side}-urls=http://127.0.0.1:0`);
    const line = `exec "${process.execPath}" "${join(await buildCli(), "bin/run.js")}" serve --quota-backend-bytes=-1 ${listen.join(" ")}`;
    const running = promisify(execFile)("script", ["-qec", line, "/dev/null"], { cwd: temporaryFolder() });
    let output = "";
    running.child.stdout?.on("data", (text: string) => {
      const wasReady = output.includes("ready to serve client requests");
      output += text;
      if (!wasReady && output.includes("ready to serve client requests")) running.child.stdin?.write("\x03");
    });
    assert.match((await running).stdout, /ready to serve client requests/);
  });

  it("prints its version and help for a user id without a passwd entry", async () => {
    const noEntry = `import os from "node:os";
      os.userInfo = () => { throw new Error("no passwd entry"); };
      os.homedir = () => process.env.HOME ?? os.userInfo();`;
    const program = [
      `--import=data:text/javascript,${encodeURIComponent(noEntry)}`,
      join(await buildCli(), "bin/run.js"),
    ];
    for (const flag of ["--version", "--help"])
      assert.match(
        (await promisify(execFile)(process.execPath, [...program, flag], { env: {} })).stdout,
        /metastore/i,
      );
  });

  for (const source of ["a flag", "a variable", "the config file"]) {
    it(`writes only JSON to stderr if ${source} selects JSON logging`, async () => {
      const folder = temporaryFolder();
      const url = "http://127.0.0.1:0";
      const settings = {
        "data-dir": join(folder, "data"),
        "listen-client-urls": url,
        "listen-peer-urls": url,
      };
      const file = join(folder, "member.yaml");
      writeFileSync(file, JSON.stringify({ ...settings, "log-format": "json" }));
      const flags = Object.entries(settings).map(([name, value]) => `--${name}=${value}`);
      if (source === "a flag") flags.push("--log-format=json");
      const args = source === "the config file" ? [`--config-file=${file}`] : flags;
      const server = await startCli(
        ["serve", ...args],
        source === "a variable" ? { ETCD_LOG_FORMAT: "json" } : {},
      );
      await server.prints("ready to serve client requests");
      await server.kill("SIGTERM");
      const lines = server.stderr.trimEnd().split("\n");
      assert.ok(lines.length > 2);
      for (const line of lines) assert.equal(typeof JSON.parse(line).msg, "string");
    });
  }
});
