import assert from "node:assert/strict";
import { lstatSync, mkdirSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { NodeFs } from "../../../../src/lib/fs/fs.ts";
import { silentLogger } from "../../../../src/lib/logger.ts";
import { backupOfStopped, readStoppedMember } from "../../../../src/server/backup/offline-backup.ts";
import { inspectBackup } from "../../../../src/server/backup/reader.ts";
import { replayLog } from "../../../../src/server/node/index.ts";
import { rocksSkipReason } from "../../../contract/rocks-module.ts";
import { memberStateOver } from "../../../simulation/members/state-member.ts";
import { skipIf } from "../../../support/harness/skip.ts";
import { usageError } from "../config/config-fixture.ts";
import { ServerFixture } from "../server-fixture.ts";
import { fileOf, joined } from "./backup-fixture.ts";
import { StoppedWorld } from "./stopped-fixture.ts";

async function save(world: StoppedWorld, path = "/data") {
  const { fs, clock } = world;
  const pieces = readStoppedMember({
    fs,
    clock,
    path,
    openState: () => memberStateOver(world.database?.copy({ seed: 1 }), clock, assert.fail),
  });
  return await inspectBackup(fileOf(await joined(pieces)));
}

describe("A backup of a member that does not run", () => {
  for (const isOnDisk of [false, true]) {
    const where = isOnDisk ? "on disk" : "in memory";
    it(`holds all that its log holds, and leaves the member as it was (records ${where})`, async () => {
      const world = await new StoppedWorld(isOnDisk).ofThree().put("tail").write(1);
      for (let time = 0; time < 2; time++) {
        const report = await save(world);
        assert.deepEqual([report.keys, report.revision, report.index], [2, 3, 5]);
        assert.equal(report.members.length, 3);
      }
      const storage = await world.open();
      assert.equal(storage.opened.hardState.commit, 4);
      assert.ok(storage.state.appliedIndex <= 4, "what may not be committed is not in the database");
      await replayLog({
        ...{ state: storage.state, clock: world.clock, log: silentLogger },
        entries: storage.opened.entries.slice(0, 4),
      });
      assert.equal(storage.state.store.currentRevision, 2);
      await storage.close();
    });
  }

  it("is refused while a server uses the directory, and where there is no member", async () => {
    const world = await new StoppedWorld().ofThree().write(0);
    const running = await world.open();
    await assert.rejects(save(world), usageError(/the data directory \/data is in use by process/));
    await running.close();
    await assert.rejects(save(world, "/elsewhere"), usageError(/^no member's data is in \/elsewhere$/));
    assert.equal(await world.fs.stat("/elsewhere"), undefined, "nothing is made there");
    await assert.rejects(save(await new StoppedWorld().write(0)), usageError(/^no member's data/));
  });

  it("includes several megabytes of uncommitted entries if the records are on disk", async () => {
    const world = new StoppedWorld(true).ofThree();
    for (let i = 0; i < 5; i++) world.put(`k${i}`, "v".repeat(1_000_000));
    assert.equal((await save(await world.write(5))).keys, 6);
  });

  for (const storage of ["memory", "rocksdb"]) {
    it(`writes nothing to the data directory, so that it can be read-only (${storage})`, async function () {
      skipIf(this, storage === "rocksdb" && rocksSkipReason);
      this.timeout(60_000);
      const world = new ServerFixture();
      const [dataDir, scratch] = [join(world.folder, "data"), join(world.folder, "scratch")];
      const changeTimes = () =>
        ["", ...readdirSync(dataDir, { recursive: true, encoding: "utf8" })].map((name) => [
          name,
          lstatSync(join(dataDir, name), { bigint: true }).ctimeNs,
        ]);
      try {
        const server = await world.start({ storage });
        await world.connect(server).kv.put("a", "1");
        await server.close();
        const before = changeTimes();
        mkdirSync(scratch);
        const report = await inspectBackup(
          fileOf(await joined(backupOfStopped(new NodeFs(), dataDir, scratch))),
        );
        assert.equal(report.keys, 1);
        assert.deepEqual(changeTimes(), before);
        assert.deepEqual(readdirSync(scratch), []);
      } finally {
        await world.end();
      }
    });
  }
});
