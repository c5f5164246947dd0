import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import {
  ChangeDirectory,
  ChangeDisk,
  chooseMerge,
  FILE_FORMAT,
  fileNameOf,
  HistoryStart,
  mergeFiles,
  redundantFiles,
} from "../../../src/history/change-files/index.ts";
import { SystemClock } from "../../../src/lib/clock.ts";
import { NodeFs } from "../../../src/lib/fs/fs.ts";
import { silentLogger } from "../../../src/lib/logger.ts";
import { earlierReaderOf, upgradeStart } from "../../../src/migrations/change-log/index.ts";
import { Timeline } from "../../../src/recorder/index.ts";
import { SimClock } from "../../simulation/environment/clock.ts";
import { SimFs } from "../../simulation/environment/disk.ts";
import { filesIn, unpackRelease } from "../../support/fixtures/release/fixtures.ts";

async function scanned(fs: SimFs): Promise<ChangeDirectory> {
  const directory = new ChangeDirectory("/changes", new ChangeDisk(fs, new SimClock()), silentLogger, {
    earlierReaderOf,
  });
  await directory.scan();
  await directory.remove(redundantFiles(directory.files));
  return directory;
}

async function convert(fs: SimFs): Promise<ChangeDirectory> {
  const directory = await scanned(fs);
  while (directory.files.some(({ format }) => format < FILE_FORMAT)) {
    const inputs = chooseMerge(directory.files, 0)!;
    await mergeFiles(directory, inputs, inputs[0]!.from, async () => {});
  }
  return directory;
}

async function contentsOf(directory: ChangeDirectory): Promise<unknown[]> {
  const contents: unknown[] = [];
  for (const file of directory.files) {
    await directory.read(file, async (reader) => {
      await reader.verify();
      const changes: string[] = [];
      for (const entry of await reader.index())
        for (const change of await reader.block(entry, { hasKey: () => true, keysOnly: false }))
          changes.push(
            JSON.stringify(
              change,
              (name, value) =>
                name === "streak" ? value || undefined : name === "lease" ? `${value}` : value,
              undefined,
            ),
          );
      contents.push(
        file.from,
        file.to,
        await reader.times(),
        await reader.losses(),
        changes
          .map((text) => JSON.parse(text))
          .sort(
            (left, right) =>
              left.record.modRevision - right.record.modRevision || left.record.sub - right.record.sub,
          ),
      );
    });
  }
  return contents;
}

describe("the change files of an earlier release", () => {
  let folder: string;
  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), "metastore-migration-"));
  });
  afterEach(() => rmSync(folder, { recursive: true }));

  for (const release of ["3ab0233c", "8b050521"] as const) {
    it(`keep every change of ${release} after a power failure at any step of their conversion`, async () => {
      unpackRelease(release, folder, ["memory"]);
      const original = new SimFs({ seed: 1 });
      await original.createDirectory("/changes");
      await original.syncDirectory("/");
      for (const [name, bytes] of Object.entries(
        filesIn(join(folder, "memory/member/changes"), (read) => read),
      ))
        original.place(join("/changes", name), bytes!);
      const before = await scanned(original.copy({ seed: 1 }));
      assert.deepEqual(new Set(before.files.map(({ format }) => format)), new Set([1]));
      const expected = await contentsOf(before);
      for (let crashAt = 1; ; crashAt++) {
        const fs = original.copy({ seed: crashAt, crashAt });
        await Promise.race([convert(fs), fs.crashed]);
        if (!fs.isCrashed) return assert.ok(crashAt > 3, "the conversion has too few steps");
        for (const mode of ["clean", "dropped", "torn"] as const) {
          const rebooted = fs.reboot(mode, { seed: crashAt });
          assert.deepEqual(
            await contentsOf(await scanned(rebooted)),
            expected,
            `step and seed ${crashAt}, ${mode}`,
          );
          assert.deepEqual(
            await contentsOf(await convert(rebooted)),
            expected,
            `step and seed ${crashAt}, ${mode}`,
          );
        }
      }
    });
  }

  it("keep the start of their history, which 3ab0233c stored as one number", async () => {
    const fs = new SimFs({ seed: 1 });
    fs.place("/start", Buffer.from("4711\n"));
    const start = new HistoryStart("/start", new ChangeDisk(fs, new SimClock()), upgradeStart);
    await start.open(9_000);
    assert.equal(start.revision, 4711);
  });

  it("are refused, and kept, in a recording that a later release has written", async () => {
    unpackRelease("8b050521", folder, ["recorder"]);
    const path = join(folder, "recorder");
    const disk = new ChangeDisk(new NodeFs(), new SystemClock());
    const [timeline] = await Timeline.list(path, disk, silentLogger);
    writeFileSync(join(timeline!.directory.path, fileNameOf({ from: 900, to: 901 })), `12345678MSCHANG9`);
    const before = filesIn(path, (bytes) => bytes);
    await assert.rejects(timeline!.load(), /has change log format 9, which needs a later release/);
    assert.deepEqual(
      filesIn(path, (bytes) => bytes),
      before,
    );
    writeFileSync(join(path, "format"), "9\n");
    await assert.rejects(Timeline.list(path, disk), new RegExp(`${basename(path)} has recording format 9`));
  });
});
