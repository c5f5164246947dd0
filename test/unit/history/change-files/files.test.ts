import assert from "node:assert/strict";
import { DamagedFileError } from "../../../../src/history/change-files/file-format.ts";
import {
  ChangeDirectory,
  ChangeDisk,
  type ChangeFile,
  chooseMerge,
  fileNameOf,
  gapsIn,
  mergeFiles,
  type StoredChange,
} from "../../../../src/history/change-files/index.ts";
import { type ByteString, EMPTY, fromUtf8 } from "../../../../src/lib/bytes.ts";
import { silentLogger } from "../../../../src/lib/logger.ts";
import { earlierReaderOf } from "../../../../src/migrations/change-log/index.ts";
import { SimClock } from "../../../simulation/environment/clock.ts";
import { SimFs } from "../../../simulation/environment/disk.ts";
import { addChangeFile, readChangeFile } from "./change-files.ts";

/** Returns the changes of a history in which each revision overwrites one of seven keys, sorted by key. */
function changesIn(from: number, to: number, valueBytes = 10): StoredChange[] {
  const recordAt = (modRevision: number) => ({
    key: fromUtf8(`key ${modRevision % 7}`),
    modRevision,
    sub: 0,
    createRevision: 1,
    version: modRevision,
    value: `\xff${modRevision}`.padEnd(valueBytes) as ByteString,
    lease: modRevision % 2 === 0 ? 0n : -5n,
    tombstone: false,
    streak: modRevision % 5,
    stamp: {
      authorKind: 1,
      author: fromUtf8(`zoë ${modRevision % 3}`),
      timeMs: 1_700_000_000_000,
      note: EMPTY,
      ...(modRevision % 4 === 0 && { operation: fromUtf8("1-k3j9x2ab7q:7") }),
    },
  });
  return Array.from({ length: to - from + 1 }, (_, index) => from + index)
    .sort((left, right) => (left % 7) - (right % 7))
    .map((revision) => ({
      record: recordAt(revision),
      previous: revision > 7 ? recordAt(revision - 7) : undefined,
    }));
}

describe("The files of a change log", () => {
  let fs: SimFs;
  let directory: ChangeDirectory;
  const pathOf = (file: ChangeFile) => `/changes/${fileNameOf(file)}`;
  const add = (from: number, to: number, valueBytes?: number) =>
    addChangeFile(directory, { from, to }, changesIn(from, to, valueBytes));

  beforeEach(() => {
    fs = new SimFs({ seed: 1 });
    directory = new ChangeDirectory("/changes", new ChangeDisk(fs, new SimClock()), silentLogger, {
      earlierReaderOf,
    });
  });

  it("return every field of their changes, across blocks and with revisions above 32 bits", async () => {
    const from = 2 ** 42;
    const file = await add(from, from + 300, 2_000);
    assert.ok((await directory.read(file, (reader) => reader.index())).length > 1);
    assert.deepEqual(await readChangeFile(fs, pathOf(file)), changesIn(from, from + 300, 2_000));
  });

  it("are rejected as corrupt if any one byte is wrong, or if they are cut at any length", async () => {
    const path = pathOf(await add(2, 10));
    const intact = fs.contentOf(path);
    for (let offset = 0; offset < intact.length; offset++) {
      const flipped = Buffer.from(intact);
      flipped[offset]! ^= 1 << (offset % 8);
      for (const bytes of [flipped, intact.subarray(0, offset)]) {
        fs.place(path, bytes);
        await assert.rejects(readChangeFile(fs, path), DamagedFileError, `offset ${offset}`);
      }
    }
  });

  it("have each change and time once after a merge of overlapping files that starts within the first", async () => {
    await mergeFiles(directory, [await add(2, 100, 2_000), await add(80, 200, 2_000)], 50, async () => {});
    const [merged] = directory.files as [ChangeFile];
    assert.deepEqual(await fs.readDirectory("/changes"), [fileNameOf({ from: 50, to: 200 })]);
    assert.deepEqual(await readChangeFile(fs, pathOf(merged)), changesIn(50, 200, 2_000));
    const rows = Array.from({ length: 152 }, (_, index) => [49 + index, 1_000 * (49 + index)]);
    assert.deepEqual(await directory.read(merged, (reader) => reader.times()), rows);
  });

  it("lose no revision in a merge if a peer's file starts before the files that precede it", async () => {
    await add(20, 29);
    await add(2, 39);
    for (let from = 40; from < 120; from += 10) await add(from, from + 9);
    const inputs = chooseMerge(directory.files, Number.POSITIVE_INFINITY)!;
    await mergeFiles(directory, inputs, inputs[0]!.from, async () => {});
    assert.deepEqual(gapsIn(directory.files, { from: 2, to: 119 }, 0), []);
  });

  it("are not merged across a gap", async () => {
    for (const from of [10, 20, 30, 50, 60, 70, 90, 100, 110]) await add(from, from + 9);
    assert.equal(chooseMerge(directory.files, Number.POSITIVE_INFINITY), undefined);
  });

  it("leave gaps that are listed newest first, with the times around them", async () => {
    await add(10, 19);
    await add(30, 39);
    assert.deepEqual(gapsIn(directory.files, { from: 2, to: 50 }, 50_000), [
      { from: 40, to: 50, fromTimeMs: 39_000, toTimeMs: 50_000, isStart: false },
      { from: 20, to: 29, fromTimeMs: 19_000, toTimeMs: 30_000, isStart: false },
      { from: 2, to: 9, fromTimeMs: 0, toTimeMs: 10_000, isStart: true },
    ]);
  });
});
