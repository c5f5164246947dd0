/** Creates, opens and validates the directory (--data-dir) in which a member keeps its persistent state. */

import { join } from "node:path";
import { assert } from "../../lib/assert.ts";
import { isDiskFull, StorageFailure, UsageError } from "../../lib/errors.ts";
import {
  createDirectoryDurably,
  readWhole,
  syncAncestors,
  writeAtomically,
} from "../../lib/fs/file-operations.ts";
import { DirectoryLocked, errorCode, type Fs, type FsLock } from "../../lib/fs/fs.ts";
import { crc32 } from "../../lib/hash/crc32.ts";
import type { Logger } from "../../lib/logger.ts";
import { commandText } from "../../lib/text/command-text.ts";
import { PRODUCT_VERSION } from "../../lib/version.ts";
import { clusterVersionKnown } from "./cluster-version.ts";
import { finishTakeOver, holdsEtcd, holdsSuccessor, replaceEtcd, usedByEtcd } from "./etcd-files.ts";
import { holdsForeignFiles, type MemberPaths, pathsIn, setAsidePathOf } from "./member-paths.ts";
import { recoveryHint } from "./recovery-hint.ts";
import { removeTempSnapshots } from "./snapshot/index.ts";

const FIRST_FORMAT = 10;

/**
 * Returns the format of a data directory whose cluster has this version. A later version has a later format, so that a release
 * rejects a directory whose Raft log it would apply incorrectly.
 */
export function dataFormatOf(clusterVersion: number): number {
  return Math.max(FIRST_FORMAT, clusterVersion + 1);
}

/** The oldest and the newest format on which a member runs. A start migrates a directory of a lower format. */
export const dataDirFormats = { first: FIRST_FORMAT, last: dataFormatOf(clusterVersionKnown) };

/** Identifies the member that a data directory belongs to. */
export interface MemberIdentity {
  readonly clusterId: bigint;
  readonly memberId: bigint;
}

/**
 * Why the directory is opened: to run a member, to restore a backup into it, or to convert a directory that
 * etcdutl restored.
 */
export type DataDirPurpose = "serve" | "restore" | "takeOver";

const lockName = "lock";
/**
 * Temporary names under which the `member` subdirectory of the data directory is built. It is renamed to
 * `member` once it is complete.
 */
const stagingNames = { serve: "member.tmp", restore: "member.restore", takeOver: "member.tmp" } as const;

/** The storage engine of a member. It is chosen when the data directory is created. */
export type EngineKind = "memory" | "rocksdb";

/** Contents of the file `member/metadata`. */
interface Metadata {
  readonly format: number;
  readonly identity: MemberIdentity;
  readonly engine: EngineKind;
}

/** A member as its data directory describes it. */
export interface StoredMember extends Metadata {
  readonly paths: MemberPaths;
}

/**
 * A member's data directory, locked for this process. Its main contents are:
 *
 * - `lock.*`: the lock of the process that uses the directory (lib/fs/file-lock.ts)
 * - `member/metadata`: format version, the release that set it, cluster id, member id and engine
 * - `member/wal`, `member/snap`: the write-ahead log and the snapshots
 * - `member/wal-location`: identifies the separate WAL directory, if there is one (wal-dir.ts)
 * - `member/db`: the database of the RocksDB engine
 * - marker files in `member` (see MemberPaths)
 * - `member.removed`: the former `member` of a removed member that has joined again; `compact --forget` deletes it
 * - `member.etcd`: the files that etcdutl restored, if the member was converted from them; never read again
 *
 * `member` is built under a staging name and renamed once its contents are durable, so it is never
 * incomplete. A restore uses a different staging name than a new member, so that a server can detect an
 * interrupted restore and fail to start.
 */
export class DataDir {
  readonly path: string;
  /**
   * Contents of the data directory's metadata file. Undefined if the directory has not been initialized yet.
   */
  #metadata: Metadata | undefined;
  readonly #fs: Fs;
  readonly #lock: FsLock;
  readonly #purpose: DataDirPurpose;
  /** Resolves when the latest update of the data directory's format version has finished. Never rejects. */
  #formatRaised: Promise<void> = Promise.resolve();

  private constructor(
    fs: Fs,
    path: string,
    lock: FsLock,
    metadata: Metadata | undefined,
    purpose: DataDirPurpose,
  ) {
    this.#fs = fs;
    this.path = path;
    this.#lock = lock;
    this.#metadata = metadata;
    this.#purpose = purpose;
  }

  /**
   * Creates the data directory if it does not exist, locks it and reads its metadata.
   *
   * @throws UsageError if another process uses the directory. Also thrown for an etcd directory, unless it is
   *   opened for conversion, and when starting a member on a partly restored backup.
   * @throws StorageFailure on an I/O error, or if the directory is corrupt or has an unsupported format.
   */
  static async open(fs: Fs, path: string, purpose: DataDirPurpose = "serve"): Promise<DataDir> {
    await guard(path, () => createDirectoryDurably(fs, path));
    await guard(path, () => assertReadableMetadata(fs, path));
    const lock = await takeLock(fs, path);
    try {
      const metadata = await guard(path, () => inspect(fs, path, purpose));
      return new DataDir(fs, path, lock, metadata, purpose);
    } catch (error) {
      await lock.release();
      throw error;
    }
  }

  /** Returns whether `path` is a directory that holds nothing but lock files. Changes nothing. Throws StorageFailure. */
  static async isEmpty(fs: Fs, path: string): Promise<boolean> {
    return await guard(path, async () => (await fs.readDirectory(path)).every(isLockFile));
  }

  /** Returns whether `path` contains a member's data. Changes and locks nothing. Throws StorageFailure. */
  static async holdsMember(fs: Fs, path: string): Promise<boolean> {
    return await guard(
      path,
      async () => (await fs.stat(join(path, "member"))) !== undefined || (await holdsSuccessor(fs, path)),
    );
  }

  /** Describes the member at `path`, if there is one. Changes and locks nothing. Throws StorageFailure. */
  static async describe(fs: Fs, path: string): Promise<StoredMember | undefined> {
    return await guard(path, async () => {
      const paths = pathsIn(join(path, "member"));
      const file = join(paths.member, "metadata");
      if ((await fs.stat(file)) === undefined) return undefined;
      return { ...decodeMetadata((await readWhole(fs, file)).toString("utf8"), file), paths };
    });
  }

  /**
   * Throws UsageError if a live process holds the lock of the existing directory at `path`, and
   * StorageFailure on an I/O error. Changes nothing.
   */
  static async assertUnlocked(fs: Fs, path: string): Promise<void> {
    await guard(path, () => fs.assertUnlocked(join(path, lockName)));
  }

  /** Returns whether `path` is an etcd data directory. Changes nothing. Throws StorageFailure. */
  static async holdsEtcd(fs: Fs, path: string): Promise<boolean> {
    return await guard(path, () => holdsEtcd(fs, path));
  }

  get identity(): MemberIdentity | undefined {
    return this.#metadata?.identity;
  }

  /**
   * The storage engine (memory or RocksDB) that the data directory was created for, or undefined if the
   * directory is not initialized.
   */
  get engine(): EngineKind | undefined {
    return this.#metadata?.engine;
  }

  /** The member of an initialized directory. */
  get member(): StoredMember {
    assert(this.#metadata !== undefined, `${this.path} is not initialized`);
    return { ...this.#metadata, paths: this.paths };
  }

  get paths(): MemberPaths {
    return pathsIn(join(this.path, "member"));
  }

  /**
   * Atomically initializes a new directory for the given member. Throws StorageFailure.
   *
   * @param populate - Creates the member's initial files, such as its log. The paths it receives are
   *   temporary.
   * @param format - The format version to record (see raiseFormat).
   */
  async initialize(
    identity: MemberIdentity,
    engine: EngineKind,
    populate: (paths: MemberPaths) => Promise<void>,
    format: number = dataDirFormats.first,
  ): Promise<void> {
    assert(this.#metadata === undefined, `${this.path} is already initialized`);
    const metadata = { format, identity, engine };
    const staging = join(this.path, stagingNames[this.#purpose]);
    await guard(this.path, async () => {
      const paths = pathsIn(staging);
      await syncAncestors(this.#fs, this.path);
      // The staging directory shows that a restore has begun. It must survive a power failure, also if an
      // interrupted restore is repeated.
      await this.#fs.createDirectory(staging);
      await this.#fs.syncDirectory(this.path);
      for (const name of await this.#fs.readDirectory(staging))
        await this.#fs.removeTree(join(staging, name));
      await this.#fs.createDirectory(paths.wal);
      await this.#fs.createDirectory(paths.snapshots);
      await writeAtomically(this.#fs, join(staging, "metadata"), encodeMetadata(metadata));
      await populate(paths);
      await this.#fs.syncDirectory(paths.wal);
      await this.#fs.syncDirectory(staging);
      if (this.#purpose === "takeOver") await replaceEtcd(this.#fs, this.path, staging);
      else await this.#fs.rename(staging, join(this.path, "member"));
      await this.#fs.syncDirectory(this.path);
    });
    this.#metadata = metadata;
  }

  /**
   * Removes what an interrupted update of the metadata has left, and restricts the directory to its owner if
   * possible. Call this once the start has passed its checks. Throws StorageFailure.
   */
  async tidy(log: Logger): Promise<void> {
    const { member } = this.paths;
    await guard(this.path, async () => {
      await this.#fs.removeTree(join(member, "metadata.tmp"));
      if ((((await this.#fs.stat(member))?.mode ?? 0) & 0o077) === 0) return;
      try {
        await this.#fs.restrictMode(member);
        log.warn(
          "the data directory was accessible to other users; restricted its permissions to the owner",
          {
            path: member,
          },
        );
      } catch (error) {
        // Only the owner may change the mode. Kubernetes' fsGroup gives access through the group instead.
        log.warn(
          "the data directory is accessible to other users, and its permissions cannot be restricted",
          {
            path: member,
            reason: (error as Error).message,
          },
        );
      }
    });
  }

  /**
   * Raises the recorded format version to `format`, so that older builds reject the directory. Throws
   * StorageFailure.
   */
  async raiseFormat(format: number): Promise<void> {
    const raising = this.#formatRaised.then(() => this.#raise(format));
    this.#formatRaised = raising.catch(() => undefined);
    await raising;
  }

  async #raise(format: number): Promise<void> {
    assert(this.#metadata !== undefined, `${this.path} is not initialized`);
    if (format <= this.#metadata.format) return;
    const metadata = { ...this.#metadata, format };
    const path = join(this.path, "member", "metadata");
    await guard(this.path, () => writeAtomically(this.#fs, path, encodeMetadata(metadata)));
    this.#metadata = metadata;
  }

  /**
   * Removes the files that a failed initialize() left behind. When converting an etcd directory, it removes
   * only the staging directory. The data directory must not be initialized. Throws StorageFailure.
   */
  async discard(): Promise<void> {
    assert(
      this.#metadata === undefined,
      `cannot discard the data directory ${this.path}: it is already initialized`,
    );
    await guard(this.path, async () => {
      const staging = join(this.path, stagingNames[this.#purpose]);
      const member = join(this.path, "member");
      // initialize() may have failed after its rename. Rename the directory back first, so that a crash
      // during the removal cannot leave an incomplete `member`. etcd's files are never removed.
      if (this.#purpose !== "takeOver" && (await this.#fs.stat(member)) !== undefined) {
        await this.#fs.rename(member, staging);
        await this.#fs.syncDirectory(this.path);
      }
      await this.#fs.removeTree(staging);
    });
  }

  /**
   * Deletes the member's data, which leaves the data directory uninitialized. Does nothing if the `member`
   * subdirectory contains snapshots or files that MetaStore did not create. The caller must close all files
   * first.
   *
   * @throws StorageFailure on an I/O error, or if this process has lost the directory's lock.
   */
  async empty(): Promise<void> {
    await this.#formatRaised;
    await this.assertHeld();
    if (await guard(this.path, () => holdsForeignFiles(this.#fs, this.paths))) return;
    this.#metadata = undefined;
    await this.discard();
  }

  /**
   * Renames `member` to `member.removed`, in place of an earlier one, and returns the new path. This leaves the data
   * directory uninitialized. Throws StorageFailure.
   */
  async setAside(): Promise<string> {
    const aside = setAsidePathOf(this.paths.member);
    await guard(this.path, async () => {
      await this.#fs.removeTree(aside);
      await this.#fs.rename(this.paths.member, aside);
      await this.#fs.syncDirectory(this.path);
    });
    this.#metadata = undefined;
    return aside;
  }

  /**
   * Throws StorageFailure if this process no longer holds the lock on the data directory. This can happen on
   * a shared volume: a process on another host cannot tell that this one is alive, so it takes over the lock.
   */
  async assertHeld(): Promise<void> {
    // If the check itself fails, for example for lack of file descriptors, leave the decision to the next
    // check.
    if (await this.#lock.isHeld().catch(() => true)) return;
    throw new StorageFailure(
      `another process has taken the data directory ${this.path}, or the lock file was deleted`,
      "This member stops so that two processes do not write to the same log. Check whether a server on another host uses the same volume, and make sure that only one runs. If both wrote to the log, it may be corrupt; the next start checks it.",
    );
  }

  /** Releases the lock on the data directory. All files in the directory must be closed first. */
  async close(): Promise<void> {
    await this.#formatRaised;
    await this.#lock.release();
  }
}

/** Returns whether `name` is one of the files of the directory lock (lib/fs/file-lock.ts). */
function isLockFile(name: string): boolean {
  return name === lockName || name.startsWith(`${lockName}.`);
}

async function takeLock(fs: Fs, path: string): Promise<FsLock> {
  const lock = join(path, lockName);
  try {
    return await fs.lock(lock).catch(async (error: unknown) => {
      if (!isDiskFull(error)) throw error;
      // Unfinished snapshot files may be what fills the disk. Startup normally removes them, but only after
      // taking the lock.
      await fs.assertUnlocked(lock);
      await removeTempSnapshots(fs, pathsIn(join(path, "member")).snapshots);
      return await fs.lock(lock);
    });
  } catch (error) {
    throw asFailure(path, error);
  }
}

/**
 * Throws StorageFailure if the data directory's metadata file is corrupt or has an unsupported format. The
 * check runs before the lock file is created, so that a rejected directory stays unchanged.
 */
async function assertReadableMetadata(fs: Fs, directory: string): Promise<void> {
  const path = join(directory, "member", "metadata");
  if ((await fs.stat(path)) !== undefined) decodeMetadata((await readWhole(fs, path)).toString("utf8"), path);
}

async function inspect(fs: Fs, path: string, purpose: DataDirPurpose): Promise<Metadata | undefined> {
  await finishTakeOver(fs, path);
  const member = join(path, "member");
  if ((await fs.stat(member)) === undefined) {
    const isHalfRestored = (await fs.stat(join(path, stagingNames.restore))) !== undefined;
    if (isHalfRestored && purpose === "serve") {
      throw new UsageError(
        `a restore into the data directory ${path} did not finish`,
        `Run the same "${commandText("snapshot restore")}" or "${commandText("archive restore")}" command again, or remove the directory to start with an empty store.`,
      );
    }
    return undefined;
  }
  if (await holdsEtcd(fs, path)) {
    if (purpose === "takeOver") return undefined;
    throw usedByEtcd(path);
  }
  const metadataPath = join(member, "metadata");
  if ((await fs.stat(metadataPath)) === undefined) {
    throw new StorageFailure(
      `${metadataPath} is missing`,
      `Check that --data-dir names a MetaStore data directory. If it does, the directory is corrupt. ${recoveryHint()}`,
    );
  }
  // The process that created `member` may have been killed before it synced the parent directory.
  // If that sync failed instead, this one still writes the directory, because the lock file has changed it.
  await fs.syncDirectory(path);
  return decodeMetadata((await readWhole(fs, metadataPath)).toString("utf8"), metadataPath);
}

/** Encodes the metadata as one line of JSON. The checksum covers all other fields. */
function encodeMetadata({ format, identity, engine }: Metadata): Buffer {
  const { clusterId, memberId } = identity;
  const fields = {
    format,
    release: PRODUCT_VERSION,
    clusterId: clusterId.toString(16),
    memberId: memberId.toString(16),
    engine,
  };
  return Buffer.from(`${JSON.stringify({ ...fields, checksum: checksumOf(fields) })}\n`, "utf8");
}

function checksumOf(fields: Record<string, unknown>): string {
  return crc32(Buffer.from(JSON.stringify(fields), "utf8")).toString(16);
}

function decodeMetadata(text: string, path: string): Metadata {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch (error) {
    throw corruptMetadata(path, error);
  }
  if (typeof value !== "object" || value === null) throw corruptMetadata(path);
  const { checksum, ...fields } = value as Record<string, unknown>;
  const { format, release, clusterId, memberId, engine = "memory" } = fields;
  if (typeof format !== "number") throw corruptMetadata(path);
  if (format > dataDirFormats.last) {
    throw new StorageFailure(
      `${path} has format ${format}, but this version of MetaStore reads only formats up to ${dataDirFormats.last}`,
      `Start ${typeof release === "string" ? `MetaStore ${release}` : "the release that wrote it"} or a later release. The directory was not changed.`,
    );
  }
  if (typeof clusterId !== "string" || typeof memberId !== "string") throw corruptMetadata(path);
  if (engine !== "memory" && engine !== "rocksdb") throw corruptMetadata(path);
  const isHex = /^[0-9a-f]{1,16}$/.test(clusterId) && /^[0-9a-f]{1,16}$/.test(memberId);
  if (!isHex || checksum !== checksumOf(fields)) {
    throw corruptMetadata(path);
  }
  return {
    format,
    identity: { clusterId: BigInt(`0x${clusterId}`), memberId: BigInt(`0x${memberId}`) },
    engine,
  };
}

function corruptMetadata(path: string, cause?: unknown): StorageFailure {
  return new StorageFailure(
    `the metadata file ${path} is corrupt`,
    `Check the disk for errors. ${recoveryHint()}`,
    { cause },
  );
}

async function guard<T>(path: string, work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    throw asFailure(path, error);
  }
}

/**
 * Translates an error from accessing the data directory. "Locked by another process" becomes a UsageError,
 * and an operating system error becomes a StorageFailure. Other errors are returned unchanged.
 */
function asFailure(path: string, error: unknown): unknown {
  if (error instanceof DirectoryLocked) {
    return new UsageError(
      `the data directory ${path} is in use by process ${error.pid}`,
      "Only one server can use a data directory at a time. Stop that process (it may be in another container), or start with a different --data-dir.",
    );
  }
  if (errorCode(error) === undefined || error instanceof StorageFailure || error instanceof UsageError) {
    return error;
  }
  const reason = error instanceof Error ? error.message : String(error);
  const hint = isDiskFull(error)
    ? "The disk is full. Free space outside the data directory or enlarge the disk, then restart the member. Acknowledged writes are safe."
    : errorCode(error) === "EACCES"
      ? `Check that this user can read and write the directory and all its files. If another user has created or restored them, change their owner with "chown -R ${process.getuid?.() ?? "USER"} ${path}".`
      : "Check that the path is a directory that this user can read and write, and that the disk is healthy and has free space.";
  return new StorageFailure(`cannot use the data directory ${path}: ${reason}`, hint, { cause: error });
}
