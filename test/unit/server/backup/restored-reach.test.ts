/** Tests which change a restore names as the oldest one that can be undone. */

import assert from "node:assert/strict";
import type { Fs } from "../../../../src/lib/fs/fs.ts";
import type { BackupReader } from "../../../../src/server/backup/reader.ts";
import { type RestoredReach, restoredReachOf } from "../../../../src/server/backup/restored-reach.ts";
import { CommitTimes } from "../../../../src/server/state/index.ts";
import type { MemberPaths } from "../../../../src/server/storage/index.ts";

/** Returns the reach of a backup at revision 6 without change files, in which each revision has its number as its time in seconds. */
function reachAfter(compactRevision: number): Promise<RestoredReach | undefined> {
  const store = { currentRevision: 1, compactRevision };
  const times = new CommitTimes(store);
  for (; store.currentRevision < 6; store.currentRevision++)
    times.record(1_000 * (store.currentRevision + 1));
  const backup = { meta: { ...store, commitTimes: times.encode() } } as unknown as BackupReader;
  const fs = { readDirectory: async () => [] } as unknown as Fs;
  return restoredReachOf(fs, {} as MemberPaths, backup, true);
}

describe("restoredReachOf", () => {
  it("names the change after the compact revision, with its time", async () => {
    assert.deepEqual(await reachAfter(5), { revision: 6, timeMs: 6_000 });
  });

  it("names the first write if nothing is compacted", async () => {
    assert.deepEqual(await reachAfter(0), { revision: 2, timeMs: 2_000 });
  });

  it("names no change if all are compacted", async () => {
    assert.equal(await reachAfter(6), undefined);
  });
});
