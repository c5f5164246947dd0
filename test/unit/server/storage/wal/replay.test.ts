import assert from "node:assert/strict";
import { emptyHardState } from "../../../../../src/server/raft/index.ts";
import { createWal, openWal } from "../../../../../src/server/storage/index.ts";
import { encodeSegmentHeader } from "../../../../../src/server/storage/wal/format/segment.ts";
import { LogReplay } from "../../../../../src/server/storage/wal/replay.ts";
import { SimFs, SimFsError } from "../../../../simulation/environment/disk.ts";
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

function replay(firstIndex = 1, isContinuation = false): LogReplay {
  return new LogReplay(firstIndex, emptyHardState, isContinuation);
}

describe("LogReplay (reconstruction of the Raft log from WAL records)", () => {
  it("rejects a gap, and an entry that a snapshot already covers (CVE-2020-15112, GHSA-m332-53r6-2w93)", () => {
    const log = replay();
    log.enter("segment", 0);
    for (const at of entries(1, 3)) log.entry(at);
    assert.throws(() => log.entry(entry(5, 1)), /segment: gap in the log: entry 5 follows entry 3/);
    log.snapshotRecord(metadata(3));
    assert.throws(() => log.entry(entry(3, 2)), /entry 3 is already covered by the snapshot at index 3/);
  });

  it("rejects a snapshot record with a lower index than the previous one, and accepts an equal index", () => {
    const log = replay();
    log.snapshotRecord(metadata(7));
    log.snapshotRecord(metadata(7));
    assert.throws(
      () => log.snapshotRecord(metadata(6)),
      /snapshot record for index 6 follows one for the higher index 7/,
    );
    assert.equal(log.snapshots.length, 2);
  });

  it("accepts entries that replace earlier entries from a segment file that has since been deleted", () => {
    const log = replay(101, true);
    log.snapshotRecord(metadata(50));
    for (const at of entries(95, 120, 2)) log.entry(at);
    log.snapshotRecord(metadata(110, 2));
    log.finish("log");
    assert.deepEqual(plain(log.entries), plain(entries(111, 120, 2)));
    assert.equal(log.lastIndex, 120);
  });

  it("rejects a log whose beginning or end is missing", () => {
    assert.throws(
      () => replay(101, true).finish("log"),
      /starts after entry 100, but its newest snapshot covers only entries up to 0/,
    );
    const log = replay();
    log.entry(entry(1, 1));
    log.hardState({ term: 1, vote: 0n, commit: 2 });
    assert.throws(
      () => log.finish("log"),
      /entries up to 2 were committed, but the write-ahead log ends at entry 1/,
    );
  });
});

describe("The write-ahead log", () => {
  const first = `${walDirectory}/0000000000000000-0000000000000001.wal`;

  it("rejects a segment header that does not match its file name or the previous segment, or has an out-of-range number", async () => {
    const { wal, fs } = await newLog();
    await wal.close();
    const whole = fs.contentOf(first);
    const header = {
      ...identity,
      sequence: 0,
      firstIndex: 1,
      sizeBytes: whole.length,
      salt: 1,
      frameSequence: 1,
      chain: 0,
      hardState: emptyHardState,
    };
    const opened = async (changed: Partial<typeof header>, path = first): Promise<unknown> => {
      const copy = Buffer.alloc(whole.length);
      encodeSegmentHeader({ ...header, ...changed }).copy(copy);
      fs.place(path, copy);
      return openWal(logFixture(fs).options);
    };
    await assert.rejects(
      opened({ firstIndex: 2 }),
      /the header \(segment 0, first entry 2\) does not match the file name/,
    );
    await assert.rejects(
      opened({ frameSequence: 2 ** 60 }),
      /segment header: the 64-bit number at byte \d+ is too large: it must be below 2\^53/,
    );
    await opened({});
    const second = `${walDirectory}/0000000000000001-0000000000000001.wal`;
    await assert.rejects(opened({ sequence: 1, salt: 2 }, second), /belongs to a different log/);
    await assert.rejects(
      opened({ sequence: 1, chain: 9 }, second),
      /does not continue the previous segment: .*expected frame 0/,
    );
  });

  it("names the file or directory that cannot be read", async () => {
    const { wal, fs } = await newLog();
    await wal.close();
    fs.open = () => Promise.reject(new SimFsError("EACCES", "open", first));
    await assert.rejects(openWal(logFixture(fs).options), /cannot read .*0001\.wal: EACCES/);
    await assert.rejects(
      openWal(logFixture(fs, { directory: "/none" }).options),
      /cannot read \/none: ENOENT/,
    );
  });

  it("fails to open if a disk error prevents it from erasing a partly written record left by a crash", async () => {
    const { wal, fs } = await newLog();
    await appended(wal, { entries: entries(1, 1) });
    const survivor = fs.reboot("dropped", { seed: 1 });
    const torn = survivor.contentOf(first);
    torn[700] = 1;
    const broken = new SimFs({ seed: 1, failAt: { operation: 3, code: "EIO" } });
    await broken.createDirectory(walDirectory);
    broken.place(first, torn);
    await assert.rejects(
      openWal(logFixture(broken).options),
      /cannot write to the write-ahead log in .*: EIO/,
    );
  });

  it("creates the next segment on demand if preallocating it failed", async () => {
    const big = Buffer.alloc(5000);
    const write = async (fs: SimFs) => {
      const fixture = await newLog(fs);
      const warnings: string[] = [];
      await fixture.wal.close();
      const { options, failures } = logFixture(fs, {
        log: { ...fixture.options.log, warn: (text) => warnings.push(text) },
      });
      const { wal } = await openWal(options);
      const before = fs.operations;
      for (let i = 1; i <= 2; i++) await appended(wal, { entries: [entry(i, 1, big)] });
      await settled();
      return { wal, fs, warnings, failures, before };
    };
    const { before } = await write(new SimFs({ seed: 1 }));
    // Two frames fill more than half the segment and trigger the preallocation, whose file the third
    // operation creates.
    const fs = new SimFs({ seed: 1, failAt: { operation: before + 3, code: "ENOSPC" } });
    const { wal, warnings, failures } = await write(fs);
    assert.deepEqual(warnings, [
      "could not preallocate the next write-ahead log segment; will retry when it is needed",
    ]);
    for (let i = 3; i <= 6; i++) await appended(wal, { entries: [entry(i, 1, big)] });
    await wal.close();
    assert.deepEqual(failures, []);
    assert.equal((await openWal(logFixture(fs).options)).entries.length, 6);
  });

  it("does not create a log in a directory that already has one", async () => {
    const { wal, options } = await newLog();
    await appended(wal, { entries: entries(1, 1) });
    await assert.rejects(createWal(options), /already contains a write-ahead log/);
  });
});
