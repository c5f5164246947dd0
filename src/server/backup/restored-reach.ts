/** Works out how far back undo reaches in a member that has just been restored from a backup. */

import { join } from "node:path";
import { ChangeDisk, type ChangeFile, ChangeFileReader } from "../../history/change-files/index.ts";
import { EMPTY, toBytes } from "../../lib/bytes.ts";
import { SystemClock } from "../../lib/clock.ts";
import { errorCode, type Fs } from "../../lib/fs/fs.ts";
import { earlierReaderOf } from "../../migrations/change-log/index.ts";
import { FIRST_REVISION } from "../mvcc/index.ts";
import { CommitTimes } from "../state/index.ts";
import type { MemberPaths } from "../storage/index.ts";
import type { BackupReader } from "./reader.ts";

export interface RestoredReach {
  /** The revision of the oldest change from which on every change can be undone. */
  readonly revision: number;
  /** The commit time of that change, if it is known. */
  readonly timeMs: number | undefined;
}

/**
 * Returns undefined if no change from before the restore can be undone.
 * @param keepsRevisions - Whether the restore leaves the old versions in the store, even if the backup has no history.
 */
export async function restoredReachOf(
  fs: Fs,
  paths: MemberPaths,
  { meta, history }: Pick<BackupReader, "meta" | "history">,
  keepsRevisions: boolean,
): Promise<RestoredReach | undefined> {
  if (history === undefined && !keepsRevisions) return undefined;
  const commitTimes = new CommitTimes(meta);
  commitTimes.restore(toBytes(meta.commitTimes ?? EMPTY));
  // The change at the compact revision has lost its previous value.
  const revision = Math.max(FIRST_REVISION, meta.compactRevision) + 1;
  let reach: RestoredReach = { revision, timeMs: commitTimes.timeOf(revision) };
  const newestFirst = (await readRestoredFiles(fs, paths)).sort((left, right) => right.to - left.to);
  for (const { from, to, timeMsMin } of newestFirst)
    if (from < reach.revision && reach.revision <= to + 1)
      reach = { revision: Math.max(FIRST_REVISION + 1, from), timeMs: timeMsMin || reach.timeMs };
  return reach.revision <= meta.currentRevision ? reach : undefined;
}

/** Returns the summaries of the change files that the restore has unpacked. One that cannot be read becomes a gap. */
async function readRestoredFiles(fs: Fs, { restoredChanges }: MemberPaths): Promise<ChangeFile[]> {
  const names = await fs.readDirectory(restoredChanges).catch((error: unknown) => {
    if (errorCode(error) !== "ENOENT") throw error;
    return [];
  });
  const disk = new ChangeDisk(fs, new SystemClock());
  const files: ChangeFile[] = [];
  for (const name of names) {
    const reader = await ChangeFileReader.open(disk, join(restoredChanges, name), earlierReaderOf).catch(
      () => undefined,
    );
    if (reader !== undefined) files.push(reader.file);
    reader?.close();
  }
  return files;
}
