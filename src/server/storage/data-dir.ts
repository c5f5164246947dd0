import { dirname, join, resolve } from "node:path";
import { assert } from "../../lib/assert.ts";
import { isDiskFull, StorageFailure, UsageError } from "../../lib/errors.ts";
import { readWhole, writeAtomically } from "../../lib/fs/file-operations.ts";
import { DirectoryLocked, errorCode, type Fs, type FsLock } from "../../lib/fs/fs.ts";
import { crc32 } from "../../lib/hash/crc32.ts";
import type { Log } from "../../lib/logger.ts";
import { finishTakeOver, holdsEtcd, holdsSuccessor, replaceEtcd, usedByEtcd } from "./etcd-files.ts";
import { holdsForeignFiles, type MemberPaths, pathsIn } from "./member-paths.ts";
import { removeSnapshotDrafts } from "./snapshot/index.ts";

/**
 * The range of data directory formats that this build reads. There is one format for each cluster version, so that a
 * build rejects a directory whose log it would apply under the wrong rules. Formats 1 to 3 belonged to unreleased builds.
 */
export const dataDirFormats = { first: 4, last: 4 } as const;

/** Whose data a directory holds. */
export interface MemberIdentity {
  readonly clusterId: bigint;
  readonly memberId: bigint;
}

/** A server opens the directory, a restore makes it, or a server makes its own of one of etcd's. */
export type DataDirPurpose = "serve" | "restore" | "takeOver";

const lockName = "lock";
/** What is to become `member`, while it is made. */
const draftNames = { serve: "member.tmp", restore: "member.restore", takeOver: "member.tmp" } as const;

/** What keeps a member's records: it is chosen when the directory is made. */
export type EngineKind = "memory" | "rocksdb";

/** What the metadata file says. */
interface Metadata {
  readonly format: number;
  readonly identity: MemberIdentity;
  readonly engine: EngineKind;
}

/**
 * A member's data directory, locked for this process:
 *   <dir>/lock.*              the lock entry of the process that uses the directory (lib/fs/file-lock.ts)
 *   <dir>/member/metadata     format version, cluster and member id, engine
 *   <dir>/member/db           the records, where the engine keeps them on disk
 *   <dir>/member/wal, snap    the log and the snapshots
 *   and marks: MemberPaths
 *   <dir>/member.etcd         what etcdutl had restored here, if the member was made of that; not read again
 * `member` appears by a rename once all in it is durable, so there is never half of one. What a restore gathers has
 * another name than what a new member begins with: a server does not start from a directory whose restore broke off.
 */
export class DataDir {
  readonly path: string;
  /** Undefined while the directory is new: initialize() makes it a member's. */
  #metadata: Metadata | undefined;
  readonly #fs: Fs;
  readonly #lock: FsLock;
  readonly #purpose: DataDirPurpose;
  /** The last raiseFormat(); never rejects. */
  #raised: Promise<void> = Promise.resolve();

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
   * Creates the directory when there is none, locks it and reads whose it is. Throws UsageError when another
   * process uses it, it is etcd's or a restore into it broke off, StorageFailure when it is corrupt or has an
   * unsupported format.
   */
  static async open(fs: Fs, path: string, log: Log, purpose: DataDirPurpose = "serve"): Promise<DataDir> {
    await guard(path, () => fs.createDirectory(path));
    await guard(path, () => assertReadableMetadata(fs, path));
    const lock = await takeLock(fs, path);
    try {
      const metadata = await guard(path, () => inspect(fs, path, log, purpose));
      return new DataDir(fs, path, lock, metadata, purpose);
    } catch (error) {
      await lock.release();
      throw error;
    }
  }

  /** Whether nothing is at `path` but what a restore that broke off leaves. Looks only. Throws StorageFailure. */
  static async isUnused(fs: Fs, path: string): Promise<boolean> {
    return await guard(path, async () => {
      const found = await fs.stat(path);
      if (found === undefined) return true;
      if (found.kind !== "directory") return false;
      const names = await fs.readDirectory(path);
      return names.every((name) => isOfLock(name) || name === draftNames.restore);
    });
  }

  /** Whether a member's data is at `path`. Looks only: makes nothing, locks nothing. Throws StorageFailure. */
  static async holdsMember(fs: Fs, path: string): Promise<boolean> {
    return await guard(
      path,
      async () => (await fs.stat(join(path, "member"))) !== undefined || (await holdsSuccessor(fs, path)),
    );
  }

  /** Returns the identity, engine and paths of the member at `path`, if there is one. Changes and locks nothing. Throws StorageFailure. */
  static async describe(
    fs: Fs,
    path: string,
  ): Promise<{ identity: MemberIdentity; engine: EngineKind; paths: MemberPaths } | undefined> {
    return await guard(path, async () => {
      const paths = pathsIn(join(path, "member"));
      const file = join(paths.member, "metadata");
      if ((await fs.stat(file)) === undefined) return undefined;
      const { identity, engine } = decodeMetadata((await readWhole(fs, file)).toString("utf8"), file);
      return { identity, engine, paths };
    });
  }

  /** Throws UsageError if a live process holds the lock of the existing directory at `path`. Changes nothing. */
  static async assertUnlocked(fs: Fs, path: string): Promise<void> {
    await guard(path, () => fs.assertUnlocked(join(path, lockName)));
  }

  /** Whether what is at `path` is etcd's. Looks only. Throws StorageFailure. */
  static async holdsEtcd(fs: Fs, path: string): Promise<boolean> {
    return await guard(path, () => holdsEtcd(fs, path));
  }

  get identity(): MemberIdentity | undefined {
    return this.#metadata?.identity;
  }

  /** Undefined while the directory is new. */
  get engine(): EngineKind | undefined {
    return this.#metadata?.engine;
  }

  get paths(): MemberPaths {
    return pathsIn(join(this.path, "member"));
  }

  /**
   * Makes a new directory the given member's. `populate` creates what a member starts with (its log) at the paths
   * it is given, which are temporary. `format`: as for raiseFormat. Throws StorageFailure.
   */
  async initialize(
    identity: MemberIdentity,
    engine: EngineKind,
    populate: (paths: MemberPaths) => Promise<void>,
    format: number = dataDirFormats.first,
  ): Promise<void> {
    assert(this.#metadata === undefined, `${this.path} belongs to a member already`);
    const metadata = { format, identity, engine };
    const draft = join(this.path, draftNames[this.#purpose]);
    await guard(this.path, async () => {
      const paths = pathsIn(draft);
      await syncAncestors(this.#fs, resolve(this.path));
      await this.#fs.removeTree(draft);
      await this.#fs.createDirectory(paths.wal);
      await this.#fs.createDirectory(paths.snapshots);
      await writeAtomically(this.#fs, join(draft, "metadata"), encodeMetadata(metadata));
      await populate(paths);
      await this.#fs.syncDirectory(paths.wal);
      await this.#fs.syncDirectory(draft);
      if (this.#purpose === "takeOver") await replaceEtcd(this.#fs, this.path, draft);
      else await this.#fs.rename(draft, join(this.path, "member"));
      await this.#fs.syncDirectory(this.path);
    });
    this.#metadata = metadata;
  }

  /** From now on builds that do not know `format` refuse the directory. Throws StorageFailure. */
  async raiseFormat(format: number): Promise<void> {
    const raising = this.#raised.then(() => this.#raise(format));
    this.#raised = raising.catch(() => undefined);
    await raising;
  }

  async #raise(format: number): Promise<void> {
    assert(this.#metadata !== undefined, `${this.path} belongs to no member`);
    if (format <= this.#metadata.format) return;
    const metadata = { ...this.#metadata, format };
    const path = join(this.path, "member", "metadata");
    await guard(this.path, () => writeAtomically(this.#fs, path, encodeMetadata(metadata)));
    this.#metadata = metadata;
  }

  /** Removes what an initialize() that failed has left, or all that one has made. Throws StorageFailure. */
  async discard(): Promise<void> {
    assert(this.#metadata === undefined, `${this.path} belongs to a member`);
    await guard(this.path, async () => {
      const draft = join(this.path, draftNames[this.#purpose]);
      const member = join(this.path, "member");
      // It may have failed to make the name durable; half a member must never have it. What etcd has left is never removed.
      if (this.#purpose !== "takeOver" && (await this.#fs.stat(member)) !== undefined) {
        await this.#fs.rename(member, draft);
        await this.#fs.syncDirectory(this.path);
      }
      await this.#fs.removeTree(draft);
    });
  }

  /**
   * The directory is as new again, unless somebody has put files of theirs into the member's. Its files must be closed. Throws
   * StorageFailure, also when another process has taken the directory.
   */
  async empty(): Promise<void> {
    await this.#raised;
    await this.assertHeld();
    if (await guard(this.path, () => holdsForeignFiles(this.#fs, this.paths))) return;
    this.#metadata = undefined;
    await this.discard();
  }

  /**
   * Throws StorageFailure when another process has taken the directory. On this computer none can; on another one, with
   * the same volume, nobody sees that this process lives.
   */
  async assertHeld(): Promise<void> {
    // Where that cannot be told, as without a file descriptor, the next time will do.
    if (await this.#lock.isHeld().catch(() => true)) return;
    throw new StorageFailure(
      `another process has taken the data directory ${this.path}`,
      "This member stops, so that it does not write into the other's log. Let one server at a time use a directory, on " +
        "whichever computer.",
    );
  }

  /** Gives the lock back; the files in it must be closed. */
  async close(): Promise<void> {
    await this.#raised;
    await this.#lock.release();
  }
}

/** The lock, or what stands beside it (lib/fs/file-lock.ts). */
function isOfLock(name: string): boolean {
  return name === lockName || name.startsWith(`${lockName}.`);
}

/**
 * Makes the directory's own name durable, and those above it: a process that was killed may have created them and
 * left them in the cache only.
 */
async function syncAncestors(fs: Fs, path: string): Promise<void> {
  const parent = dirname(path);
  if (parent === path) return;
  try {
    await fs.syncDirectory(parent);
  } catch (error) {
    // What cannot even be opened was not changed by us: the directory was there before.
    if (errorCode(error) !== "EACCES" && errorCode(error) !== "EPERM") throw error;
  }
  await syncAncestors(fs, parent);
}

async function takeLock(fs: Fs, path: string): Promise<FsLock> {
  const lock = join(path, lockName);
  try {
    return await fs.lock(lock).catch(async (error: unknown) => {
      if (!isDiskFull(error)) throw error;
      // What fills the disk may be the drafts that only a start removes, and there is no start without the lock.
      await fs.assertUnlocked(lock);
      await removeSnapshotDrafts(fs, pathsIn(join(path, "member")).snapshots);
      return await fs.lock(lock);
    });
  } catch (error) {
    throw asFailure(path, error);
  }
}

/** Runs before the lock is taken, so that a directory in an unsupported format is not modified at all. */
async function assertReadableMetadata(fs: Fs, directory: string): Promise<void> {
  const path = join(directory, "member", "metadata");
  if ((await fs.stat(path)) !== undefined) decodeMetadata((await readWhole(fs, path)).toString("utf8"), path);
}

async function inspect(
  fs: Fs,
  path: string,
  log: Log,
  purpose: DataDirPurpose,
): Promise<Metadata | undefined> {
  await finishTakeOver(fs, path);
  const member = join(path, "member");
  const found = await fs.stat(member);
  if (found === undefined) {
    const isHalfRestored = (await fs.stat(join(path, draftNames.restore))) !== undefined;
    if (isHalfRestored && purpose === "serve") {
      throw new UsageError(
        `a restore into the data directory ${path} did not end`,
        "Run the same metastore snapshot restore again, or remove the directory to start without its data.",
      );
    }
    await fs.removeTree(join(path, draftNames[purpose]));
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
      "The directory is not MetaStore's, or damaged. Restore it from a backup, or start with another --data-dir.",
    );
  }
  // The process that created it may have been killed before it made the name durable.
  await fs.syncDirectory(path);
  const metadata = decodeMetadata((await readWhole(fs, metadataPath)).toString("utf8"), metadataPath);
  await fs.removeTree(`${metadataPath}.tmp`);
  if ((found.mode & 0o077) !== 0) {
    log.warn("others could read the data directory; their permissions are taken away", { path: member });
    await fs.restrictMode(member);
  }
  return metadata;
}

/** One line of JSON, for people too; the checksum covers the line without itself. */
function encodeMetadata({ format, identity, engine }: Metadata): Buffer {
  const { clusterId, memberId } = identity;
  const fields = { format, clusterId: clusterId.toString(16), memberId: memberId.toString(16), engine };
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
    throw damagedMetadata(path, error);
  }
  if (typeof value !== "object" || value === null) throw damagedMetadata(path);
  const { format, clusterId, memberId, engine, checksum } = value as Record<string, unknown>;
  if (typeof format !== "number") throw damagedMetadata(path);
  if (format > dataDirFormats.last) {
    throw new StorageFailure(
      `${path} has format ${format}, this MetaStore reads up to ${dataDirFormats.last}`,
      "The data was written by a newer MetaStore: start that version or a later one.",
    );
  }
  if (format < dataDirFormats.first) throw unreleasedFormat(path, format);
  if (typeof clusterId !== "string" || typeof memberId !== "string") throw damagedMetadata(path);
  if (engine !== "memory" && engine !== "rocksdb") throw damagedMetadata(path);
  const fields = { format, clusterId, memberId, engine };
  const isHex = /^[0-9a-f]{1,16}$/.test(clusterId) && /^[0-9a-f]{1,16}$/.test(memberId);
  if (!isHex || checksum !== checksumOf(fields)) {
    throw damagedMetadata(path);
  }
  return {
    format,
    identity: { clusterId: BigInt(`0x${clusterId}`), memberId: BigInt(`0x${memberId}`) },
    engine,
  };
}

function unreleasedFormat(path: string, format: number): StorageFailure {
  return new StorageFailure(
    `${path} has format ${format}, which only development builds before MetaStore 0.1.0 can read`,
    "The directory was not changed. To keep its data, save a backup with the build that wrote it: metastore snapshot save " +
      `FILE --data-dir ${dirname(dirname(path))}. In a cluster, stop all members, do this for each, and keep the backup ` +
      "with the highest log term, then log index. Restore it for each member with this build: metastore snapshot restore " +
      "FILE --data-dir NEW-DIRECTORY, with the member's --name, cluster and --storage flags. Then start on the new directories.",
  );
}

function damagedMetadata(path: string, cause?: unknown): StorageFailure {
  return new StorageFailure(`${path} is damaged`, "Restore the data directory from a backup.", { cause });
}

async function guard<T>(path: string, work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    throw asFailure(path, error);
  }
}

/** Converts a held lock to UsageError and a system error to StorageFailure. Returns other errors unchanged. */
function asFailure(path: string, error: unknown): unknown {
  if (error instanceof DirectoryLocked) {
    return new UsageError(
      `the data directory ${path} is in use by process ${error.pid}`,
      "Stop that process, which may be in another container, or start with another --data-dir.",
    );
  }
  if (errorCode(error) === undefined || error instanceof StorageFailure || error instanceof UsageError) {
    return error;
  }
  const reason = error instanceof Error ? error.message : String(error);
  const hint = isDiskFull(error)
    ? "The disk is full. Free space on it, outside the data directory, or enlarge it, then start the member again; " +
      "acknowledged writes are safe."
    : "Check that the path is a directory, its permissions, the disk and the space on it.";
  return new StorageFailure(`cannot use the data directory ${path}: ${reason}`, hint, { cause: error });
}
