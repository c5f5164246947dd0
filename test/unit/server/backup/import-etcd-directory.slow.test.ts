import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import {
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { allKeys } from "../../../../src/client/index.ts";
import { OPEN_END } from "../../../../src/lib/bytes.ts";
import { StorageFailure } from "../../../../src/lib/errors.ts";
import { readWhole } from "../../../../src/lib/fs/file-operations.ts";
import { NodeFs } from "../../../../src/lib/fs/fs.ts";
import { limits } from "../../../../src/lib/limits.ts";
import { silentLogger } from "../../../../src/lib/logger.ts";
import { revisionFloorAt } from "../../../../src/lib/timeline.ts";
import { importEtcdDirectory } from "../../../../src/server/backup/index.ts";
import { newClusterOf } from "../../../../src/server/bootstrap/cluster-bootstrap.ts";
import { openMemberStorage } from "../../../../src/server/bootstrap/open-storage.ts";
import { DataDir } from "../../../../src/server/storage/index.ts";
import { rocksSkipReason } from "../../../contract/rocks-module.ts";
import { SimClock } from "../../../simulation/environment/clock.ts";
import { SimFs } from "../../../simulation/environment/disk.ts";
import { createState, inMemory } from "../../../simulation/members/state-member.ts";
import { findProgram, freePorts, ServerProcess } from "../../../support/harness/index.ts";
import { until } from "../../../support/harness/polling.ts";
import { skip, skipIf } from "../../../support/harness/skip.ts";
import { rangeRequest } from "../api/requests.ts";
import { usageError } from "../config/config-fixture.ts";
import { ServerFixture } from "../server-fixture.ts";
import { backupOf, busyState, timelineOf, withTimelines } from "./backup-fixture.ts";

const etcdutl = findProgram("etcdutl");
// Before etcd 3.6, etcdctl could restore snapshots itself.
const restorer = etcdutl ?? findProgram("etcdctl");
const path = "/data";
const segment = "member/wal/0000000000000000-0000000000000000.wal";
const database = "member/snap/db";

describe("Importing a data directory that etcdutl has restored", function () {
  this.timeout(120_000);
  const source = busyState(3, 60);
  let folder: string;
  let fixture: ServerFixture;
  let restores = 0;

  before(function () {
    if (restorer === undefined || findProgram("etcd") === undefined) {
      skip(this, "etcd and its tools are not on the PATH");
    }
  });
  beforeEach(async () => {
    folder = mkdtempSync(join(tmpdir(), "metastore-take-over-"));
    fixture = new ServerFixture();
    writeFileSync(join(folder, "backup.db"), await backupOf(source));
  });
  afterEach(async () => {
    await fixture.end();
    rmSync(folder, { recursive: true, force: true });
  });

  function restore(flags: Record<string, string> = {}): string {
    const all = { "data-dir": join(folder, `restored-${restores++}`), ...flags };
    const given = Object.entries(all).map(([flag, value]) => `--${flag}=${value}`);
    const env = { ...process.env, ETCDCTL_API: "3" };
    execFileSync(restorer!, ["snapshot", "restore", join(folder, "backup.db"), ...given], {
      env,
      stdio: "pipe",
    });
    return all["data-dir"];
  }

  it("imports a directory whose log etcdutl wrote to --wal-dir, and then uses that directory", async () => {
    const walDir = join(folder, "separate");
    const flags = { "data-dir": restore({ "wal-dir": walDir }), "wal-dir": walDir };
    const server = await fixture.start(flags);
    await fixture.connect(server).kv.put("after", "import");
    await server.close();
    assert.ok(readdirSync(walDir).includes("0000000000000000-0000000000000000.wal.etcd"));
    assert.equal(
      (await fixture.connect(await fixture.start(flags)).get("after"))?.value.toString(),
      "import",
    );
  });

  it("keeps the imported log if --wal-dir is a symbolic link to member/wal", async () => {
    const [dataDir, walDir] = [restore({}), join(folder, "link")];
    symlinkSync(join(dataDir, "member", "wal"), walDir);
    await fixture.start({ "data-dir": dataDir, "wal-dir": walDir });
    assert.ok(!readdirSync(walDir).some((name) => name.endsWith(".etcd")));
  });

  /**
   * Reads the database and the WAL segment of a restored directory, dropping most of their trailing zeros.
   */
  function filesOf(directory: string): Record<string, Buffer> {
    const read = (name: string): Buffer => readFileSync(join(directory, name));
    const bolt = read(database);
    const pageBytes = bolt.readUInt32LE(24);
    const pages = Math.max(bolt.readUInt32LE(56), bolt.readUInt32LE(pageBytes + 56));
    return {
      [database]: Buffer.from(bolt.subarray(0, pages * pageBytes)),
      [segment]: Buffer.from(read(segment).subarray(0, 8_192)),
    };
  }

  async function diskWith(files: Record<string, Buffer>): Promise<SimFs> {
    const fs = new SimFs({ seed: 1 });
    for (const [name, bytes] of Object.entries(files)) {
      await fs.createDirectory(dirname(join(path, name)));
      fs.place(join(path, name), bytes);
    }
    for (const each of ["/", path, `${path}/member`]) await fs.syncDirectory(each);
    return fs.reboot("clean", { seed: 1 });
  }

  /** Imports and opens the directory, as a starting server does. */
  async function open(fs: SimFs) {
    if (await DataDir.holdsEtcd(fs, path))
      await importEtcdDirectory({ fs, log: silentLogger, path, engine: "memory" });
    const state = createState();
    const storage = await openMemberStorage({
      fs,
      path,
      engine: "memory",
      clock: new SimClock(),
      log: silentLogger,
      segmentBytes: 16_384,
      identify: () => Promise.reject(new Error("the member would start without data")),
      openState: async () => inMemory(state),
      onFailure: () => {},
    });
    await storage.close();
    return { state, ...storage.identity };
  }

  for (const storage of ["memory", "rocksdb"]) {
    it(`yields a working three-member cluster that keeps its data across a restart (${storage} engine)`, async function () {
      skipIf(this, storage === "rocksdb" && rocksSkipReason);
      const urls = (await freePorts(3)).map((port) => `http://127.0.0.1:${port}`);
      const cluster = { "initial-cluster": urls.map((url, i) => `m${i}=${url}`).join(",") };
      const members = urls.map((url, i) => {
        const own = { name: `m${i}`, "initial-advertise-peer-urls": url };
        const place = { "data-dir": restore({ ...own, ...cluster }), "listen-peer-urls": url, storage };
        return i === 0 ? { name: own.name, ...place } : { ...own, ...cluster, ...place };
      });
      const first = await Promise.all(members.map((flags) => fixture.start(flags)));
      const { kvs } = await source.store.range(rangeRequest("\0", { rangeEnd: OPEN_END }));
      const { revision } = (await fixture.connect(first[0]!).kv.put("later", "1")).header;
      await Promise.all(first.map((server) => server.close()));
      for (const server of await Promise.all(members.map((flags) => fixture.start(flags)))) {
        const { kv } = fixture.connect(server);
        assert.equal((await kv.range("later")).kvs[0]?.value.toString(), "1");
        const restored = await kv.range(allKeys, { revision: revision - 1 });
        assert.deepEqual(
          restored.kvs.map(({ key, value, version }) => [
            key.toString("latin1"),
            value.toString("latin1"),
            version,
          ]),
          kvs.map(({ key, value, version }) => [key, value, version]),
        );
      }
    });
  }

  it("keeps the revisions set by --bump-revision and --mark-compacted, unless they exceed restoredRevisionMax", async function () {
    if (etcdutl === undefined) skip(this, "etcdutl is not on the PATH");
    const bumped = async (by: number) =>
      open(await diskWith(filesOf(restore({ "bump-revision": `${by}`, "mark-compacted": "true" }))));
    const { store } = (await bumped(10_000)).state;
    const revision = source.store.currentRevision + 10_000;
    assert.deepEqual([store.currentRevision, store.compactRevision], [revision, revision]);
    await assert.rejects(
      bumped(limits.restoredRevisionMax),
      usageError(/was restored with revision \d+, which exceeds the maximum/),
    );
  });

  for (const [server, isBumped] of [
    ["MetaStore", false],
    ["MetaStore", true],
    ["etcd", true],
    ["etcd", false],
  ] as const) {
    const isMove = server === "etcd" && !isBumped;
    it(`${isMove ? "keeps the revisions" : "begins at the clock's revision"} for a backup of ${server} ${isBumped ? "with" : "without"} --bump-revision`, async function () {
      if (etcdutl === undefined) skip(this, "etcdutl is not on the PATH");
      const state = withTimelines(busyState(3, 60), timelineOf(1));
      writeFileSync(join(folder, "backup.db"), await backupOf(state));
      const revision = server === "etcd" ? await continueOnEtcd() : state.store.currentRevision;
      const flags = isBumped ? { "bump-revision": "1000", "mark-compacted": "true" } : {};
      const { timelines, store } = (await open(await diskWith(filesOf(restore(flags))))).state;
      const nowMs = Date.UTC(2027, 0, 1);
      const record = timelines.pendingRecord("id", nowMs, store.currentRevision);
      assert.equal(record.firstRevision, isMove ? revision : revisionFloorAt(nowMs));
      assert.equal(record.parentId, server === "etcd" ? "" : timelineOf(1).id);
      if (server === "MetaStore") assert.equal(record.forkRevision, revision);
    });
  }

  /** Replaces the backup by one of an etcd that was restored from it and has had a write. Returns its revision. */
  async function continueOnEtcd(): Promise<number> {
    const flags = [`--data-dir=${restore()}`];
    const etcd = await ServerProcess.start({ kind: "etcd", folder: join(folder, "etcd"), flags });
    const etcdctl = (...args: string[]) =>
      execFileSync("etcdctl", [`--endpoints=${etcd.endpoint}`, ...args], { encoding: "utf8", stdio: "pipe" });
    try {
      const { header } = JSON.parse(etcdctl("put", "later", "1", "-w", "json"));
      etcdctl("snapshot", "save", join(folder, "backup.db"));
      return header.revision;
    } finally {
      await etcd.kill();
    }
  }

  it("derives a cluster id that depends on the backup and the cluster token, and differs from a new cluster's id", async () => {
    const idOf = async (flags = {}) => (await open(await diskWith(filesOf(restore(flags))))).clusterId;
    const id = await idOf();
    assert.equal(await idOf(), id);
    assert.notEqual(newClusterOf(fixture.config().peers).identity.clusterId, id);
    assert.notEqual(await idOf({ "initial-cluster-token": "other" }), id);
    writeFileSync(join(folder, "backup.db"), await backupOf(busyState(4, 60)));
    assert.notEqual(await idOf(), id);
  });

  it("completes the import and preserves etcd's database file after a crash at any point", async () => {
    const files = filesOf(restore());
    const whole = await diskWith(files);
    await open(whole);
    for (let crashAt = 1; crashAt <= whole.operations; crashAt++) {
      for (const mode of ["clean", "dropped", "torn"] as const) {
        const fs = (await diskWith(files)).reboot("clean", { seed: crashAt, crashAt });
        await Promise.race([open(fs), fs.crashed]);
        const survivor = fs.reboot(mode, { seed: crashAt });
        const { state } = await open(survivor);
        assert.deepEqual(await state.store.hashKv(0), await source.store.hashKv(0), `${crashAt}, ${mode}`);
        assert.deepEqual(await readWhole(survivor, `${path}/member.etcd/snap/db`), files[database]);
      }
    }
  });

  it("imports a directory in which etcdutl could not preallocate the next WAL segment", async () => {
    const files = filesOf(restore());
    for (const sizeBytes of [0, 8]) {
      const fs = await diskWith({ ...files, "member/wal/0.tmp": Buffer.alloc(sizeBytes) });
      await importEtcdDirectory({ fs, log: silentLogger, path, engine: "memory" });
      assert.equal(await DataDir.holdsEtcd(fs, path), false);
    }
  });

  it("fails without changing the directory if the WAL or database is not as etcdutl wrote it", async () => {
    const files = filesOf(restore());
    const flipped = Buffer.from(files[segment]!);
    flipped[flipped.indexOf("localhost")]! ^= 1;
    const cases: [Record<string, Buffer>, (error: unknown) => boolean][] = [
      [{ [database]: files[database]! }, usageError(/no WAL was found in/)],
      [
        { ...files, [segment]: flipped },
        usageError(/the etcd WAL is corrupt, or was not written by etcdutl/),
      ],
      [
        { ...files, [segment]: Buffer.concat([files[segment]!, Buffer.of(1)]) },
        usageError(/etcd has run on this data directory/),
      ],
      [
        { ...files, "member/wal/0.tmp": Buffer.alloc(files[segment]!.length) },
        usageError(/etcd is running on it/),
      ],
      [
        { ...files, [database]: await backupOf(source) },
        usageError(/the etcd database and the write-ahead log are at different Raft indexes/),
      ],
      [
        { ...files, [database]: files[database]!.subarray(0, 8_192) },
        (error) => error instanceof StorageFailure,
      ],
    ];
    for (const [changed, isExpectedError] of cases) {
      const fs = await diskWith(changed);
      await assert.rejects(open(fs), isExpectedError);
      assert.deepEqual(await fs.readDirectory(path), ["member"]);
      assert.deepEqual(await readWhole(fs, join(path, database)), changed[database]);
    }
  });

  for (const [origin, end] of [
    ["restored", "stop"],
    ["restored", "kill"],
    ["bootstrapped", "stop"],
    ["bootstrapped", "kill"],
  ] as const) {
    it(`rejects a directory that etcd has run on, and explains how to migrate it (${origin}, after a ${end})`, async () => {
      const dataDir = join(folder, "etcd", "data");
      if (origin === "restored") restore({ "data-dir": dataDir });
      const etcd = await ServerProcess.start({ kind: "etcd", folder: join(folder, "etcd") });
      // A killed etcd leaves its spare WAL segment behind. So can a stopped one, because etcd serves before it handles SIGTERM.
      await etcd[end]();
      await assert.rejects(fixture.start({ "data-dir": dataDir }), (error: Error & { hint: string }) => {
        assert.match(
          error.message,
          /is an etcd data directory, and (the WAL directory has unexpected files|the WAL has data that a restore does not write|the etcd WAL is corrupt)/,
        );
        return /etcdctl snapshot save.*metastore snapshot restore/.test(error.hint);
      });
      assert.deepEqual(readdirSync(dataDir), ["member"]);
    });
  }

  it("rejects the directory while etcd is running on it, even if etcd is still waiting for a quorum", async () => {
    const [own, other, client] = (await freePorts(3)).map((port) => `http://127.0.0.1:${port}`);
    const dataDir = restore({
      name: "a",
      "initial-advertise-peer-urls": own!,
      "initial-cluster": `a=${own},b=${other}`,
    });
    const etcd = await ServerProcess.prepare({
      kind: "bare",
      folder: join(folder, "etcd"),
      bareCommand: () => [],
    });
    etcd.setCommand([
      findProgram("etcd")!,
      `--data-dir=${dataDir}`,
      `--listen-peer-urls=${own}`,
      `--listen-client-urls=${client}`,
      `--advertise-client-urls=${client}`,
    ]);
    const sizeOf = (name: string) => statSync(join(dataDir, name), { throwIfNoEntry: false })?.size;
    etcd.spawn();
    try {
      await until(
        () => sizeOf("member/wal/0.tmp") === sizeOf(segment) || undefined,
        "etcd has opened its log",
        20_000,
      );
      const options = { fs: new NodeFs(), log: silentLogger, path: dataDir, engine: "memory" } as const;
      await assert.rejects(importEtcdDirectory(options), usageError(/etcd is running on it/));
    } finally {
      await etcd.kill();
    }
  });
});
