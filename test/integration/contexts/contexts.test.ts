import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { cpSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { op } from "../../../src/index.ts";
import { commands } from "../../../src/program.ts";
import { startCluster, type TestCluster } from "../../../src/testing/index.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { PseudoTerminal } from "../../unit/cli/tui/pty.ts";
import { buildCli } from "../support/cli-build.ts";
import { cleanUp, metastore, shell, temporaryFolder } from "../support/cli-process.ts";

describe("CLI contexts (named connection settings)", function () {
  this.timeout(120_000);
  let cluster: TestCluster;
  let env: Record<string, string>;
  const root = { user: { name: "root", password: "pw" } };

  before(async () => {
    cluster = await startCluster({ members: 1, flags: { "bcrypt-cost": 4 } });
    const { auth } = cluster.connect();
    await auth.userAdd("root", "pw");
    await auth.userGrantRole("root", "root");
    await auth.enable();
  });
  beforeEach(() => {
    env = { METASTORE_CONFIG: join(temporaryFolder(), "new", "config.yaml"), AT: cluster.endpoints.join() };
  });
  after(async () => {
    cleanUp();
    await cluster.close();
  });

  it("can be added, selected, listed, shown and removed", async () => {
    const { stdout, stderr } = await shell(
      `metastore batch --keep-going <<END
context add shop --endpoints $AT --user root --password-command "echo pw" --namespace shop/
context add other --endpoints 127.0.0.1:1 --use
-C shop put color blue
context use shop
get "" --prefix
context show -o json
context remove shop
context list
context show
context add other --endpoints 127.0.0.1:2
END`,
      env,
    );
    const lines = stdout.toString().split("\n");
    assert.ok(lines.includes("color\tblue"), stderr);
    const shown = JSON.parse(lines.find((line) => line.startsWith("{"))!);
    assert.deepEqual([shown.name, shown.current, shown.passwordCommand], ["shop", true, "echo pw"]);
    assert.deepEqual(lines.slice(-3), ["Context shop removed; no context is current", "other", ""]);
    assert.match(stderr, /no context is current.*"other" already exists/s);
    assert.equal(String((await cluster.connect(root).get("shop/color"))?.value), "blue");
    assert.equal(statSync(env["METASTORE_CONFIG"]!).mode & 0o777, 0o600);
  });

  it("a read-only context rejects every write unless --force-write is given", async () => {
    const client = cluster.connect(root);
    const lease = (await client.leases.grant(600)).id.toString(16);
    const changes = [
      "put a 1",
      "put a 1 --ttl 1m",
      "put a 1 --if-absent",
      "del a",
      "compact 1",
      "defrag",
      "lease grant 60",
      `lease revoke ${lease}`,
      `lease keep-alive ${lease}`,
      `lease keep-alive ${lease} --once`,
      "role add r",
      "auth disable",
      "member add n --peer-urls http://127.0.0.1:1",
    ];
    const reads = [
      "get a --count",
      "member list",
      "alarm list",
      "user list",
      "auth status",
      "lease list",
      "cluster health",
    ];
    const add = `context add p --endpoints ${env["AT"]} --user root --password-command "echo pw" --read-only --use`;
    const stdin = [add, ...changes, ...reads, "put forced 1 --force-write"].join("\n");
    const { stderr } = await metastore(["batch", "--keep-going"], { stdin, env });
    const failures = [...stderr.matchAll(/^Error: (.*)\nTry: .*\nline (\d+) failed with exit code (\d+)$/gm)];
    assert.deepEqual(
      failures.map((match) => match.slice(1)),
      changes.map((_, index) => [
        "the context is read-only, so the change was not sent",
        `${index + 2}`,
        "5",
      ]),
      stderr,
    );
    assert.equal(stderr.match(/failed with exit code/g)?.length, changes.length, stderr);
    assert.deepEqual([await client.get("a"), String((await client.get("forced"))?.value)], [undefined, "1"]);
  });

  it("with the readOnly setting, the client sends a transaction only if neither branch writes", async () => {
    const reader = cluster.connect({ ...root, readOnly: true });
    await reader.txn({ then: [op.get("a")] });
    await assert.rejects(reader.txn({ then: [op.get("a")], else: [op.put("a", "1")] }), {
      code: "PERMISSION_DENIED",
      outcome: "not-applied",
    });
  });

  it("a missing password is prompted for on a terminal without echo, and Ctrl-C exits with 130", async function () {
    skipIf(this, !PseudoTerminal.isPossible && "python3 is not installed");
    const command = [process.execPath, join(await buildCli(), "bin/run.js"), "put", "k", "v", "--user=root"];
    for (const [keys, code] of [
      ["pw\r", 0],
      ["p\x03", 130],
    ] as const) {
      const terminal = PseudoTerminal.run([...command, `--endpoints=${env["AT"]}`]);
      await terminal.shows("Password for root");
      terminal.type(keys);
      const end = await terminal.end();
      assert.deepEqual(
        [end.code, end.areModesSame, end.output.includes("pw")],
        [code, true, false],
        end.output,
      );
    }
  });

  it("'metastore get' loads the YAML parser only if there is a config file", async () => {
    const folder = temporaryFolder();
    // The parser defines its node types as global symbols when it is loaded.
    const probe =
      'const { for: f } = Symbol; Symbol.for = (k) => (k === "yaml.document" && console.error("YAML"), f(k));';
    writeFileSync(join(folder, "probe.cjs"), probe);
    const config = join(folder, "config.yaml");
    const get = () =>
      metastore(["get", "k", "--timeout=1ms"], {
        env: { METASTORE_CONFIG: config, NODE_OPTIONS: `--require ${join(folder, "probe.cjs")}` },
      });
    assert.doesNotMatch((await get()).stderr, /^YAML$/m);
    writeFileSync(config, "", { mode: 0o600 });
    assert.match((await get()).stderr, /^YAML$/m);
  });
});

describe("The CLI's help", function () {
  this.timeout(120_000);
  after(cleanUp);

  it("lists every command in at most 80 columns", async () => {
    const help = (await metastore(["--help"], { env: { OCLIF_COLUMNS: "200" } })).stdout.toString();
    for (const name of Object.keys(commands))
      assert.match(help, new RegExp(`^  ${name.split(" ")[0]} +[A-Z]`, "m"));
    assert.deepEqual(
      help.split("\n").filter((line) => line.length > 80),
      [],
    );
  });

  it("is the same without oclif.manifest.json", async () => {
    const copy = temporaryFolder();
    for (const name of ["bin", "dist", "package.json"])
      cpSync(join(await buildCli(), name), join(copy, name), { recursive: true });
    for (const args of [["--help"], ["help", "lease", "grant"]]) {
      const { stdout, stderr } = await promisify(execFile)(process.execPath, [
        join(copy, "bin/run.js"),
        ...args,
      ]);
      assert.deepEqual([stdout, stderr], [(await metastore(args)).stdout.toString(), ""]);
    }
  });
});
