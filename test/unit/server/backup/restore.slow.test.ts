import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { alarmAction, alarmType } from "../../../../src/codec/index.ts";
import { type ByteString, fromUtf8 } from "../../../../src/lib/bytes.ts";
import { RequestError, StorageFailure, UsageError } from "../../../../src/lib/errors.ts";
import { limits } from "../../../../src/lib/limits.ts";
import { silentLogger } from "../../../../src/lib/logger.ts";
import { createPrng } from "../../../../src/lib/prng.ts";
import { revisionFloorAt, termFloorAt } from "../../../../src/lib/timeline.ts";
import { authChange } from "../../../../src/server/auth/index.ts";
import type { BackupFile } from "../../../../src/server/backup/backup-file.ts";
import { type RestoredMember, restoreSnapshot } from "../../../../src/server/backup/restore.ts";
import { BoltReader } from "../../../../src/server/backup-format/bolt/index.ts";
import { newClusterOf } from "../../../../src/server/bootstrap/cluster-bootstrap.ts";
import { openMemberStorage } from "../../../../src/server/bootstrap/open-storage.ts";
import type { ConfigInput } from "../../../../src/server/config/index.ts";
import { clusterVersionKnown, type StateMachine } from "../../../../src/server/state/index.ts";
import { DataDir } from "../../../../src/server/storage/index.ts";
import { SimClock } from "../../../simulation/environment/clock.ts";
import { SimFs } from "../../../simulation/environment/disk.ts";
import { createState, inMemory } from "../../../simulation/members/state-member.ts";
import { putRequest, rangeRequest } from "../api/requests.ts";
import { backupOf, busyState, fileOf, header } from "./backup-fixture.ts";

const isFull = process.env["METASTORE_FULL"] === "1";
const path = "/restored";
const urls = ["http://10.0.0.1:2380", "http://10.0.0.2:2380", "http://10.0.0.3:2380"];
const cluster = urls.map((url, i) => `n${i + 1}=${url}`).join(",");

interface Changes {
  readonly flags?: Record<string, string>;
  readonly env?: Record<string, string>;
  readonly bumpRevision?: number | undefined;
  readonly file?: BackupFile;
  readonly memory?: ConfigInput["memory"];
  readonly skipsHashCheck?: boolean;
}

function restore(fs: SimFs, backup: Uint8Array, changes: Changes = {}): Promise<RestoredMember> {
  const { flags = {}, env = {}, file = fileOf(backup) } = changes;
  const { bumpRevision } = { bumpRevision: 0, ...changes };
  return restoreSnapshot({
    fs,
    backup: file,
    dataDir: path,
    input: { flags, env, readFile: () => "", ...(changes.memory && { memory: changes.memory }) },
    bumpRevision,
    skipsHashCheck: changes.skipsHashCheck ?? false,
  });
}

/** Opens the directory as a server does. */
async function opened(fs: SimFs) {
  const state = createState();
  const storage = await openMemberStorage({
    fs,
    path,
    identify: () => Promise.reject(new Error("a restored directory must already have an identity")),
    engine: "memory",
    openState: async () => inMemory(state),
    clock: new SimClock(),
    log: silentLogger,
    segmentBytes: 16_384,
    onFailure: () => {},
  });
  return { state, storage };
}

async function hashAt(state: StateMachine, revision: number): Promise<unknown> {
  return await state.store.hashKv(revision);
}

const usage = (pattern: RegExp) => (error: unknown) => {
  assert.ok(error instanceof UsageError, String(error));
  assert.match(error.message, pattern);
  assert.ok(error.hint.length > 10);
  return true;
};

describe("Restoring a backup into a data directory", function () {
  this.timeout(isFull ? 3_600_000 : 20_000);
  let source: StateMachine;
  let backup: Buffer;
  before(async () => {
    source = busyState(1);
    backup = await backupOf(source);
  });

  it("preserves the keys, their history and the leases, but replaces the member list", async () => {
    const fs = new SimFs({ seed: 1 });
    const restored = await restore(fs, backup);
    const { state, storage } = await opened(fs.reboot("dropped", { seed: 2 }));
    const { currentRevision } = source.store;
    assert.deepEqual([restored.revision, state.store.currentRevision], [currentRevision, currentRevision]);
    assert.equal(state.store.compactRevision, source.store.compactRevision);
    for (let revision = source.store.compactRevision + 1; revision <= currentRevision; revision += 13) {
      assert.deepEqual(await hashAt(state, revision), await hashAt(source, revision), `revision ${revision}`);
    }
    assert.deepEqual(await hashAt(state, 0), await hashAt(source, 0));
    const leases = ({ lessor }: StateMachine) => {
      const { leaseTimeMs, leases } = lessor.openSnapshot();
      return { leaseTimeMs, leases: [...leases].map((each) => [each, lessor.keysOf(each.id)]) };
    };
    assert.ok(source.lessor.size > 0);
    assert.deepEqual(leases(state), leases(source));
    assert.deepEqual(state.membership.list(), [
      {
        id: restored.memberId,
        name: "",
        peerUrls: ["http://localhost:2380"],
        clientUrls: [],
        isLearner: false,
      },
    ]);
    assert.equal(state.membership.isRemoved(header.memberId), false);
    assert.deepEqual(storage.identity, { clusterId: restored.clusterId, memberId: restored.memberId });
    await storage.close();
  });

  it("creates a log that starts after the snapshot, at the backup's index and term", async () => {
    const fs = new SimFs({ seed: 1 });
    const restored = await restore(fs, backup, {
      flags: { name: "n2", "initial-cluster": cluster, "initial-advertise-peer-urls": urls[1]! },
    });
    const { storage } = await opened(fs.reboot("dropped", { seed: 2 }));
    const { snapshotRecord, hardState, entries } = storage.opened;
    assert.deepEqual([snapshotRecord?.index, snapshotRecord?.term, entries], [77, 5, []]);
    assert.deepEqual([hardState.vote, hardState.commit], [0n, 77]);
    const voters = snapshotRecord?.confState.voters ?? [];
    assert.equal(voters.length, 3);
    assert.ok(voters.includes(restored.memberId));
    await storage.close();
  });

  it("derives the same cluster id on all members restored from one backup, and another one from a different backup", async () => {
    const members = await Promise.all(
      urls.map((url, i) =>
        restore(new SimFs({ seed: 1 }), backup, {
          flags: { name: `n${i + 1}`, "initial-cluster": cluster, "initial-advertise-peer-urls": url },
        }),
      ),
    );
    assert.equal(new Set(members.map(({ clusterId }) => clusterId)).size, 1);
    assert.equal(new Set(members.map(({ memberId }) => memberId)).size, 3);
    const byNumber = await restore(new SimFs({ seed: 1 }), backup, {
      flags: { id: "2", cluster: urls.join(",") },
    });
    assert.equal(byNumber.memberId, members[1]!.memberId);
    const fromEnvironment = await restore(new SimFs({ seed: 1 }), backup, {
      env: { METASTORE_ID: "2", METASTORE_CLUSTER: urls.join(",") },
    });
    assert.equal(fromEnvironment.memberId, members[1]!.memberId);
    const later = await backupOf(source, { ...header, metadata: { ...header.metadata, index: 78 } });
    const other = await restore(new SimFs({ seed: 1 }), later, {
      flags: { id: "2", cluster: urls.join(",") },
    });
    assert.notEqual(other.clusterId, byNumber.clusterId);
  });

  it("derives a different cluster id if only the content of the backup differs", async () => {
    const clusterIdWith = async (value: string): Promise<bigint> => {
      const state = createState();
      state.store.put(putRequest("a", value));
      return (await restore(new SimFs({ seed: 1 }), await backupOf(state))).clusterId;
    };
    assert.notEqual(await clusterIdWith("1"), await clusterIdWith("2"));
  });

  it("accepts a missing or wrong hash only with --skip-hash-check", async () => {
    const { clusterId } = await restore(new SimFs({ seed: 1 }), backup);
    const database = backup.subarray(0, -32);
    await assert.rejects(restore(new SimFs({ seed: 1 }), database), { hint: /--skip-hash-check/ });
    for (const bytes of [database, Buffer.concat([database, Buffer.alloc(32)]), backup]) {
      if (bytes !== backup) await assert.rejects(restore(new SimFs({ seed: 1 }), bytes), /SHA-256/);
      const fs = new SimFs({ seed: 1 });
      assert.equal((await restore(fs, bytes, { skipsHashCheck: true })).clusterId, clusterId);
      const { state, storage } = await opened(fs);
      assert.deepEqual(await hashAt(state, 0), await hashAt(source, 0));
      await storage.close();
    }
    const truncated = restore(new SimFs({ seed: 1 }), database.subarray(0, 8_192), { skipsHashCheck: true });
    await assert.rejects(truncated, StorageFailure);
  });

  it("restores a key without its lease if that lease is missing from the backup, and names the key in a warning", async () => {
    const state = createState();
    for (const id of [7n, 8n]) state.lessor.grant(id, 60, 0);
    const puts = [
      ["orphan", 7n],
      ["rewritten", 7n],
      ["orphan", 7n],
      ["rewritten", 0n],
      ["leased", 8n],
    ] as const;
    for (const [key, lease] of puts) state.store.put({ ...putRequest(key, "v"), lease });
    // The lease disappears without its keys, which no command can cause.
    state.lessor.revoke(7n);
    const bytes = await backupOf(state);
    const fs = new SimFs({ seed: 1 });
    const { warnings } = await restore(fs, bytes);
    assert.equal(warnings.length, 1);
    assert.match(warnings[0]!, /^key "orphan" refers to lease 7, which is not in the backup/);
    const { state: restored, storage } = await opened(fs);
    const leaseOf = async (key: string) => (await restored.store.range(rangeRequest(key))).kvs[0]?.lease;
    assert.deepEqual(await Promise.all(["orphan", "rewritten", "leased"].map(leaseOf)), [0n, 0n, 8n]);
    assert.deepEqual(restored.lessor.keysOf(8n), new Set([fromUtf8("leased")]));
    await storage.close();
  });

  it("warns if the data exceeds the configured storage quota", async () => {
    const warningsAt = async (quotaBytes: number) => {
      const env = { METASTORE_QUOTA_BACKEND_BYTES: String(quotaBytes) };
      return (await restore(new SimFs({ seed: 1 }), backup, { env })).warnings.join();
    };
    const fs = new SimFs({ seed: 1 });
    await restore(fs, backup);
    const { state, storage } = await opened(fs);
    await storage.close();
    assert.equal(await warningsAt(state.sizeBytes), "");
    assert.match(await warningsAt(state.sizeBytes - 1), /exceeds the storage quota.*--quota-backend-bytes/);
  });

  it("warns if the memory engine is selected and the data exceeds its default storage quota", async () => {
    const state = createState();
    for (let i = 0; i < 5; i++) state.store.put(putRequest(`k${i}`, "v".repeat(1_000_000)));
    const large = await backupOf(state);
    const memory = { totalBytes: 1 << 27, heapBytes: 1 << 26 };
    const warningsWith = async (storage: string) =>
      (await restore(new SimFs({ seed: 1 }), large, { flags: { storage }, memory })).warnings.join();
    assert.match(await warningsWith("memory"), /exceeds the storage quota.*give the server at least \d+ MiB/);
    assert.equal(await warningsWith("rocksdb"), "");
  });

  it("applies --bump-revision so that later backups record the raised revision where etcdutl looks for it", async () => {
    const fs = new SimFs({ seed: 1 });
    const { revision } = await restore(fs, backup, { bumpRevision: 1_000 });
    const { state, storage } = await opened(fs);
    const bytes = await backupOf(state);
    await storage.close();
    const bolt = await BoltReader.open(fileOf(bytes), bytes.length - 32, 1 << 20);
    assert.equal((await bolt.last("key"))?.key.readBigUInt64BE(), BigInt(revision));
    const again = await restore(new SimFs({ seed: 1 }), bytes);
    assert.deepEqual([again.revision, again.backup.keys], [revision, source.store.stats().liveKeys]);
  });

  it("derives different cluster ids for different values of --bump-revision", async () => {
    const [bumped, unbumped] = await Promise.all(
      [1_000, 0].map((bumpRevision) => restore(new SimFs({ seed: 1 }), backup, { bumpRevision })),
    );
    assert.notEqual(bumped!.clusterId, unbumped!.clusterId);
  });

  it("derives a cluster id that depends on the cluster token and differs from that of a newly bootstrapped cluster", async () => {
    const alone = { name: "default", peerUrls: ["http://localhost:2380"] };
    const initial = { self: alone, members: [alone], state: "new", token: "second" } as const;
    const { identity: empty } = newClusterOf(initial);
    const flags = { "initial-cluster-token": "second" };
    const restored = await restore(new SimFs({ seed: 1 }), backup, { flags });
    const again = await restore(new SimFs({ seed: 1 }), backup, { flags });
    const withoutToken = await restore(new SimFs({ seed: 1 }), backup);
    assert.notEqual(restored.clusterId, empty.clusterId);
    assert.notEqual(restored.memberId, empty.memberId);
    assert.equal(again.clusterId, restored.clusterId);
    assert.notEqual(withoutToken.clusterId, restored.clusterId);
  });

  it("preserves the backup's cluster version and sets the matching data directory format", async () => {
    const agreed = busyState(2, 20);
    agreed.apply({ kind: "clusterVersion", version: clusterVersionKnown });
    const fs = new SimFs({ seed: 1 });
    await restore(fs, await backupOf(agreed));
    const { state, storage } = await opened(fs);
    assert.equal(state.clusterVersion, clusterVersionKnown);
    assert.equal(JSON.parse(String(fs.contentOf(`${path}/member/metadata`))).format, 1 + clusterVersionKnown);
    await storage.close();
  });

  it("rejects a backup of a later major version of etcd", async () => {
    const newer = await backupOf(source);
    newer.write("9.9.9", newer.indexOf("clusterVersion3.") + "clusterVersion".length);
    createHash("sha256")
      .update(newer.subarray(0, -32))
      .digest()
      .copy(newer, newer.length - 32);
    const fs = new SimFs({ seed: 1 });
    await assert.rejects(restore(fs, newer), usage(/the database is from etcd 9\.9,/));
    assert.equal(await fs.stat(path), undefined);
  });

  it("clears the backup's alarms and reports them", async () => {
    const state = busyState(3);
    state.apply({
      kind: "alarm",
      request: { action: alarmAction.activate, memberId: 0x51n, alarm: alarmType.noSpace },
    });
    const fs = new SimFs({ seed: 1 });
    const restored = await restore(fs, await backupOf(state));
    assert.ok(
      restored.clearedAlarms.some(({ alarm, memberId }) => alarm === alarmType.noSpace && memberId === 0x51n),
    );
    const found = await opened(fs);
    assert.deepEqual(found.state.alarms.list(), []);
    await found.storage.close();
  });

  it("preserves users but not the token signing key", async () => {
    const state = busyState(1, 10);
    for (const change of [
      authChange("userAdd", { name: "root", passwordHash: "$2a$" }),
      authChange("userGrantRole", { name: "root", role: "root" }),
      authChange("enable", { tokenKey: "key" as ByteString }),
    ])
      state.apply({ kind: "auth", change });
    const fs = new SimFs({ seed: 1 });
    await restore(fs, await backupOf(state));
    const found = await opened(fs);
    const { users } = found.state.authorizer;
    assert.deepEqual([users.isEnabled, users.userNames(), users.tokenKey], [true, ["root"], ""]);
    assert.equal(users.user("root")?.passwordHash, "$2a$");
    await found.storage.close();
  });

  it("adds --bump-revision to the revision and marks all earlier revisions as compacted", async () => {
    const fs = new SimFs({ seed: 1 });
    const before = source.store.currentRevision;
    const restored = await restore(fs, backup, { bumpRevision: 1_000 });
    assert.deepEqual([restored.revision, restored.compactRevision], [before + 1_000, before + 1_000]);
    const { state, storage } = await opened(fs);
    assert.deepEqual(
      [state.store.currentRevision, state.store.compactRevision],
      [before + 1_000, before + 1_000],
    );
    const all = rangeRequest("\0", { rangeEnd: "\0" as never });
    assert.deepEqual((await state.store.range(all)).kvs, (await source.store.range(all)).kvs);
    assert.throws(
      () => state.store.range({ ...all, revision: before }),
      (error) => error instanceof RequestError && error.code === "compacted",
    );
    await storage.close();
  });

  it("leaves a pending timeline that begins at the clock's revision or a higher bump, unless the bump is 0", async () => {
    const { currentRevision } = source.store;
    const nowMs = Date.UTC(2027, 0, 1);
    const floor = revisionFloorAt(nowMs);
    const cases = [
      [undefined, floor],
      [0, currentRevision],
      [1_000, floor],
      [floor, currentRevision + floor],
    ];
    for (const [bumpRevision, expected] of cases) {
      const fs = new SimFs({ seed: 1 });
      await restore(fs, backup, { bumpRevision });
      const { storage } = await opened(fs);
      const { timelines, store } = storage.state;
      const { firstRevision, forkRevision } = timelines.pendingRecord("id", nowMs, store.currentRevision);
      assert.deepEqual([firstRevision, forkRevision], [expected, currentRevision]);
      await storage.close();
    }
  });

  it("starts in a term that follows from the clock, because a second restore of a backup repeats the cluster ID", async () => {
    const fs = new SimFs({ seed: 1 });
    const floor = termFloorAt(Date.now());
    await restore(fs, backup);
    const { storage } = await opened(fs);
    assert.ok(storage.opened.hardState.term >= floor, String(storage.opened.hardState.term));
    await storage.close();
  });

  it("uses the storage engine given by --storage, or the memory engine by default", async () => {
    const fs = new SimFs({ seed: 1 });
    const backup = await backupOf(busyState(3));
    const restored = await restore(fs, backup, { flags: { storage: "rocksdb" } });
    assert.equal(restored.engine, "rocksdb");
    await assert.rejects(opened(fs), usage(/created with --storage rocksdb/));
    assert.equal((await restore(new SimFs({ seed: 1 }), backup)).engine, "memory");
  });

  it("fails if --bump-revision would raise the revision above restoredRevisionMax", async () => {
    const bumpMax = limits.restoredRevisionMax - source.store.currentRevision;
    const fs = new SimFs({ seed: 1 });
    await assert.rejects(
      restore(fs, backup, { bumpRevision: bumpMax + 1 }),
      usage(/exceeds the maximum of 4503599627370496/),
    );
    assert.equal(fs.operations, 0);
    assert.equal((await restore(fs, backup, { bumpRevision: bumpMax })).revision, limits.restoredRevisionMax);
  });

  it("accepts a directory with other entries as serve does, and keeps them whether it fails or succeeds", async () => {
    const fs = new SimFs({ seed: 1 });
    await fs.createDirectory(`${path}/lost+found`);
    fs.place(`${path}/notes`, Buffer.from("mine"));
    fs.capacityBytes = fs.usedBytes + 1_000;
    await assert.rejects(restore(fs, backup), /ENOSPC/);
    assert.deepEqual(await fs.readDirectory(path), ["lost+found", "notes"]);
    fs.capacityBytes = Number.POSITIVE_INFINITY;
    await restore(fs, backup);
    assert.deepEqual(await fs.readDirectory(path), ["lost+found", "member", "notes"]);
  });

  it("rejects a file, a directory with a member or a locked directory without modifying it", async () => {
    const file = new SimFs({ seed: 1 });
    file.place(path, Buffer.from("mine"));
    const { operations } = file;
    await assert.rejects(restore(file, backup), usage(/not empty.*it is not a directory/));
    assert.equal(file.operations, operations);
    const served = new SimFs({ seed: 1 });
    await restore(served, backup);
    const before = served.operations;
    await assert.rejects(restore(served, backup), usage(/not empty.*\/restored\/member contains/));
    assert.equal(served.operations, before);
    const locked = new SimFs({ seed: 1 });
    const directory = await DataDir.open(locked, path);
    await assert.rejects(restore(locked, backup), usage(/in use by process/));
    assert.deepEqual(await locked.readDirectory(path), []);
    await directory.close();
  });

  it("rejects conflicting flags before reading the backup", async () => {
    const fs = new SimFs({ seed: 1 });
    const file = fileOf(backup);
    file.read = async () => assert.fail("the backup must not be read");
    await assert.rejects(
      restore(fs, backup, { flags: { name: "x", "initial-cluster": cluster }, file }),
      usage(/couldn't find local name "x"/),
    );
    assert.equal(fs.operations, 0);
  });

  it("creates nothing from a truncated backup or one with a flipped bit", async () => {
    const small = await backupOf(busyState(5, 60));
    const prng = createPrng(5);
    const step = isFull ? 1 : 701;
    const expectNothing = async (bytes: Buffer): Promise<void> => {
      const fs = new SimFs({ seed: 1 });
      await assert.rejects(restore(fs, bytes), StorageFailure);
      assert.equal(fs.operations, 0);
    };
    for (let at = 0; at < small.length * 8; at += step) {
      const bit = isFull ? at : Math.min(small.length * 8 - 1, at + prng.below(step));
      const bytes = Buffer.from(small);
      bytes[bit >> 3] = bytes[bit >> 3]! ^ (1 << (bit & 7));
      await expectNothing(bytes);
    }
    for (let length = 0; length < small.length; length += isFull ? 1 : 211) {
      await expectNothing(small.subarray(0, length));
    }
  });

  it("does not delete another process's files from the directory when it cleans up after a failure", async () => {
    const fs = new SimFs({ seed: 1 });
    const file = fileOf(backup);
    const read = file.read.bind(file);
    file.read = async (target, position) => {
      if ((await fs.stat(path)) === undefined) return await read(target, position);
      fs.place(`${path}/peer-key.pem`, Buffer.from("key"));
      throw new StorageFailure("the disk is gone", "Check it.");
    };
    await assert.rejects(restore(fs, backup, { file }), StorageFailure);
    assert.deepEqual(await fs.readDirectory(path), ["peer-key.pem"]);
  });

  for (const storage of ["memory", "rocksdb"]) {
    it(`reads the backup at most twice with --storage ${storage}, even if a key's lease is missing`, async () => {
      const state = createState();
      state.lessor.grant(7n, 60, 0);
      state.store.put({ ...putRequest("orphan", "v"), lease: 7n });
      state.lessor.revoke(7n);
      for (let i = 0; i < 2_000; i++) state.store.put(putRequest(`k${i}`, "v".repeat(1_000)));
      const bytes = await backupOf(state);
      const file = fileOf(bytes);
      const read = file.read.bind(file);
      let readBytes = 0;
      file.read = async (target, position) => {
        const count = await read(target, position);
        readBytes += count;
        return count;
      };
      const { backup } = await restore(new SimFs({ seed: 1 }), bytes, { file, flags: { storage } });
      assert.deepEqual([backup.keys, backup.orphans.length], [2_001, 1]);
      assert.ok(readBytes <= 2 * bytes.length, `read ${readBytes} bytes of a file of ${bytes.length}`);
    });
  }

  it("fails and leaves nothing behind if a value in the backup changes after the SHA-256 was computed", async () => {
    const state = createState();
    for (let i = 0; i < 600; i++) state.store.put(putRequest(`k${i}`, `value ${i};`.padEnd(1_000)));
    for (const skipsHashCheck of [false, true]) {
      const bytes = await backupOf(state);
      const fs = new SimFs({ seed: 1 });
      const file = fileOf(bytes);
      const read = file.read.bind(file);
      const at = bytes.indexOf("value 0;");
      file.read = async (target, position) => {
        if ((await fs.stat(path)) !== undefined) bytes.write("V", at);
        return await read(target, position);
      };
      await assert.rejects(
        restore(fs, bytes, { file, skipsHashCheck }),
        usage(/changed while it was being read/),
      );
      assert.deepEqual(await fs.readDirectory("/"), []);
    }
  });

  it("fails and leaves nothing behind if the SHA-256 is correct but a leaf page is malformed", async () => {
    const state = createState();
    for (let i = 0; i < 600; i++) state.store.put(putRequest(`k${i}`, `value ${i};`.padEnd(1_000)));
    const bytes = await backupOf(state);
    // Overwrite the revision key and the field tags that precede a value.
    const at = bytes.indexOf("value 300;");
    bytes.fill(0xff, at - 30, at);
    bytes.set(createHash("sha256").update(bytes.subarray(0, -32)).digest(), bytes.length - 32);
    const fs = new SimFs({ seed: 1 });
    await assert.rejects(restore(fs, bytes), /the snapshot is corrupt: b\.snap: the keys of page/);
    assert.deepEqual(await fs.readDirectory("/"), []);
  });

  it("either completes or leaves the directory as it was when any disk operation fails", async () => {
    for (const existed of [false, true]) {
      const createFs = async (failAt?: { operation: number; code: string }) => {
        const empty = new SimFs({ seed: 1 });
        if (existed) await empty.createDirectory(path);
        await empty.syncDirectory("/");
        return empty.reboot("clean", failAt === undefined ? { seed: 1 } : { seed: 1, failAt });
      };
      const whole = await createFs();
      await restore(whole, backup);
      for (let operation = 1; operation <= whole.operations; operation++) {
        const fs = await createFs({ operation, code: "ENOSPC" });
        const failure: unknown = await restore(fs, backup).then(
          () => undefined,
          (error: unknown) => error,
        );
        if (failure === undefined) {
          // The failure hit an optional step, such as cleanup or preallocation.
          const { state, storage } = await opened(fs.reboot("dropped", { seed: 1 }));
          assert.deepEqual(await hashAt(state, 0), await hashAt(source, 0), `operation ${operation}`);
          await storage.close();
          continue;
        }
        assert.ok(failure instanceof StorageFailure, String(failure));
        assert.match(failure.message, /ENOSPC/);
        assert.match(failure.hint, /restore again/);
        assert.deepEqual(await fs.readDirectory("/"), existed ? ["restored"] : [], `operation ${operation}`);
        if (existed) assert.deepEqual(await fs.readDirectory(path), [], `operation ${operation}`);
        assert.equal((await restore(fs, backup)).revision, source.store.currentRevision);
      }
    }
  });

  it("never leaves partial data that a server would use, wherever a crash interrupts it", async () => {
    const whole = new SimFs({ seed: 1 });
    await restore(whole, backup);
    let rejections = 0;
    for (let crashAt = 1; crashAt <= whole.operations; crashAt++) {
      for (const mode of ["clean", "dropped", "torn"] as const) {
        const fs = new SimFs({ seed: crashAt, crashAt });
        await Promise.race([restore(fs, backup), fs.crashed]);
        const survivor = fs.reboot(mode, { seed: crashAt });
        if (await DataDir.holdsMember(survivor, path)) {
          const { state, storage } = await opened(survivor);
          assert.deepEqual(await hashAt(state, 0), await hashAt(source, 0), `crash at ${crashAt}, ${mode}`);
          await storage.close();
          continue;
        }
        const found = await DataDir.open(survivor, path).catch((error: unknown) => error);
        if (found instanceof DataDir) assert.equal(found.identity, undefined);
        else {
          usage(/a restore into the data directory \/restored did not finish/)(found);
          rejections++;
        }
        const next = survivor.reboot("clean", { seed: crashAt });
        await restore(next, backup);
        const { state, storage } = await opened(next);
        assert.deepEqual(await hashAt(state, 0), await hashAt(source, 0), `crash at ${crashAt}, ${mode}`);
        await storage.close();
      }
    }
    assert.ok(rejections > 5);
  });
});
