import assert from "node:assert/strict";
import { join } from "node:path";
import { createDeferred } from "../../../../src/lib/async/deferred.ts";
import { MissingChangesError } from "../../../../src/server/change-log/index.ts";
import type { ScriptedMember } from "../../../simulation/members/scripted-cluster.ts";
import { readChangeFile } from "../../change-log/change-files.ts";
import { ChangeLogFixture, DIRECTORY, SEED } from "./change-log-fixture.ts";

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
    const resumed = createDeferred<void>();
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
