import assert from "node:assert/strict";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { skipIf } from "../../support/harness/skip.ts";
import { buildCli } from "../support/cli-build.ts";
import { cleanUp, startProgram, temporaryFolder } from "../support/cli-process.ts";

/** A preload script that reports a memory limit of 2 GiB, and prints a line if it is loaded into a worker thread. */
const preload = `process.constrainedMemory = () => 2 ** 31;
if (!require("node:worker_threads").isMainThread) require("node:fs").writeSync(2, "in a worker\\n");`;
const url = "http://127.0.0.1:0";
const settings = { name: "configured", "listen-client-urls": url, "listen-peer-urls": url };

describe("A member with 2 GiB of memory", function () {
  this.timeout(60_000);
  before(function () {
    skipIf(this, process.platform !== "linux" && "requires Linux");
  });
  afterEach(cleanUp);

  /** Starts a member with a configuration file, and returns what its process looks like once it serves. */
  async function start({ nodeOptions = "", configArguments = "config.yaml", quotaBytes = 0 } = {}) {
    const cwd = temporaryFolder();
    writeFileSync(join(cwd, "preload.cjs"), preload);
    writeFileSync(
      join(cwd, "config.yaml"),
      JSON.stringify({ ...settings, "quota-backend-bytes": quotaBytes }),
    );
    const script = `exec "$0" "$1" serve --config-file ${configArguments}`;
    const env = { PATH: process.env.PATH, NODE_OPTIONS: `--require=./preload.cjs ${nodeOptions}` };
    const program = [process.execPath, join(await buildCli(), "bin/run.js")];
    const member = startProgram(["sh", "-c", script, ...program], { cwd, env });
    await member.prints("serving the etcd API");
    assert.ok(existsSync(join(cwd, "configured.metastore")), "the member has used its configuration file");
    const read = (name: string) => readFileSync(`/proc/${member.process.pid}/${name}`, "utf8").split("\0");
    return {
      heapFlags: read("cmdline").filter((word) => word.startsWith("--max-")),
      environment: read("environ"),
      log: member.stderr,
    };
  }

  it("keeps its process id, and runs on the main thread with a small young generation", async () => {
    const { heapFlags, environment, log } = await start();
    assert.match(heapFlags.join(" "), /^--max-old-space-size=\d+ --max-semi-space-size=8$/);
    assert.ok(environment.some((variable) => variable.startsWith("MALLOC_ARENA_MAX=")));
    assert.doesNotMatch(log, /in a worker/);
  });

  it("does not blame a heap limit of the user if the quota does not fit", async () => {
    const { log } = await start({ quotaBytes: 2 ** 33 });
    assert.match(log, /give the server at least \d+ MiB of memory\./);
  });

  it("keeps the heap sizes that the user has set in NODE_OPTIONS", async () => {
    const nodeOptions = "--max-old-space-size=300 --max-semi-space-size=32";
    const { heapFlags, log } = await start({ nodeOptions, quotaBytes: 2 ** 33 });
    assert.deepEqual(heapFlags, []);
    assert.match(log, /without a heap limit of your own/);
  });

  it("reads its configuration from an inherited descriptor", async () => {
    await start({ configArguments: "/dev/fd/3 3<config.yaml" });
  });
});
