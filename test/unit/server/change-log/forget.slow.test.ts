import assert from "node:assert/strict";
import { join } from "node:path";
import { createDirectoryDurably } from "../../../../src/lib/fs/file-operations.ts";
import { MissingChangesError } from "../../../../src/server/change-log/index.ts";
import type { ScriptedMember } from "../../../simulation/members/scripted-cluster.ts";
import { readChangeFile } from "../../history/change-files/change-files.ts";
import { ChangeLogFixture, DIRECTORY, SEED } from "./change-log-fixture.ts";
import { LogFaults } from "./log-faults.ts";

const SECRET = "hunter2";

/** Returns whether a file on the member's disk has the secret, as a change or as a previous version. */
async function hasSecret({ fs }: ScriptedMember): Promise<boolean> {
  for (const name of await fs.readDirectory(DIRECTORY)) {
    const changes = await readChangeFile(fs, join(DIRECTORY, name));
    if (changes.some(({ record, previous }) => record.value === SECRET || previous?.value === SECRET))
      return true;
  }
  return false;
}

/** Writes the secret and overwrites it. Returns the revision of the second write. */
async function leakSecret(fixture: ChangeLogFixture): Promise<number> {
  await fixture.put("password", SECRET);
  await fixture.put("password", "rotated");
  return fixture.revision;
}

describe(`The forget command (METASTORE_SEED=${SEED})`, () => {
  for (const [way, settings] of Object.entries({
    "from the Raft log": {},
    "from a snapshot": { snapshotCount: 5, snapshotLogBytesMin: 1, snapshotCatchUpEntries: 1 },
  })) {
    it(`erases a value on every member and keeps later changes, if one member was down and catches up ${way}`, async () => {
      const fixture = await ChangeLogFixture.start({ members: 3, engine: "mixed", settings });
      const { cluster } = fixture;
      await fixture.addFiles(1);
      const revision = await leakSecret(fixture);
      await fixture.addFiles(1);
      const down = cluster.followers[0]!;
      cluster.kill(down.id, "clean");
      for (const member of cluster.members) assert.equal(await hasSecret(member), true);

      await fixture.forget(revision);
      await fixture.addFiles(2);
      await fixture.startMember(down.id);
      await cluster.pass(3_000);
      for (const member of cluster.members) {
        assert.equal(await hasSecret(member), false);
        for (const isOldestFirst of [false, true]) {
          const gaps = await fixture.checkedGaps(member, { isOldestFirst });
          assert.deepEqual(
            gaps.map(({ from, to, isStart }) => [from, to, isStart]),
            [[2, revision, true]],
          );
        }
        await fixture.assertPastRange(member, { revision });
        await assert.rejects(
          fixture.assertPastRange(member, { revision: revision - 1 }),
          MissingChangesError,
        );
      }
      fixture.assertNoFailures();
    });
  }

  it("does not fetch forgotten changes from a peer that still has them", async () => {
    const fixture = await ChangeLogFixture.start({ members: 3 });
    const { cluster } = fixture;
    const revision = await leakSecret(fixture);
    await fixture.addFiles(1);
    const { leader } = cluster;
    const [behind, other] = cluster.followers as [ScriptedMember, ScriptedMember];
    // The peer still responds to calls, but does not learn of the command.
    cluster.passes = (from, to) => from !== behind.id && to !== behind.id;
    await fixture.forget(revision);
    await cluster.pass(2_000);
    for (const { fs } of [leader, other])
      for (const name of await fs.readDirectory(DIRECTORY)) await fs.unlink(join(DIRECTORY, name));
    await cluster.until(() => leader.node.changeLog.gaps.length > 0);
    await cluster.pass(5_000);
    assert.equal(await hasSecret(behind), true);
    assert.deepEqual(await leader.fs.readDirectory(DIRECTORY), []);
  });

  it("fails each time while a file cannot be deleted, and erases the file once the disk works", async () => {
    const faults = new LogFaults();
    const fixture = await ChangeLogFixture.start({ fs: faults.wrap });
    const { cluster } = fixture;
    await leakSecret(fixture);
    await fixture.addFiles(1);
    faults.fail("EACCES", "removeTree");
    await fixture.forget(fixture.revision);
    for (let i = 0; i < 2; i++)
      await assert.rejects(cluster.settle(cluster.leader.node.changeLogUpkeep.eraseForgotten()), /EACCES/);
    await cluster.pass(2_000);
    faults.heal();
    await cluster.pass(2_000);
    assert.equal(await hasSecret(cluster.leader), false);
  });

  it("erases a file that has been unreadable since the start", async () => {
    const faults = new LogFaults();
    const fixture = await ChangeLogFixture.start({ fs: faults.wrap });
    await leakSecret(fixture);
    await fixture.addFiles(1);
    faults.fail("EIO", "open");
    const member = await fixture.restart(1n, "clean");
    await fixture.forget(fixture.revision);
    await fixture.cluster.settle(member.node.changeLogUpkeep.eraseForgotten());
    assert.deepEqual(await member.fs.readDirectory(DIRECTORY), []);
  });

  for (const [state, changeLog] of Object.entries({ on: {}, off: { retentionMs: 0 } })) {
    describe(`with data that a rejoin has set aside, if the change log is ${state}`, () => {
      const SET_ASIDE = "/data/member.removed";
      let fixture: ChangeLogFixture;
      let id: bigint;
      const fsOf = () => fixture.cluster.members.find((member) => member.id === id)!.fs;
      const forget = async () => fixture.forget(await leakSecret(fixture));

      async function isKept(): Promise<boolean> {
        await fixture.cluster.pass(3_000);
        return (await fsOf().stat(SET_ASIDE)) !== undefined;
      }

      beforeEach(async () => {
        fixture = await ChangeLogFixture.start({ members: 3, changeLog });
        id = fixture.cluster.followers[0]!.id;
        await forget();
        await fixture.cluster.pass(3_000);
        fixture.cluster.kill(id, "clean");
        await createDirectoryDurably(fsOf(), SET_ASIDE);
        fsOf().place(`${SET_ASIDE}/erased`, fsOf().contentOf("/data/member/erased"));
        await fsOf().unlink("/data/member/erased");
        fsOf().place(`${SET_ASIDE}/metadata`, Buffer.from(SECRET));
      });

      it("keeps the data after an earlier command, and deletes it at the next one", async () => {
        await fixture.startMember(id);
        assert.equal(await isKept(), true);
        await forget();
        assert.equal(await isKept(), false);
      });

      it("deletes the data if the command ran before the member joined again", async () => {
        await forget();
        await fixture.startMember(id);
        assert.equal(await isKept(), false);
      });

      it("deletes the data if a command with a pattern ran before the member joined again", async () => {
        await fixture.forget(fixture.revision, ["password"]);
        await fixture.startMember(id);
        assert.equal(await isKept(), false);
      });

      it("keeps data from before a restore until the next command", async () => {
        fsOf().place(`${SET_ASIDE}/erased`, Buffer.from("earlier-timeline 0\n"));
        await fixture.startMember(id);
        assert.equal(await isKept(), true);
        await forget();
        assert.equal(await isKept(), false);
      });
    });
  }

  it("never writes the changes that it compacts itself", async () => {
    const fixture = await ChangeLogFixture.start();
    await fixture.forget(await leakSecret(fixture));
    await fixture.waitForCompaction();
    assert.equal(await fixture.cluster.leader.fs.stat(DIRECTORY), undefined);
  });

  it("has erased a file that an earlier compaction was still writing when eraseForgotten resolves", async () => {
    const fixture = await ChangeLogFixture.start();
    const { cluster } = fixture;
    const member = cluster.leader;
    const { changeLog, changeLogUpkeep } = member.node;
    changeLogUpkeep.stop();
    const revision = await leakSecret(fixture);
    const resumed = Promise.withResolvers<void>();
    const add = changeLog.directory.add.bind(changeLog.directory);
    changeLog.directory.add = (write) => add((target) => write(target).then(() => resumed.promise));
    await fixture.compact();
    await cluster.pass(200);
    await fixture.forget(revision);
    cluster.clock.after(200, resumed.resolve);
    await cluster.settle(changeLogUpkeep.eraseForgotten());
    assert.deepEqual(await member.fs.readDirectory(DIRECTORY), []);
  });
});
