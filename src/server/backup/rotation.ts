/**
 * Saves backups in a directory or a bucket under generated names and removes the oldest ones (`snapshot save --dir`). Also
 * finds the newest one for a restore.
 */

import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { StorageFailure, UsageError } from "../../lib/errors.ts";
import { createDirectoryDurably } from "../../lib/fs/file-operations.ts";
import { DirectoryLocked, errorCode, type Fs, type FsLock } from "../../lib/fs/fs.ts";
import { commandText } from "../../lib/text/command-text.ts";
import { findDiscontinuity, type TimelinePoint, timelineStartMs } from "../../lib/timeline.ts";
import { isAbandoned } from "../../migrations/backup/index.ts";
import { withKnownTimeline } from "../../migrations/tools/backup-timeline.ts";
import { BackupFile } from "./backup-file.ts";
import {
  backupsAmong,
  isGeneratedName,
  nextStem,
  type Position,
  positionInName,
  type Seal,
  sealedName,
  sealInName,
  sealOf,
} from "./backup-name.ts";
import { checkDigest } from "./digest-check.ts";
import { BackupReader, type BackupReport } from "./reader.ts";
import { cannotCreate, saveBackup, saveValidated } from "./save.ts";

/** Matches the suffix of the temporary file that `saveBackup` leaves behind if its process is killed. */
const TEMPORARY_SUFFIX = /\.[0-9a-f]{8}\.part$/;

/** A directory or a prefix in a bucket, which may encrypt the backups that are put in it. */
export interface BackupStore {
  readonly url: string;
  /** What follows `.snap` in the name of a backup. */
  readonly extension: string;
  /** Returns the encrypted form of a backup. It is undefined if the store does not encrypt. */
  readonly encrypt: ((backup: AsyncIterable<Uint8Array>) => AsyncIterable<Uint8Array>) | undefined;
  /** Stores a file as it is, atomically and durably. */
  put(name: string, blocks: AsyncIterable<Uint8Array>, signal?: AbortSignal): Promise<void>;
  /** Returns the size of each file in bytes, by its name. */
  sizes(prefix: string, signal?: AbortSignal): Promise<Map<string, number>>;
  delete(name: string, signal?: AbortSignal): Promise<void>;
}

export interface RotationOptions {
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
   * Paths of old backups that are exempt from the `keep` limit, because they may have writes that the new
   * backup lacks. Oldest first.
   */
  readonly protectedFiles: readonly string[];
  /** Paths of corrupt backups, which did not count towards `keep`. Oldest first. */
  readonly corruptFiles: readonly string[];
}

/**
 * Saves a backup in a directory, which is created if necessary. Once the backup is verified and durable,
 * removes the oldest backups so that `keep` intact ones remain. More remain if some may have writes that the new
 * backup lacks, because those are kept. Unrelated files are never touched.
 *
 * @throws UsageError if the directory cannot be written or another process is saving to it, and
 *   StorageFailure if the disk fails or the backup is corrupt. Errors from the input stream are rethrown.
 */
export async function saveAndRotate(
  fs: Fs,
  blocks: AsyncIterable<Uint8Array>,
  options: RotationOptions & {
    readonly directory: string;
    /** The same directory as a store. If it is given, the backup is written through it. */
    readonly store?: BackupStore | undefined;
  },
): Promise<RotationResult> {
  const { directory, store, now, signal } = options;
  const lock = await lockDirectory(fs, directory);
  try {
    // Only files in this listing are removed. The newest backup therefore survives even if a process on
    // another host, which cannot see the lock's owner, saves to the same network file system.
    const names = await fs.readDirectory(directory);
    for (const name of names.filter(isTemporary)) {
      // A leftover that cannot be removed must not prevent the backup. The next run tries again.
      await fs.unlink(join(directory, name)).catch(() => undefined);
    }
    const older = [];
    for (const name of backupsAmong(names)) {
      const path = join(directory, name);
      if ((await fs.stat(path))?.kind === "file") older.push(path);
    }
    const stem = nextStem(older, now);
    const file = join(directory, `${stem}.snap`);
    const saved =
      store === undefined
        ? { file, report: await saveBackup(fs, file, blocks, signal) }
        : await saveInStore(fs, blocks, { store, stem, scratchDirectory: directory, signal });
    if (store !== undefined && !(await isIntact(fs, saved.file, signal))) {
      throw new StorageFailure(
        `${saved.file} does not read back as it was written`,
        "Check the disk, and delete that file. No backup was removed.",
      );
    }
    return await rotate(saved, older, options, {
      positionOf: (path) => positionOf(fs, path),
      isIntact: (path) => isIntact(fs, path, signal),
      remove: (path) => fs.unlink(path),
    });
  } finally {
    // A lock file that remains is stale once this process exits, and the next run removes it.
    await lock.release().catch(() => undefined);
  }
}

/**
 * Does the same as {@link saveAndRotate} in a bucket, which has no lock. Concurrent runs can choose the same sequence
 * number, but each removes only backups that it listed before it saved its own.
 */
export async function uploadAndRotate(
  fs: Fs,
  blocks: AsyncIterable<Uint8Array>,
  options: RotationOptions & { readonly store: BackupStore },
): Promise<RotationResult> {
  const { store, now, signal } = options;
  const sizes = await store.sizes("metastore-", signal);
  const older = backupsAmong([...sizes.keys()]).map((name) => `${store.url}/${name}`);
  const saved = await saveInStore(fs, blocks, {
    store,
    stem: nextStem(older, now),
    scratchDirectory: tmpdir(),
    signal,
  });
  return await rotate(saved, older, options, {
    positionOf: async (url) => positionInName(url),
    // S3 verifies its objects itself, and the credentials of a backup job need not allow reading them.
    isIntact: async (url) => {
      const sizeBytes = sizes.get(basename(url))!;
      return sizeBytes > 0 && sizeBytes === (sealInName(url)?.sizeBytes ?? sizeBytes);
    },
    remove: (url) => store.delete(basename(url), signal),
  });
}

/**
 * Returns the backup that was saved last among `paths`, the files of `directory`. A recovery raises the revision. An earlier backup with
 * a higher revision therefore shows that the cluster was wiped, that a member lagged or that a recovery was abandoned, and the choice is
 * then left to the operator. So it is if an earlier timeline was saved after the newest had begun, because the newest may be a copy.
 *
 * @throws UsageError if there is no backup with a generated name, or if the choice is left to the operator.
 */
export async function newestBackup(fs: Fs, directory: string, paths: readonly string[]): Promise<string> {
  const backups = backupsAmong(paths);
  if (backups.length === 0) {
    throw new UsageError(
      `${directory} contains no snapshot from "metastore snapshot save --dir"`,
      "Check the location. To restore a snapshot with another name, pass that file.",
    );
  }
  const readable: (Position & { readonly path: string })[] = [];
  for (const path of backups.toReversed()) {
    const at = await positionOf(fs, path).catch(() => undefined);
    if (at !== undefined) readable.push({ path, ...at });
    // The restore reports it if the last backup is unreadable.
    else if (readable.length === 0) return path;
  }
  const newest = readable[0]!;
  const ahead = readable.find(({ revision }) => revision > newest.revision);
  if (ahead === undefined) {
    const { timeMs: startMs = Number.POSITIVE_INFINITY } = newest.timelines[0] ?? {};
    const original = readable.find(
      (other) =>
        timelineStartMs(withKnownTimeline(other, readable)) < startMs && (other.timeMs ?? 0) > startMs,
    );
    if (original === undefined) return newest.path;
    throw new UsageError(
      `the newest snapshot, ${newest.path}, is from a timeline that began before ${original.path} was saved from an earlier one`,
      `The newest one may be from a copy of the cluster, such as a drill. Compare them with "${commandText("snapshot ls")}", and pass the file to restore.`,
    );
  }
  throw new UsageError(
    `the newest snapshot, ${newest.path}, has revision ${newest.revision}, but the earlier ${ahead.path} has revision ${ahead.revision}`,
    `The newest one may be from a cluster that had lost its data, or that a recovery has replaced. Compare them with "${commandText("snapshot ls")}", and pass the file to restore.`,
  );
}

type SavedBackup = Pick<RotationResult, "file" | "report">;

/** Access to the older backups, by their paths or URLs. */
interface OlderBackups {
  positionOf(path: string): Promise<Position | undefined>;
  isIntact(path: string): Promise<boolean>;
  remove(path: string): Promise<void>;
}

async function saveInStore(
  fs: Fs,
  blocks: AsyncIterable<Uint8Array>,
  options: { store: BackupStore; stem: string; scratchDirectory: string; signal: AbortSignal | undefined },
): Promise<SavedBackup> {
  const { store, stem, scratchDirectory, signal } = options;
  const put = async (
    blocks: AsyncIterable<Uint8Array>,
    report: BackupReport,
    seal: Seal,
  ): Promise<SavedBackup> => {
    const name = sealedName(stem, report, seal) + store.extension;
    await store.put(name, blocks, signal);
    return { file: `${store.url}/${name}`, report };
  };
  const { encrypt } = store;
  const piped = { name: "the member", blocks, signal };
  if (encrypt === undefined)
    return await saveValidated(fs, scratchDirectory, piped, (valid, report) =>
      put(valid, report, { sizeBytes: report.sizeBytes }),
    );
  // The name depends on the encrypted bytes, so they are buffered too. The plain copy is closed before they are stored.
  const { encrypted, report } = await saveValidated(fs, scratchDirectory, piped, async (valid, report) => ({
    encrypted: await BackupFile.ofPipe(fs, scratchDirectory, {
      ...piped,
      blocks: encrypt(valid),
      isEncrypted: true,
    }),
    report,
  }));
  try {
    return await put(encrypted.blocks(), report, await sealOf(encrypted.blocks()));
  } finally {
    await encrypted.close();
  }
}

/** Reads a whole local backup, and returns whether it has its checksum. An encrypted one from an earlier release has none. */
async function isIntact(fs: Fs, path: string, signal: AbortSignal | undefined): Promise<boolean> {
  let file: BackupFile | undefined;
  try {
    file = await BackupFile.open(fs, path, signal);
    if (path.endsWith(".snap")) return (await checkDigest(file.blocks(), path)).sizeBytes > 0;
    const seal = sealInName(path);
    return seal === undefined ? file.sizeBytes > 0 : seal.hash === (await sealOf(file.blocks())).hash;
  } catch {
    signal?.throwIfAborted();
    return false;
  } finally {
    await file?.close();
  }
}

/** Removes the oldest of the backups in `paths` after a new one has been saved. */
async function rotate(
  { file, report }: SavedBackup,
  paths: readonly string[],
  { keep = Number.POSITIVE_INFINITY }: RotationOptions,
  older: OlderBackups,
): Promise<RotationResult> {
  if (!Number.isFinite(keep)) return { file, report, removed: [], protectedFiles: [], corruptFiles: [] };
  const count = await countBeforeBreak(older, paths, report);
  const corruptFiles: string[] = [];
  let keptFrom = paths.length;
  for (let intactCount = 1; intactCount < keep && keptFrom > count;) {
    const path = paths[--keptFrom]!;
    if (await older.isIntact(path)) intactCount++;
    else corruptFiles.unshift(path);
  }
  // The first backup after the protected ones stays too. Without it, later runs could not detect a revision that went
  // back without a new timeline, as it does in etcd.
  const removed = paths.slice(count === 0 ? 0 : count + 1, keptFrom);
  for (const path of removed) await removeBackup(older, path, file);
  return { file, report, removed, protectedFiles: paths.slice(0, count), corruptFiles };
}

/**
 * Returns how many of the oldest backups in `paths` may have writes that `newest` lacks. Walking back from the newest backup,
 * it finds the first one that is unreadable or that its successor does not continue. That backup and all older ones are counted.
 * A backup from before a recovery is continued if it does not go beyond the fork.
 */
async function countBeforeBreak(
  older: OlderBackups,
  paths: readonly string[],
  newest: BackupReport,
): Promise<number> {
  let next: Position = newest;
  for (const [i, path] of [...paths.entries()].reverse()) {
    const at = await older.positionOf(path).catch(() => undefined);
    if (at === undefined || findDiscontinuity(pointOf(at), pointOf(next), newest.timelines)) return i + 1;
    if (isAbandoned(at, next)) return i + 1;
    next = at;
  }
  return 0;
}

function pointOf({ clusterId, revision, timelines }: Position): TimelinePoint {
  return { clusterId, revision, timelineId: timelines[0]?.id };
}

/** Reads the position of a backup from its name or its metadata, without verifying the rest of the file. */
export async function positionOf(fs: Fs, path: string): Promise<Position> {
  const named = positionInName(path);
  if (named !== undefined) return named;
  // Opening a named pipe would wait for a writer.
  if ((await fs.stat(path))?.kind !== "file") throw new Error(`${path} is not a file`);
  const file = await BackupFile.open(fs, path);
  try {
    const { header, meta, takenAtMs } = await BackupReader.ofDatabase(file);
    const timelines = meta.timeline?.records ?? [];
    return { clusterId: header.clusterId, revision: meta.currentRevision, timelines, timeMs: takenAtMs };
  } finally {
    await file.close();
  }
}

function isTemporary(name: string): boolean {
  return TEMPORARY_SUFFIX.test(name) && isGeneratedName(name.replace(TEMPORARY_SUFFIX, ""));
}

async function lockDirectory(fs: Fs, directory: string): Promise<FsLock> {
  try {
    await createDirectoryDurably(fs, directory);
    return await fs.lock(join(directory, ".metastore-backup.lock"));
  } catch (error) {
    if (!(error instanceof DirectoryLocked)) throw cannotCreate(`a file in ${directory}`, error);
    throw new UsageError(
      `process ${error.pid} is already saving a snapshot in ${directory}`,
      "Nothing was saved or removed. Try again when that process has finished.",
    );
  }
}

async function removeBackup(older: OlderBackups, path: string, savedPath: string): Promise<void> {
  try {
    await older.remove(path);
  } catch (error) {
    if (errorCode(error) === "ENOENT") return;
    throw new StorageFailure(
      `saved and verified ${savedPath}, but cannot remove the old backup ${path}: ${(error as Error).message}`,
      "Remove the old backup by hand, or allow this user to remove it.",
      { cause: error },
    );
  }
}
