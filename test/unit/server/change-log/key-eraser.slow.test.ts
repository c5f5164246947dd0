import assert from "node:assert/strict";
import { join } from "node:path";
import type { ChangeRecord, StoredChange } from "../../../../src/history/change-files/index.ts";
import type { ScriptedMember } from "../../../simulation/members/scripted-cluster.ts";
import { readChangeFile } from "../../history/change-files/change-files.ts";
import { ChangeLogFixture, DIRECTORY, SEED } from "./change-log-fixture.ts";
import { LogFaults } from "./log-faults.ts";

const SECRET = "hunter2";

async function storedChanges({ fs }: ScriptedMember): Promise<StoredChange[]> {
  const changes: StoredChange[] = [];
  for (const name of await fs.readDirectory(DIRECTORY))
    changes.push(...(await readChangeFile(fs, join(DIRECTORY, name))));
  return changes;
}

const hasSecret = (changes: readonly StoredChange[]) =>
  changes.some(({ record, previous }) => record.value === SECRET || previous?.value === SECRET);

async function leakSecret(fixture: ChangeLogFixture): Promise<void> {
  await fixture.put("password", SECRET);
  await fixture.addFiles(1);
  await fixture.put("password", "rotated");
}

/** Checks that a member returns every change, and that exactly the values that were replaced up to `revision` are erased. */
async function assertErased(
  fixture: ChangeLogFixture,
  member: ScriptedMember,
  revision: number,
  matches: (key: string) => boolean,
): Promise<void> {
  const all = fixture.model.changes;
  const idOf = (record: ChangeRecord | undefined) => `${record?.modRevision} ${record?.key}`;
  const replaced = all.filter(({ record }) => matches(record.key) && record.modRevision <= revision);
  const erased = new Set(replaced.flatMap(({ previous }) => (previous ? idOf(previous) : [])));
  assert.ok(erased.size > 0);
  const textsOf = (
    changes: readonly StoredChange[],
    isErased: (record: ChangeRecord) => boolean | undefined,
  ) =>
    changes.map(({ record, previous }) =>
      [record, previous].map(
        (each) => each && [idOf(each), each.stamp?.author, isErased(each) || each.value],
      ),
    );
  const { changes, gaps } = await fixture.query(member, { isOldestFirst: true });
  assert.deepEqual(gaps, []);
  assert.deepEqual(
    textsOf(changes, ({ isErased, value }) => isErased && value === ""),
    textsOf(all, (record) => erased.has(idOf(record))),
  );
}

describe(`The forget command with patterns (METASTORE_SEED=${SEED})`, () => {
  for (const [way, settings] of Object.entries({
    "from the Raft log": {},
    "from a snapshot": { snapshotCount: 5, snapshotLogBytesMin: 1, snapshotCatchUpEntries: 1 },
  })) {
    it(`erases exactly the old values of the matching keys, if one member was down and catches up ${way}`, async () => {
      const fixture = await ChangeLogFixture.start({ members: 3, engine: "mixed", settings });
      const { cluster } = fixture;
      await leakSecret(fixture);
      await fixture.addFiles(3, 20);
      const down = cluster.followers[0]!;
      cluster.kill(down.id, "clean");
      await fixture.writeRandomly(20);
      const { revision } = fixture;
      await fixture.forget(revision, ["pass*d", "a/*", "*/3"]);
      await fixture.writeRandomly(20);
      await cluster.pass(3_000);
      await fixture.waitForNoGaps(await fixture.startMember(down.id));
      await cluster.pass(3_000);
      for (const member of cluster.members) {
        assert.equal(hasSecret(await storedChanges(member)), false);
        await assertErased(fixture, member, revision, (key) => /^password$|^a\/|\/3$/.test(key));
        assert.ok(member.node.changeLog.files.every(({ thinnedCount }) => thinnedCount === 0));
      }
      fixture.assertNoFailures();
    });
  }

  it("keeps the value that was current, after it has been replaced, its files have been merged, and the member has restarted", async () => {
    const fixture = await ChangeLogFixture.start();
    await leakSecret(fixture);
    const { revision } = fixture;
    await fixture.forget(revision, ["password"]);
    await fixture.cluster.pass(3_000);
    await fixture.put("password", "third");
    await fixture.addFiles(10);
    await fixture.cluster.pass(30_000);
    const member = await fixture.restart(1n, "clean");
    await fixture.cluster.pass(3_000);
    assert.ok(member.node.changeLog.files.length < 10);
    await assertErased(fixture, member, revision, (key) => key === "password");
  });

  it("returns no erased value and deletes no file while the disk is full, and erases the value afterwards", async () => {
    const faults = new LogFaults();
    const fixture = await ChangeLogFixture.start({ fs: faults.wrap });
    const { cluster } = fixture;
    await leakSecret(fixture);
    await fixture.addFiles(1);
    faults.fail("ENOSPC", "write");
    await fixture.forget(fixture.revision, ["password"]);
    await assert.rejects(cluster.settle(cluster.leader.node.eraser.erase(1)), /ENOSPC/);
    await cluster.pass(200);
    assert.equal(hasSecret(await storedChanges(cluster.leader)), true);
    await assertErased(fixture, cluster.leader, fixture.revision, (key) => key === "password");
    faults.heal();
    await cluster.pass(65_000);
    assert.equal(hasSecret(await storedChanges(cluster.leader)), false);
  });

  it("completes an erasure that a crash has interrupted at any operation on the files", async () => {
    for (let count = 1, isInterrupted = true; isInterrupted; count += 3) {
      const faults = new LogFaults();
      const fixture = await ChangeLogFixture.start({ fs: faults.wrap });
      const { cluster } = fixture;
      await leakSecret(fixture);
      await fixture.addFiles(1);
      await cluster.pass(2_000);
      let left = count;
      faults.before = () => (--left > 0 ? undefined : new Promise(() => {}));
      await fixture.forget(fixture.revision, ["password"]);
      await cluster.pass(2_000);
      isInterrupted = cluster.leader.node.changeLog.keyEraser.isPending;
      faults.heal();
      const member = await fixture.restart(1n, "torn");
      await cluster.pass(3_000);
      assert.equal(hasSecret(await storedChanges(member)), false, `at operation ${count}`);
      await assertErased(fixture, member, fixture.revision, (key) => key === "password");
    }
  });

  it("does not fill a gap from a peer that has not learned of the erasure", async () => {
    const fixture = await ChangeLogFixture.start({ members: 3 });
    const { cluster } = fixture;
    await leakSecret(fixture);
    await fixture.addFiles(1);
    const { leader } = cluster;
    const [behind, other] = cluster.followers as [ScriptedMember, ScriptedMember];
    // The peer still responds to calls.
    cluster.passes = (from, to) => from !== behind.id && to !== behind.id;
    await fixture.forget(fixture.revision, ["password"]);
    await cluster.pass(2_000);
    for (const { fs } of [leader, other])
      for (const name of await fs.readDirectory(DIRECTORY)) await fs.unlink(join(DIRECTORY, name));
    await cluster.until(() => leader.node.changeLog.gaps.length > 0);
    await cluster.pass(5_000);
    assert.equal(hasSecret(await storedChanges(behind)), true);
    assert.deepEqual(await leader.fs.readDirectory(DIRECTORY), []);

    cluster.passes = () => true;
    await fixture.waitForNoGaps(leader);
    assert.equal(hasSecret(await storedChanges(leader)), false);
  });
});
