import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { existsSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { promisify } from "node:util";
import type { Config } from "@oclif/core";
import { complete, splitLine } from "../../../src/cli/framework/completion/index.ts";
import { loadFullConfig } from "../../../src/cli/framework/dispatch/full-config.ts";
import { op } from "../../../src/index.ts";
import { startCluster, type TestCluster } from "../../../src/testing/index.ts";
import { findProgram } from "../../support/harness/index.ts";
import { listenOnLoopback } from "../../support/harness/ports.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { PseudoTerminal } from "../../unit/cli/tui/pty.ts";
import { buildCli } from "../support/cli-build.ts";
import { cleanUp, metastore, temporaryFolder } from "../support/cli-process.ts";

const hostile = "h/$(touch ran) `touch ran`;(touch ran)|&*?[a]{b,c}!!~#<>\\\"é’'";
const keys = [
  "app/db/host",
  "app/db/port",
  "app/name",
  "url:x=y/z",
  hostile,
  "i/\x1b[2J",
  "i/\ntouch ran",
  "i/\u202e",
  "--prefix",
  "~root",
];

describe("Shell completion", function () {
  this.timeout(120_000);
  let cluster: TestCluster;
  let definitions: Config;
  let folder: string;
  let env: Record<string, string>;

  before(async () => {
    const root = await buildCli();
    definitions = await loadFullConfig({ root }, {});
    cluster = await startCluster({ members: 1, flags: { "max-txn-ops": 2_000 } });
    const many = Array.from({ length: 700 }, (_, index) => `many/a${1_000 + index}`);
    const all = [...keys, Buffer.from("i/\xff/a", "latin1"), ...many, "many/b"];
    await cluster.connect().txn({ then: all.map((key) => op.put(key, "")) });
    folder = temporaryFolder();
    const { endpoints } = cluster;
    const contexts = {
      local: { endpoints },
      scoped: { endpoints, namespace: "app/" },
      stuck: { endpoints, user: "u", passwordCommand: "sleep 600" },
    };
    const config = join(folder, "config.yaml");
    writeFileSync(config, JSON.stringify({ current: "local", contexts }), { mode: 0o600 });
    // The stand-in runs only `completion`. For any other command it prints the arguments that the shell passed.
    const standIn = `#!/bin/sh
[ "$1" = completion ] && exec "${process.execPath}" "${join(root, "bin/run.js")}" "$@"
printf 'ARGS'; printf '«%s»' "$@"; echo END`;
    writeFileSync(join(folder, "metastore"), standIn, { mode: 0o755 });
    env = {
      HOME: folder,
      XDG_CONFIG_HOME: folder,
      XDG_DATA_HOME: folder,
      LC_ALL: "C.UTF-8",
      METASTORE_CONFIG: config,
      METASTORE_COMPLETE_TIMEOUT: "60s",
      PATH: `${folder}:${process.env["PATH"]}`,
    };
  });
  after(async () => {
    cleanUp();
    await cluster.close();
  });

  async function candidates(text: string): Promise<string[] | "files"> {
    const found = await complete(definitions, splitLine(`metastore ${text}`, "bash", env), env);
    return found === "files" ? found : found.map(({ value }) => value);
  }

  it("offers commands, flags, flag values, contexts, files and keys", async () => {
    for (const [text, expected] of [
      ["lease gr", ["grant"]],
      ["rev", []],
      ["-C local leas", ["lease"]],
      ["help lease gr", ["grant"]],
      ["get --pre", ["--prefix"]],
      ["completion bash --rep", []],
      ["get -o js", ["json", "jsonl"]],
      ["get --output=y", ["--output=yaml"]],
      ["get -C s", ["scoped", "stuck"]],
      ["context use l", ["local"]],
      ["get --key ", "files"],
      ["snapshot save ", "files"],
      ["get a > ", "files"],
      ["get ap", ["app/"]],
      ["get --rev 3 'app/", ["app/db/", "app/name"]],
      ["del a b app/db/", ["app/db/host", "app/db/port"]],
      ["-Cscoped get ", ["db/", "name"]],
      ["put app/name ap", []],
      ["get --endpoints 127.0.0.1:1 ap", []],
    ] as const)
      assert.deepEqual(await candidates(text), expected, text);
  });

  it("offers keys for every argument and --prefix flag that names keys of a cluster", async () => {
    for (const { id, args, flags } of definitions.commands.filter((each) => "context" in each.flags)) {
      const name = id.replaceAll(":", " ");
      if (/^(key|keys|prefix)$/.test(Object.keys(args)[0] ?? ""))
        assert.deepEqual(await candidates(`${name} ap`), ["app/"], name);
      if (flags["prefix"]?.type === "option")
        assert.deepEqual(await candidates(`${name} --prefix ap`), ["app/"], name);
    }
  });

  it("offers keys as ls prints them, and omits those that would be taken for flags", async () => {
    assert.deepEqual(await candidates("get h/"), [hostile]);
    const escaped = ["i/\\x0atouch ran", "i/\\x1b[2J", "i/\\xe2\\x80\\xae", "i/\\xff/"];
    assert.deepEqual(await candidates("get i/"), escaped);
    assert.deepEqual(await candidates("get 'i/\\xf"), ["i/\\xff/"]);
    assert.deepEqual(await candidates("get 'i/\\xff/"), ["i/\\xff/a"]);
    assert.deepEqual(await candidates("del "), ["app/", "h/", "i/", "many/", "url:x=y/", "~root"]);
    assert.deepEqual(await candidates("del -- -"), ["--prefix"]);
  });

  it("limits the number of suggested keys, but keeps enough variety that the shell does not complete a wrong common prefix", async () => {
    const found = await candidates("get many/");
    assert.ok(found.length < 700 && found.includes("many/a1000") && found.includes("many/b"));
  });

  it("gives up on a silent server, a stuck password command and a missing password", async () => {
    const silent = createServer((socket) => socket.on("error", () => {}).resume());
    const address = `127.0.0.1:${await listenOnLoopback(silent)}`;
    try {
      for (const flags of [`--endpoints ${address} --timeout 1h`, "-C stuck", "--user u"]) {
        const request = {
          METASTORE_COMPLETE_LINE: `metastore get ${flags} a`,
          METASTORE_COMPLETE_TIMEOUT: "200ms",
        };
        const reply = await metastore(["completion", "zsh", "--reply"], { env: { ...env, ...request } });
        assert.deepEqual([reply.stdout.toString(), reply.stderr, reply.exitCode], ["words\n", "", 0]);
      }
    } finally {
      silent.close();
    }
  });

  for (const [shell, options, setUp] of [
    ["bash", "--norc", 'eval "$(metastore completion bash)"'],
    ["zsh", "-f", 'autoload compinit; compinit -uD; eval "$(metastore completion zsh)"'],
    ["fish", "--no-config", "metastore completion fish | source"],
  ] as const) {
    it(`inserts candidates in ${shell} so that the command receives them unchanged`, async function () {
      skipIf(this, findProgram(shell) === undefined && `${shell} is not installed`);
      skipIf(this, !PseudoTerminal.isPossible && "python3 is not installed");
      const terminal = PseudoTerminal.run([shell, options, "-i"], {
        // Without HISTFILE, a killed shell writes its history while the folder is being removed.
        env: { ...env, TERM: "dumb", HISTFILE: "/dev/null" },
        columns: 300,
      });
      const argsOf = async (typed: string): Promise<string[]> => {
        const from = terminal.output.length;
        terminal.type(`${typed}\r`);
        await terminal.shows(/ARGS«.*»END/, from, 60_000);
        // The shell must be reading again before a tab is typed.
        await terminal.shows(/END\r?\n[\s\S]*[$#%>] /, from, 60_000);
        return /ARGS«(.*)»END/.exec(terminal.output.slice(from))![1]!.split("»«");
      };
      try {
        await argsOf(`cd ${folder}; ${setUp}; metastore ready`);
        assert.deepEqual(await argsOf("metastore ge\t--context=lo\turl:x=\t\t--cacert conf\t"), [
          "get",
          "--context=local",
          "url:x=y/z",
          "--cacert",
          "config.yaml",
        ]);
        for (const quote of ["", "'", '"'])
          assert.deepEqual(await argsOf(`metastore get ${quote}h/\t`), ["get", hostile], quote);
        assert.equal(existsSync(join(folder, "ran")), false);
      } finally {
        terminal.kill();
      }
    });
  }

  it("inserts candidates in PowerShell so that the command receives them unchanged", async function () {
    skipIf(this, findProgram("pwsh") === undefined && "pwsh is not installed");
    const script = `metastore completion powershell | Out-String | Invoke-Expression
foreach ($line in 'metastore lease gr', 'metastore get --context=lo', 'metastore get h/') {
  $found = TabExpansion2 $line $line.Length
  Invoke-Expression ($line.Substring(0, $found.ReplacementIndex) + $found.CompletionMatches[0].CompletionText)
}`;
    const { stdout } = await promisify(execFile)("pwsh", ["-NoProfile", "-Command", script], {
      env,
      cwd: folder,
    });
    assert.equal(stdout, `ARGS«lease»«grant»END\nARGS«get»«--context=local»END\nARGS«get»«${hostile}»END\n`);
    assert.equal(existsSync(join(folder, "ran")), false);
  });
});
