/**
 * Keeps a member's write-ahead log in a separate directory (--wal-dir).
 *
 * The two directories can be lost, swapped or restored independently. A member that starts with the wrong log
 * forgets votes and acknowledged writes, so each directory has a file that ties it to the other. Both files hold
 * the same random id, and a generation that increases at every start and every clean shutdown.
 */

import { join, resolve } from "node:path";
import { docsPointer } from "../../lib/docs-pointer.ts";
import { isResourceShortage, StorageFailure, UsageError } from "../../lib/errors.ts";
import {
  createDirectoryDurably,
  readWhole,
  rewriteDirectory,
  syncAncestors,
  writeAtomically,
} from "../../lib/fs/file-operations.ts";
import { DirectoryLocked, errorCode, type Fs, type FsLock } from "../../lib/fs/fs.ts";
import type { Logger } from "../../lib/logger.ts";
import { secretUint32 } from "../../lib/secure-random.ts";
import type { MemberPaths } from "./member-paths.ts";
import { recoveryHint } from "./recovery-hint.ts";
import { isAuxiliaryFile, parseSegmentName } from "./wal/index.ts";

/**
 * Ties a member's data directory to its separate WAL directory. It is stored in the file `wal-location` in
 * the member's directory, and in the file `owner` in the WAL directory.
 */
interface Pairing {
  readonly id: string;
  readonly generation: number;
  /** The absolute path at which the WAL directory was last used. */
  readonly walDir: string;
}

/**
 * The generation number that is recorded in the data directory while the write-ahead log is being copied to
 * --wal-dir. It means that the copy is incomplete, and that the original log is still the one to use.
 */
const COPYING = 0;
/**
 * The first generation number of a separate WAL directory. It means that the write-ahead log has been copied
 * there from the data directory, and that nothing has been appended since.
 */
const COPIED = 1;
const OWNER = "owner";
const LOCK = "lock";
/**
 * Matches what a WAL directory may contain before its first use: the remains of an interrupted start, etcd's log
 * after an import, and the entries that the Finder creates, or a file system at a mount point.
 */
const UNUSED_ENTRY =
  /^(?:owner\.tmp|lock\.[\da-f]{12}-[\da-f-]+|.+\.etcd|lost\+found|\.(?:snapshots?|zfs|fseventsd|DS_Store|Trashes|Spotlight-V100))$/;
const NOT_ADVANCED = "could not update the counter that detects outdated copies of the WAL directory";

/** A WAL directory outside `member/wal`, locked for this process and known to belong to its data directory. */
export class WalDir {
  readonly path: string;
  readonly #fs: Fs;
  readonly #paths: MemberPaths;
  readonly #lock: FsLock;
  readonly #log: Logger;
  #pairing: Pairing;
  #isWriting = false;

  private constructor(fs: Fs, paths: MemberPaths, lock: FsLock, pairing: Pairing, log: Logger) {
    this.#log = log;
    this.path = pairing.walDir;
    this.#fs = fs;
    this.#paths = paths;
    this.#lock = lock;
    this.#pairing = pairing;
  }

  /**
   * Opens the WAL directory of the member whose data directory is locked. If the log is still in the data
   * directory, moves it to `given` first. Returns undefined if the log is in the data directory and stays there.
   *
   * @param given - The value of --wal-dir.
   * @throws UsageError if the flag is missing, or the directory is missing, in use, stale or another member's.
   * @throws StorageFailure on an I/O error.
   */
  static async open(
    fs: Fs,
    paths: MemberPaths,
    given: string | undefined,
    log: Logger,
  ): Promise<WalDir | undefined> {
    const recorded = await guard(paths.member, () => readPairing(fs, paths.walLocation));
    const isMoved = recorded !== undefined && recorded.generation !== COPYING;
    if (!isSeparate(paths, given)) {
      if (isMoved) throw flagMissing(paths, recorded);
      return undefined;
    }
    const walDir = resolve(given);
    if (!isMoved && (await guard(walDir, () => fs.isSameFile(walDir, paths.wal)))) return undefined;
    // Check before locking, so that a rejected directory stays unchanged, and again under the lock.
    const check = () =>
      isMoved ? assertPaired(fs, paths, walDir, recorded) : assertUnused(fs, walDir, recorded);
    return await guard(walDir, async () => {
      await check();
      await createDirectoryDurably(fs, walDir);
      const lock = await fs.lock(join(walDir, LOCK));
      try {
        await check();
        const pairing = isMoved ? { ...recorded, walDir } : await copyLog(fs, paths, walDir, recorded);
        return new WalDir(fs, paths, lock, pairing, log);
      } catch (error) {
        await lock.release();
        throw error;
      }
    });
  }

  /**
   * Returns whether the member's log is in a separate directory. If so, `open` changes nothing apart from its lock.
   * Throws StorageFailure.
   */
  static async isInUse(fs: Fs, paths: MemberPaths): Promise<boolean> {
    const recorded = await guard(paths.member, () => readPairing(fs, paths.walLocation));
    return recorded !== undefined && recorded.generation !== COPYING;
  }

  /** Throws UsageError unless a new member can use `given` as its --wal-dir. Changes nothing. */
  static async assertUnused(fs: Fs, paths: MemberPaths, given: string | undefined): Promise<void> {
    if (isSeparate(paths, given)) await guard(given, () => assertUnused(fs, given, undefined));
  }

  /**
   * Returns the directory that holds a member's log, for tools that only read it. Changes and locks nothing, and
   * throws like `open`.
   *
   * @param given - The WAL directory, if it is no longer where the member last used it.
   */
  static async locate(fs: Fs, paths: MemberPaths, given: string | undefined): Promise<string> {
    const recorded = await guard(paths.member, () => readPairing(fs, paths.walLocation));
    if (recorded === undefined || recorded.generation === COPYING) return paths.wal;
    const walDir = given ?? recorded.walDir;
    await guard(walDir, () => assertPaired(fs, paths, walDir, recorded));
    return walDir;
  }

  /** Throws UsageError if a live process uses the WAL directory at `path`. Changes nothing. */
  static async assertUnlocked(fs: Fs, path: string): Promise<void> {
    await guard(path, () => fs.assertUnlocked(join(path, LOCK)));
  }

  /**
   * Increases the generation counter in the WAL directory and the data directory, so that older copies of the
   * WAL directory are recognized as stale. If the log has just been moved, deletes the original. Call this before
   * the first append to the log. Throws StorageFailure.
   */
  async beginWriting(): Promise<void> {
    await this.#advance();
    this.#isWriting = true;
  }

  async #advance(): Promise<void> {
    const next = { ...this.#pairing, generation: this.#pairing.generation + 1 };
    await guard(this.path, async () => {
      try {
        // The previous process may have ended before it synced the name of `wal-location`, and the following steps
        // rely on it. Writing the file again would need space that only the deletion of the original log may free.
        await rewriteDirectory(this.#fs, `${this.#paths.walLocation}.tmp`);
        if (this.#pairing.generation === COPIED) await removeSegments(this.#fs, this.#paths.wal);
        // In this order, a crash leaves the WAL directory ahead by one, which `assertPaired` accepts.
        await writePairing(this.#fs, join(this.path, OWNER), next);
        await writePairing(this.#fs, this.#paths.walLocation, next);
        this.#pairing = next;
      } catch (error) {
        // A member must be able to restart on a full disk, so that it can free space.
        if (!isResourceShortage(error) || this.#pairing.generation === COPIED) throw error;
        this.#log.warn(NOT_ADVANCED, { path: this.path, error });
      }
    });
  }

  /** Throws StorageFailure if this process has lost the lock (see `DataDir.assertHeld`). */
  async assertHeld(): Promise<void> {
    if (await this.#lock.isHeld().catch(() => true)) return;
    throw new StorageFailure(
      `another process has taken the WAL directory ${this.path}, or the lock file was deleted`,
      "This member stops so that two processes do not write to the same log. Check whether a server on another host uses the same volume.",
    );
  }

  /**
   * Deletes the write-ahead log from this WAL directory, so that the directory can be used again. Call this
   * after the member's data directory has been discarded. Throws StorageFailure on an I/O error.
   */
  async empty(): Promise<void> {
    this.#isWriting = false;
    await guard(this.path, async () => {
      await removeSegments(this.#fs, this.path);
      await this.#fs.unlink(join(this.path, OWNER));
      await this.#fs.syncDirectory(this.path);
    });
  }

  /**
   * Releases the lock on the WAL directory. Close the write-ahead log first. If this process opened the log for
   * writing, the directory's generation number is increased, so that a copy made earlier is rejected as
   * outdated.
   */
  async close(): Promise<void> {
    // The log is complete without a new generation, so a failure does not fail the shutdown.
    if (this.#isWriting) {
      await this.assertHeld()
        .then(() => this.#advance())
        .catch((error: unknown) => this.#log.warn(NOT_ADVANCED, { path: this.path, error }));
    }
    await this.#lock.release();
  }
}

function isSeparate(paths: MemberPaths, given: string | undefined): given is string {
  return given !== undefined && resolve(given) !== resolve(paths.wal);
}

/**
 * Copies the write-ahead log from the data directory to `walDir`. The original stays the valid log until this
 * function's last write.
 */
async function copyLog(
  fs: Fs,
  paths: MemberPaths,
  walDir: string,
  begun: Pairing | undefined,
): Promise<Pairing> {
  const id =
    begun?.id ?? [secretUint32(), secretUint32(), secretUint32()].map((part) => part.toString(16)).join("-");
  const pairing = { id, generation: COPIED, walDir };
  await writePairing(fs, paths.walLocation, { ...pairing, generation: COPYING });
  await syncAncestors(fs, walDir);
  await writePairing(fs, join(walDir, OWNER), pairing);
  await replaceSegments(fs, paths.wal, walDir);
  await writePairing(fs, paths.walLocation, pairing);
  return pairing;
}

/** Replaces the log in the directory `to` by a copy of the log in `from`. After a crash, it must be repeated. */
export async function replaceSegments(fs: Fs, from: string, to: string): Promise<void> {
  await removeSegments(fs, to);
  for (const name of await fs.readDirectory(from)) {
    if (parseSegmentName(name) !== undefined)
      await writeAtomically(fs, join(to, name), await readWhole(fs, join(from, name)));
  }
}

async function removeSegments(fs: Fs, directory: string): Promise<void> {
  for (const name of await fs.readDirectory(directory))
    if (parseSegmentName(name) !== undefined || (name.endsWith(".tmp") && !isAuxiliaryFile(name)))
      await fs.unlink(join(directory, name));
  await fs.syncDirectory(directory);
}

/**
 * Throws UsageError if the directory given as --wal-dir already holds data. Files left by an interrupted
 * attempt to copy this member's log there are allowed.
 */
async function assertUnused(fs: Fs, walDir: string, begun: Pairing | undefined): Promise<void> {
  if ((await fs.stat(walDir)) === undefined) return;
  const owner = await readPairing(fs, join(walDir, OWNER));
  if (owner !== undefined && owner.id === begun?.id && owner.generation === COPIED) return;
  const found =
    owner === undefined ? (await fs.readDirectory(walDir)).find((name) => !UNUSED_ENTRY.test(name)) : OWNER;
  if (found === undefined) return;
  throw new UsageError(
    `the WAL directory ${walDir} is not empty (it contains ${found}), but the data directory has never used it`,
    "If it holds this member's log, check that --data-dir is correct and mounted. If the data directory was replaced on purpose, for example by a restore, move the WAL directory's contents aside too. Each member needs its own --wal-dir.",
  );
}

/**
 * Throws UsageError if the WAL directory is missing, belongs to another member, or was not last used together
 * with this copy of the data directory.
 */
async function assertPaired(
  fs: Fs,
  { member }: MemberPaths,
  walDir: string,
  recorded: Pairing,
): Promise<void> {
  const owner = await readPairing(fs, join(walDir, OWNER));
  const hint = `Check --wal-dir, and that the right volumes are mounted. The member last used ${recorded.walDir}. If the files of that WAL directory are lost, do not start the member with a different WAL. ${recoveryHint()}`;
  const reject = (problem: string): never => {
    throw new UsageError(`the WAL directory ${walDir} ${problem}`, hint);
  };
  if (owner === undefined) return reject(`is missing or does not contain the log of ${member}`);
  if (owner.id !== recorded.id) reject(`belongs to a different data directory than ${member}`);
  const generations = `(generation ${owner.generation}, expected ${recorded.generation})`;
  if (owner.generation < recorded.generation) {
    throw new UsageError(
      `the WAL directory ${walDir} is an outdated copy of the log of ${member} ${generations}`,
      `Check --wal-dir, and that the right volumes are mounted. The member last used ${recorded.walDir}. If that start used the wrong copy, or its files are lost, delete nothing and see ${docsPointer("operations/troubleshooting.md", "Recover from a start with an outdated log")}.`,
    );
  }
  if (owner.generation > recorded.generation + 1)
    reject(`is newer than ${member}, which is an outdated copy ${generations}`);
}

function flagMissing({ member }: MemberPaths, { walDir }: Pairing): UsageError {
  return new UsageError(
    `the write-ahead log of ${member} is in the separate directory ${walDir}`,
    `Start with --wal-dir ${walDir}, or with the path to which that directory was moved.`,
  );
}

async function readPairing(fs: Fs, path: string): Promise<Pairing | undefined> {
  if ((await fs.stat(path)) === undefined) return undefined;
  const text = (await readWhole(fs, path)).toString("utf8");
  const [, id, generation, walDir] = /^id ([\da-f-]+)\ngeneration (\d{1,15})\npath (.+)\n$/s.exec(text) ?? [];
  if (id !== undefined && walDir !== undefined) return { id, generation: Number(generation), walDir };
  throw new StorageFailure(`${path} is corrupt`, `Check the disk for errors. ${recoveryHint()}`);
}

function writePairing(fs: Fs, path: string, { id, generation, walDir }: Pairing): Promise<void> {
  return writeAtomically(fs, path, Buffer.from(`id ${id}\ngeneration ${generation}\npath ${walDir}\n`));
}

/**
 * Runs an operation on the WAL directory and converts its errors for the operator. A directory that another
 * process has locked causes a UsageError, and a file system error causes a StorageFailure.
 */
async function guard<T>(path: string, work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    if (error instanceof DirectoryLocked) {
      throw new UsageError(
        `the WAL directory ${path} is in use by process ${error.pid}`,
        "Each member needs its own --wal-dir. Stop that process, or use a different directory.",
      );
    }
    if (error instanceof UsageError || error instanceof StorageFailure || errorCode(error) === undefined)
      throw error;
    throw new StorageFailure(
      `cannot use ${path} for the write-ahead log: ${(error as Error).message}`,
      "Check that the path is a directory that this user can read and write, and that the disk is healthy and has free space.",
      { cause: error },
    );
  }
}
