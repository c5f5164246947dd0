/** Runs every command without a server, without a quorum, without credentials and without permission. */

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { exitCode } from "../../../src/cli/framework/errors/exit-codes.ts";
import { commands } from "../../../src/program.ts";
import { startCluster, type TestCluster } from "../../../src/testing/index.ts";
import { until } from "../../support/harness/polling.ts";
import { freePort } from "../../support/harness/ports.ts";
import { cleanUp, metastore, temporaryFolder } from "../support/cli-process.ts";
import { run, withFlags } from "./in-process.ts";

type Situation = "noServer" | "noQuorum" | "noCredentials" | "noPermission";

/** The possible exit codes, and a text that the command prints instead of the usual hint. */
type Expected = readonly [exitCode: number | readonly number[], printed?: RegExp];

/** A command's arguments, and the situations in which it does not fail in the usual way. */
type Row = { readonly args: string; readonly failsAtOnce?: boolean } & Partial<Record<Situation, Expected>>;

const usual: Record<Situation, readonly [exitCode: number, hint: RegExp]> = {
  noServer: [exitCode.unavailable, /"metastore doctor"/],
  noQuorum: [exitCode.unavailable, /"metastore doctor"/],
  noCredentials: [exitCode.forbidden, /--user and --password-file/],
  noPermission: [exitCode.forbidden, /a user with the required permission/],
};

const succeeds: Expected = [exitCode.ok];

/** The commands that use no client, or that run other commands, or that need a terminal or outlast every failure. */
const exempt = [
  ...["batch", "browse", "completion", "help", "playground"],
  ...["cert export", "cert init", "cert revoke", "cert status"],
  ...["context add", "context list", "context remove", "context show", "context use"],
  ...["archive keygen", "serve", "snapshot ls", "snapshot restore", "snapshot status", "wal dump"],
  ...["archive restore", "archive run", "archive status", "record"],
];

/** In `args`, DIR is a temporary directory, LEASE a lease with a key, and MEMBER the name of a running member. */
const rows: Record<string, Row> = {
  "alarm disarm": { args: "", noPermission: succeeds },
  "alarm list": { args: "", noPermission: succeeds },
  "archive verify": { args: "DIR" },
  "auth disable": { args: "" },
  "auth enable": { args: "" },
  "auth status": { args: "", noCredentials: succeeds, noPermission: succeeds },
  bench: { args: "put --total 1" },
  blame: { args: "k" },
  "cluster health": {
    args: "",
    noServer: [exitCode.unavailable, /is unhealthy/],
    noQuorum: [exitCode.unavailable, /is unhealthy/],
    noPermission: succeeds,
  },
  "cluster resize": { args: "1 --wait 0", noPermission: [exitCode.usage, /metastore member remove/] },
  "cluster status": { args: "--once", noQuorum: [exitCode.partial, /no leader/], noPermission: succeeds },
  compact: { args: "1 --yes" },
  defrag: { args: "", noQuorum: [exitCode.partial, /^defragmented/] },
  del: { args: "k --prefix --yes" },
  diff: { args: "k --rev 1" },
  doctor: {
    args: "",
    noServer: [exitCode.unavailable, /cluster-unreachable/],
    noQuorum: [exitCode.unavailable, /CRITICAL/],
    noPermission: [[exitCode.ok, exitCode.partial], /See "Add a member" in \S+.docs.operations/],
  },
  du: { args: "k" },
  edit: { args: "k" },
  elect: { args: "k v" },
  export: { args: "k --prefix" },
  get: { args: "k" },
  history: { args: "k" },
  import: { args: "DIR/keys.yaml --yes" },
  "leader move": { args: "MEMBER", noPermission: succeeds },
  "leader show": { args: "", noPermission: succeeds },
  "lease grant": { args: "60", noPermission: succeeds },
  "lease keep-alive": { args: "LEASE --once" },
  "lease list": { args: "", noQuorum: succeeds },
  "lease revoke": { args: "LEASE --yes" },
  "lease show": { args: "LEASE --keys" },
  lock: { args: "k" },
  log: { args: "k" },
  ls: { args: "k" },
  "member add": {
    args: "new --peer-urls http://127.0.0.1:1",
    failsAtOnce: true,
    noQuorum: [exitCode.unavailable, /find the unreachable member/],
  },
  "member list": { args: "", noPermission: succeeds },
  "member promote": { args: "MEMBER" },
  "member remove": { args: "MEMBER" },
  "member replace": {
    args: "MEMBER --name new --peer-urls http://127.0.0.1:1",
    failsAtOnce: true,
    noQuorum: [exitCode.unavailable, /start m2 .* first/],
    noPermission: [exitCode.runtime, /it is the only voting member/],
  },
  "member update": { args: "MEMBER --peer-urls http://127.0.0.1:1" },
  mirror: {
    args: "k --prefix --once --yes --from ENDPOINTS --to OTHER",
    noServer: [exitCode.unavailable, /doctor|check --from and --to/],
    noQuorum: [exitCode.unavailable, /doctor|check --from and --to/],
  },
  operation: { args: "", noPermission: succeeds },
  put: { args: "k v" },
  resume: { args: "DIR/keys.plan" },
  "quota list": { args: "", noPermission: succeeds },
  "quota remove": { args: "k" },
  "quota set": { args: "k --max-keys 1" },
  "role add": { args: "r" },
  "role grant": { args: "r read k" },
  "role list": { args: "" },
  "role remove": { args: "r" },
  "role revoke": { args: "r k" },
  "role show": { args: "r" },
  rollback: { args: "--prefix k --rev 1 --yes" },
  run: { args: "k/ -- true" },
  "snapshot save": { args: "DIR/backup.snap", noQuorum: succeeds },
  txn: { args: "DIR/txn.yaml" },
  undo: { args: "2 k --yes" },
  "user add": { args: "u --no-password" },
  "user grant": { args: "u r" },
  "user list": { args: "" },
  "user password": { args: "root --new-password-file DIR/password" },
  "user remove": { args: "u" },
  "user revoke": { args: "u r" },
  "user show": { args: "root" },
  version: {
    args: "",
    noServer: succeeds,
    noQuorum: succeeds,
    noCredentials: succeeds,
    noPermission: succeeds,
  },
  wait: { args: "k" },
  watch: { args: "k" },
};

/**
 * Returns whether a command fails only when its timeout has passed. A short timeout is safe for those, because a slow
 * host causes the same exit code and hint.
 */
function waits(row: Row, situation: Situation): boolean {
  return (
    !(row.failsAtOnce && row[situation]) && (row[situation] ?? usual[situation])[0] === exitCode.unavailable
  );
}

describe("Every command", function () {
  this.timeout(120_000);
  const clusters: TestCluster[] = [];
  const endpoints = {} as Record<Situation, string>;
  const words: Record<string, string> = {};
  const { VISUAL } = process.env;

  before(async () => {
    await Promise.all(Object.values(commands).map((load) => load()));
    const folder = temporaryFolder();
    writeFileSync(join(folder, "keys.yaml"), "k: v\n");
    const plan = [
      { format: "metastore plan 2", namespace: "", length: 1 },
      { action: "create", key: "k" },
    ];
    writeFileSync(join(folder, "keys.plan"), plan.map((line) => JSON.stringify(line)).join("\n"));
    writeFileSync(join(folder, "txn.yaml"), 'then: ["put k v"]\n');
    writeFileSync(join(folder, "password"), "a long enough password\n");
    const [secured, broken, other] = await Promise.all([
      startCluster({ members: 1, flags: { "bcrypt-cost": 4 } }),
      startCluster({ members: 2 }),
      startCluster({ members: 1 }),
    ]);
    clusters.push(secured, broken, other);
    const client = secured.connect();
    const { id } = await client.leases.grant(600);
    await client.put("k", "v", { lease: id });
    for (const name of ["root", "nobody"]) await client.auth.userAdd(name, "secret-password");
    await client.auth.roleAdd("root");
    await client.auth.userGrantRole("root", "root");
    await client.auth.enable();
    await broken.members[1]!.kill();
    const probe = broken.connect({ endpoints: [broken.members[0].endpoint] });
    await until(async () => (await probe.maintenance.status()).leader === 0n, "the survivor has no leader");
    endpoints.noServer = `127.0.0.1:${await freePort()}`;
    // The dead member is tried last, so its failure must not hide that of the survivor.
    endpoints.noQuorum = broken.endpoints.join(",");
    endpoints.noCredentials = endpoints.noPermission = secured.endpoints[0]!;
    Object.assign(words, {
      DIR: folder,
      LEASE: id.toString(16),
      MEMBER: secured.members[0].name,
      OTHER: other.endpoints[0],
    });
    process.env["VISUAL"] = "false";
    // Each running command listens for signals, and for errors on stdout.
    for (const emitter of [process, process.stdout]) emitter.setMaxListeners(0);
  });

  after(async () => {
    for (const emitter of [process, process.stdout]) emitter.setMaxListeners(10);
    if (VISUAL === undefined) delete process.env["VISUAL"];
    else process.env["VISUAL"] = VISUAL;
    await Promise.all(clusters.map((cluster) => cluster.close()));
    cleanUp();
  });

  /** Returns what is wrong with the result of a command, or undefined. */
  async function problemOf(name: string, row: Row, situation: Situation): Promise<string | undefined> {
    const values: Record<string, string> = { ...words, ENDPOINTS: endpoints[situation] };
    const args = row.args.replace(/[A-Z]{3,}/g, (word) => values[word]!);
    const [code, text] = row[situation] ?? usual[situation];
    const flags = ["--timeout", waits(row, situation) ? "1s" : "60s"];
    if (!row.args.includes("ENDPOINTS")) flags.push("--endpoints", endpoints[situation]);
    if (situation === "noPermission") flags.push("--user", "nobody:secret-password");
    const ran = await run(withFlags(`${name} ${args}`, flags));
    const said = row[situation] ? ran.stdout + ran.stderr + ran.hint : (ran.hint ?? "");
    const isRight =
      [code].flat().includes(ran.exitCode) &&
      (text?.test(said) ?? true) &&
      !/metastore serve(?! --force-new-cluster)/.test(ran.hint ?? "");
    return isRight ? undefined : `${name}: ${JSON.stringify(ran)}`;
  }

  it("has a row in the table of failures, or is exempt from it", () => {
    assert.deepEqual([...Object.keys(rows), ...exempt].sort(), Object.keys(commands).sort());
  });

  for (const [situation, title] of [
    ["noServer", "without a server"],
    ["noQuorum", "without a quorum"],
    ["noCredentials", "without credentials"],
    ["noPermission", "without permission"],
  ] as const) {
    it(`has the expected exit code and hint ${title}`, async () => {
      // Only the commands that wait for their timeout run concurrently, so that they cannot delay the others.
      const all = Object.entries(rows);
      const problems = await Promise.all(
        all.map(([name, row]) => waits(row, situation) && problemOf(name, row, situation)),
      );
      for (const [name, row] of all)
        if (!waits(row, situation)) problems.push(await problemOf(name, row, situation));
      assert.equal(problems.filter(Boolean).join("\n"), "");
    });
  }

  it("gets the endpoints and the user of the batch that it is a line of", async () => {
    const args = [
      "batch",
      "--endpoints",
      endpoints.noPermission,
      "--timeout",
      "1m",
      "--user",
      "root:secret-password",
    ];
    const { stdout, stderr } = await metastore(args, { stdin: "put 'b/\\xff' 1\nls b/\n" });
    assert.equal(stdout.toString(), "OK\nb/\\xff\n", stderr);
  });

  it("reports the member that has no quorum, whichever endpoint is tried last", async () => {
    const [survivor, dead] = endpoints.noQuorum.split(",");
    const client = clusters[1]!.connect({ endpoints: [survivor!, dead!], maxRetryRounds: 1 });
    await client.kv.range("k", { serializable: true });
    await assert.rejects(client.kv.range("k", { timeoutMs: 1_000 }), {
      endpoint: survivor,
      reason: undefined,
    });
  });
});
