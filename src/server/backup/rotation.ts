/** Saves backups in a directory under generated names and removes the oldest ones (`snapshot save --dir`). */

import { dirname, join } from "node:path";
import { StorageFailure, UsageError } from "../../lib/errors.ts";
import { createDirectoryDurably } from "../../lib/fs/file-operations.ts";
import { DirectoryLocked, errorCode, type Fs, type FsLock } from "../../lib/fs/fs.ts";
import { BackupFile } from "./backup-file.ts";
import { BackupReader, type BackupReport } from "./reader.ts";
import { cannotCreate, saveBackup } from "./save.ts";

/**
 * Matches the file names that `snapshot save --dir` generates. The capture group is the sequence number,
 * which alone determines the order of backups.
 */
const BACKUP_NAME = /^metastore-(\d{6,})-\d{8}T\d{6}Z\.snap$/;
/** Matches the suffix of the temporary file that `saveBackup` leaves behind if its process is killed. */
const TEMPORARY_SUFFIX = /\.[0-9a-f]{8}\.part$/;

export interface RotationOptions {
  readonly directory: string;
  /** Number of backups to keep, including the new one. Must be at least 1. By default, all are kept. */
  readonly keep?: number | undefined;
  /** The timestamp to put in the new backup's file name. */
  readonly now: Date;
  readonly signal?: AbortSignal;
}

export interface RotationResult {
  /** Path of the new backup. */
  readonly file: string;
  readonly report: BackupReport;
  /** Paths of the backups that were removed, oldest first. */
  readonly removed: readonly string[];
  /**
   * Paths of old backups that are exempt from the `keep` limit, because they may belong to another cluster or
   * precede a restore. Oldest first.
   */
  readonly protectedFiles: readonly string[];
}

/** The point in a cluster's history at which a backup was taken. */
type Position = Pick<BackupReport, "clusterId" | "revision" | "term" | "index">;

/**
 * Saves a backup in a directory, which is created if necessary. Once the backup is verified and durable,
 * removes the oldest backups so that `keep` remain. More remain if some may belong to another cluster or
 * precede a restore, because those are kept. Unrelated files are never touched.
 *
 * @throws UsageError if the directory cannot be written or another process is saving to it, and
 *   StorageFailure if the disk fails or the backup is corrupt. Errors from the input stream are rethrown.
 */
export async function saveAndRotate(
  fs: Fs,
  blocks: AsyncIterable<Uint8Array>,
  { directory, keep = Number.POSITIVE_INFINITY, now, signal }: RotationOptions,
): Promise<RotationResult> {
  const lock = await lockDirectory(fs, directory);
  try {
    // Only files in this listing are removed. The newest backup therefore survives even if a process on
    // another host, which cannot see the lock's owner, saves to the same network file system.
    const names = await fs.readDirectory(directory);
    for (const name of names.filter(isTemporary)) {
      // A leftover that cannot be removed must not prevent the backup. The next run tries again.
      await fs.unlink(join(directory, name)).catch(() => undefined);
    }
    const older = await backupsAmong(fs, directory, names);
    const sequence = String((older.at(-1)?.sequence ?? 0n) + 1n).padStart(6, "0");
    const time = now.toISOString().replace(/[-:]|\.\d+/g, "");
    const file = join(directory, `metastore-${sequence}-${time}.snap`);
    const report = await saveBackup(fs, file, blocks, signal);
    const paths = older.map(({ path }) => path);
    const count = Number.isFinite(keep) ? await countBeforeBreak(fs, paths, report) : 0;
    // The first backup after the protected ones stays too. Without it, later runs could not detect them once the new
    // cluster's revision has passed that of the old one.
    const removed = paths.slice(count === 0 ? 0 : count + 1, Math.max(0, paths.length + 1 - keep));
    for (const path of removed) await removeBackup(fs, path, file);
    return { file, report, removed, protectedFiles: paths.slice(0, count) };
  } finally {
    // A lock file that remains is stale once this process exits, and the next run removes it.
    await lock.release().catch(() => undefined);
  }
}

/**
 * Returns how many of the oldest backups in `paths` may belong to another cluster or precede a restore.
 * Walking back from the newest backup, it finds the first one that is unreadable, has another cluster id, or
 * has a higher revision, term or index than its successor. That backup and all older ones are counted.
 */
async function countBeforeBreak(fs: Fs, paths: readonly string[], newest: Position): Promise<number> {
  let next = newest;
  for (const [i, path] of [...paths.entries()].reverse()) {
    const at = await positionOf(fs, path).catch(() => undefined);
    if (at === undefined || at.clusterId !== next.clusterId) return i + 1;
    // The id alone is not enough, because a cluster that is created again with the same flags has the same id.
    if (at.revision > next.revision || at.term > next.term || at.index > next.index) return i + 1;
    next = at;
  }
  return 0;
}

/**
 * Reads the cluster id, revision, Raft term and Raft index from a backup's metadata, without verifying the
 * rest of the file.
 */
async function positionOf(fs: Fs, path: string): Promise<Position> {
  const file = await BackupFile.open(fs, path);
  try {
    const { header, meta } = await BackupReader.ofDatabase(file);
    const { term, index } = header.metadata;
    return { clusterId: header.clusterId, revision: meta.currentRevision, term, index };
  } finally {
    await file.close();
  }
}

function isTemporary(name: string): boolean {
  return TEMPORARY_SUFFIX.test(name) && BACKUP_NAME.test(name.replace(TEMPORARY_SUFFIX, ""));
}

/**
 * Returns the backups among `names`, oldest first. Only the file names that `snapshot save --dir` generates
 * count.
 */
async function backupsAmong(
  fs: Fs,
  directory: string,
  names: readonly string[],
): Promise<{ path: string; sequence: bigint }[]> {
  const backups = [];
  for (const name of names) {
    const sequence = BACKUP_NAME.exec(name)?.[1];
    const path = join(directory, name);
    if (sequence !== undefined && (await fs.stat(path))?.kind === "file") {
      backups.push({ path, sequence: BigInt(sequence) });
    }
  }
  return backups.sort((a, b) => Number(a.sequence - b.sequence));
}

async function lockDirectory(fs: Fs, directory: string): Promise<FsLock> {
  try {
    await createDurably(fs, directory);
    return await fs.lock(join(directory, ".metastore-backup.lock"));
  } catch (error) {
    if (!(error instanceof DirectoryLocked)) throw cannotCreate(`a file in ${directory}`, error);
    throw new UsageError(
      `process ${error.pid} is already saving a snapshot in ${directory}`,
      "Nothing was saved or removed. Try again when that process has finished.",
    );
  }
}

/** Creates a directory and its missing parents, so that they survive a power failure. */
async function createDurably(fs: Fs, directory: string): Promise<void> {
  const parent = dirname(directory);
  if (parent === directory || (await fs.stat(directory))?.kind === "directory") return;
  await createDurably(fs, parent);
  await createDirectoryDurably(fs, directory);
  await fs.syncDirectory(parent);
}

async function removeBackup(fs: Fs, path: string, savedPath: string): Promise<void> {
  try {
    await fs.unlink(path);
  } catch (error) {
    if (errorCode(error) === "ENOENT") return;
    throw new StorageFailure(
      `saved and verified ${savedPath}, but cannot remove the old backup ${path}: ${(error as Error).message}`,
      "Remove the old backup by hand, or allow this user to remove it.",
      { cause: error },
    );
  }
}
