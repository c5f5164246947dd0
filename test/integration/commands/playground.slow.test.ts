import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, readdirSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { connect } from "../../../src/client/index.ts";
import { until } from "../../support/harness/polling.ts";
import { freePort } from "../../support/harness/ports.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { PseudoTerminal } from "../../unit/cli/tui/pty.ts";
import { buildCli } from "../support/cli-build.ts";
import { cleanUp, startCli, temporaryFolder } from "../support/cli-process.ts";
import { play, type Ready } from "../support/playground.ts";

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch {
    return false;
  }
}

async function nothingIsLeft({ dataDir, members }: Ready): Promise<void> {
  await until(() => members.every(({ pid }) => !isAlive(pid)), "no process is left");
  await until(() => !existsSync(dataDir), "no file is left");
}

describe("metastore playground", function () {
  this.timeout(60_000);

  after(cleanUp);

  it("serves requests, and on SIGTERM stops its members and removes the data", async () => {
    const { playground, ready } = await play(1);
    const client = connect({ endpoints: ready.endpoints });
    await client.kv.put("greeting", "hello");
    assert.equal((await client.get("greeting"))?.string(), "hello");
    client.destroy();
    assert.match(await (await fetch(ready.console)).text(), /<div id="console">/);
    assert.ok(existsSync(join(ready.dataDir, "n1")));
    assert.equal(await playground.kill("SIGTERM"), 0, playground.output);
    assert.ok(ready.members.every(({ pid }) => !isAlive(pid)));
    assert.ok(!existsSync(ready.dataDir));
  });

  it("leaves no processes or files behind when it is killed with SIGKILL", async () => {
    const { playground, ready } = await play(3);
    assert.equal(ready.members.length, 3);
    void playground.kill();
    await nothingIsLeft(ready);
  });

  it("exits at its next output after its stdout has been closed", async () => {
    const { playground, ready } = await play(1);
    playground.process.stdout.destroy();
    // The playground detects the closed pipe when it prints the next event.
    process.kill(ready.members[0]!.pid, "SIGKILL");
    await playground.exited;
    await nothingIsLeft(ready);
  });

  it("reports why a member failed to start, and leaves no files behind", async () => {
    const port = await freePort();
    const folder = temporaryFolder();
    const injected = 'if (process.argv.includes("serve")) throw new Error("injected")';
    const playground = await startCli(
      ["playground", "--members", "2", "--port", String(port), "-o", "json"],
      {
        TMPDIR: folder,
        NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(injected)}`,
      },
    );
    assert.equal(await playground.exited, 1);
    assert.match(playground.stderr, /"error":.*n[12] exited with 1 during start-up.*injected/);
    assert.deepEqual(readdirSync(folder), []);
  });

  it("chooses another port if the first is in use", async () => {
    const port = await freePort();
    const holder = createServer().listen(port, "127.0.0.1");
    await once(holder, "listening");
    const { playground, ready } = await play(1, port);
    assert.equal(ready.endpoints, `127.0.0.1:${port + 100}`);
    assert.equal(await playground.kill("SIGINT"), 0);
    await nothingIsLeft(ready);
    holder.close();
  });

  it("kills and starts members on typed commands, and exits on Ctrl-C", async function () {
    skipIf(this, !PseudoTerminal.isPossible && "requires python3 to create a pseudo-terminal");
    const root = await buildCli();
    const port = await freePort();
    const terminal = PseudoTerminal.run(
      [process.execPath, join(root, "bin/run.js"), "playground", "--members", "1", "--port", String(port)],
      { rows: 40, columns: 120 },
    );
    try {
      await terminal.shows(/1 member ready in/);
      const pid = Number(/pid (\d+)/.exec(terminal.output)![1]);
      const folder = /data in (\S+),/.exec(terminal.output)![1]!;
      terminal.type("kill n1\n");
      await terminal.shows(/n1 was killed/);
      assert.ok(!isAlive(pid));
      terminal.type("start n1\n");
      await terminal.shows(/n1 has started, pid \d+/);
      terminal.type("\u0003");
      const end = await terminal.end();
      assert.equal(end.code, 0);
      assert.ok(!existsSync(folder));
    } finally {
      terminal.kill();
    }
  });

  it("shows a dashboard with --tui, in which a key press kills or starts a member, and restores the terminal on exit", async function () {
    skipIf(this, !PseudoTerminal.isPossible && "requires python3 to create a pseudo-terminal");
    const root = await buildCli();
    const port = await freePort();
    const terminal = PseudoTerminal.run(
      [
        process.execPath,
        join(root, "bin/run.js"),
        "playground",
        "--members",
        "1",
        "--port",
        String(port),
        "--tui",
      ],
      { rows: 30, columns: 100 },
    );
    try {
      await terminal.shows(/n1 .*leader.*healthy/);
      await terminal.shows(/kill\/start/);
      terminal.type("x");
      await terminal.shows(/n1 was killed/);
      terminal.type("x");
      await terminal.shows(/n1 has started/);
      terminal.type("q");
      const end = await terminal.end();
      assert.equal(end.code, 0);
      assert.ok(end.areModesSame);
      assert.ok(end.output.lastIndexOf("\u001b[?1049l") > end.output.lastIndexOf("\u001b[?1049h"));
    } finally {
      terminal.kill();
    }
  });
});
