import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as library from "../../../src/client/index.ts";
import { ClusterObserver } from "../../../src/monitor/index.ts";
import { until } from "../../support/harness/polling.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { PseudoTerminal } from "../../unit/cli/tui/pty.ts";
import { buildCli } from "../support/cli-build.ts";
import {
  cleanUp,
  metastore,
  startTestServer,
  type TestServer,
  temporaryFolder,
} from "../support/cli-process.ts";

/**
 * A preload script that makes the monotonic clock advance with each reading, so that every poll ends after the next
 * one was due. Node warns of a negative delay.
 */
const fastClock = `
const now = performance.now.bind(performance);
let readings = 0;
performance.now = () => now() + 100 * readings++;`;

describe("metastore browse", function () {
  this.timeout(120_000);
  let server: TestServer;
  let program: string;
  let terminal: PseudoTerminal | undefined;

  before(async function () {
    skipIf(this, !PseudoTerminal.isPossible && "requires python3 to create a pseudo-terminal");
    program = join(await buildCli(), "bin/run.js");
    server = await startTestServer();
  });
  afterEach(() => terminal?.kill());
  after(cleanUp);

  it("shows a value and the lease count, and exits without a warning or a negative timer delay", async () => {
    await metastore(["put", "greeting", "hello", "--ttl", "600", "--endpoints", server.endpoint]);
    const preload = join(temporaryFolder(), "preload.cjs");
    writeFileSync(preload, fastClock);
    terminal = PseudoTerminal.run([
      process.execPath,
      "-r",
      preload,
      program,
      "browse",
      "--endpoints",
      server.endpoint,
    ]);
    await terminal.shows("hello", 0, 60_000);
    terminal.type("\t");
    await terminal.shows("leases 1", 0, 60_000);
    terminal.type("q");
    const { code, output, areModesSame } = await terminal.end();
    assert.deepEqual([code, areModesSame], [0, true]);
    assert.doesNotMatch(output, /Warning/);
  });

  it("rejects --write in a read-only context, even with --force-write", async () => {
    const env = { METASTORE_CONFIG: join(temporaryFolder(), "config.yaml") };
    const contexts = { prod: { endpoints: [server.endpoint], readOnly: true } };
    writeFileSync(env.METASTORE_CONFIG, JSON.stringify({ current: "prod", contexts }), { mode: 0o600 });
    terminal = PseudoTerminal.run([process.execPath, program, "browse", "--write", "--force-write"], { env });
    const { code, output } = await terminal.end();
    assert.equal(code, 2);
    assert.match(output, /--write is not allowed in a read-only context/);
  });

  it("suggests non-interactive commands such as 'metastore ls' if there is no terminal", async () => {
    const { exitCode: code, stderr } = await metastore(["browse"]);
    assert.equal(code, 2);
    assert.match(stderr, /requires a terminal[\s\S]*metastore ls/);
  });

  it("reports a paused member as slow, not unreachable, even after the client drops its connection to that member", async () => {
    const timeouts = { sampleWaitMs: 60_000, timeoutMs: 60_000, graceMs: 600_000 };
    const observer = new ClusterObserver({ library, connect: { endpoints: server.endpoint }, ...timeouts });
    try {
      await observer.sample();
      server.process.kill("SIGSTOP");
      // On Linux, the other threads keep running until the main thread has received the signal.
      if (process.platform === "linux")
        await until(() => readFileSync(`/proc/${server.process.pid}/stat`, "utf8").includes(") T "));
      const [member] = (await observer.sample()).members;
      assert.deepEqual([member?.status, member?.isLate], [undefined, true], member?.failure);
    } finally {
      server.process.kill("SIGCONT");
      observer.close();
    }
  });
});
