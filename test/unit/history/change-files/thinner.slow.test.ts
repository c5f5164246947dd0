import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import {
  ChangeDirectory,
  ChangeDisk,
  ChangeFileWriter,
  type ChangeRecord,
  fileNameOf,
  redundantFiles,
  type StoredChange,
  Thinner,
} from "../../../../src/history/change-files/index.ts";
import { isUnchanged, type LastChange, lastChangeOf, streakAfter } from "../../../../src/history/index.ts";
import { compare, EMPTY, fromBytes, fromUtf8 } from "../../../../src/lib/bytes.ts";
import { silentLogger } from "../../../../src/lib/logger.ts";
import { earlierReaderOf } from "../../../../src/migrations/change-log/index.ts";
import { SimClock } from "../../../simulation/environment/clock.ts";
import { SimFs } from "../../../simulation/environment/disk.ts";
import { readChangeFile } from "./change-files.ts";

const noPause = async () => {};

/** A log of incompressible puts, which starts a second after a full hour. */
class LogFixture {
  readonly fs = new SimFs({ seed: 1 });
  readonly directory = new ChangeDirectory(
    "/changes",
    new ChangeDisk(this.fs, new SimClock()),
    silentLogger,
    { earlierReaderOf },
  );
  readonly thinner = new Thinner(this.directory, silentLogger);
  readonly changes: StoredChange[] = [];
  timeMs = Date.UTC(2026, 0, 1) + 1_000;
  /** If true, previous versions have no stamps. */
  isRecorder = false;
  readonly #latest = new Map<string, ChangeRecord>();
  readonly #lastChanges = new Map<string, LastChange | undefined>();

  put(key: string, sizeBytes: number, author = "job", text?: string): number {
    const modRevision = this.changes.length + 1;
    const last = this.#latest.get(key);
    const value = fromBytes(
      createHash("shake128", { outputLength: sizeBytes })
        .update(text ?? `${modRevision}`)
        .digest(),
    );
    const stamp = { authorKind: 1, author: fromUtf8(author), note: EMPTY, timeMs: this.timeMs };
    const { createRevision = modRevision, version = 0 } = last ?? {};
    const put = {
      key: fromUtf8(key),
      value,
      lease: 0n,
      modRevision,
      sub: 0,
      createRevision,
      version: version + 1,
    };
    const source = last && { ...last, lastChange: this.#lastChanges.get(key) };
    const record = { ...put, tombstone: false, stamp, streak: streakAfter(source, put, stamp) };
    this.#lastChanges.set(key, isUnchanged(record) ? lastChangeOf(source!, stamp) : undefined);
    this.changes.push({ record, previous: last && this.isRecorder ? { ...last, stamp: undefined } : last });
    this.#latest.set(key, record);
    return modRevision;
  }

  loop(count: number, stepMs: number, round: (index: number) => void): void {
    for (let index = 0; index < count; index++, this.timeMs += stepMs) round(index);
  }

  /** Saves the new changes in files of `count` changes, and thins after each file. */
  async save(count: number, limitBytes = Number.POSITIVE_INFINITY): Promise<void> {
    for (let start = this.directory.files.at(-1)?.to ?? 0; start < this.changes.length; start += count) {
      const changes = this.changes.slice(start, start + count);
      const times = changes.map(({ record }) => [record.modRevision, record.stamp!.timeMs] as const);
      await this.directory.add(async (target) => {
        const writer = new ChangeFileWriter(target);
        for (const change of changes.sort((left, right) => compare(left.record.key, right.record.key)))
          if (writer.add(change)) await writer.endBlock();
        await writer.finish(
          { from: start + 1, to: start + changes.length },
          { timelineId: "t", writtenAtMs: 1 },
          times,
        );
      });
      while (
        this.directory.sizeBytes > limitBytes &&
        (await this.thinner.thinOneFile(this.directory.sizeBytes - limitBytes, 2 ** 30, noPause))
      );
      if (limitBytes > 0)
        assert.ok(this.directory.sizeBytes <= limitBytes, `too large after revision ${start}`);
    }
  }

  /** Checks that every change is there, exactly or with a mark, and returns the revisions whose values are kept everywhere. */
  async kept(key: string): Promise<number[]> {
    const stored: StoredChange[] = [];
    for (const file of this.directory.files)
      stored.push(...(await readChangeFile(this.fs, `/changes/${fileNameOf(file)}`)));
    assert.equal(stored.length, this.changes.length);
    const thinned = new Set<number>();
    for (const { record, previous } of stored) {
      const written = this.changes[record.modRevision - 1]!;
      assert.deepEqual(record, {
        ...written.record,
        ...(record.isThinned && { value: "", isThinned: true }),
      });
      assert.equal(previous?.modRevision, written.previous?.modRevision);
      assert.ok(previous?.isThinned || previous?.value === written.previous?.value);
      for (const version of [record, previous]) if (version?.isThinned) thinned.add(version.modRevision);
    }
    return this.changes.flatMap(({ record }) =>
      record.key === key && !thinned.has(record.modRevision) ? record.modRevision : [],
    );
  }
}

describe("Thinner", () => {
  let log: LogFixture;
  beforeEach(() => {
    log = new LogFixture();
  });

  it("stores large values once, and keeps the version before a loop, its ends and another author's write in it", async () => {
    log.put("k", 200_000, "ann");
    log.loop(20, 0, () => log.put("k", 200_000));
    await log.save(100);
    assert.ok(log.directory.sizeBytes < 22 * 200_000);
    log.put("k", 200_000, "bob");
    log.loop(20, 0, () => log.put("k", 200_000));
    await log.save(7, 0);
    assert.deepEqual(await log.kept("k"), [1, 2, 21, 22, 23, 42]);
  });

  for (const isRecorder of [false, true])
    it(`thins unchanged puts, and keeps each real change and the version before it (${isRecorder ? "recorder" : "member"})`, async () => {
      log.isRecorder = isRecorder;
      for (const text of ["a", "b", "c", "d"]) log.loop(21, 0, () => log.put("k", 200_000, "job", text));
      await log.save(7, 0);
      assert.deepEqual(await log.kept("k"), [1, 21, 22, 42, 43, 63, 64, 84]);
    });

  it("thins the largest run, oldest first and only as far as needed", async () => {
    log.loop(200, 10, () => [log.put("large", 10_000), log.put("small", 20)]);
    await log.save(40, 1_200_000);
    const kept = await log.kept("large");
    assert.equal((await log.kept("small")).length, 200);
    assert.equal(kept.filter((revision) => revision > 240).length, 80);
    assert.ok(!kept.includes(61));
  });

  it("keeps a value that was current for minutes before its job began to loop", async () => {
    log.loop(15, 120_000, () => log.put("k", 5_000));
    log.loop(400, 10, () => log.put("k", 5_000));
    await log.save(20, 400_000);
    assert.ok((await log.kept("k")).includes(15));
  });

  for (const isRecorder of [false, true]) {
    const owner = isRecorder ? "a recorder" : "a member";
    it(`keeps the values of every full hour, and a person's edits, in the full log of ${owner}`, async () => {
      log.isRecorder = isRecorder;
      log.put("other", 500_000);
      log.loop(5, 0, () => log.put("edited", 1_000, "ann"));
      log.loop(150, 60_000, () => log.put("status", 1_000));
      await log.save(3, 0);
      assert.deepEqual(
        (await log.kept("status")).filter((revision) => revision > 16 && revision < 150),
        [66, 126],
      );
      assert.equal((await log.kept("edited")).length, 5);
    });

    it(`stays within the limit of ${owner} if a loop over many keys fills it before they are busy`, async () => {
      log.isRecorder = isRecorder;
      log.loop(18, 0, (index) => log.put(`k${index}`, 5_000, "ann"));
      log.loop(720, 20, (index) => log.put(`k${index % 18}`, 5_000));
      await log.save(7, 1_200_000);
      assert.deepEqual((await log.kept("k0")).slice(0, 2), [1, 19]);
    });
  }

  it("stays within the limit if older history leaves less space than the first rounds of a loop take", async () => {
    log.put("older", 800_000);
    log.loop(200, 0, (index) => log.put(`k${index % 10}`, 5_000));
    await log.save(10, 1_200_000);
  });

  it("stays near the limit if it has time for only one file between two new ones", async () => {
    log.isRecorder = true;
    for (let round = 0; round < 120; round++) {
      log.loop(5, 3_000, (index) => log.put(`k${index}`, 5_000));
      await log.save(5);
      const excessBytes = log.directory.sizeBytes - 1_500_000;
      if (excessBytes > 0) await log.thinner.thinOneFile(excessBytes, 2 ** 30, noPause);
    }
    assert.ok(log.directory.sizeBytes < 4_000_000, `${log.directory.sizeBytes} of 6 MB remain`);
  });

  it("thins a loop in a file whose other values are larger but compress well", async () => {
    log.put("text", 1);
    Object.assign(log.changes[0]!.record, { value: "a".repeat(2_000_000) });
    log.loop(50, 0, () => log.put("k", 1_000));
    await log.save(51, 25_000);
  });

  it("leaves less than a byte of each write to a counter", async () => {
    log.loop(3_000, 0, () => log.put("counter", 8));
    await log.save(3_000, 0);
    const [file] = log.directory.files;
    assert.ok(file!.sizeBytes - file!.times[1] < 3_000);
  });

  it("leaves the old file as the redundant one if it could not be deleted", async () => {
    log.loop(40, 0, () => log.put("k", 1_000));
    await log.save(40);
    log.fs.removeTree = () => Promise.reject(new Error("the disk has failed"));
    await log.thinner.thinOneFile(1, 2 ** 30, noPause);
    await log.directory.scan();
    assert.deepEqual(
      redundantFiles(log.directory.files).map(({ thinnedCount }) => thinnedCount),
      [0],
    );
  });
});
