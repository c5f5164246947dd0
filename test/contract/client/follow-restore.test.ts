/**
 * Checks `follow`, `mirror`, locks, elections and sessions across real restores from a snapshot. With
 * METASTORE_FULL=1, every kind of restore is tested and the random run has 10,000 writes.
 */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { createWriteStream, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pipeline } from "node:stream/promises";
import { promisify } from "node:util";
import {
  type CompactedError,
  connect,
  type MetaStoreClient,
  type MetaStoreError,
  op,
  prefix,
} from "../../../src/client/index.ts";
import { createPrng } from "../../../src/lib/prng.ts";
import { checkBuild, findProgram, repositoryRoot, ServerProcess } from "../../support/harness/index.ts";
import { until, untilEqual } from "../../support/harness/polling.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { compactAll, Follower, Gate, readAll } from "./follow-fixture.ts";

const isFull = process.env["METASTORE_FULL"] === "1";
const seed = Number(process.env["METASTORE_SEED"] ?? 1);
const writeCount = isFull ? 10_000 : 300;

/** Each case makes five writes after the snapshot, and `writes` different ones after the restore. */
const restores = [
  { title: "a higher revision and the same cluster id", writes: 8, token: "same", bump: 0 },
  { title: "the same revision and the same cluster id", writes: 5, token: "same", bump: 0 },
  { title: "a lower revision and the same cluster id", writes: 1, token: "same", bump: 0 },
  { title: "a higher revision and another cluster id", writes: 8, token: "other", bump: 0 },
  { title: "a bumped revision", writes: 1, token: "same", bump: 1_000_000 },
].slice(0, isFull ? undefined : 1);

for (const kind of ["metastore", "etcd"] as const) {
  describe(`The client, when its ${kind} server is restored from a backup`, function () {
    this.timeout(isFull ? 600_000 : 120_000);
    let folder: string;
    let server: ServerProcess;
    let gate: Gate;
    let writer: MetaStoreClient;
    let reader: MetaStoreClient;

    const save = () => pipeline(writer.maintenance.snapshot(), createWriteStream(join(folder, "snapshot")));

    /** Replaces the server by one restored from the last snapshot. Equal tokens give equal cluster ids. */
    async function restore(token: string, bump = 0): Promise<void> {
      writer.destroy();
      await server.kill();
      rmSync(join(folder, "data"), { recursive: true });
      const args = ["snapshot", "restore", "snapshot", "--data-dir=data", `--initial-cluster-token=${token}`];
      args.push(`--bump-revision=${bump}`, ...(bump > 0 ? ["--mark-compacted"] : []));
      const run = promisify(execFile);
      if (kind === "etcd") await run("etcdutl", args, { cwd: folder });
      else await run(process.execPath, [join(repositoryRoot, "bin/run.js"), ...args], { cwd: folder });
      server.spawn();
      await server.ready(60_000);
      writer = connect({ endpoints: server.endpoint, timeoutMs: 30_000 });
    }

    before(async function () {
      skipIf(
        this,
        kind === "etcd" &&
          !(findProgram("etcd") && findProgram("etcdutl")) &&
          "etcd and etcdutl are not on the PATH",
      );
      if (kind === "metastore") checkBuild();
      folder = mkdtempSync(join(tmpdir(), "metastore-follow-"));
      // The short election timeout lets a restored etcd start quickly.
      const flags = kind === "etcd" ? ["--heartbeat-interval=10", "--election-timeout=100"] : [];
      server = await ServerProcess.start({ kind, folder, flags });
      gate = await Gate.start(server.endpoint);
      writer = connect({ endpoints: server.endpoint, timeoutMs: 30_000 });
    });
    beforeEach(() => {
      gate.open();
      reader = connect(gate.endpoint);
    });
    afterEach(() => reader?.destroy());
    after(async () => {
      writer?.destroy();
      gate?.stop();
      await server?.kill();
      if (folder) rmSync(folder, { recursive: true, force: true });
    });

    for (const [index, { title, writes, token, bump }] of restores.entries()) {
      it(`reports only the keys that differ to a subscriber if the restored store has ${title}`, async () => {
        const name = `case${index}/`;
        const put = (key: string, value: string) => writer.kv.put(name + key, value);
        await put("kept", "1");
        await save();
        await restore("same");
        const before = (await put("reused", "old")).header;
        for (let count = 1; count < 5; count++) await writer.kv.put("elsewhere", "");
        const follower = new Follower(reader.namespace(name));
        const mirror = await reader.mirror(name);
        const watcher = reader.watch(prefix(name));
        const watchFailure = new Promise<MetaStoreError>((resolve) => watcher.on("error", resolve));
        await watcher.created;
        await follower.expect("put kept=1", "put reused=old", "synced");

        gate.shut();
        await restore(token, bump);
        const after = (await put("reused", "new")).header;
        for (let count = 1; count < writes; count++) await writer.kv.put("elsewhere", "");
        if (bump === 0) assert.equal(after.clusterId === before.clusterId, token === "same");
        assert.equal(after.revision === before.revision, bump === 0);
        gate.open();

        await follower.expect("put reused=new", "synced");
        await untilEqual(() => Object.fromEntries(mirror), { kept: "1", reused: "new" });
        assert.equal(mirror.revision, after.revision + writes - 1);
        await put("later", "1");
        await follower.expect("put later=1");
        const timelines = await writer.maintenance.timelines();
        if (kind === "etcd") return assert.deepEqual([timelines, after.timelineId], [[], undefined]);
        assert.equal(timelines[0]?.id, after.timelineId);
        assert.notEqual(after.timelineId, before.timelineId);
        assert.equal(((await watchFailure) as CompactedError).isNewTimeline, true);
      });
    }

    describe("if the lease and the cluster id survive, and the revision is higher", () => {
      let scene: Awaited<ReturnType<typeof diverge>>;

      /** Changes locks, a leader and a session after a snapshot, and then restores that snapshot. */
      async function diverge() {
        await save();
        await restore("same");
        const client = connect({ endpoints: gate.endpoint, timeoutMs: 30_000 });
        const [lease, session] = [await client.lease({ ttl: 600 }), client.session({ ttl: 600 })];
        const [kept, released] = [
          await client.lock("kept", { lease }),
          await client.lock("released", { lease }),
        ];
        const waiter = client.lock("kept", { ttl: 600 });
        waiter.catch(() => undefined);
        await until(async () => (await writer.kv.range(prefix("kept/"))).count === 2);
        const waiterRevision = (await writer.kv.range("kept")).header.revision;
        await client.put(`attached/${lease.id.toString(16)}`, "", { lease });
        for (const key of ["changed", "removed", "taken"]) await session.register(`svc/${key}`, "old");
        await writer.put("svc/attached", "app", { lease: (await writer.get("svc/taken"))!.lease });
        await save();
        await released.release();
        await session.unregister("svc/removed");
        for (const key of ["added", "changed"]) await session.register(`svc/${key}`, "new");
        const forgotten = await client.lock("forgotten", { lease });
        await client.election("seat").campaign("before", { lease });
        const leaders: (string | undefined)[] = [];
        void (async () => {
          for await (const leader of client.election("seat").observe()) leaders.push(leader?.value);
        })();
        const slowObserver = client.election("seat").observe();
        await slowObserver.next();
        await untilEqual(() => leaders, ["before"]);

        gate.shut();
        await restore("same");
        await writer.election("seat").campaign("after", { ttl: 600 });
        for (let count = 0; count < 10; count++) await writer.put("svc/taken", "other");
        gate.open();
        return { client, lease, kept, waiter, waiterRevision, forgotten, leaders, slowObserver };
      }

      before(async () => {
        scene = await diverge();
      });
      after(() => scene?.client.destroy());

      if (kind === "etcd")
        it("deletes the key of a lock that was released after the backup, but keeps held locks and other keys on the lease", async () => {
          await writer.lock("released", { waitMs: 30_000 });
          await scene.kept.put("fenced", "");
          assert.ok(await writer.get(`attached/${scene.lease.id.toString(16)}`));
        });
      else
        it("ends a lease and its lock although the backup contains them, and gives a waiter a new fencing token", async () => {
          await untilEqual(() => [scene.lease.signal.aborted, scene.kept.signal.aborted], [true, true]);
          await assert.rejects(scene.kept.put("fenced", ""), { name: "LockLostError" });
          await scene.kept.release();
          assert.ok((await scene.waiter).token > scene.waiterRevision);
        });

      it("aborts the AbortSignal of a lock that is missing from the backup", async () => {
        await untilEqual(() => scene.forgotten.signal.aborted, true);
        if (kind === "etcd") assert.equal(scene.kept.signal.aborted, false);
      });

      it("reports an election's new leader, even to an observer that was not reading during the restore", async () => {
        await untilEqual(() => scene.leaders, ["before", "after"]);
        assert.equal((await scene.slowObserver.next()).value?.value, "after");
      });

      it("writes a session's keys again as they were before the restore, but does not overwrite keys that other clients wrote", async () => {
        const mirror = await reader.mirror("svc/");
        // In a new timeline the session revokes its old lease, with the key that another client has attached to it.
        const attached = kind === "etcd" && { attached: "app" };
        const expected = { added: "new", ...attached, changed: "new", taken: "other" };
        await untilEqual(() => Object.fromEntries(mirror), expected);
      });
    });

    it("rejects a list with the endpoint of another cluster, even if the clusters require authentication", async () => {
      const flags = ["--initial-cluster-token=separate"];
      const other = await ServerProcess.start({ kind, folder: join(folder, "other"), flags });
      const admin = connect({ endpoints: other.endpoint, timeoutMs: 30_000 });
      const mixed = connect([server.endpoint, other.endpoint]);
      try {
        await admin.auth.userAdd("root", "secret");
        await admin.auth.userGrantRole("root", "root");
        await admin.auth.enable();
        await assert.rejects(mixed.put("split", ""), { reason: "mixedEndpoints", outcome: "not-applied" });
      } finally {
        for (const client of [admin, mixed]) client.destroy();
        await other.kill();
      }
    });

    it(`keeps its local copy of a prefix correct through ${writeCount} random writes, compactions and reconnections (seed ${seed})`, async () => {
      const random = createPrng(seed);
      const randomKey = () => `random/${random.below(20)}/${random.below(writeCount / 100)}`;
      const follower = new Follower(reader.namespace("random/"));
      const mirror = await reader.mirror("random/");
      mirror.on("change", () => assert.equal(mirror.get("left"), mirror.get("right")));

      function write(value: string): Promise<unknown> {
        const choice = random.below(100);
        if (choice < 65) return writer.kv.put(randomKey(), value);
        if (choice < 85) return writer.kv.delete(randomKey());
        if (choice < 87) return writer.kv.delete(prefix(`random/${random.below(20)}/`));
        return writer.txn({ then: [op.put("random/left", value), op.put("random/right", value)] });
      }
      async function writeMany(count: number, label: string, hasFaults: boolean): Promise<void> {
        for (let index = 0; index < count; index++) {
          await write(`${label}${index}`);
          if (!hasFaults) continue;
          const fault = random.below(isFull ? 300 : 40);
          if (fault === 0) await compactAll(writer);
          else if (fault === 1) gate.shut();
          else if (fault < 6) gate.open();
          if (index % 250 === 249) await assertCaughtUp();
        }
      }
      async function assertCaughtUp(): Promise<void> {
        gate.open();
        const expected = await readAll(writer.namespace("random/"));
        await Promise.race([follower.ended, untilEqual(() => follower.values, expected)]);
        await untilEqual(() => new Map(mirror), expected);
      }

      await writeMany(writeCount * 0.4, "a", true);
      await save();
      await writeMany(writeCount * 0.1, "lost", true);
      await assertCaughtUp();
      // The restored store passes the last revision that the readers saw before they can reconnect.
      gate.shut();
      await restore("same");
      await writeMany(writeCount * 0.2, "b", false);
      await assertCaughtUp();
      await writeMany(writeCount * 0.3, "c", true);
      await assertCaughtUp();
      assert.ok(mirror.size > 0);
    });
  });
}
