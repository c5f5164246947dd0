import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect, type MetaStoreClient, op, prefix } from "../../../src/client/index.ts";
import { encodeSnapshotResponse } from "../../../src/codec/index.ts";
import { createPrng } from "../../../src/lib/prng.ts";
import { revisionFloorAt } from "../../../src/lib/timeline.ts";
import { findProgram } from "../../support/harness/index.ts";
import { until } from "../../support/harness/polling.ts";
import { freePort } from "../../support/harness/ports.ts";
import { skip } from "../../support/harness/skip.ts";
import { startFakeServer, stopFakeServers } from "../../unit/client/fake-server.ts";
import { buildCli } from "../support/cli-build.ts";
import {
  cleanUp,
  metastore,
  shell,
  startTestServer,
  type TestServer,
  temporaryFolder,
} from "../support/cli-process.ts";

interface RunResult {
  readonly exitCode: number | null;
  readonly out: string;
  readonly err: string;
}

async function run(args: readonly string[], endpoint = "", stdin: Buffer | string = ""): Promise<RunResult> {
  const { exitCode, stdout, stderr } = await metastore(args, {
    stdin,
    env: endpoint === "" ? {} : { METASTORE_ENDPOINTS: endpoint },
  });
  return { exitCode, out: stdout.toString("utf8"), err: stderr };
}

async function succeeds(...args: Parameters<typeof run>): Promise<string> {
  const { exitCode, out, err } = await run(...args);
  assert.equal(exitCode, 0, `${args[0].join(" ")}: ${err}`);
  return out;
}

describe("snapshot commands", function () {
  this.timeout(60_000);
  const clients: MetaStoreClient[] = [];
  const clientOf = (endpoint: string): MetaStoreClient => {
    const client = connect({ endpoints: endpoint });
    clients.push(client);
    return client;
  };
  let server: TestServer;
  let folder: string;
  /** Path of a snapshot of the server's initial keys. */
  let backup: string;

  before(async () => {
    folder = temporaryFolder();
    // A restore warns about newer snapshots in the same folder.
    backup = join(temporaryFolder(), "first.snap");
    server = await startTestServer();
    const { kv, leases } = clientOf(server.endpoint);
    for (let i = 0; i < 40; i++) await kv.put(`key/${i % 25}`, `value ${i}`.padEnd(900, "."));
    await kv.delete("key/3");
    const leased = await leases.grant(3_600);
    await kv.put("leased", "x", { lease: leased.id });
    await succeeds(["snapshot", "save", backup], server.endpoint);
  });
  after(() => {
    for (const client of clients) client.destroy();
    stopFakeServers();
    cleanUp();
  });

  it("save in --dir, report what --keep removed, and remove nothing if the server is unreachable", async () => {
    const dir = join(folder, "scheduled", "backups");
    const args = ["snapshot", "save", "--dir", dir, "--keep", "1"];
    const first = JSON.parse(await succeeds([...args, "-o", "json"], server.endpoint));
    assert.deepEqual(first.removed, []);
    const failed = await run([...args, "--timeout", "200ms"], `127.0.0.1:${await freePort()}`);
    assert.equal(failed.exitCode, 4, failed.err);
    const files = (): string[] => readdirSync(dir).map((name) => join(dir, name));
    assert.deepEqual(files(), [first.file]);
    const lines = (await succeeds(args, server.endpoint)).split("\n");
    assert.deepEqual([lines[0], lines[2]], [`Snapshot saved at ${files().join()}`, `Removed ${first.file}`]);
    const damaged = files().join();
    writeFileSync(damaged, "damaged");
    assert.match((await run(args, server.endpoint)).err, /warning: --keep does not remove \S+000002/);
    assert.ok(files().includes(damaged));
  });

  it("save a snapshot and report the same summary as a line, a table and JSON", async () => {
    const { kv } = clientOf(server.endpoint);
    const { revision, timelineId } = (await kv.range("none")).header;
    const path = join(folder, "summary.snap");
    const lines = (await succeeds(["snapshot", "save", path], server.endpoint)).split("\n");
    assert.equal(lines[0], `Snapshot saved at ${path}`);
    const [hash, ...columns] = lines[1]!.split(", ");
    assert.match(hash!, /^hash [0-9a-f]{8}$/);
    assert.deepEqual(columns.slice(0, 2), [`revision ${revision}`, "keys 25"]);
    assert.equal(columns[3], "version 3.6.0");
    assert.match(columns.at(-1)!, new RegExp(`^timeline ${timelineId} \\(bootstrap at `));
    assert.equal(await succeeds(["snapshot", "status", path]), `${lines[1]}\n`);
    const record = JSON.parse(await succeeds(["snapshot", "status", path, "-o", "json"]));
    assert.equal(record.hash, Number.parseInt(hash!.slice("hash ".length), 16));
    assert.deepEqual(
      [record.revision, record.totalKey, record.records, record.leases],
      [revision, 25, 42, 1],
    );
    assert.deepEqual([record.version, record.totalSize % 512], ["3.6.0", 32]);
    assert.ok(Math.abs(Date.parse(record.takenAt) - Date.now()) < 60_000);
    const table = await succeeds(["snapshot", "status", path, "-o", "table"]);
    assert.match(table, new RegExp(`\\nrevision +${revision}\\n[\\s\\S]*\\nsha256 +${record.sha256}\\n`));
    const saved = JSON.parse(await succeeds(["snapshot", "save", path, "-o", "json"], server.endpoint));
    assert.deepEqual([saved.file, saved.endpoint, saved.hash], [path, server.endpoint, record.hash]);
  });

  it("list a snapshot's keys in the format of get, and print none from a corrupt file", async () => {
    for (const [start, format] of [
      ["", "simple"],
      ["key/1", "jsonl"],
      ["", "json"],
      ["none", "simple"],
    ] as const) {
      const live = await succeeds(["get", start, "--prefix", "-o", format], server.endpoint);
      // The "more" field of JSON Lines is for `import`, which cannot read a listing without values.
      const withoutValues = live.replace(/\t.*|"value":"[^"]*",|,"more":true/g, "");
      assert.equal(await succeeds(["snapshot", "ls", backup, start, "-o", format]), withoutValues);
    }
    const bytes = readFileSync(backup);
    const table = await succeeds(["snapshot", "ls", "-", "-o", "table"], "", bytes);
    assert.match(table, /^KEY +REV +VERSION +LEASE\nkey\/0 +27 +2 +-\n[\s\S]*\nleased +43 +1 +[0-9a-f]+\n$/);
    bytes[bytes.length >> 1]! ^= 1;
    const corrupt = await run(["snapshot", "ls", "-"], "", bytes);
    assert.deepEqual([corrupt.exitCode, corrupt.out], [74, ""]);
  });

  it('pass a snapshot through a shell pipe if the file name is "-", and keep progress messages on stderr', async () => {
    const env = { METASTORE_ENDPOINTS: server.endpoint };
    const piped = await shell("metastore snapshot save - | gzip | gunzip | metastore snapshot status -", env);
    assert.equal(piped.exitCode, 0, piped.stderr);
    assert.match(piped.stderr, /^snapshot of 127\.0\.0\.1:\d+: size \d+ kB, sha256 [0-9a-f]{64}\n$/);
    assert.match(piped.stdout.toString(), /^hash [0-9a-f]{8}, revision \d+, keys 25, /);
    const dataDir = join(temporaryFolder(), "data");
    const restored = await shell(`metastore snapshot restore - --data-dir ${dataDir} < ${backup}`);
    assert.match(restored.stdout.toString(), /^Restored revision \d+ with 25 keys into /);
    assert.deepEqual(readdirSync(dataDir), ["member"]);
  });

  it("verify and restore a snapshot saved by etcdctl", async function () {
    const etcdctl = findProgram("etcdctl");
    if (etcdctl === undefined) skip(this, "etcdctl is not on the PATH");
    const path = join(folder, "etcdctl.snap");
    const env = { ETCDCTL_ENDPOINTS: server.endpoint };
    const saved = await shell(`${etcdctl} snapshot save ${path}`, env);
    assert.equal(saved.exitCode, 0, saved.stderr);
    assert.match(saved.stdout.toString(), /Snapshot saved at /);
    const [hash] = (await succeeds(["snapshot", "status", path])).split(",");
    assert.match(hash!, /^hash [0-9a-f]{8}$/);
    const dataDir = join(temporaryFolder(), "data");
    await succeeds(["snapshot", "restore", path, "--data-dir", dataDir]);
  });

  it("save a consistent snapshot while clients keep writing", async () => {
    const client = clientOf(server.endpoint);
    let isOver = false;
    let writes = 0;
    const writers = Array.from({ length: 8 }, async (_, writer) => {
      while (!isOver) {
        // Write both keys in one revision, so that a consistent snapshot has both or neither.
        await client.txn({
          then: [
            op.put(`load/a/${writer}/${writes % 200}`, `${writes}`),
            op.put(`load/b/${writer}/${writes % 200}`, `${writes}`),
          ],
        });
        writes++;
      }
    });
    const paths = [1, 2].map((i) => join(folder, `load-${i}.snap`));
    const before = writes;
    for (const path of paths) await succeeds(["snapshot", "save", path], server.endpoint);
    assert.ok(writes > before, "writes must continue during the snapshots");
    isOver = true;
    await Promise.all(writers);
    for (const path of paths) {
      const { revision } = JSON.parse(await succeeds(["snapshot", "status", path, "-o", "json"]));
      const dataDir = temporaryFolder();
      await succeeds([
        "snapshot",
        "restore",
        path,
        "--data-dir",
        join(dataDir, "data"),
        "--bump-revision",
        "0",
      ]);
      const restored = await startTestServer({ dataDir });
      const other = clientOf(restored.endpoint);
      const hashes = await Promise.all(
        [client, other].map(async ({ maintenance }) => (await maintenance.hashKv(revision)).hash),
      );
      assert.equal(hashes[0], hashes[1], `revision ${revision}`);
      const valuesOf = async (side: string) =>
        (await other.kv.range(prefix(`load/${side}/`))).kvs.map((kv) => kv.string());
      assert.deepEqual(await valuesOf("a"), await valuesOf("b"));
      assert.equal((await other.kv.put("after", "1")).header.revision, revision + 1);
      await restored.stop();
    }
  });

  it("suggest starting the restored member with --config-file if a config file is in use", async () => {
    const folder = temporaryFolder();
    const file = join(folder, "n1.yaml");
    const restore = async (name: string) => {
      const args = ["snapshot", "restore", backup, "--data-dir", join(folder, name), "-o", "json"];
      const { stdout, stderr } = await metastore(args, { env: { METASTORE_CONFIG_FILE: file } });
      return { command: JSON.parse(String(stdout)).command, stderr };
    };
    writeFileSync(file, `name: n1\ndata-dir: ${join(folder, "data")}\n`);
    assert.deepEqual(await restore("data"), { command: `metastore serve --config-file ${file}`, stderr: "" });
    assert.match(
      (await restore("other")).stderr,
      /^before starting the member, set this in .*n1.yaml: data-dir: .*other\n$/,
    );
  });

  it("restore a three-member cluster from one snapshot", async () => {
    const peers = [await freePort(), await freePort(), await freePort()].map(
      (port) => `http://127.0.0.1:${port}`,
    );
    const cluster = peers.map((url, i) => `n${i + 1}=${url}`).join(",");
    const folders = peers.map(() => temporaryFolder());
    const records: { clusterId: string; memberId: string; command: string }[] = [];
    for (const [i, url] of peers.entries()) {
      const flags = [
        "--name",
        `n${i + 1}`,
        "--initial-cluster",
        cluster,
        "--initial-advertise-peer-urls",
        url,
        "--bump-revision",
        "0",
      ];
      const args = ["snapshot", "restore", backup, "--data-dir", join(folders[i]!, "data"), ...flags];
      records.push(JSON.parse(await succeeds([...args, "-o", "json"])));
    }
    assert.equal(new Set(records.map(({ clusterId }) => clusterId)).size, 1);
    assert.equal(new Set(records.map(({ memberId }) => memberId)).size, 3);
    assert.match(records[1]!.command, new RegExp(`--name n2 --initial-advertise-peer-urls ${peers[1]} `));
    const flagsOf = (i: number, name: string) => [
      `--name=${name}`,
      `--initial-cluster=${cluster}`,
      `--initial-advertise-peer-urls=${peers[i]}`,
    ];
    // Starting n2's data with n1's flags must fail.
    await assert.rejects(
      startTestServer({ dataDir: folders[1]!, flags: flagsOf(0, "n1") }),
      /exited with 2:[\s\S]*was restored for the member at[\s\S]*Try: /,
    );
    await assert.rejects(
      startTestServer({ dataDir: folders[1]!, flags: [`--listen-peer-urls=${peers[1]}`] }),
      /exited with 2:[\s\S]*was restored for the member at/,
    );
    const servers = await Promise.all(
      folders.map((dataDir, i) => startTestServer({ dataDir, flags: flagsOf(i, `n${i + 1}`) })),
    );
    const endpoints = servers.map(({ endpoint }) => endpoint);
    const { members } = await clientOf(endpoints[2]!).cluster.memberList();
    assert.deepEqual(members.map(({ name }) => name).sort(), ["n1", "n2", "n3"]);
    await clientOf(endpoints[0]!).kv.put("after", "restore");
    const { revision } = JSON.parse(await succeeds(["snapshot", "status", backup, "-o", "json"]));
    for (const endpoint of endpoints) {
      const { kv, maintenance, leases } = clientOf(endpoint);
      assert.equal((await kv.range("after")).kvs[0]?.string(), "restore");
      assert.equal((await kv.range("key/7")).kvs[0]?.string().trimEnd().startsWith("value 32"), true);
      const hash = (await clientOf(server.endpoint).maintenance.hashKv(revision)).hash;
      assert.equal((await maintenance.hashKv(revision)).hash, hash);
      assert.equal((await leases.list()).length, 1);
    }
    await servers[0]!.stop();
    await clientOf(endpoints.slice(1).join(",")).kv.put("with", "two of three");
    await Promise.all(servers.slice(1).map((each) => each.stop()));
  });

  it("fail without a stack trace and create nothing if the snapshot path is missing or is a directory (etcd PR 21769)", async () => {
    const [missing, target] = [join(folder, "missing.snap"), join(folder, "not-made")];
    for (const path of [missing, folder])
      for (const args of [
        ["status", path],
        ["restore", path, "--data-dir", target],
      ]) {
        const { exitCode, err } = await run(["snapshot", ...args]);
        assert.ok(exitCode !== 0 && err.startsWith("Error: ") && err.includes(path), err);
        assert.doesNotMatch(err, /^\s+at /m);
      }
    assert.deepEqual([missing, target].filter(existsSync), []);
  });

  it("exit with code 74 and create nothing if the file is corrupt, truncated or not a snapshot", async () => {
    const whole = readFileSync(backup);
    const prng = createPrng(7);
    const corrupt = join(folder, "damaged.snap");
    const target = join(folder, "never");
    const cases = [
      ...[0, 300, prng.below(whole.length), whole.length - 1].map((at) => {
        const bytes = Buffer.from(whole);
        bytes[at] = bytes[at]! ^ 0x10;
        return bytes;
      }),
      whole.subarray(0, whole.length - 1),
      Buffer.from("no snapshot at all, but a text"),
    ];
    for (const bytes of cases) {
      writeFileSync(corrupt, bytes);
      const status = await run(["snapshot", "status", corrupt]);
      assert.equal(status.exitCode, 74, status.err);
      assert.match(status.err, /^Error: .*damaged\.snap[\s\S]*\nTry: {3}/);
      const piped = await run(["snapshot", "restore", "-", "--data-dir", target], "", bytes);
      assert.equal(piped.exitCode, 74, piped.err);
      const restored = await run(["snapshot", "restore", corrupt, "--data-dir", target]);
      assert.equal(restored.exitCode, 74, restored.err);
      assert.equal(existsSync(target), false);
    }
  });

  it("exit with 2 for invalid arguments", async () => {
    const used = join(folder, "used");
    mkdirSync(join(used, "member"), { recursive: true });
    const target = join(folder, "never");
    const restore = ["snapshot", "restore", backup, "--data-dir"];
    const cases: [string[], RegExp][] = [
      [[...restore, used], /not empty/],
      [["snapshot", "restore", join(folder, "none"), "--data-dir", target], /cannot read .*none/],
      [["snapshot", "restore", backup], /data-dir/],
      [
        [...restore, target, "--bump-revision", "0", "--mark-compacted"],
        /cannot be used with --bump-revision 0/,
      ],
      [
        [...restore, target, "--name", "x", "--initial-cluster", "y=http://h:1"],
        /couldn't find local name "x"/,
      ],
      [["snapshot", "status", join(folder, "none")], /cannot read .*none/],
      [["snapshot", "save", folder], /is a directory/],
      [["snapshot", "save", ""], /the file name is empty/],
      [["snapshot", "save"], /no destination for the snapshot was given/],
      [["snapshot", "save", "-", "--dir", folder], /FILE and --dir cannot be combined/],
      [["snapshot", "save", "--dir", folder, "--keep", "0"], /greater than or equal to 1/],
      [["snapshot", "save", backup, "--keep", "1"], /--dir/],
      [["snapshot", "save", "--dir", backup], /cannot create a file in/],
      [["snapshot", "save", join(folder, "none", "b.snap")], /cannot create/],
    ];
    for (const [args, pattern] of cases) {
      const { exitCode, err } = await run(args, server.endpoint);
      assert.equal(exitCode, 2, `${args.join(" ")}: ${err}`);
      assert.match(err, pattern);
    }
    assert.deepEqual(readdirSync(used), ["member"]);
    assert.equal(existsSync(target), false);
  });

  it("raise the revision on restore by default, so that revision numbers from before the restore are not reused", async () => {
    const { revision } = JSON.parse(await succeeds(["snapshot", "status", backup, "-o", "json"]));
    const restore = async (dataDir: string, flags: readonly string[] = []): Promise<unknown[]> => {
      const args = [
        "snapshot",
        "restore",
        backup,
        "--data-dir",
        join(dataDir, "data"),
        ...flags,
        "-o",
        "json",
      ];
      const record = JSON.parse(await succeeds(args));
      return [record.revision, record.compactRevision];
    };
    const dataDir = temporaryFolder();
    assert.deepEqual(await restore(dataDir), [revision, -1]);
    const fewer = ["--bump-revision", "5", "--mark-compacted"];
    assert.deepEqual(await restore(temporaryFolder(), fewer), [revision + 5, revision + 5]);
    assert.deepEqual(await restore(temporaryFolder(), ["--bump-revision", "0"]), [revision, -1]);
    const floor = revisionFloorAt(Date.now());
    const restored = await startTestServer({ dataDir });
    const { kv, maintenance } = clientOf(restored.endpoint);
    const { firstRevision, forkRevision } = (await maintenance.timelines())[0]!;
    assert.ok(firstRevision >= floor, String(firstRevision));
    assert.equal(forkRevision, revision);
    assert.equal((await kv.put("k", "v")).header.revision, firstRevision + 1);
    await assert.rejects(kv.range("k", { revision }), /compacted/);
    const again = await run(["watch", "k", "--rev", String(revision)], restored.endpoint);
    assert.equal(again.exitCode, 8, again.err);
    await restored.stop();
  });

  it("say how old the restored data is, and warn about a newer snapshot and a newer member", async () => {
    const dataDir = temporaryFolder();
    const member = await startTestServer({ dataDir });
    for (const name of ["early.snap", "late.snap"]) {
      await succeeds(["snapshot", "save", join(dataDir, name)], member.endpoint);
      await clientOf(member.endpoint).kv.put("after", name);
    }
    await member.stop();
    const restore = ["snapshot", "restore", join(dataDir, "early.snap"), "--data-dir"];
    const { out, err } = await run([...restore, join(dataDir, "new")]);
    assert.match(out, /\nThe data is from \S+, \d+ s ago\nThe revision jumps ahead when the cluster starts/);
    assert.match(err, /the snapshot \S+late\.snap is newer\. It has revision 2,/);
    assert.match(err, /the data directory \S+data is newer\. It has revision 3,/);
    const bumped = await run([...restore, join(dataDir, "bumped"), "--bump-revision", "5"]);
    assert.match(bumped.out, /The revision jumps ahead/);
    assert.equal(bumped.err.match(/the data directory/g)?.length, 1, "the unstarted member is not newer");
  });

  for (const evidence of ["a stopped member", "another snapshot"]) {
    it(`begin above the revision of ${evidence} on this host that is ahead of the clock`, async () => {
      const [folder, elsewhere] = [temporaryFolder(), temporaryFolder()];
      const isMember = evidence === "a stopped member";
      const file = join(folder, "backup.snap");
      writeFileSync(file, readFileSync(backup));
      const bump = String(2 * revisionFloorAt(Date.now()));
      await succeeds([
        "snapshot",
        "restore",
        file,
        "--data-dir",
        join(elsewhere, "data"),
        "--bump-revision",
        bump,
      ]);
      const ahead = await startTestServer({ dataDir: elsewhere });
      const seen = (await clientOf(ahead.endpoint).kv.put("k", "v")).header.revision;
      if (!isMember) await succeeds(["snapshot", "save", join(folder, "later.snap")], ahead.endpoint);
      await ahead.stop();
      if (isMember) renameSync(join(elsewhere, "data"), join(folder, "aside"));
      await succeeds(["snapshot", "restore", file, "--data-dir", join(folder, "data")]);
      const restored = await startTestServer({ dataDir: folder });
      const { revision } = (await clientOf(restored.endpoint).kv.range("k")).header;
      await restored.stop();
      assert.ok(revision > seen, `${revision} is not above ${seen}`);
    });
  }

  it("keep the previous snapshot file and leave no temporary file if saving a new one is interrupted", async () => {
    const half = readFileSync(backup).subarray(0, 3_000);
    const message = encodeSnapshotResponse({ header: undefined, remainingBytes: 9, blob: half, version: "" });
    const silent = await startFakeServer({
      read: { "Maintenance/Snapshot": (call) => void call.write(message) },
    });
    const ending = await startFakeServer({
      read: {
        "Maintenance/Snapshot": (call) => {
          call.write(message);
          call.end();
        },
      },
    });
    const directory = temporaryFolder();
    const path = join(directory, "b.snap");
    writeFileSync(path, "an older backup");
    const timedOut = await run(["snapshot", "save", path, "--timeout", "300ms"], silent.endpoint);
    assert.equal(timedOut.exitCode, 4, timedOut.err);
    const cutOff = await run(["snapshot", "save", path], ending.endpoint);
    assert.equal(cutOff.exitCode, 74, cutOff.err);
    const root = await buildCli();
    for (const [signal, end] of [
      ["SIGINT", [130, null]],
      ["SIGTERM", [null, "SIGTERM"]],
    ] as const) {
      const child = spawn(
        process.execPath,
        [
          join(root, "bin/run.js"),
          "snapshot",
          "save",
          path,
          "--endpoints",
          silent.endpoint,
          "--timeout",
          "1m",
        ],
        { stdio: "ignore" },
      );
      const ended = once(child, "exit");
      await until(() => readdirSync(directory).length >= 2);
      child.kill(signal);
      assert.deepEqual(await ended, end);
      assert.deepEqual(readdirSync(directory), ["b.snap"]);
    }
    assert.equal(readFileSync(path, "utf8"), "an older backup");
  });

  it("exit with code 4 if no server responds", async () => {
    const { exitCode } = await run(
      ["snapshot", "save", join(folder, "unreachable.snap")],
      `127.0.0.1:${await freePort()}`,
    );
    assert.equal(exitCode, 4);
    assert.equal(existsSync(join(folder, "unreachable.snap")), false);
  });
});
