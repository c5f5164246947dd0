import assert from "node:assert/strict";
import { StorageFailure } from "../../../../../src/lib/errors.ts";
import { MetricsRegistry } from "../../../../../src/server/metrics/registry.ts";
import { createWal, openWal } from "../../../../../src/server/storage/index.ts";
import { SimFs } from "../../../../simulation/environment/disk.ts";
import { assertExposed } from "../../../../support/metrics.ts";
import {
  appended,
  entries,
  entry,
  identity,
  logFixture,
  metadata,
  newLog,
  plain,
  settled,
  walDirectory,
} from "./wal-fixture.ts";

const segmentFiles = async (fs: SimFs): Promise<string[]> => fs.readDirectory(walDirectory);
const firstSegment = `${walDirectory}/0000000000000000-0000000000000001.wal`;

async function reopened(fs: SimFs) {
  const fixture = logFixture(fs);
  return { ...fixture, ...(await openWal(fixture.options)) };
}

describe("The write-ahead log", () => {
  it("recovers the appended entries and hard state after a clean close", async () => {
    const { wal, fs } = await newLog();
    await appended(wal, { entries: entries(1, 3), hardState: { term: 1, vote: 5n, commit: 2 } });
    await appended(wal, { entries: [entry(4, 1, Buffer.alloc(0)), { ...entry(5, 1), type: 2 }] });
    await wal.close();
    const found = await reopened(fs);
    assert.deepEqual(plain(found.entries), [
      ...plain(entries(1, 3)),
      "4@1/0:",
      plain([{ ...entry(5, 1), type: 2 }])[0],
    ]);
    assert.deepEqual(found.hardState, { term: 1, vote: 5n, commit: 2 });
    assert.equal(found.snapshotRecord, undefined);
    assert.equal(found.repaired, undefined);
    await found.wal.close();
  });

  it("is empty when new", async () => {
    const { wal, fs } = await newLog();
    await wal.close();
    const found = await reopened(fs);
    assert.deepEqual(found.entries, []);
    assert.deepEqual(found.hardState, { term: 0, vote: 0n, commit: 0 });
  });

  it("combines appends that arrive during a disk write into one write, and acknowledges them in order", async () => {
    const metrics = new MetricsRegistry();
    const { wal } = await newLog(undefined, { metrics });
    const calls: number[] = [];
    for (let i = 1; i <= 10; i++)
      wal.append({ hardState: undefined, entries: [entry(i, 1)] }, () => calls.push(i));
    assert.deepEqual(calls, []);
    await settled();
    assert.deepEqual(calls, [1, 2, 3, 4, 5, 6, 7, 8, 9, 10]);
    const { syncs: count, entries: written, bytes, segments } = wal.stats;
    assert.deepEqual([count, written, segments], [2, 10, 1]);
    // A sync without entries is timed, but does not count as a group commit.
    await new Promise<void>((resolve) =>
      wal.append({ hardState: { term: 2, vote: 1n, commit: 0 }, entries: [] }, resolve),
    );
    assert.ok(wal.stats.bytes > bytes);
    await assertExposed(metrics, [
      'metastore_wal_entries_per_sync_bucket{le="1"} 1',
      "metastore_wal_entries_per_sync_sum 10",
      "metastore_wal_entries_per_sync_count 2",
      "etcd_disk_wal_fsync_duration_seconds_count 3",
      "etcd_disk_wal_write_duration_seconds_count 3",
      `etcd_disk_wal_write_bytes_total ${wal.stats.bytes}`,
    ]);
  });

  it("replaces the existing entries from an index onward when a new entry is appended at that index", async () => {
    const { wal, fs } = await newLog();
    await appended(wal, { entries: entries(1, 5) });
    await appended(wal, { entries: [entry(3, 2), entry(4, 3)] });
    await wal.close();
    assert.deepEqual(
      plain((await reopened(fs)).entries),
      plain([...entries(1, 2), entry(3, 2), entry(4, 3)]),
    );
  });

  it("acknowledges a change of only the commit index at once, and writes it to disk later when idle", async () => {
    const { wal, fs, clock } = await newLog();
    await appended(wal, { entries: entries(1, 3), hardState: { term: 1, vote: 1n, commit: 0 } });
    const { syncs } = wal.stats;
    let isDone = false;
    wal.append({ hardState: { term: 1, vote: 1n, commit: 3 }, entries: [] }, () => {
      isDone = true;
    });
    assert.equal(isDone, false);
    clock.runDeferred();
    assert.equal(isDone, true);
    assert.equal(wal.stats.syncs, syncs);
    clock.advance(100);
    await settled();
    assert.equal(wal.stats.syncs, syncs + 1);
    const found = await reopened(fs.reboot("dropped", { seed: 2 }));
    assert.equal(found.hardState.commit, 3);
  });

  it("writes a new commit index to disk before acknowledging it if the caller requests that", async () => {
    const { wal, fs } = await newLog();
    await appended(wal, { entries: entries(1, 3), hardState: { term: 1, vote: 1n, commit: 0 } });
    const { syncs } = wal.stats;
    const hardState = { term: 1, vote: 1n, commit: 3 };
    await appended(wal, { entries: [], hardState, isCommitAwaited: true });
    assert.equal(wal.stats.syncs, syncs + 1);
    const found = await reopened(fs.reboot("dropped", { seed: 2 }));
    assert.equal(found.hardState.commit, 3);
  });

  it("saves a commit index that is not yet on disk when the log is closed", async () => {
    const { wal, fs, clock } = await newLog();
    await appended(wal, { entries: entries(1, 3), hardState: { term: 1, vote: 1n, commit: 0 } });
    wal.append({ hardState: { term: 1, vote: 1n, commit: 2 }, entries: [] }, () => undefined);
    clock.runDeferred();
    await wal.close();
    assert.equal((await reopened(fs)).hardState.commit, 2);
  });

  it("acknowledges an empty append only after all earlier appends", async () => {
    const { wal } = await newLog();
    const calls: string[] = [];
    wal.append({ hardState: undefined, entries: [entry(1, 1)] }, () => calls.push("entry"));
    wal.append({ hardState: undefined, entries: [] }, () => calls.push("empty"));
    await settled();
    assert.deepEqual(calls, ["entry", "empty"]);
  });

  it("writes a Raft vote to disk before acknowledging it", async () => {
    const { wal, fs } = await newLog();
    await appended(wal, { hardState: { term: 7, vote: 3n, commit: 0 } });
    const found = await reopened(fs.reboot("dropped", { seed: 2 }));
    assert.deepEqual(found.hardState, { term: 7, vote: 3n, commit: 0 });
  });

  it("writes a Raft vote to disk before acknowledging it, even if the term is unchanged", async () => {
    const { wal, fs, clock } = await newLog();
    await appended(wal, { hardState: { term: 7, vote: 0n, commit: 0 } });
    let isDone = false;
    wal.append({ hardState: { term: 7, vote: 3n, commit: 0 }, entries: [] }, () => {
      isDone = true;
    });
    clock.runDeferred();
    assert.equal(isDone, false);
    await settled();
    assert.equal(isDone, true);
    const found = await reopened(fs.reboot("dropped", { seed: 2 }));
    assert.deepEqual(found.hardState, { term: 7, vote: 3n, commit: 0 });
  });

  it("switches to new segments, and keeps the hard state after old segments are removed", async () => {
    const { wal, fs } = await newLog();
    await appended(wal, { hardState: { term: 3, vote: 2n, commit: 0 } });
    for (let i = 1; i <= 100; i++) await appended(wal, { entries: [entry(i, 3, Buffer.alloc(700, i))] });
    assert.ok(wal.stats.segments > 4, `${wal.stats.segments} segments`);
    await wal.appendSnapshotRecord(metadata(90, 3));
    wal.release(90);
    await wal.close();
    assert.ok((await segmentFiles(fs)).length <= 2);
    const found = await reopened(fs);
    assert.deepEqual(
      found.entries.map(({ index }) => index),
      [91, 92, 93, 94, 95, 96, 97, 98, 99, 100],
    );
    assert.deepEqual(found.hardState, { term: 3, vote: 2n, commit: 0 });
    assert.deepEqual(found.snapshotRecord, metadata(90, 3));
    await found.wal.close();
  });

  it("creates a larger segment for a batch that exceeds the segment size", async () => {
    const { wal, fs } = await newLog();
    const large = Buffer.alloc(100_000, 7);
    await appended(wal, { entries: [entry(1, 1)] });
    await appended(wal, { entries: [entry(2, 1, large)] });
    await appended(wal, { entries: [entry(3, 1)] });
    await wal.close();
    assert.deepEqual(
      plain((await reopened(fs)).entries),
      plain([entry(1, 1), entry(2, 1, large), entry(3, 1)]),
    );
    const [, second] = await segmentFiles(fs);
    assert.equal(second, "0000000000000001-0000000000000002.wal");
    assert.ok(fs.contentOf(`${walDirectory}/${second}`).length > large.length);
  });

  it("deletes old segment files only if a snapshot covers them and the caller no longer needs their entries", async () => {
    const { wal, fs } = await newLog();
    for (let i = 1; i <= 60; i++) await appended(wal, { entries: [entry(i, 1, Buffer.alloc(700, i))] });
    const before = (await segmentFiles(fs)).length;
    wal.release(60);
    await wal.appendSnapshotRecord(metadata(30));
    await wal.appendSnapshotRecord(metadata(60));
    wal.release(29);
    await settled();
    assert.equal((await segmentFiles(fs)).length, before);
    wal.release(30);
    await settled();
    const between = await segmentFiles(fs);
    assert.ok(between.length < before);
    wal.release(60);
    await wal.close();
    assert.ok((await segmentFiles(fs)).length < between.length);
    assert.deepEqual((await reopened(fs)).snapshotRecord, metadata(60));
  });

  it("keeps the segment file that records the latest snapshot, even if all later entries are in the next file", async () => {
    const { wal, fs } = await newLog();
    await appended(wal, { entries: entries(1, 5) });
    await wal.appendSnapshotRecord(metadata(1000, 4));
    const large = entry(1001, 4, Buffer.alloc(20_000, 7));
    await appended(wal, { entries: [large] });
    assert.equal((await segmentFiles(fs))[1], "0000000000000001-00000000000003e9.wal");
    wal.release(1000);
    await wal.close();
    const found = await reopened(fs);
    assert.deepEqual(found.snapshotRecord, metadata(1000, 4));
    assert.deepEqual(plain(found.entries), plain([large]));
  });

  it("accepts further entries after recording a snapshot whose index is beyond the end of the log", async () => {
    const { wal, fs } = await newLog();
    await appended(wal, { entries: entries(1, 5) });
    await wal.appendSnapshotRecord(metadata(1000, 4));
    await appended(wal, { entries: [entry(1001, 4)], hardState: { term: 4, vote: 0n, commit: 1000 } });
    await wal.close();
    const found = await reopened(fs);
    assert.deepEqual(plain(found.entries), plain([entry(1001, 4)]));
    assert.deepEqual(found.snapshotRecord, metadata(1000, 4));
  });

  it("keeps the entries after a snapshot only if the log's entry at the snapshot's index has the snapshot's term", async () => {
    const agreeing = await newLog();
    await appended(agreeing.wal, { entries: entries(1, 5) });
    await agreeing.wal.appendSnapshotRecord(metadata(3, 1));
    await agreeing.wal.close();
    assert.deepEqual(plain((await reopened(agreeing.fs)).entries), plain(entries(4, 5)));
    const contradicting = await newLog();
    await appended(contradicting.wal, { entries: entries(1, 5) });
    await contradicting.wal.appendSnapshotRecord(metadata(3, 2));
    await contradicting.wal.close();
    assert.deepEqual((await reopened(contradicting.fs)).entries, []);
  });

  it("fails an assertion on gaps, out-of-order entries or snapshots, and use after close", async () => {
    const { wal } = await newLog();
    const add = (batch: Parameters<typeof appended>[1]): void =>
      wal.append({ hardState: undefined, entries: [], ...batch }, () => undefined);
    add({ entries: entries(1, 3) });
    assert.throws(
      () => add({ entries: [entry(5, 1)] }),
      /entry 5 would leave a gap, because the log ends at entry 3/,
    );
    assert.throws(() => add({ entries: [entry(4, 1), entry(6, 1)] }), /out of order/);
    assert.throws(
      () => add({ hardState: { term: 1, vote: 0n, commit: 4 } }),
      /commit index 4 is above the last entry 3/,
    );
    await wal.appendSnapshotRecord(metadata(3));
    assert.throws(() => add({ entries: [entry(3, 1)] }), /already covered by a snapshot/);
    await assert.rejects(wal.appendSnapshotRecord(metadata(2)), /must not have a lower index/);
    await wal.close();
    assert.throws(() => add({ entries: [entry(4, 1)] }), /closed/);
    await assert.rejects(wal.close(), /already closed/);
  });

  it("appends a single marker when idle, to record that all earlier writes reached the disk", async () => {
    const { wal, fs, clock } = await newLog();
    await appended(wal, { entries: entries(1, 1) });
    const { operations } = fs;
    clock.advance(30);
    await settled();
    assert.equal(fs.operations, operations);
    clock.advance(30);
    await settled();
    assert.equal(fs.operations, operations + 1);
    clock.advance(500);
    await settled();
    assert.equal(fs.operations, operations + 1);
  });

  it('does not append its "earlier writes are on disk" marker while entries keep arriving', async () => {
    const { wal, fs, clock } = await newLog();
    for (let i = 1; i <= 5; i++) {
      await appended(wal, { entries: [entry(i, 1)] });
      clock.advance(30);
      await settled();
    }
    assert.equal(wal.stats.syncs, 5);
    const { operations } = fs;
    clock.advance(100);
    await settled();
    assert.equal(fs.operations, operations + 1);
  });

  it("acknowledges no appends after a disk write fails, and reports the failure only once", async () => {
    const first = await newLog();
    const fixture = await newLog(
      new SimFs({ seed: 3, failAt: { operation: first.fs.operations + 1, code: "EIO" } }),
    );
    const calls: string[] = [];
    fixture.wal.append({ hardState: undefined, entries: [entry(1, 1)] }, () => calls.push("done 1"));
    fixture.wal.append({ hardState: undefined, entries: [entry(2, 1)] }, () => calls.push("done 2"));
    const recording = assert.rejects(fixture.wal.appendSnapshotRecord(metadata(1)), StorageFailure);
    await settled();
    await recording;
    assert.deepEqual(calls, []);
    assert.equal(fixture.failures.length, 1);
    assert.match(fixture.failures[0]!.message, /cannot write to the write-ahead log in .*: EIO/);
    assert.throws(
      () => fixture.wal.append({ hardState: undefined, entries: [] }, () => undefined),
      (error) => error === fixture.failures[0],
    );
    assert.throws(() => fixture.wal.release(1), StorageFailure);
    await fixture.wal.close();
    assert.deepEqual(calls, []);
    assert.equal(fixture.failures.length, 1);
  });

  it("does not acknowledge a write in progress if another disk operation fails before it completes", async () => {
    let isHeld = false;
    const write = Promise.withResolvers<void>();
    const delay = (operation: string) =>
      isHeld && operation === "write" ? write.promise : Promise.resolve();
    const { wal, fs, failures } = await newLog(new SimFs({ seed: 1, delay }));
    for (let i = 1; i <= 30; i++) await appended(wal, { entries: [entry(i, 1, Buffer.alloc(900, i))] });
    await wal.appendSnapshotRecord(metadata(30));
    await settled();
    isHeld = true;
    const acknowledged: number[] = [];
    wal.append({ hardState: undefined, entries: [entry(31, 1)] }, () => acknowledged.push(31));
    fs.failNext("EIO");
    wal.release(30);
    await settled();
    assert.equal(failures.length, 1);
    write.resolve();
    await settled();
    await wal.close();
    assert.deepEqual(acknowledged, []);
  });

  it("rejects close() if a disk error prevents it from writing its final marker record", async () => {
    const first = await newLog();
    await appended(first.wal, { entries: entries(1, 1) });
    const fs = new SimFs({ seed: 3, failAt: { operation: first.fs.operations + 1, code: "EIO" } });
    const { wal, failures } = await newLog(fs);
    await appended(wal, { entries: entries(1, 1) });
    await assert.rejects(wal.close(), StorageFailure);
    assert.equal(failures.length, 1);
    assert.deepEqual(plain((await reopened(fs.reboot("torn", { seed: 1 }))).entries), plain(entries(1, 1)));
  });

  it("neither creates nor deletes segment files after another process has taken over the data directory", async () => {
    for (const step of ["cut", "release", "check"] as const) {
      let isTaken = false;
      const assertHeld = async (): Promise<void> => {
        if (isTaken) throw new StorageFailure("taken", "stop one");
      };
      const { wal, fs, failures, failed } = await newLog(undefined, { assertHeld });
      for (let i = 1; i <= 3; i++) await appended(wal, { entries: [entry(i, 1, Buffer.alloc(9_000, 1))] });
      await wal.appendSnapshotRecord(metadata(3));
      const before = await segmentFiles(fs);
      isTaken = true;
      if (step === "release") wal.release(3);
      else if (step === "check") await wal.checkHeld();
      else wal.append({ hardState: undefined, entries: [entry(4, 1, Buffer.alloc(9_000, 1))] }, assert.fail);
      await assert.rejects(failed, /taken/);
      assert.equal(failures.length, 1);
      assert.deepEqual(await segmentFiles(fs), before);
      const { operations } = fs;
      await wal.close();
      assert.equal(fs.operations, operations, "nothing may be written or removed in the other process's log");
    }
  });

  it("reports a failure if an obsolete segment file cannot be deleted", async () => {
    const fill = async (fs: SimFs) => {
      const fixture = await newLog(fs);
      for (let i = 1; i <= 30; i++)
        await appended(fixture.wal, { entries: [entry(i, 1, Buffer.alloc(900, i))] });
      await fixture.wal.appendSnapshotRecord(metadata(30));
      await settled();
      return fixture;
    };
    const { fs } = await fill(new SimFs({ seed: 1 }));
    const failing = new SimFs({ seed: 1, failAt: { operation: fs.operations + 2, code: "EIO" } });
    const { wal, failures } = await fill(failing);
    wal.release(30);
    await settled();
    assert.equal(failures.length, 1);
    const found = await reopened(failing.reboot("dropped", { seed: 1 }));
    assert.deepEqual(found.snapshotRecord, metadata(30));
  });

  it("detects a missing newest segment, even after a crash during that segment's creation", async () => {
    const large = entry(2, 1, Buffer.alloc(20_000, 7));
    const begin = async (fs: SimFs): Promise<void> => {
      const { wal } = await newLog(fs);
      await appended(wal, { entries: entries(1, 1) });
      await appended(wal, { entries: [large] });
    };
    const whole = new SimFs({ seed: 1 });
    await begin(whole);
    let begun = 0;
    for (let crashAt = 1; crashAt <= whole.operations; crashAt++) {
      const fs = new SimFs({ seed: 1, crashAt });
      await Promise.race([begin(fs), fs.crashed]);
      const survivor = fs.reboot("dropped", { seed: 1 });
      if ((await survivor.stat(walDirectory)) === undefined) continue;
      const newest = (await segmentFiles(survivor)).filter((name) => name.endsWith(".wal"))[1];
      if (newest === undefined) continue;
      begun++;
      await (await reopened(survivor)).wal.close();
      await survivor.unlink(`${walDirectory}/${newest}`);
      await assert.rejects(reopened(survivor), /the segment after .* is missing/);
    }
    assert.ok(begun >= 2, `${begun} crashes with two segments`);
  });

  it("keeps entries written after a restart, even if a directory sync for their segment file failed before the restart", async () => {
    for (let seed = 1; seed <= 8; seed++) {
      const { wal, fs, failed } = await newLog(new SimFs({ seed }));
      await appended(wal, { entries: entries(1, 1) });
      const syncDirectory = fs.syncDirectory.bind(fs);
      fs.syncDirectory = (path) => {
        fs.failNext("EIO");
        return syncDirectory(path);
      };
      wal.append({ hardState: undefined, entries: [entry(2, 1, Buffer.alloc(20_000, 7))] }, assert.fail);
      await assert.rejects(failed, /EIO/);
      const survivor = fs.reboot("clean", { seed });
      assert.equal((await segmentFiles(survivor)).filter((name) => name.endsWith(".wal")).length, 2);
      const next = await reopened(survivor);
      await appended(next.wal, { entries: [entry(2, 1)] });
      const found = await reopened(survivor.reboot("dropped", { seed }));
      assert.deepEqual(plain(found.entries), plain(entries(1, 2)), `seed ${seed}`);
    }
  });

  it("never recovers a commit index beyond its last entry after a crash during segment rotation", async function () {
    // Each simulated crash writes 4 MB.
    this.timeout(60_000);
    let operationsBefore = 0;
    const run = async (fs: SimFs): Promise<void> => {
      const { wal } = await newLog(fs);
      await appended(wal, { entries: entries(1, 3), hardState: { term: 1, vote: 1n, commit: 0 } });
      operationsBefore ||= fs.operations;
      // While this write is in flight, the snapshot record and the large entry form the next frame, and the
      // hard state the one after.
      wal.append({ hardState: undefined, entries: [entry(4, 1)] }, () => undefined);
      const recorded = wal.appendSnapshotRecord(metadata(4));
      wal.append({ hardState: undefined, entries: [entry(5, 1, large)] }, () => undefined);
      const last = appended(wal, {
        entries: [entry(6, 1, Buffer.alloc(9_000))],
        hardState: { term: 1, vote: 1n, commit: 6 },
      });
      await recorded;
      wal.release(4);
      await last;
      await wal.close();
    };
    // This fills a frame together with the snapshot record, so that the following entry does not fit.
    const large = Buffer.alloc(4 * 1024 * 1024 - 8_192);
    const whole = new SimFs({ seed: 1 });
    await run(whole);
    let released = 0;
    for (let crashAt = operationsBefore + 1; crashAt <= whole.operations; crashAt++) {
      const fs = new SimFs({ seed: 1, crashAt });
      await Promise.race([run(fs), fs.crashed]);
      const survivor = fs.reboot("dropped", { seed: 1 });
      if ((await survivor.stat(walDirectory)) === undefined) continue;
      const [oldest] = (await segmentFiles(survivor)).filter((name) => name.endsWith(".wal"));
      if (oldest === undefined) continue;
      if (!firstSegment.endsWith(oldest)) released++;
      const { hardState, entries: found } = await reopened(survivor);
      assert.ok(hardState.commit <= (found.at(-1)?.index ?? 0), `crash at ${crashAt}`);
    }
    assert.ok(released > 0, "at least one crash must occur after a segment was removed");
  });

  it("reports a full disk with advice to free space", async () => {
    const first = await newLog();
    const fs = new SimFs({ seed: 3, failAt: { operation: first.fs.operations + 1, code: "ENOSPC" } });
    const { wal, failures } = await newLog(fs);
    wal.append({ hardState: undefined, entries: [entry(1, 1)] }, () => assert.fail("acknowledged"));
    await settled();
    assert.match(failures[0]!.message, /no space left for the write-ahead log/);
    assert.match(failures[0]!.hint, /Free space/);
  });

  it("reports an error when it is created on a full disk, or opened in a directory without segment files", async () => {
    const fs = new SimFs({ seed: 1, failAt: { operation: 4, code: "ENOSPC" } });
    await fs.createDirectory(walDirectory);
    await assert.rejects(createWal(logFixture(fs).options), /no space left/);
    assert.deepEqual(await segmentFiles(fs), []);
    await assert.rejects(reopened(fs), /contains no write-ahead log segment/);
  });

  it("rejects the log of another member or cluster, and names both identities", async () => {
    const { wal, fs } = await newLog();
    await wal.close();
    const { options } = logFixture(fs, { memberId: 0xdefn });
    await assert.rejects(
      openWal(options),
      /belongs to member abc of cluster c1, not to member def of cluster c1/,
    );
    const other = logFixture(fs, { ...identity, clusterId: 2n });
    await assert.rejects(openWal(other.options), /of cluster c1, not to .* of cluster 2/);
  });

  it("removes temporary files on open and leaves foreign files alone", async () => {
    const { wal, fs } = await newLog();
    await wal.close();
    fs.place(`${walDirectory}/segment-0.tmp`, Buffer.alloc(10));
    fs.place(`${walDirectory}/notes.txt`, Buffer.alloc(10));
    await reopened(fs);
    assert.deepEqual(await segmentFiles(fs), [firstSegment.slice(walDirectory.length + 1), "notes.txt"]);
  });

  it("rejects a configured segment file size that is not a multiple of the disk sector size", async () => {
    await assert.rejects(
      createWal(logFixture(new SimFs({ seed: 1 }), { segmentBytes: 5000 }).options),
      /5000/,
    );
  });
});
