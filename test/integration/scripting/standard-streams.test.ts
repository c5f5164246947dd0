import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { connect, type MetaStoreClient } from "../../../src/client/index.ts";
import { until } from "../../support/harness/polling.ts";
import { freePort } from "../../support/harness/ports.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { PseudoTerminal } from "../../unit/cli/tui/pty.ts";
import { cleanUp, shell, startCli, startTestServer, temporaryFolder } from "../support/cli-process.ts";
import { cliCommand } from "./support.ts";

const O_NONBLOCK = 0o4000;
const large = "x".repeat(1_000_000);

/** Shell code that defines `await FILE`, which waits until the file has contents. */
const defineAwait = 'await() { until [ -s "$1" ]; do sleep 0.05; done; }';

describe("The standard streams and the terminal of the CLI", function () {
  this.timeout(120_000);
  const terminals: PseudoTerminal[] = [];
  let client: MetaStoreClient;
  let env: Record<string, string>;
  /** The CLI as words of a shell command. */
  let cli: string;
  let folder: string;

  const read = (name: string): string =>
    existsSync(join(folder, name)) ? readFileSync(join(folder, name), "utf8") : "";
  const written = (name: string): Promise<unknown> =>
    until(() => read(name).endsWith("\n"), `${name} is written`, 60_000);
  const run = (script: string) => shell(`cd "${folder}"; ${defineAwait}; ${script}`, env);

  function inTerminal(script: string): PseudoTerminal {
    terminals.push(PseudoTerminal.run(["bash", "-c", `cd "${folder}"; ${defineAwait}; ${script}`], { env }));
    return terminals.at(-1)!;
  }

  before(async function () {
    skipIf(this, (process.platform !== "linux" || !PseudoTerminal.isPossible) && "requires Linux and Python");
    const { endpoint } = await startTestServer();
    env = { METASTORE_ENDPOINTS: endpoint, METASTORE_TIMEOUT: "30s" };
    cli = (await cliCommand()).map((word) => `"${word}"`).join(" ");
    client = connect({ endpoints: [endpoint] });
    await client.put("large", large);
    await client.put("app/color", "blue");
  });
  beforeEach(() => {
    folder = temporaryFolder();
  });
  afterEach(() => {
    for (const terminal of terminals.splice(0)) terminal.kill();
  });
  after(() => {
    client?.destroy();
    cleanUp();
  });

  for (const words of ["get large", "export large", "undo --help"]) {
    it(`fails if a file takes only a part of the output of "${words}"`, async () => {
      const { exitCode, stderr } = await run(`ulimit -f 1; ${cli} ${words} >part`);
      assert.equal(exitCode, 1);
      assert.match(stderr, /EFBIG/);
    });
  }

  it("writes everything to a slow reader, and succeeds if the reader closes the pipe", async () => {
    const slow = await run(`${cli} get large | { read -rN1; sleep 1.5; cat; }`);
    assert.equal(slow.stdout.toString().trim().length, large.length - 1);
    const closed = await run(`${cli} get large | head -c 1`);
    assert.deepEqual([closed.exitCode, closed.stderr], [0, ""]);
  });

  it("leaves the pipes of a running batch in blocking mode", async () => {
    const feed = "echo 'get large'; await started; cat /proc/$(<pid)/fdinfo/[012] >info";
    const batch = `echo $BASHPID >pid; exec ${cli} batch`;
    await run(`{ ${feed}; } | { ${batch}; } 2>&1 | { read -rN1; echo yes >started; cat >/dev/null; }`);
    assert.deepEqual(nonBlockingIn(read("info")), [false, false, false]);
  });

  it("exits on SIGTERM while the reader of its output stalls", async () => {
    const get = `(echo $BASHPID >pid; exec ${cli} get large); echo $? >code`;
    await run(`{ ${get}; } | { read -rN1; kill $(<pid); await code; }`);
    assert.equal(read("code"), "143\n");
  });

  it("keeps a member serving, and lets it stop, while the reader of its logs stalls", async () => {
    const url = `http://127.0.0.1:${await freePort()}`;
    const flags = `--listen-client-urls ${url} --listen-peer-urls http://127.0.0.1:0 --audit-log stdout`;
    const serve = `(echo $BASHPID >pid; exec ${cli} serve ${flags} 2>&1); echo $? >code`;
    // The pipe is full before the member writes its first line.
    const ended = run(`{ head -c 65536 /dev/zero; ${serve}; } | await code`);
    await written("pid");
    try {
      const put = () =>
        fetch(`${url}/v1/keys/a`, { method: "PUT", body: "1", signal: AbortSignal.timeout(5_000) });
      await until(async () => (await put().catch(() => undefined))?.ok === true, "a write succeeds", 60_000);
      process.kill(Number(read("pid")), "SIGTERM");
      await written("code");
    } finally {
      if (read("code") === "") process.kill(Number(read("pid")), "SIGKILL");
      await ended;
    }
  });

  it("renews a lease while the terminal is stopped", async () => {
    const lease = await client.leases.grant(3);
    const terminal = inTerminal(`exec ${cli} lease keep-alive ${lease.id.toString(16)}`);
    await terminal.shows("\n", 0, 60_000);
    terminal.type("\x13");
    const longer = await client.leases.grant(7);
    await client.put("renewed", "", { lease: lease.id });
    await client.put("expiring", "", { lease: longer.id });
    await until(async () => (await client.get("expiring")) === undefined, "the longer lease expires", 60_000);
    assert.notEqual(await client.get("renewed"), undefined);
  });

  const inputs = { terminal: "", pipe: "< <(:)", file: "<probe.sh" };
  const outputs = (fd: number) => ({ terminal: "", pipe: `${fd}> >(cat >out${fd})`, file: `${fd}>out${fd}` });
  const kinds = ["terminal", "pipe", "file"] as const;
  // Every pair of streams occurs in every pair of kinds.
  const rows = kinds.flatMap((first, i) =>
    kinds.map((second, j) => [first, second, kinds[(i + j) % 3]!] as const),
  );
  const allRows = [...rows, ["file", "file", "file"] as const];
  // The commands share their code for the streams, so `run` needs only each stream on each kind.
  const shiftedRows = kinds.map((_, i) => [kinds[i]!, kinds[(i + 1) % 3]!, kinds[(i + 2) % 3]!] as const);
  const cases = [
    ...allRows.map((row) => ["lock matrix", ...row] as const),
    ...shiftedRows.map((row) => ["run app/", ...row] as const),
    ...kinds.map((kind) => ["run app/ --restart", kind, kind, kind] as const),
  ];
  for (const [words, stdin, stdout, stderr] of cases) {
    it(`gives the command of "${words}" the terminal and Ctrl-C with stdin on a ${stdin}, stdout on a ${stdout} and stderr on a ${stderr}`, async () => {
      await run(`cat >probe.sh <<'END'
trap 'echo interrupted >signal; exit 7' INT
echo name? >/dev/tty; read -r name </dev/tty
seq 20000; echo "hello $name" >&2
cat /proc/$PPID/fdinfo/[012] >info
while :; do sleep 0.05; done
END`);
      // The terminal closes if no descriptor refers to it.
      const redirections = `3<&0 ${inputs[stdin]} ${outputs(1)[stdout]} ${outputs(2)[stderr]}`;
      const terminal = inTerminal(`exec ${cli} ${words} -- bash probe.sh ${redirections}`);
      await terminal.shows("name?", 0, 60_000);
      terminal.type("world\n");
      const shown = (fd: number, kind: string) => (kind === "terminal" ? terminal.output : read(`out${fd}`));
      const isComplete = () =>
        shown(1, stdout).includes("\n20000") && shown(2, stderr).includes("hello world");
      await until(isComplete, "both outputs arrive", 60_000);
      await until(() => nonBlockingIn(read("info")).length === 3, "the modes are read", 60_000);
      terminal.type("\x03");
      const { code, areModesSame } = await terminal.end();
      assert.deepEqual([code, areModesSame, read("signal")], [7, true, "interrupted\n"]);
      assert.deepEqual(nonBlockingIn(read("info")), [false, false, false]);
    });
  }

  for (const [how, start, program] of [
    ["nohup", "nohup", "env --default-signal=HUP bash"],
    ["a script that ignores SIGHUP", "trap '' HUP; exec </dev/null;", "bash"],
  ]) {
    for (const words of ["lock logout", "run app/"])
      it(`lets the command of "${words}" survive a logout under ${how}`, async () => {
        const job = "echo $PPID >pid; until [ -e hungup ]; do sleep 0.05; done; echo yes >survived";
        const terminal = inTerminal(`${start} ${cli} ${words} -- ${program} -c '${job}' >log 2>&1; :`);
        await written("pid");
        process.kill(-terminal.pid, "SIGHUP");
        await run("touch hungup");
        await written("survived");
      });
  }

  it("gives the command of a watch the terminal, and no SIGTERM on top of Ctrl-C", async () => {
    await client.put("watched", "1");
    const job = `trap "sleep 0.5; echo cleaned >signal; exit" INT; trap "echo TERM >other" TERM; echo up >/dev/tty; while :; do sleep 0.05; done`;
    const terminal = inTerminal(`exec ${cli} watch watched --initial -- bash -c '${job}' </dev/null`);
    await terminal.shows("up", 0, 60_000);
    terminal.type("\x03");
    await terminal.end();
    assert.deepEqual([read("signal"), read("other")], ["cleaned\n", ""]);
  });

  it("passes a signal on to the command of a watch", async () => {
    await client.put("watched", "1");
    const job = "trap 'echo received' USR1; echo up; while :; do sleep 0.05; done";
    const watch = await startCli(["watch", "watched", "--initial", "--", "bash", "-c", job], env);
    try {
      await watch.prints("up");
      watch.process.kill("SIGUSR1");
      await watch.prints("received");
    } finally {
      await watch.kill("SIGTERM");
    }
  });

  it("says so only if lock terminates what its command has left running", async () => {
    const left = await run(`${cli} lock left -- sh -c 'nohup sleep 60 >/dev/null 2>&1 &'`);
    assert.match(left.stderr, /^terminated the processes that sh had left running/);
    assert.equal((await run(`${cli} lock left -- true`)).stderr, "");
  });
});

/** Returns whether each descriptor in the contents of /proc/PID/fdinfo files is non-blocking. */
function nonBlockingIn(info: string): boolean[] {
  return [...info.matchAll(/^flags:\s*(\d+)$/gm)].map(
    ([, flags]) => (Number.parseInt(flags!, 8) & O_NONBLOCK) !== 0,
  );
}
