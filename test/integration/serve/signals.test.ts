import assert from "node:assert/strict";
import { join } from "node:path";
import { metastoreCommand } from "../../support/harness/program.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { PseudoTerminal } from "../../unit/cli/tui/pty.ts";
import { buildCli } from "../support/cli-build.ts";
import {
  cleanUp,
  metastore,
  startCli,
  startTestServer,
  type TestServer,
  temporaryFolder,
} from "../support/cli-process.ts";

describe("A process that receives SIGHUP", function () {
  this.timeout(120_000);
  let server: TestServer;
  let env: Record<string, string>;

  before(async function () {
    skipIf(this, process.platform === "win32" && "Windows has no signals");
    server = await startTestServer();
    env = { METASTORE_ENDPOINTS: server.endpoint, METASTORE_TIMEOUT: "30s" };
  });
  after(cleanUp);

  it("keeps serving without a terminal, as under nohup, and also ignores SIGUSR2 and SIGALRM", async () => {
    for (const signal of ["SIGHUP", "SIGUSR2", "SIGALRM"] as const) server.process.kill(signal);
    assert.equal((await metastore(["put", "a", "1"], { env })).exitCode, 0);
  });

  it("keeps watching without a terminal", async () => {
    await metastore(["put", "watched", "before"], { env });
    const watch = await startCli(["watch", "watched", "--rev", "1"], env);
    await watch.prints("before");
    watch.process.kill("SIGHUP");
    await metastore(["put", "watched", "after"], { env });
    await watch.prints("after");
  });

  it("keeps its lock without a terminal, and does not pass the signal on", async () => {
    const script = "trap 'echo received USR1' USR1; echo running; for _ in $(seq 120); do sleep 1; done";
    const holder = await startCli(["lock", "job", "--ttl", "60s", "--", "bash", "-c", script], env);
    await holder.prints("running");
    holder.process.kill("SIGHUP");
    holder.process.kill("SIGUSR1");
    await holder.prints("received USR1");
    await holder.kill("SIGTERM");
  });

  for (const command of ["serve", "watch"]) {
    it(`exits if it runs "${command}" in a terminal`, async function () {
      skipIf(this, !PseudoTerminal.isPossible && "requires Python");
      await metastore(["put", "ready", "serving the etcd API"], { env });
      const flags = ["--grpc-addr=127.0.0.1:0", "--listen-peer-urls=http://127.0.0.1:0"];
      const args =
        command === "serve"
          ? [...flags, `--data-dir=${join(temporaryFolder(), "data")}`]
          : ["ready", "--rev=1"];
      const terminal = PseudoTerminal.run(metastoreCommand([command, ...args], await buildCli()), { env });
      try {
        await terminal.shows("serving the etcd API", 0, 60_000);
        process.kill(terminal.pid, "SIGHUP");
        assert.equal((await terminal.end()).code, -1);
      } finally {
        terminal.kill();
      }
    });
  }
});
