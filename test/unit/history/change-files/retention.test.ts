import assert from "node:assert/strict";
import type { ChangeFile } from "../../../../src/history/change-files/index.ts";
import { filesOverLimit, sizeLimitsOf, urgentFiles } from "../../../../src/history/change-files/retention.ts";

const MIB = 1024 ** 2;
const GIB = 1024 ** 3;

describe("sizeLimitsOf", () => {
  const limitGib = (totalGib: number, freeGib: number, maxGib?: number) =>
    sizeLimitsOf(
      { retentionMs: 1, sizeBytesMax: maxGib && maxGib * GIB, excluded: [] },
      {
        totalBytes: totalGib * GIB,
        freeBytes: freeGib * GIB,
        logBytes: GIB,
        neededBytes: GIB,
        reservedBytes: GIB / 8,
      },
      [],
    ).logBytes / GIB;

  it("is 4 GiB or a tenth of the file system, unless a size is set", () => {
    assert.deepEqual([limitGib(100, 50), limitGib(20, 10), limitGib(100, 50, 30)], [4, 2, 30]);
  });

  it("falls as the disk fills, even if a size is set, but not below 64 MiB", () => {
    assert.deepEqual(
      [limitGib(100, 3, 30), limitGib(100, 0.5, 30), limitGib(100, 0.1, 30)],
      [2, 1 / 16, 1 / 16],
    );
  });
});

/** A member with the memory engine, whose reserve is 48 MiB. Sizes are in MiB, and files are listed oldest first. */
interface Member {
  readonly disk?: number;
  readonly free: number;
  readonly store?: number;
  readonly maxSize?: number;
  readonly files: readonly number[];
}

/** Returns the limit in MiB, the number of files above it, and how many of those are deleted without thinning first. */
function outcomeOf({ disk = 100 * 1024, free, store = 0, maxSize, files: sizes }: Member): number[] {
  const files = sizes.map((size) => ({ sizeBytes: size * MIB }) as ChangeFile);
  const limits = sizeLimitsOf(
    { retentionMs: 1, sizeBytesMax: maxSize && maxSize * MIB, excluded: [] },
    {
      totalBytes: disk * MIB,
      freeBytes: free * MIB,
      logBytes: files.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0),
      neededBytes: store * MIB,
      reservedBytes: 48 * MIB,
    },
    files,
  );
  return [limits.logBytes / MIB, filesOverLimit(files, limits).length, urgentFiles(files, limits).length];
}

describe('The rules of "When the disk runs low" in the manual', () => {
  const five = [100, 100, 100, 100, 100];
  const rows: [rule: string, member: Member, expected: [limit: number, over: number, urgent: number]][] = [
    ["1: limit the log to 4 GiB by default", { free: 50_000, files: five }, [4096, 0, 0]],
    ["1: limit it to a tenth of a smaller disk", { disk: 3000, free: 2000, files: five }, [300, 2, 0]],
    ["1: prefer a configured size", { disk: 3000, free: 2000, maxSize: 900, files: five }, [900, 0, 0]],
    ["2: leave 1 GiB free", { free: 824, files: five }, [300, 2, 0]],
    ["2: leave a tenth of a smaller disk free", { disk: 5000, free: 400, files: five }, [400, 1, 0]],
    ["2: set aside the size of the store", { free: 2824, store: 2000, files: five }, [300, 2, 0]],
    ["2: let 64 MiB use the margin", { disk: 500, free: 50, maxSize: 99, files: [12, 25, 25] }, [64, 0, 0]],
    [
      "2: keep a small log out of the reserve",
      { disk: 500, free: 48, maxSize: 99, files: [10, 25, 25] },
      [60, 0, 0],
    ],
    ["3: thin first while the reserve is free", { free: 48, files: five }, [100, 4, 0]],
    ["3: delete what takes the reserve immediately", { free: 47, files: five }, [100, 4, 1]],
    [
      "4: keep each file with a part of the newest 64 MiB",
      { free: 0, store: 900, files: [40, 40, 40] },
      [80, 1, 1],
    ],
    ["4: keep one larger file", { free: 0, store: 900, files: [40, 500] }, [500, 1, 1]],
    [
      "4: keep a tenth of a small disk",
      { disk: 200, free: 0, store: 90, maxSize: 99, files: [10, 10, 10] },
      [20, 1, 1],
    ],
    [
      "4: keep no more than the configured size",
      { free: 0, store: 900, maxSize: 10, files: [10, 10, 10] },
      [10, 2, 2],
    ],
  ];
  for (const [rule, member, expected] of rows) it(rule, () => assert.deepEqual(outcomeOf(member), expected));
});
