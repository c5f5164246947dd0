import assert from "node:assert/strict";
import { lstatSync, mkdirSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { NodeFs } from "../../../../src/lib/fs/fs.ts";
import { silentLogger } from "../../../../src/lib/logger.ts";
import {
  backupOfStopped,
  describeStoppedMember,
  readStoppedMember,
} from "../../../../src/server/backup/offline-backup.ts";
import { inspectBackup } from "../../../../src/server/backup/reader.ts";
import { replayLog } from "../../../../src/server/node/index.ts";
import { rocksSkipReason } from "../../../contract/rocks-module.ts";
import { memberStateOver } from "../../../simulation/members/state-member.ts";
import { skipIf } from "../../../support/harness/skip.ts";
import { usageError } from "../config/config-fixture.ts";
import { ServerFixture } from "../server-fixture.ts";
import { fileOf, joined } from "./backup-fixture.ts";
import { StoppedMemberFixture } from "./stopped-fixture.ts";

async function save(fixture: StoppedMemberFixture, path = "/data") {
  const { fs, clock } = fixture;
  const pieces = readStoppedMember({
    fs,
    clock,
    path,
    openState: () => memberStateOver(fixture.database?.copy({ seed: 1 }), clock, assert.fail),
  });
  return await inspectBackup(fileOf(await joined(pieces)));
}

describe("Backup of a stopped member", () => {
  for (const isOnDisk of [false, true]) {
    const where = isOnDisk ? "on disk" : "in memory";
    it(`includes uncommitted log entries and leaves the member unchanged (records ${where})`, async () => {
      const fixture = await new StoppedMemberFixture(isOnDisk).ofThree().put("tail").write(1);
      for (let time = 0; time < 2; time++) {
        const report = await save(fixture);
        assert.deepEqual([report.keys, report.revision, report.index], [2, 3, 5]);
        assert.equal(report.members.length, 3);
      }
      const storage = await fixture.open();
      assert.equal(storage.opened.hardState.commit, 4);
      assert.ok(storage.state.appliedIndex <= 4, "an uncommitted entry must not reach the member's database");
      await replayLog({
        state: storage.state,
        clock: fixture.clock,
        log: silentLogger,
        entries: storage.opened.entries.slice(0, 4),
      });
      assert.equal(storage.state.store.currentRevision, 2);
      await storage.close();
    });
  }

  it("records the time of the last write instead of the time of the save", async () => {
    const fixture = new StoppedMemberFixture().ofThree().command({ kind: "commitTime", timeMs: 5_000 });
    assert.equal((await save(await fixture.put("last").write(0))).note?.takenAtMs, 5_000);
  });

  it("fails if a server is using the directory or it contains no member", async () => {
    const fixture = await new StoppedMemberFixture().ofThree().write(0);
    const running = await fixture.open();
    await assert.rejects(save(fixture), usageError(/the data directory \/data is in use by process/));
    await running.close();
    await assert.rejects(save(fixture, "/elsewhere"), usageError(/^\/elsewhere contains no member data$/));
    assert.equal(await fixture.fs.stat("/elsewhere"), undefined, "no directory is created");
    await assert.rejects(
      save(await new StoppedMemberFixture().write(0)),
      usageError(/^\/data contains no member data/),
    );
  });

  it("includes several megabytes of uncommitted log entries if the member uses the on-disk storage engine", async () => {
    const fixture = new StoppedMemberFixture(true).ofThree();
    for (let i = 0; i < 5; i++) fixture.put(`k${i}`, "v".repeat(1_000_000));
    assert.equal((await save(await fixture.write(5))).keys, 6);
  });

  for (const storage of ["memory", "rocksdb"]) {
    it(`writes nothing to the data directory, so that it can be read-only (${storage})`, async function () {
      skipIf(this, storage === "rocksdb" && rocksSkipReason);
      this.timeout(60_000);
      const fixture = new ServerFixture();
      const [dataDir, scratch] = [join(fixture.folder, "data"), join(fixture.folder, "scratch")];
      const changeTimes = () =>
        ["", ...readdirSync(dataDir, { recursive: true, encoding: "utf8" })].map((name) => [
          name,
          lstatSync(join(dataDir, name), { bigint: true }).ctimeNs,
        ]);
      try {
        const server = await fixture.start({ storage });
        await fixture.connect(server).kv.put("a", "1");
        await server.close();
        const before = changeTimes();
        mkdirSync(scratch);
        const report = await inspectBackup(
          fileOf(await joined(backupOfStopped(new NodeFs(), dataDir, scratch))),
        );
        assert.equal(report.keys, 1);
        const { clusterId, memberId, members, timelines, term, index, revision } = report;
        assert.deepEqual(await describeStoppedMember(new NodeFs(), dataDir, scratch), {
          ...{ clusterId, memberId, members, timelines, term, index, revision },
          name: "default",
          timeMs: report.note!.takenAtMs,
          timelineId: server.node.state.timelines.id,
        });
        assert.deepEqual(changeTimes(), before);
        assert.deepEqual(readdirSync(scratch), []);
      } finally {
        await fixture.end();
      }
    });
  }
});
