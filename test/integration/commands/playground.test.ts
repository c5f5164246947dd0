import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readdirSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { connect } from "../../../src/client/index.ts";
import { until } from "../../support/harness/polling.ts";
import { freePort } from "../../support/harness/ports.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { PseudoTerminal } from "../../unit/tui/pty.ts";
import { buildCli } from "../support/cli-build.ts";
import { cleanUp, temporaryFolder } from "../support/cli-process.ts";

interface Ready {
  readonly endpoints: string;
  readonly console: string;
  readonly dataDir: string;
  readonly members: readonly { readonly name: string; readonly pid: number; readonly clientUrl: string }[];
}

/** A playground process and the record that it printed when it was ready. */
interface Running {
  readonly child: ChildProcess;
  readonly ready: Ready;
  /** Returns everything printed so far. */
  readonly printed: () => string;
}

const open: ChildProcess[] = [];

async function play(members: number): Promise<Running> {
  const root = await buildCli();
  const port = await freePort();
  const args = ["playground", "--members", String(members), "--port", String(port), "-o", "json"];
  const child = spawn(process.execPath, [join(root, "bin/run.js"), ...args], {
    stdio: ["ignore", "pipe", "pipe"],
  });
  open.push(child);
  let stdout = "";
  let stderr = "";
  child.stderr.setEncoding("utf8").on("data", (text: string) => {
    stderr += text;
  });
  const ready = await new Promise<Ready>((resolve, reject) => {
    child.stdout.setEncoding("utf8").on("data", (text: string) => {
      stdout += text;
      const end = stdout.indexOf("\n");
      if (end >= 0) resolve(JSON.parse(stdout.slice(0, end)) as Ready);
    });
    child.once("exit", (code) => reject(new Error(`the playground exited with ${code}: ${stderr}`)));
  });
  return { child, ready, printed: () => stdout + stderr };
}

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

  after(() => {
    for (const child of open) child.kill("SIGKILL");
    cleanUp();
  });

  it("serves requests, and on SIGTERM stops its members and removes the data", async () => {
    const { child, ready, printed } = await play(1);
    const client = connect({ endpoints: ready.endpoints });
    await client.kv.put("greeting", "hello");
    assert.equal((await client.kv.get("greeting"))?.string(), "hello");
    client.destroy();
    assert.match(await (await fetch(ready.console)).text(), /<div id="console">/);
    assert.ok(existsSync(join(ready.dataDir, "n1")));
    child.kill("SIGTERM");
    assert.deepEqual(await once(child, "exit"), [0, null], printed());
    assert.ok(ready.members.every(({ pid }) => !isAlive(pid)));
    assert.ok(!existsSync(ready.dataDir));
  });

  it("leaves no processes or files behind when it is killed with SIGKILL", async () => {
    const { child, ready } = await play(3);
    assert.equal(ready.members.length, 3);
    child.kill("SIGKILL");
    await nothingIsLeft(ready);
  });

  it("exits at its next output after its stdout has been closed", async () => {
    const { child, ready } = await play(1);
    child.stdout!.destroy();
    // The playground detects the closed pipe when it prints the next event.
    process.kill(ready.members[0]!.pid, "SIGKILL");
    await once(child, "exit");
    await nothingIsLeft(ready);
  });

  it("reports why a member failed to start, and leaves no files behind", async () => {
    const root = await buildCli();
    const port = await freePort();
    const folder = temporaryFolder();
    const injected = 'if (process.argv.includes("serve")) throw new Error("injected")';
    const child = spawn(
      process.execPath,
      [join(root, "bin/run.js"), "playground", "--members", "2", "--port", String(port), "-o", "json"],
      {
        stdio: ["ignore", "ignore", "pipe"],
        env: {
          ...process.env,
          TMPDIR: folder,
          NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(injected)}`,
        },
      },
    );
    open.push(child);
    let stderr = "";
    child.stderr.on("data", (chunk: Buffer) => {
      stderr += chunk.toString("utf8");
    });
    assert.deepEqual(await once(child, "close"), [1, null]);
    assert.match(stderr, /"error":.*n[12] exited with 1 during start-up.*injected/);
    assert.deepEqual(readdirSync(folder), []);
  });

  it("chooses another port if the first is in use", async () => {
    const port = await freePort();
    const holder = createServer().listen(port, "127.0.0.1");
    await once(holder, "listening");
    const root = await buildCli();
    const child = spawn(
      process.execPath,
      [join(root, "bin/run.js"), "playground", "--members", "1", "--port", String(port), "-o", "json"],
      { stdio: ["ignore", "pipe", "inherit"] },
    );
    open.push(child);
    const [line] = (await once(child.stdout, "data")) as [Buffer];
    const ready = JSON.parse(line.toString("utf8")) as Ready;
    assert.equal(ready.endpoints, `127.0.0.1:${port! + 100}`);
    child.kill("SIGINT");
    assert.deepEqual(await once(child, "exit"), [0, null]);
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
