import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect, type MetaStoreClient } from "../../../src/client/index.ts";
import { freePort } from "../../support/harness/ports.ts";
import {
  cleanUp,
  metastore,
  shell,
  startTestServer,
  type TestServer,
  temporaryFolder,
} from "../support/cli-process.ts";

describe("CLI commands against a single server", function () {
  this.timeout(120_000);
  let server: TestServer;
  let env: Record<string, string>;
  /** Sets up test data without the cost of starting a process. */
  let client: MetaStoreClient;
  const run = (args: string[], stdin: string | Buffer = "") => metastore(args, { stdin, env });
  const text = async (args: string[]): Promise<string> => (await run(args)).stdout.toString("utf8");

  before(async () => {
    server = await startTestServer();
    env = { METASTORE_ENDPOINTS: server.endpoint };
    client = connect({ endpoints: server.endpoint });
  });
  after(async () => {
    client.destroy();
    assert.equal(await server.stop(), 0);
    cleanUp();
  });

  it("round-trips a megabyte of random bytes from stdin or a file", async () => {
    const file = join(temporaryFolder(), "f");
    writeFileSync(file, randomBytes(1_000_000));
    const { exitCode, stderr } = await shell(
      `metastore put k - < ${file} && metastore get k --raw | cmp - ${file}`,
      env,
    );
    assert.equal(exitCode, 0, stderr);
    const other = await shell(`metastore put k2 --file ${file} && metastore get k2 | cmp - ${file}`, env);
    assert.equal(other.exitCode, 0, other.stderr);
  });

  it("rejects arguments that are not valid UTF-8", async () => {
    const { exitCode, stderr } = await shell("metastore put $'k\\xff' v", env);
    assert.equal(exitCode, 2);
    assert.match(
      stderr,
      /^Error: argument is not valid UTF-8 or .*: "k.+\nTry: .* "metastore put KEY - < FILE"/,
    );
  });

  it("accepts flags before the command, as etcdctl does", async () => {
    await client.kv.put("first", "-");
    const { METASTORE_ENDPOINTS: endpoint = "" } = env;
    const flags = ["--endpoints", endpoint, "--timeout=9s", "-o", "json", "-q"];
    for (const line of [
      ["get", "first"],
      ["get", "--", "first"],
    ]) {
      const { stdout, exitCode } = await metastore([...flags, ...line], { env: {} });
      assert.deepEqual([exitCode, JSON.parse(String(stdout)).kvs[0].value], [0, "-"]);
    }
    assert.equal(
      (await metastore([`--endpoints=${endpoint}`, "endpoint", "health"], { env: {} })).exitCode,
      0,
    );
  });

  it("fails with a short error if stdout cannot be written", async () => {
    const { exitCode, stderr } = await shell("metastore help exit-codes > /dev/full", env);
    assert.equal(exitCode, 1);
    assert.match(stderr, /^Error: cannot write to stdout: ENOSPC.*\nTry: .*\n$/);
  });

  it("fails in every format if a large output cannot be written", async () => {
    await text(["put", "full/large", "x".repeat(100_000)]);
    const formats = ["simple", "json", "jsonl", "yaml"].map((format) => `get full/ --prefix -o ${format}`);
    for (const line of ["get full/large", "export full/", ...formats]) {
      const { exitCode, stderr } = await shell(`metastore ${line} > /dev/full`, env);
      assert.equal(exitCode, 1, line);
      assert.match(stderr, /cannot write to stdout: ENOSPC/, line);
    }
  });

  it("waits for the end of a slow stdin and stores every byte", async () => {
    assert.equal((await shell("(sleep 1; echo v) | metastore put slow -", env)).exitCode, 0);
    assert.equal(await text(["get", "slow"]), "v\n");
  });

  it("stores nothing if stdin is unreadable, such as a directory", async () => {
    await client.kv.put("kept", "old");
    const { exitCode, stderr } = await shell("metastore put kept - < /", env);
    assert.deepEqual([exitCode, await text(["get", "kept"])], [2, "old"]);
    assert.match(stderr, /^Error: cannot read stdin: EISDIR.*\nTry: /);
    for (const command of ["txn", "batch"])
      assert.notEqual((await shell(`metastore ${command} < /`, env)).exitCode, 0, command);
  });

  it('"get --keys" prints the lease id but not the value in its JSON output', async () => {
    // The lease must not expire during a later test, because that would add a revision.
    await client.kv.put("leased", "v", { lease: (await client.leases.grant(3_600)).id });
    const { value, ...metadata } = JSON.parse(await text(["get", "leased", "-o", "jsonl"]));
    assert.equal(value, "v");
    assert.match(metadata.lease, /^[0-9a-f]*[1-9a-f][0-9a-f]*$/);
    assert.deepEqual(JSON.parse(await text(["get", "leased", "--keys", "-o", "jsonl"])), metadata);
  });

  it("batch runs commands in order and stops at the first failure, unless --keep-going is set", async () => {
    const lines = ["put x 'a b'", "# a remark", "", 'put y "1\\n2"', "get x", "get nokey", "get y --keys"];
    const stopped = await run(["batch"], lines.join("\n"));
    assert.deepEqual([stopped.exitCode, String(stopped.stdout)], [3, "OK\nOK\na b"]);
    assert.match(
      stopped.stderr,
      /^Error: key "nokey" does not exist\nline 6 failed with exit code 3\nTo undo this: metastore undo .*op\d+-\w{10}\+2\n$/,
    );
    const whole = await run(["batch", "--keep-going"], lines.join("\n"));
    assert.deepEqual([whole.exitCode, String(whole.stdout)], [3, "OK\nOK\na by\n"]);
    const many = await run(["batch"], "get x --keys\n".repeat(100));
    assert.deepEqual([many.exitCode, many.stderr, String(many.stdout)], [0, "", "x\n".repeat(100)]);
  });

  it("batch stops at a command that reads stdin, even with --keep-going", async () => {
    await client.kv.put("w", "stays");
    for (const reader of [
      "put z -",
      "txn",
      "snapshot status -",
      "snapshot restore - --data-dir never",
      "batch",
    ]) {
      const { exitCode, stderr } = await run(["batch", "-k"], `${reader}\n\ndel w\n`);
      assert.deepEqual([exitCode, await text(["get", "w"])], [2, "stays"], reader);
      assert.match(stderr, /stdin is already used for the batch commands/);
    }
  });

  it("batch stops at a usage error, even with --keep-going", async () => {
    await client.kv.put("w", "stays");
    for (const line of ["txn --fromat text", "tnx", "put z"]) {
      const { exitCode } = await run(["batch", "-k"], `${line}\n\ndel w\n`);
      assert.deepEqual([exitCode, await text(["get", "w"])], [2, "stays"], line);
    }
  });

  it("batch stops at an unterminated quote and reports its line number", async () => {
    await client.kv.put("w", "stays");
    const { exitCode, stderr } = await run(["batch", "-k"], 'get nokey\nput v "open\ndel w\n"\n');
    assert.deepEqual([exitCode, await text(["get", "w"])], [2, "stays"]);
    assert.match(stderr, /\nError: line 2: unterminated quote: put v "open\nTry: .*\n$/);
  });

  it("batch applies its output format to results and errors, unless a command selects its own format", async () => {
    const { stdout, stderr } = await run(
      ["batch", "-o", "json"],
      "put v 1\nget v\nget v -o simple\nget nokey",
    );
    const [put, get, ...rest] = String(stdout).split("\n");
    assert.equal(typeof JSON.parse(put!).revision, "number");
    assert.equal(JSON.parse(get!).kvs[0].value, "1");
    assert.deepEqual(rest, ["1"]);
    assert.equal(JSON.parse(stderr).error.code, "NOT_FOUND");
  });

  it("get exits with 3 and prints nothing to stdout for a missing key", async () => {
    const { exitCode, stdout, stderr } = await run(["get", "nokey"]);
    assert.equal(exitCode, 3);
    assert.equal(stdout.length, 0);
    assert.equal(stderr, 'Error: key "nokey" does not exist\n');
  });

  it("handles timeouts and intervals that exceed Node's maximum timer delay", async () => {
    const { revision } = (await client.kv.put("month", "1")).header;
    const watching = await run(["watch", "month", "--rev", String(revision), "--once", "--timeout", "1000h"]);
    assert.deepEqual([watching.stderr, String(watching.stdout)], ["", "PUT\tmonth\t1\n"]);
    const statusRun = await run(["cluster", "status", "--once", "--timeout", "9999h"]);
    assert.deepEqual([statusRun.exitCode, statusRun.stderr], [0, ""]);
    const status = "metastore cluster status --watch --interval 30d -o jsonl";
    const { stdout } = await shell(`${status} | timeout 5 cat | wc -l`, env);
    assert.ok(Number(String(stdout)) <= 1, String(stdout));
  });

  it("watch exits with 0 when the program reading its output exits, without waiting for another event", async () => {
    const { revision } = (await client.kv.put("ab", "1")).header;
    const { exitCode, stdout } = await shell(
      `metastore watch a --prefix --rev ${revision} -o jsonl | head -1`,
      env,
    );
    assert.equal(exitCode, 0);
    const record = JSON.parse(stdout.toString("utf8"));
    assert.equal(record.type, "put");
    assert.equal(record.key, "ab");
    assert.equal(record.value, "1");
  });

  it("watch prints nothing to stderr while it is piped for several seconds", async () => {
    const { stderr } = await shell("metastore watch a | timeout 5 cat", env);
    assert.equal(stderr, "");
  });

  it("exits with 4 and a hint if no server is running", async () => {
    const endpoint = `127.0.0.1:${await freePort()}`;
    const { exitCode, stderr, stdout } = await metastore(["get", "a", "--timeout", "2s"], {
      env: { METASTORE_ENDPOINTS: endpoint },
    });
    assert.equal(exitCode, 4);
    assert.equal(stdout.length, 0);
    assert.match(
      stderr,
      new RegExp(`^Error: cannot reach ${endpoint}\nWhy: .*refused.*\nTry: .*metastore doctor`),
    );
    const json = await metastore(["watch", "a", "-o", "json"], { env: { ETCDCTL_ENDPOINTS: endpoint } });
    assert.equal(json.exitCode, 4);
    const { error } = JSON.parse(json.stderr);
    assert.equal(error.code, "UNAVAILABLE");
    assert.equal(error.endpoint, endpoint);
    assert.equal(error.retryable, true);
  });

  it("prints errors to stderr only, as JSON if JSON output is selected", async () => {
    for (const format of ["json", "jsonl"]) {
      const missing = await run(["get", "nokey", "-o", format]);
      assert.deepEqual([missing.exitCode, missing.stdout.length], [3, 0]);
      assert.deepEqual(JSON.parse(missing.stderr).error.code, "NOT_FOUND");
      const usage = await run(["get", "-o", format]);
      assert.deepEqual([usage.exitCode, usage.stdout.length], [2, 0]);
      assert.equal(JSON.parse(usage.stderr).error.code, "USAGE");
    }
    assert.equal((await run(["put", "k"], "not read")).exitCode, 2);
  });

  it("exits with 2 and a hint for usage errors", async () => {
    for (const [line, message, hint] of [
      ["gett a", 'unknown command "gett"', "metastore get"],
      ["member lst", 'unknown command "member lst"', "metastore member list"],
      ["kv get a", 'unknown command "kv"', "get, put, del and txn are top-level commands, .*"],
      ["members", 'unknown command "members"', "metastore member list"],
      ["--debug put k v", "expected a command, but got --debug", "put the command before its flags; .*"],
      ["help nosuch", 'unknown command "nosuch"', "metastore --help"],
      ["stop", 'unknown command "stop"', "stop a server gracefully with Ctrl-C, .*"],
      ["get a --jq .b", "unknown flag --jq", "pipe the output into jq, .*"],
      ["get a --prefx", "unknown flag --prefx", "--prefix"],
      ["put -dash val", "unknown flag -dash", 'if a key or value starts with a dash, put "--" before it; .*'],
      ["put k two words", 'unexpected argument "words"', "quote keys and values .*"],
      ["playground --members 0", "--members must be an integer greater than or equal to 1, but got 0", ".*"],
      ["get", "missing KEY", ".*--help.*"],
      ["get a --rev abc", '--rev is not a whole number: "abc"', "use a whole number, 0 or greater"],
      ["member add n4", "missing required flag --peer-urls", ".*--help.*"],
      ["get a --timeout", "--timeout requires a value", ".*--help.*"],
      [
        "get a -o xml",
        "invalid value xml for --output; expected one of: table, simple, json, jsonl, yaml",
        ".*--help.*",
      ],
    ] as const) {
      const { exitCode, stderr, stdout } = await run(line.split(" "));
      assert.deepEqual([exitCode, stdout.length], [2, 0], line);
      assert.match(stderr, new RegExp(`^Error: ${message}\nTry:   ${hint}\n$`), line);
    }
  });

  it("accepts etcdctl's names for the user and role commands", async () => {
    const ofUsers = ["get", "delete", "passwd", "grant-role", "revoke-role"].map((word) => ["user", word]);
    const ofRoles = ["get", "delete", "grant-permission", "revoke-permission"].map((word) => ["role", word]);
    for (const words of [...ofUsers, ...ofRoles])
      assert.match((await run(words)).stderr, /^Error: missing (NAME|USER|ROLE)/, words.join(" "));
  });

  it("accepts the aliases set, delete, status and health", async () => {
    assert.equal(await text(["set", "brought", "1"]), "OK\n");
    assert.equal(await text(["delete", "brought"]), "1\n");
    assert.match(await text(["status", "--once"]), /^NAME /);
    assert.match(await text(["health"]), / is healthy: /);
  });

  it("reports the size of a value that is too large, and the flag that raises the limit", async () => {
    for (const sizeBytes of [1_600_000, 5_000_000]) {
      const { exitCode, stderr } = await run(["put", "large", "-"], Buffer.alloc(sizeBytes));
      assert.equal(exitCode, 1);
      assert.match(
        stderr,
        new RegExp(`^Error: .* ${sizeBytes} bytes\nTry: .*--max-request-bytes \\(default 1572864\\).*\n$`),
      );
    }
  });

  it("get prints a range as escaped lines or as JSON records", async () => {
    await client.kv.put("r/1", "a\tb\nc");
    await client.kv.put("r/2", Buffer.from([0xff, 0x00]));
    assert.equal(await text(["get", "r/", "--prefix"]), "r/1\ta\\tb\\nc\nr/2\t\\xff\\x00\n");
    const records = (await text(["get", "r/", "--prefix", "-o", "jsonl"]))
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line));
    assert.equal(records[0].value, "a\tb\nc");
    assert.equal(records[1].valueB64, "/wA=");
    assert.equal(records[1].lease, "0");
    assert.equal(typeof records[1].modRevision, "number");
    assert.equal(await text(["get", "r/", "--prefix", "--count"]), "2\n");
    assert.equal(await text(["get", "r/", "--prefix", "--keys", "--sort", "key:desc"]), "r/2\nr/1\n");
    assert.equal(await text(["get", "r/", "r/2"]), "r/1\ta\\tb\\nc\n");
  });

  it("get reads an old revision, and exits with 8 once it is forgotten", async () => {
    const first = (await client.kv.put("h", "1")).header.revision;
    const second = JSON.parse(await text(["put", "h", "2", "--json"])).revision;
    assert.equal(await text(["get", "h", "--rev", String(first)]), "1");
    assert.equal((await run(["compact", String(second)])).exitCode, 0);
    assert.equal(await text(["get", "h", "--rev", String(first)]), "1");
    assert.equal((await run(["compact", String(second), "--forget"])).exitCode, 0);
    const { exitCode, stderr } = await run(["get", "h", "--rev", String(first)]);
    assert.equal(exitCode, 8);
    assert.match(stderr, /compacted/);
    assert.equal((await run(["watch", "h", "--rev", String(first)])).exitCode, 8);
    const future = await run(["get", "h", "--rev", "99999"]);
    assert.equal(future.exitCode, 1);
    assert.match(future.stderr, /^Error: the requested revision does not exist yet\nTry: /);
    const { header } = await client.kv.put("h", "3");
    assert.equal(await text(["compact", "now"]), `compacted revision ${header.revision}\n`);
  });

  it("put exits with 6 and stores nothing if its condition fails", async () => {
    assert.equal((await run(["put", "c", "1", "--if-absent"])).exitCode, 0);
    const rejected = await run(["put", "c", "2", "--if-absent"]);
    assert.equal(rejected.exitCode, 6);
    assert.match(rejected.stderr, /nothing was stored/);
    assert.equal((await run(["put", "c", "2", "--if-value", "1"])).exitCode, 0);
    assert.equal((await run(["put", "c", "3", "--if-rev", "1"])).exitCode, 6);
    assert.equal((await client.get("c"))?.string(), "2");
  });

  it("del treats several arguments as separate keys, not as a range", async () => {
    for (const key of ["d1", "d2", "d3"]) await client.kv.put(key, "x");
    assert.equal(await text(["del", "d1", "d3", "--prev"]), "2\nd1\tx\nd3\tx\n");
    assert.equal((await client.get("d2"))?.string(), "x");
    assert.equal(await text(["del", "d", "--prefix", "--dry-run"]), "1\nd2\n");
    assert.equal(await text(["del", "d", "--prefix", "--dry-run", "--prev"]), "1\nd2\tx\n");
    assert.equal((await run(["del", "", "--prefix"])).exitCode, 2);
    assert.equal((await client.get("d2"))?.string(), "x");
  });

  it("parses --prev-kv=true as a boolean flag, not as a flag and a key", async () => {
    await client.kv.put("true", "stays");
    await client.kv.put("sw/a", "1");
    assert.equal(await text(["del", "sw/a", "--prev-kv=true", "--prefix=false"]), "1\nsw/a\t1\n");
    assert.equal(await text(["get", "true"]), "stays");
    assert.match(
      (await run(["get", "a", "--prefix=maybe"])).stderr,
      /^Error: invalid value for the boolean flag --prefix: "maybe"\n/,
    );
    assert.equal(await text(["get", "--prefix", "--", "--prefix=true"]), "");
  });

  it("del succeeds for a missing key, unless --must-exist is set", async () => {
    await client.kv.put("there", "x");
    const gone = await run(["del", "gone"]);
    assert.deepEqual([gone.exitCode, gone.stdout.toString("utf8"), gone.stderr], [0, "0\n", ""]);
    for (const [args, message] of [
      [["gone"], 'key "gone" does not exist'],
      [["gone", "there"], "1 of 2 keys did not exist"],
      [["gone", "--prefix"], 'no keys in the range starting at "gone"'],
    ] as const) {
      const { exitCode, stderr } = await run(["del", ...args, "--must-exist"]);
      assert.deepEqual([exitCode, stderr], [3, `Error: ${message}\n`]);
    }
    assert.equal(await client.get("there"), undefined);
  });

  it("txn accepts text, YAML and JSON", async () => {
    const etcdText = 'create("t") = "0"\n\nput t "1 2"\nget t\n\nget t\n';
    const first = await run(["txn"], etcdText);
    assert.equal(first.stdout.toString("utf8"), "SUCCESS\n\nOK\n\nt\t1 2\n", first.stderr);
    assert.equal((await run(["txn", "-"], etcdText)).stdout.toString("utf8"), "FAILURE\n\nt\t1 2\n");
    const yaml = "if:\n  - {key: t, value: 1 2}\nthen:\n  - put: {key: t, value: 3}\n";
    const second = await run(["txn", "-o", "json"], yaml);
    assert.equal(JSON.parse(second.stdout.toString("utf8")).succeeded, true, second.stderr);
    const json = '{"if":[{"key":"t","version":99}],"then":["del t"]}';
    assert.equal((await run(["txn"], json)).exitCode, 6);
    assert.equal((await client.get("t"))?.string(), "3");
  });

  it("txn deletes every key only with --yes", async () => {
    await client.kv.put("survivor", "1");
    const document = '{"then":[{"delete":{"key":"","prefix":true}}]}';
    const { exitCode, stderr } = await run(["txn"], document);
    assert.equal(exitCode, 2, stderr);
    assert.notEqual(await client.get("survivor"), undefined);
    assert.equal((await run(["txn", "--yes"], document)).exitCode, 0);
    assert.equal(await client.get("survivor"), undefined);
  });

  it("del in a batch requires --yes to delete from the smallest key, a zero byte", async () => {
    await client.kv.put("survivor", "1");
    const { exitCode, stderr } = await run(["batch"], 'del "\\0" --from-key\n');
    assert.equal(exitCode, 2, stderr);
    assert.notEqual(await client.get("survivor"), undefined);
  });

  it("grants, shows, renews and revokes leases, and deletes their keys", async () => {
    const { id, ttl } = JSON.parse(await text(["lease", "grant", "60", "-o", "json"]));
    assert.equal(ttl, 60);
    assert.equal((await run(["put", "leased", "x", "--lease", id])).exitCode, 0);
    assert.match(
      await text(["lease", "timetolive", id, "--keys"]),
      new RegExp(`^lease ${id} granted with TTL\\(60s\\), remaining\\(5\\ds\\)\nleased\n$`),
    );
    assert.equal(await text(["lease", "keep-alive", id, "--once"]), `lease ${id} keepalived with TTL(60)\n`);
    assert.ok((await text(["lease", "list"])).split("\n").includes(id));
    assert.equal((await run(["lease", "revoke", id])).exitCode, 0);
    assert.equal(await client.get("leased"), undefined);
    assert.equal((await run(["lease", "show", id])).exitCode, 3);
    assert.equal(await text(["lease", "revoke", id]), `lease ${id} already expired or revoked\n`);
    assert.equal((await run(["lease", "revoke", id])).exitCode, 0);
    assert.equal((await run(["lease", "revoke", id, "--must-exist"])).exitCode, 3);
    assert.equal((await run(["lease", "keep-alive", id, "--once"])).exitCode, 3);
    const put = JSON.parse(await text(["put", "with-ttl", "x", "--ttl", "30s", "-o", "json"]));
    assert.match(await text(["lease", "show", put.lease]), /TTL\(30s\)/);
  });

  it("watch prints past events up to --until-rev, and starts with the existing keys if --initial is set", async () => {
    await client.kv.put("w/a", "1");
    const last = (await client.kv.put("w/b", "2")).header.revision;
    const lines = await text([
      "watch",
      "w/",
      "--prefix",
      "--rev",
      String(last - 1),
      "--until-rev",
      String(last),
    ]);
    assert.equal(lines, "PUT\tw/a\t1\nPUT\tw/b\t2\n");
    const initial = await text([
      "watch",
      "w/",
      "--prefix",
      "--initial",
      "--control",
      "-o",
      "jsonl",
      "--until-rev",
      String(last),
    ]);
    const types = initial
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line).type);
    assert.deepEqual(types.slice(0, 3), ["put", "put", "sync"]);
  });

  it("cluster status shows the members and their health", async () => {
    const { members } = JSON.parse(await text(["cluster", "status", "--once", "--json"]));
    assert.equal(members.length, 1);
    assert.equal(members[0].healthy, true);
    assert.equal(members[0].role, "leader");
    assert.match(members[0].id, /^[0-9a-f]+$/);
    assert.match(await text(["endpoint", "status"]), /^NAME +ID +ENDPOINT +ROLE +HEALTH .*\n.* leader +ok /);
  });

  it("version prints the client and server versions", async () => {
    const version = JSON.parse(await text(["version", "-w", "json"]));
    assert.match(version.client, /^\d+\.\d+\.\d+/);
    assert.match(version.etcdApi, /^3\./);
    assert.equal(version.server, version.client);
    const [member] = JSON.parse(await text(["cluster", "status", "-o", "json"])).members;
    assert.deepEqual([member.metastoreVersion, member.version], [version.server, version.etcdApi]);
  });

  it("version names the endpoint that responded if the first endpoint is down", async () => {
    const { endpoint } = JSON.parse(await text(["version", "-w", "json"]));
    const printed = await text(["version", "--endpoints", `127.0.0.1:1,${endpoint}`]);
    assert.match(printed, new RegExp(`^server +MetaStore \\S+, etcd API 3\\S+ \\(${endpoint}\\)$`, "m"));
  });

  it('shows commands as "npx metastore-kv ..." in help and hints when started by npx', async () => {
    const byNpx = { ...env, npm_command: "exec" };
    const help = await metastore(["lease", "grant", "--help"], { env: byNpx });
    assert.match(help.stdout.toString("utf8"), /\$ npx metastore-kv lease grant 60\n/);
    assert.match((await metastore(["gett"], { env: byNpx })).stderr, /Try: +npx metastore-kv get\n/);
  });

  it("help shows a command's summary followed by examples, and documents the exit codes", async () => {
    const help = await run(["lease", "grant", "--help"]);
    assert.equal(help.exitCode, 0);
    assert.match(
      String((await run(["get", "--help"])).stdout),
      /USAGE.* KEY \[RANGE_END\].*ARGUMENTS.*\[RANGE_END\]/s,
    );
    assert.match(help.stdout.toString("utf8"), /^Create a lease\.\n\nEXAMPLES\n/);
    assert.match(await text(["help", "exit-codes"]), /\n8 +the requested revision has been compacted\n/);
    assert.match(await text(["serve", "--help"]), /--listen-client-urls/);
  });
});
