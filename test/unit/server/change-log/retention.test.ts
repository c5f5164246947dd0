import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { fromUtf8 } from "../../../../src/lib/bytes.ts";
import { MissingChangesError } from "../../../../src/server/change-log/index.ts";
import { defaultConfig } from "../../../../src/server/config/index.ts";
import { readChangeFile } from "../../history/change-files/change-files.ts";
import { ChangeLogFixture, DIRECTORY, frequentSnapshots, SEED, under } from "./change-log-fixture.ts";

const DAY_MS = 86_400_000;

describe(`The limits of the change log (METASTORE_SEED=${SEED})`, () => {
  it("deletes a file after its retention, and does not fetch it from a peer that still has it", async () => {
    const fixture = await ChangeLogFixture.start({ members: 3, changeLog: { retentionMs: 120_000 } });
    const { cluster } = fixture;
    const member = cluster.followers[0]!;
    const { changeLog } = member.node;
    await fixture.addFiles(1);
    const expiredRevision = fixture.revision;
    await cluster.pass(40_000);
    await fixture.addFiles(1);
    await fixture.assertComplete(member);

    member.clockSkewMs = 85_000;
    await cluster.until(() => changeLog.files.length === 1);
    await cluster.pass(3_000);
    const gaps = await fixture.checkedGaps(member);
    assert.deepEqual(
      gaps.map(({ to, isStart }) => [to, isStart]),
      [[expiredRevision, true]],
    );
    assert.equal((await member.fs.readDirectory(DIRECTORY)).length, 1);
    assert.equal(changeLog.isCutShort, false);
    assert.equal(changeLog.isImpaired, false);
  });

  it("keeps its files while the clock is briefly 40 days ahead, also across a restart", async () => {
    const fixture = await ChangeLogFixture.start();
    const member = fixture.cluster.leader;
    await fixture.addFiles(1);
    member.clockSkewMs = 40 * DAY_MS;
    await fixture.cluster.pass(12_000);
    await fixture.restart(member.id, "clean");
    await fixture.cluster.pass(12_000);
    member.clockSkewMs = 0;
    await fixture.assertComplete(member);
  });

  it("keeps and extends a small log on a disk that is 92% full", async () => {
    const fixture = await ChangeLogFixture.start();
    const member = fixture.cluster.leader;
    await fixture.addFiles(1);
    Object.assign(member.fs, { totalBytes: async () => 1e9, freeBytes: async () => 8e7 });
    await fixture.addFiles(1);
    await fixture.assertComplete(member);
  });

  it("keeps a small log on a full disk, and extends it while that leaves space for the write-ahead log", async () => {
    const fixture = await ChangeLogFixture.start();
    const member = fixture.cluster.leader;
    await fixture.addFiles(1);
    Object.assign(member.fs, { totalBytes: async () => 6e8, freeBytes: async () => 4e7 });
    await fixture.addFiles(1);
    Object.assign(member.fs, { freeBytes: async () => 0 });
    await fixture.cluster.pass(14_000);
    await fixture.assertComplete(member);
    assert.equal(member.node.changeLog.isImpaired, true);
  });

  it("keeps a newest file that exceeds the size limit", async () => {
    const fixture = await ChangeLogFixture.start({ changeLog: { sizeBytesMax: 100 } });
    await fixture.addFiles(1);
    await fixture.cluster.pass(3_000);
    await fixture.assertComplete(fixture.cluster.leader);
  });

  it("abandons a file that would take the last free space", async () => {
    const fixture = await ChangeLogFixture.start();
    const member = fixture.cluster.leader;
    member.node.changeLogUpkeep.stop();
    Object.assign(member.fs, { totalBytes: async () => 4e6, freeBytes: async () => 3e6 });
    for (const key of "abc") await fixture.put(key, randomBytes(600_000).toString("base64"));
    await fixture.compact();
    await fixture.waitForCompaction();
    assert.equal((await fixture.checkedGaps(member)).length, 1);
  });

  it("deletes the oldest files at its size limit, and reports that it is cut short", async () => {
    const sizeBytesMax = 3_000;
    const fixture = await ChangeLogFixture.start({ changeLog: { sizeBytesMax } });
    const member = fixture.cluster.leader;
    const { changeLog } = member.node;
    await fixture.addFiles(7);
    await fixture.cluster.until(() => member.fs.bytesIn(DIRECTORY) <= sizeBytesMax);
    const gaps = await fixture.checkedGaps(member);
    assert.deepEqual(
      gaps.map(({ to, isStart }) => [to, isStart]),
      [[changeLog.reach.revision, false]],
    );
    assert.ok(changeLog.reach.revision < fixture.revision);
    assert.equal(changeLog.isCutShort, true);
    assert.equal(changeLog.isImpaired, true);
    member.clockSkewMs = DAY_MS;
    assert.equal(changeLog.isImpaired, false);
  });

  it("still knows that it is cut short after a restart", async () => {
    const fixture = await ChangeLogFixture.start({
      settings: frequentSnapshots,
      changeLog: { sizeBytesMax: 3_000 },
    });
    const member = fixture.cluster.leader;
    await fixture.addFiles(7);
    await fixture.writeRandomly(30);
    await fixture.cluster.pass(6_000);
    const gaps = await fixture.checkedGaps(member);
    await fixture.restart(member.id, "dropped");
    assert.deepEqual(await fixture.checkedGaps(member), gaps);
    assert.equal(member.node.changeLog.isCutShort, true);
  });

  it("has a gap while it lacks space for its peers' files, and none once it has fetched them", async () => {
    const fixture = await ChangeLogFixture.start({ members: 3 });
    const member = fixture.cluster.followers[0]!;
    const { changeLog } = member.node;
    await fixture.addFiles(1);
    const keptRevision = fixture.revision;
    Object.assign(member.fs, { freeBytes: async () => 0 });
    await fixture.addFiles(1);
    await fixture.cluster.pass(14_000);
    assert.deepEqual(
      (await fixture.checkedGaps(member)).map(({ from, isStart }) => [from, isStart]),
      [[keptRevision + 1, false]],
    );
    Object.assign(member.fs, { freeBytes: async () => 1e12 });
    await fixture.waitForNoGaps(member);
    assert.equal(changeLog.isImpaired, false);
  });

  it("stops reporting an early deletion as a gap when its retention ends", async () => {
    const fixture = await ChangeLogFixture.start({ changeLog: { sizeBytesMax: 100, retentionMs: 40_000 } });
    const member = fixture.cluster.leader;
    const { changeLog } = member.node;
    await fixture.addFiles(1);
    await fixture.cluster.pass(20_000);
    await fixture.addFiles(1);
    await fixture.cluster.until(() => changeLog.isCutShort);
    await fixture.cluster.until(() => !changeLog.isCutShort, 35_000);
    assert.deepEqual([(await fixture.checkedGaps(member))[0]?.isStart, changeLog.files.length], [true, 1]);
  });

  it("resolves a time in a quiet period that has outlasted the retention", async () => {
    const fixture = await ChangeLogFixture.start({ changeLog: { retentionMs: 20_000 } });
    const { cluster } = fixture;
    const member = cluster.leader;
    await fixture.addFiles(1);
    const { revision } = fixture;
    await cluster.pass(35_000);
    const sinceMs = member.node.clock.wallMs() - 10_000;
    await fixture.addFiles(1);
    assert.equal(await cluster.settle(member.node.changeLog.revisionAt(sinceMs)), revision);
    assert.deepEqual(await fixture.checkedGaps(member, { sinceMs }), []);
  });

  it("starts its history at the last compaction if it is turned on later", async () => {
    const fixture = await ChangeLogFixture.start({
      settings: frequentSnapshots,
      changeLog: { retentionMs: 0 },
    });
    const { cluster } = fixture;
    const member = cluster.leader;
    await fixture.addFiles(1);
    const compactRevision = fixture.revision;
    await fixture.writeRandomly(30);
    await cluster.pass(6_000);
    cluster.kill(member.id, "clean");
    await cluster.start(member.id, { changeLog: defaultConfig().changeLog });
    await cluster.until(() => member.isServing);
    await fixture.addFiles(1);
    assert.deepEqual(
      (await fixture.checkedGaps(member)).map(({ to, isStart }) => [to, isStart]),
      [[compactRevision, true]],
    );
  });

  it("stores no change under an excluded prefix, and says so to the queries that overlap the prefix", async () => {
    const prefix = fromUtf8("a/");
    const fixture = await ChangeLogFixture.start({ changeLog: { excluded: [prefix] } });
    const member = fixture.cluster.leader;
    await fixture.addFiles(1, 30);
    const [name] = await member.fs.readDirectory(DIRECTORY);
    const stored = await readChangeFile(member.fs, join(DIRECTORY, name!));
    assert.ok(stored.length > 0 && stored.every(({ record }) => !record.key.startsWith(prefix)));

    assert.deepEqual((await fixture.query(member)).excluded, [prefix]);
    await assert.rejects(
      fixture.assertPastRange(member, { revision: 10 }),
      (error) => error instanceof MissingChangesError && error.excluded === prefix,
    );
    const ranges = [under("b/"), under("c/")];
    assert.deepEqual((await fixture.query(member, { ranges })).excluded, []);
    assert.deepEqual(await fixture.checkedGaps(member, { ranges }), []);
    await fixture.assertPastRange(member, { ...under("b/"), revision: 10 });
  });

  it("deletes its files and lists only the store's changes once it is turned off", async () => {
    const fixture = await ChangeLogFixture.start();
    const { cluster } = fixture;
    const member = cluster.leader;
    await fixture.addFiles(1);
    const compactRevision = fixture.revision;
    await fixture.writeRandomly(5);
    cluster.kill(member.id, "clean");
    await cluster.start(member.id, { changeLog: { ...defaultConfig().changeLog, retentionMs: 0 } });
    await cluster.until(() => member.isServing);
    const gaps = await fixture.checkedGaps(member);
    assert.deepEqual(
      gaps.map(({ to, isStart }) => [to, isStart]),
      [[compactRevision, true]],
    );
    assert.equal(await member.fs.stat(DIRECTORY), undefined);
  });
});
