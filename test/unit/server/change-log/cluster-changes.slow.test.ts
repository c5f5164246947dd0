import assert from "node:assert/strict";
import { silentLogger } from "../../../../src/lib/logger.ts";
import { createPrng } from "../../../../src/lib/prng.ts";
import { forceNewCluster } from "../../../../src/server/bootstrap/force-new-cluster.ts";
import { openMemberStorage } from "../../../../src/server/bootstrap/open-storage.ts";
import { defaultConfig } from "../../../../src/server/config/index.ts";
import {
  type ScriptedCluster,
  type ScriptedMember,
  urlOf,
} from "../../../simulation/members/scripted-cluster.ts";
import { memberStateOver } from "../../../simulation/members/state-member.ts";
import { ChangeLogFixture, engines, SEED, frequentSnapshots as settings } from "./change-log-fixture.ts";

/** With these settings, a new member starts from a snapshot, and so can get the older changes only from its peers' files. */
/** Runs the steps of --force-new-cluster on the disk of a member that is down. `commit` replaces the commit index that it finds. */
async function force(
  { clock }: ScriptedCluster,
  { fs, database }: ScriptedMember,
  commit?: number,
): Promise<void> {
  const log = silentLogger;
  const storage = await openMemberStorage({
    fs,
    path: "/data",
    engine: database === undefined ? "memory" : "rocksdb",
    identify: assert.fail,
    openState: () => memberStateOver(database, clock, assert.fail),
    clock,
    log,
    segmentBytes: 16_384,
    changeLog: defaultConfig().changeLog,
    onFailure: assert.fail,
  });
  if (commit !== undefined) Object.assign(storage.opened.hardState, { commit });
  await forceNewCluster({ storage, failure: new Promise(() => {}), clock, prng: createPrng(1), log });
  await storage.close();
}

async function addMember(fixture: ChangeLogFixture, id: bigint): Promise<ScriptedMember> {
  const { cluster } = fixture;
  await cluster.settle(cluster.leader.node.members.add([urlOf(id)], false));
  return await fixture.startMember(id);
}

describe(`The change log of a cluster whose members change (METASTORE_SEED=${SEED})`, () => {
  it("reaches back to the first write on each new member after all three members were replaced", async () => {
    const fixture = await ChangeLogFixture.start({ members: 3, engine: "mixed", settings });
    const { cluster } = fixture;
    await fixture.addFiles(3);
    for (const id of [1n, 2n, 3n]) {
      const other = fixture.running.find((member) => member.id !== id)!;
      await cluster.settle(other.node.members.remove(id));
      cluster.kill(id, "clean");
      await fixture.waitForLeader();
      await fixture.addFiles(2, 4);
      const added = await addMember(fixture, id + 3n);
      await fixture.addFiles(2, 4);
      await fixture.waitForNoGaps(added);
    }
    assert.deepEqual(
      fixture.running.map(({ id }) => id),
      [4n, 5n, 6n],
    );
    for (const member of fixture.running) {
      await fixture.assertComplete(member);
      await fixture.assertPastRange(member, { revision: 5 });
    }
    fixture.assertNoFailures();
  });

  it("reports a gap, and not the start of the history, while a new member has yet to fetch the older changes", async () => {
    const fixture = await ChangeLogFixture.start({ members: 3, settings });
    await fixture.addFiles(4);
    await fixture.cluster.pass(6_000);
    const added = await addMember(fixture, 4n);
    const gaps = await fixture.checkedGaps(added);
    assert.deepEqual(
      gaps.map(({ from, isStart }) => [from, isStart]),
      [[2, false]],
    );
    await fixture.waitForNoGaps(added);
    await fixture.assertComplete(added);
  });

  it("reports the start of the history once the peers have responded that they lack the older changes too", async () => {
    const fixture = await ChangeLogFixture.start({ members: 3, settings, changeLog: { retentionMs: 5_000 } });
    await fixture.addFiles(4);
    await fixture.cluster.pass(20_000);
    const added = await addMember(fixture, 4n);
    await fixture.cluster.pass(3_000);
    for (const member of [fixture.cluster.leader, added]) {
      const gaps = await fixture.checkedGaps(member);
      assert.deepEqual(
        gaps.map(({ isStart }) => isStart),
        [true],
      );
    }
  });

  it("adopts the start of the history from one peer while another is down", async () => {
    const fixture = await ChangeLogFixture.start({ members: 3, settings, changeLog: { retentionMs: 5_000 } });
    await fixture.addFiles(4);
    await fixture.cluster.pass(20_000);
    const down = fixture.cluster.followers[0]!;
    const added = await addMember(fixture, 4n);
    fixture.cluster.kill(down.id, "clean");
    await fixture.cluster.pass(15_000);
    assert.deepEqual(
      (await fixture.checkedGaps(added)).map(({ isStart }) => isStart),
      [true],
    );
  });

  for (const engine of engines) {
    it(`keeps the changes up to the fork of a forced recovery, and passes them to a new member (${engine})`, async () => {
      const fixture = await ChangeLogFixture.start({ members: 3, engine, settings });
      const { cluster } = fixture;
      const survivor = cluster.followers[0]!;
      await fixture.addFiles(2);
      await fixture.writeRandomly(5);
      await cluster.pass(200);
      for (const { id } of cluster.members) cluster.kill(id, "clean");
      await cluster.settle(force(cluster, survivor));
      await fixture.restart(survivor.id, "clean");
      await fixture.addFiles(2);
      assert.ok(fixture.revision > 1_000_000, "the revision has jumped");

      const added = await addMember(fixture, 4n);
      await fixture.waitForNoGaps(added);
      for (const member of [survivor, added]) {
        await fixture.assertComplete(member);
        await fixture.assertPastRange(member, { revision: 5 });
      }
      fixture.assertNoFailures();
    });
  }

  it("rejects a read at a revision that a forced recovery has skipped", async () => {
    const fixture = await ChangeLogFixture.start({ members: 3 });
    const { cluster } = fixture;
    const survivor = cluster.followers[0]!;
    await fixture.addFiles(1);
    await fixture.put("a/1", "last");
    await cluster.pass(200);
    const { revision } = fixture;
    for (const { id } of cluster.members) cluster.kill(id, "dropped");
    await cluster.settle(force(cluster, survivor));
    await fixture.restart(survivor.id, "clean");
    await fixture.assertPastRange(survivor, { revision });
    await assert.rejects(fixture.assertPastRange(survivor, { revision: revision + 1 }), {
      name: "MissingChangesError",
    });
  });

  it("has every change after a forced recovery that forks within a file, because the commit index on disk was late", async () => {
    const fixture = await ChangeLogFixture.start({ members: 3 });
    const { cluster } = fixture;
    const survivor = cluster.followers[0]!;
    await fixture.addFiles(1);
    await fixture.put("a/1", "known to be committed");
    const [forkRevision, commit] = [fixture.revision, cluster.leader.node.raftIndex];
    await fixture.addFiles(1);
    for (const { id } of cluster.members) cluster.kill(id, "clean");
    await cluster.settle(force(cluster, survivor, commit));
    await fixture.restart(survivor.id, "clean");
    assert.equal(survivor.state.timelines.records[0]!.forkRevision, forkRevision);
    await cluster.pass(3_000);
    await fixture.assertComplete(survivor);
  });
});
