import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect } from "../../../src/client/index.ts";
import { until } from "../../support/harness/polling.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { PseudoTerminal } from "../../unit/cli/tui/pty.ts";
import { buildCli } from "../support/cli-build.ts";
import {
  cleanUp,
  type Finished,
  metastore,
  startTestServer,
  type TestServer,
  temporaryFolder,
} from "../support/cli-process.ts";

describe("user, role and auth commands", function () {
  this.timeout(60_000);
  let server: TestServer;
  const run = (args: string, stdin = "", user = "root:of-all"): Promise<Finished> =>
    metastore(args.split(" "), {
      stdin,
      env: { METASTORE_ENDPOINTS: server.endpoint, METASTORE_USER: user },
    });
  const out = async (...args: Parameters<typeof run>): Promise<string> => {
    const { stdout, stderr, exitCode } = await run(...args);
    assert.equal(exitCode, 0, `${args[0]}: ${stderr}`);
    return stdout.toString("utf8");
  };

  before(async () => {
    server = await startTestServer();
  });
  after(cleanUp);

  it('say what is missing if "auth enable" is run before the root user is set up', async () => {
    const anyone = (args: string) => run(args, "", "");
    const stderrOf = async (args: string) => (await anyone(args)).stderr;
    assert.match(
      await stderrOf("auth enable"),
      /^Error: the root user does not exist\nTry: .*metastore user add root:PASSWORD/,
    );
    assert.match(await stderrOf("user grant root root"), /^Error: no such user\nTry: +metastore user list\n/);
    await anyone("user add root:of-all");
    assert.match(
      await stderrOf("auth enable"),
      /^Error: the root user does not have .*\nTry: +metastore user grant root root\n/,
    );
    assert.match(await stderrOf("role show none"), /^Error: no such role\nTry: +metastore role list\n/);
    await anyone("user remove root");
  });

  it("create users whose access is limited to their roles", async () => {
    await out("user add root:of-all");
    await out("user grant root root");
    await out("role add editor");
    assert.equal(
      await out("role grant editor readwrite config/ --prefix"),
      "role editor may read and write every key that starts with config/\n",
    );
    await out("user add alice --new-password-file -", "her own\n");
    await out("user grant alice editor");
    assert.equal(await out("auth enable"), "authentication is enabled\n");
    assert.equal(await out("role show editor"), "readWrite config/ and all keys with this prefix\n");
    assert.equal(await out("user show alice", "", "alice:her own"), "editor\n");
    assert.equal(await out("put config/a 1", "", "alice:her own"), "OK\n");
    const rejected = await run("get other", "", "alice:her own");
    assert.deepEqual([rejected.exitCode, rejected.stdout.length], [5, 0]);
    assert.match(rejected.stderr, /etcdserver: permission denied\nWhy: +the user "alice" .* "other"\n/);
    const txn = await run("txn", "\nput elsewhere 1\n\n", "alice:her own");
    assert.match(txn.stderr, /the user "alice" .* "elsewhere"\n/);
    assert.deepEqual(JSON.parse(await out("user list -o json")), { users: ["alice", "root"] });
  });

  it("reject the grant of an empty prefix, and say how to grant all keys", async () => {
    await out("role add auditor");
    const { exitCode, stderr } = await run("role grant auditor read  --prefix");
    assert.equal(exitCode, 2);
    assert.match(stderr, /metastore role grant auditor read (''|"") --from-key/);
    assert.equal(await out("role show auditor"), "");
    assert.equal(await out("role grant auditor read  --from-key"), "role auditor may read every key\n");
    await out("role remove auditor");
  });

  it("reject reading two passwords from stdin", async () => {
    const twice = "user add zed --new-password-file - --user root --password-file -";
    const { exitCode, stderr } = await run(twice, "new\nof-all\n");
    assert.equal(exitCode, 2);
    assert.match(stderr, /^Error: stdin can be read only once\n/);
  });

  it("reject an empty password", async () => {
    for (const line of [
      "user add eve --new-password-file -",
      "user add eve:",
      "user password alice --new-password-file -",
    ]) {
      const { exitCode, stderr } = await run(line, "\n");
      assert.deepEqual([exitCode, /password for "\w+" is empty/.test(stderr)], [2, true], line);
    }
    assert.deepEqual(JSON.parse(await out("user list -o json")), { users: ["alice", "root"] });
  });

  it("change a password, but fail for a user that was created without one", async () => {
    await out("user add bob:old");
    const changed = await run("user password bob --new-password-file -", "new");
    assert.equal(changed.stdout.toString(), "password of bob changed\n");
    assert.match(changed.stderr, /^To undo this: metastore undo [^\n]*auth:\S+\n$/);
    await out("user remove bob");
    await out("user add bob --no-password");
    const { exitCode, stdout, stderr } = await run("user password bob --new-password-file -", "new");
    assert.deepEqual([exitCode, stdout.length], [2, 0]);
    assert.match(stderr, /"bob" was created without a password/);
    await out("user remove bob");
  });

  it("take a colon as a part of the name if a flag gives the password, also in a batch", async () => {
    await out("user add system:node --no-password");
    await out("user add alice:reader --new-password-file -", "old");
    await out("user password alice:reader --new-password-file -", "new");
    await out("user grant alice:reader root");
    const file = join(temporaryFolder(), "password");
    writeFileSync(file, "new");
    const { stdout, stderr } = await run(`batch --user alice:reader --password-file ${file}`, "user list\n");
    assert.equal(stdout.toString(), "alice\nalice:reader\nroot\nsystem:node\n", stderr);
    await out("user remove system:node");
    await out("user remove alice:reader");
  });

  it("never send, print or save a password as a part of a name", async () => {
    const folder = temporaryFolder();
    const [auditLog, config] = [join(folder, "audit.log"), join(folder, "config.yaml")];
    const { endpoint } = await startTestServer({ flags: [`--audit-log=${auditLog}`, "--bcrypt-cost=4"] });
    const env = {
      METASTORE_ENDPOINTS: endpoint,
      METASTORE_USER: "root",
      METASTORE_PASSWORD: "pw",
      METASTORE_CONFIG: config,
    };
    const lines = [
      "auth enable --create-root",
      "user add bob:hunter2",
      "user grant bob root",
      "del a/ --prefix --user bob:hunter2",
      ...["password", "show", "remove"].map((verb) => `user ${verb} bob:hunter2`),
      ...["grant", "revoke"].map((verb) => `user ${verb} bob:hunter2 root`),
      "put last line",
    ];
    const batch = await metastore(["batch", "--keep-going"], { env, stdin: lines.join("\n") });
    assert.deepEqual(
      batch.stderr.match(/(?<=line )\d+(?= failed)/g),
      ["5", "6", "7", "8", "9"],
      batch.stderr,
    );
    const context = await metastore(`context add c --endpoints ${endpoint} --user bob:hunter2`.split(" "), {
      env,
    });
    assert.equal(context.exitCode, 2);
    assert.doesNotMatch(`${batch.stdout}${batch.stderr}${context.stderr}`, /hunter2/);
    await until(() => readFileSync(auditLog, "utf8").includes('"last"'));
    // The server would have hidden a password that it had received.
    assert.doesNotMatch(readFileSync(auditLog, "utf8"), /bob:/);
  });

  it("belong to the operation of their batch, whose undo names them", async () => {
    await out("role add admins");
    await out("user add bob:pw");
    const undoIdIn = (stderr: string) => /metastore undo .*?(\S+)\n/.exec(stderr)?.[1] ?? assert.fail(stderr);
    for (const lines of [
      "put cfg/x 1\nuser grant bob admins\nput cfg/y 2",
      "user grant bob admins",
      "put cfg/x 1\nuser grant bob admins --user root:of-all",
    ]) {
      const undone = await run(`undo ${undoIdIn((await run("batch", lines)).stderr)} --yes`);
      assert.equal(undone.exitCode, 6, `${lines}: ${undone.stderr}`);
      await out(`undo ${/auth:\S+/.exec(undone.stderr)?.[0]} --yes`);
      assert.equal(await out("batch", "user show bob\nls cfg/"), "");
    }
    const { stderr } = await run("batch", "user remove bob\nrole remove admins\nquota set q/ --max-keys 1");
    assert.match(stderr, /^No undo takes back the changes to quotas.\nTo undo this: /);
  });

  it("give a new user a prefix through a role of its own, but never through an existing role", async () => {
    await out("user add app:pw --prefix app/");
    assert.equal(await out("role show app"), "readWrite app/ and all keys with this prefix\n");
    assert.equal(await out("put app/a 1", "", "app:pw"), "OK\n");
    await out("user remove app");
    for (const [line, message] of [
      ["user add app:pw --prefix other/", /the role app already exists/],
      ["user add all:pw --prefix=", /--prefix/],
    ] as const) {
      const { exitCode, stderr } = await run(line);
      assert.equal(exitCode, 2);
      assert.match(stderr, message);
    }
    await out("role remove app");
    assert.deepEqual(JSON.parse(await out("user list -o json")), { users: ["alice", "root"] });
  });

  it("ask twice for a new password on a terminal, without showing it", async function () {
    skipIf(this, !PseudoTerminal.isPossible && "requires python3 to create a pseudo-terminal");
    const program = [process.execPath, join(await buildCli(), "bin/run.js")];
    const env = { METASTORE_ENDPOINTS: server.endpoint, METASTORE_USER: "root:of-all" };
    for (const [command, first, second, code] of [
      ["add", "typed-1", "typed-2", 2],
      ["add", "typed-1", "typed-1", 0],
      ["password", "typed-3", "typed-3", 0],
    ] as const) {
      const terminal = PseudoTerminal.run([...program, "user", command, "bob"], { env, columns: 200 });
      await terminal.shows("New password for bob");
      terminal.type(`${first}\r`);
      await terminal.shows("Repeat the password for bob");
      terminal.type(`${second}\r`);
      const end = await terminal.end();
      assert.deepEqual([end.code, end.output.includes("typed-")], [code, false], end.output);
    }
    await out("user show bob", "", "bob:typed-3");
    await out("user remove bob");
    assert.match((await run("user add bob")).stderr, /no password for "bob"/);
  });

  it('report how many keys "del" has already deleted if permission is denied for a later key', async () => {
    const keys = Array.from({ length: 127 }, (_, i) => `config/${i}`).join(" ");
    const { exitCode, stderr } = await run(`del config/a ${keys} other -o json`, "", "alice:her own");
    const { error } = JSON.parse(stderr);
    assert.deepEqual([exitCode, error.outcome, error.retryable], [5, "unknown", false]);
    assert.match(error.why, /^deleted before the failure: 1 key$/);
    assert.equal((await run("get config/a", "", "alice:her own")).exitCode, 3);
  });

  it("work on the same users and roles as the client library, and accept etcdctl's command names", async () => {
    const client = connect({ endpoints: server.endpoint, user: { name: "root", password: "of-all" } });
    try {
      await client.auth.roleAdd("viewer");
      await client.auth.roleGrantPermission("viewer", "read", "a");
      await out("user grant-role alice viewer");
      assert.deepEqual(await client.auth.userGet("alice"), ["editor", "viewer"]);
      assert.deepEqual(await client.auth.roleGet("viewer"), [
        { type: "read", key: Buffer.from("a"), rangeEnd: Buffer.alloc(0) },
      ]);
      await assert.rejects(client.auth.roleRevokePermission("viewer", "b"), /permission is not granted/);
      await assert.rejects(client.auth.userAdd(7 as unknown as string, "x"), TypeError);
      await client.auth.userAdd("one\ntwo", "x");
      assert.equal(await out("user list"), "alice\none\\ntwo\nroot\n");
      await client.auth.userChangePassword("alice", "new");
      assert.equal((await run("get config/a", "", "alice:her own")).exitCode, 5);
      await out("auth disable");
      assert.equal((await client.auth.status()).isEnabled, false);
    } finally {
      client.destroy();
    }
  });
});
