/**
 * Replaces the snapshot, the log and the database of a member. The new files are built next to the old ones, and raising the
 * directory's format commits them. Before that, the old release can still start. After it, every start finishes the replacement.
 */

import { UsageError } from "../../lib/errors.ts";
import { renameDurably } from "../../lib/fs/file-operations.ts";
import type { Fs } from "../../lib/fs/fs.ts";
import type { HardState } from "../../server/raft/index.ts";
import {
  type DataDir,
  dataDirFormats,
  FileSnapshotStore,
  type MemberPaths,
  replaceSegments,
  type StoredMember,
  writeWal,
} from "../../server/storage/index.ts";
import type { EarlierMember } from "./earlier-member.ts";

/** The first format whose staged files are committed. The release that staged them may be an earlier one. */
const FORMAT_WITH_STAGING = 8;

/** The new log is the last to go, so its folder shows that the replacement is not finished. */
const stagingOf = ({ wal, snapshots }: MemberPaths): Pick<MemberPaths, "wal" | "snapshots"> => ({
  wal: `${wal}.migrated`,
  snapshots: `${snapshots}.migrated`,
});

/** Builds the member's new files, and commits them. Call `finishMigration` before and after. */
export async function replaceFiles(
  fs: Fs,
  directory: DataDir,
  { state, entries }: EarlierMember,
  hardState: HardState,
): Promise<void> {
  const { paths, identity } = directory.member;
  const staging = stagingOf(paths);
  try {
    for (const path of Object.values(staging)) await fs.createDirectory(path);
    const { position } = state;
    const { chunks, close } = state.openSnapshot();
    await new FileSnapshotStore({ fs, directory: staging.snapshots, ...identity })
      .write(position, chunks)
      .finally(close);
    await writeWal(
      { fs, directory: staging.wal, ...identity },
      position,
      { ...hardState, commit: position.index },
      entries,
    );
    for (const path of [staging.wal, paths.member]) await fs.syncDirectory(path);
  } catch (error) {
    // The disk may be full, and the old release needs the space.
    await discardStaged(fs, paths).catch(() => undefined);
    throw error;
  }
  await directory.raiseFormat(dataDirFormats.first);
}

/**
 * Moves committed files into place, and removes uncommitted ones. It can be repeated after a crash at any step.
 * @param walPath - The directory of the member's log.
 */
export async function finishMigration(fs: Fs, member: StoredMember, walPath: string): Promise<void> {
  const { paths } = member;
  if (member.format < FORMAT_WITH_STAGING) return await discardStaged(fs, paths);
  const staging = stagingOf(paths);
  const finished = `${staging.wal}.tmp`;
  if (await isMidway(fs, member)) {
    // The previous process may have ended before the commit was durable.
    await fs.syncDirectory(paths.member);
    await replaceSegments(fs, staging.wal, walPath);
    if ((await fs.stat(staging.snapshots)) !== undefined) {
      await fs.removeTree(paths.snapshots);
      await fs.rename(staging.snapshots, paths.snapshots);
    }
    // The start builds a new database from the snapshot.
    await fs.removeTree(paths.database);
    await fs.syncDirectory(paths.member);
    await renameDurably(fs, staging.wal, finished);
  }
  if ((await fs.stat(finished)) === undefined) return;
  // Once the member has appended to its log, the staged one must never come back.
  await fs.syncDirectory(paths.member);
  await fs.removeTree(finished);
}

/** Throws UsageError if a member's files are partly replaced, so that only a start can read them. */
export async function assertNotMidway(fs: Fs, member: StoredMember): Promise<void> {
  if (!(await isMidway(fs, member))) return;
  throw new UsageError(
    `the migration of ${member.paths.member} to this release was interrupted`,
    "Start the member, which finishes the migration. No data is lost.",
  );
}

async function discardStaged(fs: Fs, paths: MemberPaths): Promise<void> {
  for (const path of Object.values(stagingOf(paths))) await fs.removeTree(path);
}

async function isMidway(fs: Fs, { format, paths }: StoredMember): Promise<boolean> {
  return format >= FORMAT_WITH_STAGING && (await fs.stat(stagingOf(paths).wal)) !== undefined;
}
