import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { join } from "node:path";
import { fileNameOf } from "../../../../src/history/change-files/index.ts";
import { fromUtf8 } from "../../../../src/lib/bytes.ts";
import type { Fs } from "../../../../src/lib/fs/fs.ts";
import { MissingChangesError } from "../../../../src/server/change-log/index.ts";
import { type SimFs, SimFsError } from "../../../simulation/environment/disk.ts";
import { ChangeLogFixture, DIRECTORY, engines, frequentSnapshots, SEED } from "./change-log-fixture.ts";
import { interceptMethods, LogFaults } from "./log-faults.ts";

const spansOf = (spans: readonly { from: number; to: number }[]) => spans.map(({ from, to }) => [from, to]);

function flipByte(fs: SimFs, path: string, offset: number): void {
  const bytes = fs.contentOf(path);
  bytes[(offset + bytes.length) % bytes.length]! ^= 0x10;
  fs.place(path, bytes);
}

const damages: Record<string, (fs: SimFs, path: string) => Promise<void> | void> = {
  "has a wrong byte in a block": (fs, path) => flipByte(fs, path, 10),
  "is cut short": (fs, path) => fs.place(path, fs.contentOf(path).subarray(0, 100)),
  "is filled with zeros": (fs, path) => fs.place(path, fs.contentOf(path).fill(0)),
  "is deleted": (fs, path) => fs.unlink(path),
};

describe(`The change log on a faulty disk (METASTORE_SEED=${SEED})`, () => {
  for (const engine of engines) {
    it(`loses no change if the power fails at any operation of a save (${engine})`, async () => {
      const faults = new LogFaults();
      const fixture = await ChangeLogFixture.start({ engine, fs: faults.wrap });
      const { cluster } = fixture;
      const member = cluster.leader;
      for (let failAt = 1, hasFailed = true; hasFailed; failAt++) {
        await fixture.writeRandomly(2);
        await fixture.put("a/1", `${failAt}`);
        let count = 0;
        hasFailed = false;
        faults.before = () => {
          hasFailed ||= ++count === failAt;
          return hasFailed ? new Promise(() => {}) : undefined;
        };
        await fixture.compact();
        await cluster.until(() => hasFailed || member.node.kv.finishedCompactRevision === fixture.revision);
        faults.heal();
        await fixture.restart(member.id, failAt % 2 === 0 ? "torn" : "dropped");
        await fixture.waitForCompaction();
        await fixture.assertComplete(member);
      }
      fixture.assertNoFailures();
    });
  }

  it("loses no change and leaves no temporary file if the power fails at any operation of a merge", async () => {
    const faults = new LogFaults();
    const fixture = await ChangeLogFixture.start({
      fs: faults.wrap,
      settings: { snapshotCount: 1, snapshotLogBytesMin: 1 },
    });
    const { cluster } = fixture;
    const member = cluster.leader;
    member.node.changeLogUpkeep.stop();
    await fixture.addFiles(8, 2);
    const unmerged = member.fs.copy(member.diskOptions());
    const isMerged = () => member.node.changeLog.files.length === 1;
    for (let failAt = 1, hasFailed = true; hasFailed; failAt++) {
      member.fs = unmerged.copy(member.diskOptions());
      await fixture.restart(member.id, "clean");
      let count = 0;
      hasFailed = false;
      faults.before = (operation) => {
        hasFailed ||=
          ["write", "sync", "rename", "syncDirectory", "removeTree"].includes(operation) &&
          ++count === failAt;
        return hasFailed ? new Promise(() => {}) : undefined;
      };
      await cluster.until(() => hasFailed || isMerged());
      faults.heal();
      await fixture.restart(member.id, "torn");
      await fixture.assertComplete(member);
      await cluster.until(isMerged);
      assert.deepEqual(await member.fs.readDirectory(DIRECTORY), member.node.changeLog.files.map(fileNameOf));
    }
  });

  it("names a gap, and saves no partial file, if RocksDB has removed some versions before a crash that loses their file", async () => {
    const fixture = await ChangeLogFixture.start({ engine: "rocksdb" });
    const { cluster } = fixture;
    const member = cluster.leader;
    const { kv } = member.node;
    const keys = Array.from({ length: 100 }, (_, index) => fromUtf8(`k/${index}`));
    for (let i = 0; i < 10; i++)
      await fixture.write(keys.map((key) => ({ kind: "put", key, value: key, lease: 0n })));
    const { records } = kv.stats();
    await fixture.compact();
    await cluster.until(() => kv.stats().records < records);
    await cluster.settle(member.node.durable!.sync());
    assert.ok(kv.finishedCompactRevision < fixture.revision);
    await member.fs.removeTree(DIRECTORY);
    await fixture.restart(member.id, "clean");
    await fixture.waitForCompaction();
    assert.deepEqual(spansOf(await fixture.checkedGaps(member)), [[2, fixture.revision]]);
  });

  it("completes a compaction and names the gap if the disk is full, and saves the next compaction", async () => {
    const faults = new LogFaults();
    const fixture = await ChangeLogFixture.start({ fs: faults.wrap });
    const member = fixture.cluster.leader;
    await fixture.addFiles(1);
    const from = fixture.revision + 1;
    faults.fail("ENOSPC", "write");
    await fixture.addFiles(1);
    const to = fixture.revision;
    faults.heal();
    await fixture.addFiles(1);

    for (const isOldestFirst of [false, true])
      assert.deepEqual(spansOf(await fixture.checkedGaps(member, { isOldestFirst })), [[from, to]]);
    await assert.rejects(fixture.assertPastRange(member, { revision: to - 1 }), MissingChangesError);
    await assert.rejects(fixture.assertPastRange(member, { revision: 2 }), MissingChangesError);
    await fixture.assertPastRange(member, { revision: to });
    assert.equal(member.node.changeLog.reach.revision, to);
    assert.equal((await member.fs.readDirectory(DIRECTORY)).length, 2);
    fixture.assertNoFailures();
  });

  it("names a gap in a query by time only if the gap can have changes of that period", async () => {
    const faults = new LogFaults();
    const fixture = await ChangeLogFixture.start({ fs: faults.wrap });
    const { cluster, model } = fixture;
    const timesMs: number[] = [];
    for (const isLost of [false, false, true, false, false]) {
      if (isLost) faults.fail("EIO", "sync");
      await cluster.pass(2_000);
      await fixture.addFiles(1, 2);
      timesMs.push(model.changes.at(-1)!.record.stamp!.timeMs);
      faults.heal();
    }
    const gapCounts: number[] = [];
    for (const timeMs of timesMs)
      gapCounts.push(
        (await fixture.checkedGaps(cluster.leader, { sinceMs: timeMs, untilMs: timeMs })).length,
      );
    assert.deepEqual([gapCounts[0], gapCounts[2], gapCounts[4]], [0, 1, 0]);
    assert.equal(await cluster.settle(cluster.leader.node.changeLog.revisionAt(timesMs[2]!)), undefined);
  });

  it("keeps its files when the disk runs low, if they are too small to matter", async () => {
    const fixture = await ChangeLogFixture.start();
    const member = fixture.cluster.leader;
    await fixture.addFiles(2);
    member.fs.capacityBytes = member.fs.usedBytes + 100;
    await fixture.cluster.until(() => member.node.changeLog.isImpaired);
    await fixture.cluster.pass(12_000);
    await fixture.assertComplete(member);
    fixture.assertNoFailures();
  });

  it("accepts writes, completes compactions and names gaps while the disk hangs, and recovers afterwards", async () => {
    const faults = new LogFaults();
    const fixture = await ChangeLogFixture.start({ fs: faults.wrap });
    const member = fixture.cluster.leader;
    await fixture.addFiles(1);
    const from = fixture.revision + 1;
    const hang = Promise.withResolvers<void>();
    faults.before = () => hang.promise;
    await fixture.addFiles(2);
    const to = fixture.revision;
    await fixture.writeRandomly(3);
    assert.deepEqual(spansOf(await fixture.checkedGaps(member)), [
      [from, to],
      [2, from - 1],
    ]);
    await assert.rejects(fixture.assertPastRange(member, { revision: 2 }), MissingChangesError);

    hang.resolve();
    await fixture.addFiles(1);
    assert.deepEqual(spansOf(await fixture.checkedGaps(member)), [[from, to]]);
    fixture.assertNoFailures();
  });

  for (const isMemberBusy of [false, true]) {
    const title = isMemberBusy
      ? "loses no change if operations take long only because the member is busy"
      : "completes a compaction and names the gap if the disk is very slow";
    it(title, async () => {
      const faults = new LogFaults();
      const fixture = await ChangeLogFixture.start({ fs: faults.wrap });
      const { cluster } = fixture;
      const member = cluster.leader;
      await fixture.addFiles(1);
      const from = fixture.revision + 1;
      // Values that do not compress need several writes.
      for (let i = 0; i < 8; i++)
        await fixture.put(`a/${i}`, hash("shake128", `${i}`, { outputLength: 300_000 }));
      const operationMs = 4_000;
      faults.before = async () => {
        await new Promise<void>((resolve) => cluster.clock.after(operationMs, resolve));
        if (isMemberBusy) member.workMs += operationMs;
      };
      await fixture.compact();
      await fixture.waitForCompaction(200_000);
      faults.heal();
      assert.deepEqual(spansOf(member.node.changeLog.gaps), isMemberBusy ? [] : [[from, fixture.revision]]);
    });
  }

  it("keeps a file that cannot be read at the moment, and names it as a gap meanwhile", async () => {
    const faults = new LogFaults();
    const fixture = await ChangeLogFixture.start({ fs: faults.wrap });
    const member = fixture.cluster.leader;
    await fixture.addFiles(1);
    faults.fail("EIO", "read");
    assert.deepEqual(spansOf(await fixture.checkedGaps(member)), [[2, fixture.revision]]);
    await assert.rejects(fixture.assertPastRange(member, { revision: 2 }), MissingChangesError);
    faults.heal();
    await fixture.assertComplete(member);
  });

  it("fetches a file again that stays unreadable", async () => {
    let badPath = "";
    const wrap = (fs: Fs): Fs =>
      interceptMethods(fs, async (name, [path, target], call) => {
        if (name === "open" && path === badPath) throw new SimFsError("EIO", name, badPath);
        if (name === "rename" && target === badPath) badPath = "";
        return await call();
      });
    const fixture = await ChangeLogFixture.start({ members: 3, fs: (fs, id) => (id === 1n ? wrap(fs) : fs) });
    const member = fixture.cluster.member(1n);
    await fixture.addFiles(2);
    badPath = join(DIRECTORY, fileNameOf(member.node.changeLog.files[0]!));
    assert.equal((await fixture.checkedGaps(member)).length, 1);
    await fixture.waitForNoGaps(member);
    await fixture.assertComplete(member);
  });

  it("keeps a file of a newer format until its changes are forgotten", async () => {
    const fixture = await ChangeLogFixture.start();
    const member = fixture.cluster.leader;
    await fixture.addFiles(1);
    const path = join(DIRECTORY, fileNameOf(member.node.changeLog.files[0]!));
    const newer = Buffer.concat([member.fs.contentOf(path).subarray(0, -1), Buffer.from("9")]);
    const isKept = async () =>
      (await member.fs.readDirectory(DIRECTORY)).some((name) =>
        newer.equals(member.fs.contentOf(join(DIRECTORY, name))),
      );
    member.fs.place(path, newer);
    await fixture.restart(member.id, "clean");
    await fixture.cluster.pass(12_000);
    await fixture.assertComplete(member);
    assert.equal(await isKept(), true);
    await fixture.forget(3);
    await fixture.cluster.settle(member.node.changeLogUpkeep.eraseForgotten());
    assert.equal(await isKept(), false);
  });

  it("keeps an intact file that has another name until its changes are forgotten", async () => {
    const fixture = await ChangeLogFixture.start();
    const member = fixture.cluster.leader;
    await fixture.addFiles(1);
    const bytes = member.fs.contentOf(join(DIRECTORY, fileNameOf(member.node.changeLog.files[0]!)));
    const path = join(DIRECTORY, "copy.changes");
    member.fs.place(path, bytes);
    await fixture.cluster.pass(12_000);
    assert.deepEqual(member.fs.contentOf(path), bytes);
    await fixture.forget(3);
    await fixture.cluster.settle(member.node.changeLogUpkeep.eraseForgotten());
    assert.equal(await member.fs.stat(path), undefined);
  });

  it("offers no file to a peer of a release that would misread it", async () => {
    const fixture = await ChangeLogFixture.start();
    const { gapFiller } = fixture.cluster.leader.node.changeLogUpkeep;
    await fixture.addFiles(1);
    const offeredTo = async (format: number): Promise<number> => {
      const request = Buffer.from(`2 ${fixture.revision} ${format}`);
      const list = await fixture.cluster.settle(gapFiller.handleCall("change-files", request));
      return JSON.parse(Buffer.from(list).toString()).files.length;
    };
    assert.deepEqual([await offeredTo(0), await offeredTo(2), await offeredTo(3)], [0, 0, 1]);
  });

  it("saves the next compaction after its directory was deleted", async () => {
    const fixture = await ChangeLogFixture.start();
    const member = fixture.cluster.leader;
    await fixture.addFiles(1);
    const lostRevision = fixture.revision;
    member.node.changeLogUpkeep.stop();
    await member.fs.removeTree(DIRECTORY);
    await fixture.addFiles(1);
    assert.deepEqual(spansOf(await fixture.checkedGaps(member)), [[2, lostRevision]]);
  });

  for (const lostCount of [1, 2]) {
    it(`names a gap, and not the start of the history, after a restart without ${lostCount} of its 2 files`, async () => {
      const fixture = await ChangeLogFixture.start({ settings: frequentSnapshots });
      const member = fixture.cluster.leader;
      await fixture.addFiles(2);
      await fixture.writeRandomly(30);
      await fixture.cluster.pass(6_000);
      const lost = member.node.changeLog.files.slice(0, lostCount);
      for (const file of lost) await member.fs.removeTree(join(DIRECTORY, fileNameOf(file)));
      await fixture.restart(member.id, "clean");
      const gaps = await fixture.checkedGaps(member);
      assert.deepEqual(
        gaps.map(({ from, to, isStart }) => [from, to, isStart]),
        [[2, lost.at(-1)!.to, false]],
      );
    });
  }

  for (const [condition, damage] of Object.entries(damages)) {
    it(`names a gap if a file ${condition}, and then repairs the file from a peer`, async () => {
      const fixture = await ChangeLogFixture.start({ members: 3 });
      const { cluster } = fixture;
      const member = cluster.followers[0]!;
      await fixture.addFiles(3, 3);
      const file = member.node.changeLog.files[1]!;
      cluster.isCut = (from) => from === member.id;
      await damage(member.fs, join(DIRECTORY, fileNameOf(file)));
      await assert.rejects(fixture.assertPastRange(member, { revision: 2 }), MissingChangesError);
      assert.deepEqual(spansOf(await fixture.checkedGaps(member)), spansOf([file]));

      cluster.isCut = () => false;
      await fixture.waitForNoGaps(member);
      await fixture.assertComplete(member);
      fixture.assertNoFailures();
    });
  }

  it("repairs a corrupt file without a query, although one peer's copy is corrupt too", async () => {
    const fixture = await ChangeLogFixture.start({ members: 3 });
    const { cluster } = fixture;
    await fixture.addFiles(1);
    const [member, peer] = [cluster.member(1n), cluster.member(2n)];
    const path = join(DIRECTORY, fileNameOf(member.node.changeLog.files[0]!));
    const intact = cluster.member(3n).fs.contentOf(path);
    peer.node.changeLogUpkeep.stop();
    for (const { fs } of [member, peer]) flipByte(fs, path, 10);
    await fixture.restart(member.id, "clean");
    const [corrupt] = await member.node.changeLog.open().then(() => member.node.changeLog.files);
    await cluster.until(() => !member.node.changeLog.files.includes(corrupt!));
    await fixture.waitForNoGaps(member);
    assert.deepEqual(member.fs.contentOf(path), intact);
  });
});
