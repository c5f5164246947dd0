/** Installs the packed package next to Next.js, Bun and Deno in a copy of project/, and runs a smoke test with each. */

import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { startTestServer, type TestServer } from "../../integration/support/cli-process.ts";
import { packInto } from "../../integration/support/packed-package.ts";
import { repositoryRoot } from "../../support/harness/index.ts";
import { untilSucceeds } from "../../support/harness/polling.ts";
import { freePort } from "../../support/harness/ports.ts";

const runtimes = {
  Node: [process.execPath],
  Bun: ["node_modules/.bin/bun"],
  Deno: ["node_modules/.bin/deno", "run", "--allow-all"],
} as const;
const next = "node_modules/next/dist/bin/next";

describe("the packed package in other runtimes and frameworks", function () {
  this.timeout(900_000);
  let folder: string;
  let server: TestServer;

  const processOptions = () => ({
    cwd: folder,
    env: {
      ...process.env,
      NODE_OPTIONS: "",
      METASTORE_ENDPOINTS: server.endpoint,
      METASTORE_TIMEOUT: "60s",
      NEXT_TELEMETRY_DISABLED: "1",
      DENO_NO_UPDATE_CHECK: "1",
      DENO_DIR: join(folder, ".deno"),
      BUN_RUNTIME_TRANSPILER_CACHE_PATH: "0",
      DO_NOT_TRACK: "1",
    },
  });

  /** Returns the output of a command. Fails if the command fails or does not exit by itself. */
  async function outputOf(program: string, ...args: string[]): Promise<string> {
    const options = { ...processOptions(), timeout: 600_000, killSignal: "SIGKILL" as const };
    const { stdout } = await promisify(execFile)(program, args, options).catch((error) =>
      assert.fail(`${error.message}\n${error.stdout}`),
    );
    return stdout;
  }

  before(async () => {
    folder = mkdtempSync(join(tmpdir(), "metastore-runtimes-"));
    cpSync(join(repositoryRoot, "test/compatibility/runtimes/project"), folder, { recursive: true });
    server = await startTestServer();
    // The install scripts of Bun and Deno put their executables in place.
    await outputOf("npm", "install", "--prefer-offline", "--no-audit", "--no-fund", await packInto(folder));
  });
  after(async () => {
    await server?.stop();
    rmSync(folder, { recursive: true, force: true });
  });

  for (const [name, [program, ...args]] of Object.entries(runtimes)) {
    it(`runs the client on ${name}, with import and require mixed`, async () => {
      assert.equal(await outputOf(program, ...args, "client.js"), "passed\n".repeat(4));
    });

    it(`runs the test cluster and its faults on ${name}`, async () => {
      assert.equal(await outputOf(program, ...args, "cluster.js"), "passed\n");
    });
  }

  it("uses a client from instrumentation.js in a route of a default Next.js production build", async () => {
    await outputOf(process.execPath, next, "build");
    const port = await freePort();
    const args = [next, "start", "--hostname=127.0.0.1", `--port=${port}`];
    const child = spawn(process.execPath, args, {
      ...processOptions(),
      stdio: ["ignore", "ignore", "inherit"],
    });
    const exited = once(child, "exit");
    try {
      const response = await untilSucceeds(() => fetch(`http://127.0.0.1:${port}/smoke`), 120_000);
      assert.deepEqual(await response.json(), { result: "passed", isOtherCopy: true });
    } finally {
      child.kill("SIGKILL");
      await exited;
    }
  });
});
