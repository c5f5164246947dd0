import assert from "node:assert/strict";
import { createServer } from "node:net";
import { join } from "node:path";
import { freePort, listenOnLoopback } from "../../support/harness/ports.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { PseudoTerminal, type TerminalEnd } from "../../unit/cli/tui/pty.ts";
import { buildCli } from "../support/cli-build.ts";
import { cleanUp, startTestServer, type TestServer } from "../support/cli-process.ts";

const enters = "\u001b[?1049h\u001b[?25l";
const leaves = "\u001b[?7h\u001b[?25h\u001b[?1049l";

/** Asserts that the terminal was restored: main screen, visible cursor and original modes. */
function assertRestored({ output, areModesSame }: TerminalEnd): void {
  assert.ok(output.includes(enters), "the alternate screen was never entered");
  assert.ok(
    output.lastIndexOf(leaves) > output.lastIndexOf(enters),
    `the alternate screen was not left: ${output.slice(-400)}`,
  );
  assert.ok(
    output.lastIndexOf("\u001b[?25h") > output.lastIndexOf("\u001b[?25l"),
    "the cursor was left hidden",
  );
  assert.ok(areModesSame, "the terminal modes (raw mode, echo) were not restored");
}

describe("dashboard in a terminal", function () {
  this.timeout(40_000);
  let server: TestServer;
  let root: string;
  const open: PseudoTerminal[] = [];

  function status(
    args: readonly string[] = [],
    env: Record<string, string> = {},
    endpoint = server.endpoint,
  ) {
    const command = [
      process.execPath,
      join(root, "bin/run.js"),
      "cluster",
      "status",
      "--endpoints",
      endpoint,
    ];
    const terminal = PseudoTerminal.run([...command, ...args], { env });
    open.push(terminal);
    return terminal;
  }

  before(async function () {
    skipIf(this, !PseudoTerminal.isPossible && "requires python3 to create a pseudo-terminal");
    root = await buildCli();
    server = await startTestServer();
  });
  after(() => {
    for (const terminal of open) terminal.kill();
    cleanUp();
  });

  it("shows the members, keeps running when resized down to one row and column, and exits with 0 on q", async () => {
    const terminal = status();
    await terminal.shows(/default.*leader.*healthy/);
    for (const [rows, columns] of [
      [40, 120],
      [5, 20],
      [1, 1],
      [24, 80],
    ] as const) {
      const from = terminal.output.length;
      terminal.resize(rows, columns);
      // The dashboard clears the screen once it has seen the new size.
      await terminal.shows("\u001b[2J", from);
    }
    await terminal.shows(/q .*quit/, terminal.output.lastIndexOf("\u001b[2J"));
    const from = terminal.output.length;
    terminal.type("?");
    await terminal.shows(/select a member/, from);
    terminal.type("q");
    const end = await terminal.end();
    assert.equal(end.code, 0);
    assertRestored(end);
  });

  it("exits with 130 on Ctrl-C", async () => {
    const terminal = status();
    await terminal.shows(/healthy/);
    terminal.type("\u0003");
    const end = await terminal.end();
    assert.equal(end.code, 130);
    assertRestored(end);
  });

  for (const [signal, code] of [
    ["SIGTERM", -15],
    ["SIGHUP", -1],
    ["SIGALRM", -14],
    ["SIGINT", 130],
  ] as const) {
    it(`restores the terminal on ${signal}`, async () => {
      const terminal = status();
      await terminal.shows(/healthy/);
      process.kill(terminal.pid, signal);
      const end = await terminal.end();
      assert.equal(end.code, code);
      assertRestored(end);
    });
  }

  it("restores the terminal if SIGTERM arrives before the UI library (Ink) has loaded", async () => {
    const terminal = status();
    await terminal.shows(enters);
    process.kill(terminal.pid, "SIGTERM");
    const end = await terminal.end();
    assert.equal(end.code, -15);
    assertRestored(end);
  });

  it("appears before any response, and shows a silent server as slow, not unreachable", async () => {
    const mute = createServer((socket) => socket.on("error", () => {}));
    const terminal = status([], {}, `127.0.0.1:${await listenOnLoopback(mute)}`);
    await terminal.shows(/connecting[\s\S]*SLOW TO RESPOND/);
    terminal.type("q");
    const { output } = await terminal.end();
    mute.close();
    assert.doesNotMatch(output, /unreachable/i);
  });

  it("restores the terminal on SIGTSTP and resumes on SIGCONT", async () => {
    const terminal = status();
    await terminal.shows(/healthy/);
    process.kill(terminal.pid, "SIGTSTP");
    await terminal.shows("\u001b[?1049l");
    await terminal.stops();
    const from = terminal.output.length;
    process.kill(terminal.pid, "SIGCONT");
    await terminal.shows("\u001b[?1049h", from);
    await terminal.shows(/healthy/, from);
    terminal.type("q");
    const end = await terminal.end();
    assert.equal(end.code, 0);
    assertRestored(end);
  });

  for (const [what, crash] of [
    ["an uncaught exception", "throw new Error('injected')"],
    ["an unhandled rejection", "Promise.reject(new Error('injected'))"],
  ] as const) {
    it(`restores the terminal on ${what}, and prints the error on the main screen`, async () => {
      const injected = `process.once("SIGURG", () => { ${crash} })`;
      const terminal = status([], {
        NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(injected)}`,
      });
      await terminal.shows(/healthy/);
      process.kill(terminal.pid, "SIGURG");
      const end = await terminal.end();
      assert.notEqual(end.code, 0);
      assertRestored(end);
      assert.ok(end.output.slice(end.output.lastIndexOf(leaves)).includes("injected"));
    });
  }

  it("keeps retrying an unreachable cluster and shows the reason", async () => {
    const terminal = status([], {}, `127.0.0.1:${await freePort()}`);
    await terminal.shows(/UNREACHABLE[\s\S]*connection refused; retrying in/);
    terminal.type("q");
    const end = await terminal.end();
    assert.equal(end.code, 0);
    assertRestored(end);
  });

  it("uses no colour with NO_COLOR, and prints a table on a dumb terminal", async () => {
    const plain = status([], { NO_COLOR: "1" });
    await plain.shows(/healthy/);
    plain.type("q");
    const { output } = await plain.end();
    // biome-ignore lint/suspicious/noControlCharactersInRegex: colours are control sequences
    assert.doesNotMatch(output, /\u001b\[[1-9]\d*m/);
    const dumb = await status([], { TERM: "dumb" }).end();
    assert.equal(dumb.code, 0);
    assert.ok(!dumb.output.includes("\u001b"));
    assert.match(dumb.output, /^NAME +ID +ENDPOINT/);
  });
});
