/**
 * An exclusive lock on a directory. Node has no flock(2), so each process that wants the lock creates a
 * uniquely named lock file and then lists the directory. The process holds the lock if no other lock file
 * belongs to a live process.
 *
 * A lock file is a Unix socket on which its owner listens. A successful connection shows that the owner is
 * alive, even in another container. If the file system does not support sockets, an empty file is used. The
 * owner is then looked up by the process id and start time in the file's name.
 */

import { mkdtemp, open, readdir, readFile, rm, stat, symlink, writeFile } from "node:fs/promises";
import { connect, createServer } from "node:net";
import { basename, dirname, join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { bind } from "../bind.ts";
import { errorCode } from "../errors.ts";
import { crc32 } from "../hash/crc32.ts";
import { secretUint32 } from "../secure-random.ts";

const POLL_INTERVAL_MS = 10;
/**
 * Maximum number of times that a process polls for competing lock files to disappear. If several processes
 * try to lock a directory at once, the one that came first waits in this way for the others to give up.
 */
const POLLS_MAX = 200;
/**
 * Matches a lock file's name without its prefix. The five fields are the file's creation time, a random
 * number, the owner's process id, a hash of the owner's start time, and an id of the locked directory.
 */
const ENTRY_NAME = /^[0-9a-f]{12}-[0-9a-f]{8}-(\d+)-([0-9a-f]+)-([0-9a-f]+)$/;
const UNKNOWN_START = "0";

/** Thrown if a live process holds the lock. */
export class DirectoryLocked extends Error {
  override readonly name = "DirectoryLocked";
  readonly pid: number;

  constructor(path: string, pid: number) {
    super(`${path} is held by process ${pid}`);
    this.pid = pid;
  }
}

/** A lock that this process has taken. */
export interface HeldLock {
  /**
   * Returns false if this process's lock file has been deleted. On a shared file system, a process on another
   * host may wrongly consider the file stale and delete it.
   */
  isHeld(): Promise<boolean>;
  release(): Promise<void>;
}

interface LockEntry {
  readonly path: string;
  readonly pid: number;
  readonly isLive: boolean;
}

/**
 * Names of the lock files that this process has created. Any other lock file with this process id was left by
 * an earlier process that had the same id.
 */
const ownEntries = new Set<string>();

/**
 * Locks a directory by creating a lock file whose path starts with `prefix`. Removes the lock files of dead
 * processes.
 *
 * @throws {@link DirectoryLocked} if a live process holds the lock.
 */
export async function lockFile(prefix: string, platform = process.platform): Promise<HeldLock> {
  const path = await newEntryPath(prefix);
  const lock = await createEntry(path, platform);
  try {
    for (let polls = 0; ; polls++) {
      const others = (await listEntries(prefix, platform)).filter((entry) => entry.path !== path);
      for (const entry of others) if (!entry.isLive) await rm(entry.path, { force: true });
      const rival = others.find((entry) => entry.isLive);
      if (rival === undefined) break;
      // The oldest entry stays and the others withdraw, so that one of several concurrent processes succeeds.
      if (rival.path < path || polls === POLLS_MAX) throw new DirectoryLocked(prefix, rival.pid);
      await sleep(POLL_INTERVAL_MS);
    }
    if (await lock.isHeld()) return lock;
  } catch (error) {
    await lock.release();
    throw error;
  }
  // A competitor probed the socket between bind(2) and listen(2) and removed it as stale.
  await lock.release();
  return await lockFile(prefix, platform);
}

/** Throws {@link DirectoryLocked} if a live process holds the lock. Writes nothing to the directory. */
export async function assertUnlocked(prefix: string, platform = process.platform): Promise<void> {
  const holder = (await listEntries(prefix, platform)).find((entry) => entry.isLive);
  if (holder !== undefined) throw new DirectoryLocked(prefix, holder.pid);
}

async function newEntryPath(prefix: string): Promise<string> {
  const parts = [
    Date.now().toString(16).padStart(12, "0"),
    secretUint32().toString(16).padStart(8, "0"),
    process.pid,
    await processStart(process.pid),
    await directoryId(dirname(prefix)),
  ];
  return join(dirname(prefix), `${basename(prefix)}.${parts.join("-")}`);
}

async function createEntry(path: string, platform: string): Promise<HeldLock> {
  const server = createServer((probe) => probe.on("error", () => undefined).destroy()).unref();
  const release = async (): Promise<void> => {
    server.close();
    ownEntries.delete(basename(path));
    // A file that a failing disk cannot remove is stale from now on, like that of a killed process.
    await rm(path, { force: true }).catch(() => undefined);
  };
  ownEntries.add(basename(path));
  // Every user with access to the directory must be able to probe the socket.
  const listen = (address: string): Promise<void> => bind(server, { path: address, writableAll: true });
  try {
    // Fall back to an empty file if the socket cannot be created. If the cause is not a lack of socket
    // support, creating the file fails too and reports the error.
    await withSocketAddress(path, platform, listen).catch(() => writeFile(path, "", { mode: 0o600 }));
  } catch (error) {
    ownEntries.delete(basename(path));
    throw error;
  }
  return { isHeld: async () => (await statIfPresent(path)) !== undefined, release };
}

/**
 * Lists the lock files in the directory, oldest first, and checks whether the owner of each is still running.
 */
async function listEntries(prefix: string, platform: string): Promise<LockEntry[]> {
  const directory = dirname(prefix);
  const namePrefix = `${basename(prefix)}.`;
  const ownDirectoryId = await directoryId(directory);
  const entries: LockEntry[] = [];
  for (const name of (await readdir(directory)).sort()) {
    const match = name.startsWith(namePrefix) ? ENTRY_NAME.exec(name.slice(namePrefix.length)) : null;
    if (match === null) continue;
    const [path, pid] = [join(directory, name), Number(match[1])];
    // An entry that was copied from another directory locks nothing here, even if it is a hard link to a live socket.
    const isLive = match[3] === ownDirectoryId && (await isOwnerAlive(path, pid, match[2]!, platform));
    entries.push({ path, pid, isLive });
  }
  return entries;
}

async function isOwnerAlive(path: string, pid: number, start: string, platform: string): Promise<boolean> {
  const entry = await statIfPresent(path);
  if (entry === undefined) return false;
  if (entry.isSocket()) {
    const code = await withSocketAddress(path, platform, probeSocket).then(() => "connected", errorCode);
    // EAGAIN means that the owner is alive and its backlog is full.
    if (code === "connected" || code === "EAGAIN") return true;
    if (code === "ECONNREFUSED") return false;
  }
  if (pid === process.pid) return ownEntries.has(basename(path));
  if (!processExists(pid)) return false;
  const actualStart = await processStart(pid);
  return start === UNKNOWN_START || actualStart === UNKNOWN_START || actualStart === start;
}

/**
 * Calls `use` with a short path that refers to the same file as `path`, because the path of a Unix socket is
 * limited to about 100 bytes.
 */
async function withSocketAddress(
  path: string,
  platform: string,
  use: (address: string) => Promise<void>,
): Promise<void> {
  if (platform === "win32") throw new Error("Node does not support Unix sockets on Windows");
  if (platform === "linux") {
    const directory = await open(dirname(path), "r");
    return await use(`/proc/self/fd/${directory.fd}/${basename(path)}`).finally(() => directory.close());
  }
  // Use /tmp, because the path of the per-user temporary directory on macOS is too long for a socket address.
  const scratch = await mkdtemp("/tmp/metastore-");
  try {
    await symlink(resolve(dirname(path)), join(scratch, "d"));
    await use(join(scratch, "d", basename(path)));
  } finally {
    await rm(scratch, { recursive: true });
  }
}

function probeSocket(address: string): Promise<void> {
  return new Promise((resolve, reject) => {
    const socket = connect(address, () => {
      socket.destroy();
      resolve();
    });
    socket.on("error", reject);
  });
}

function processExists(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    // EPERM means that the process exists and belongs to another user.
    return errorCode(error) !== "ESRCH";
  }
}

/**
 * Returns a hash of the system's boot id and a process's start time. The hash distinguishes two processes that
 * had the same process id. Returns "zombie" for a zombie process, and a placeholder if /proc cannot be read.
 */
async function processStart(pid: number): Promise<string> {
  try {
    const bootId = await readFile("/proc/sys/kernel/random/boot_id", "latin1");
    const status = await readFile(`/proc/${pid}/stat`, "latin1");
    // The state and the start time are fields 3 and 22 in proc(5). Field 2, the command, can contain spaces.
    const fields = status.slice(status.lastIndexOf(")") + 2).split(" ");
    return fields[0] === "Z" ? "zombie" : shortHash(`${bootId} ${fields[19]}`);
  } catch {
    return UNKNOWN_START;
  }
}

async function directoryId(directory: string): Promise<string> {
  const { dev, ino } = await stat(directory, { bigint: true });
  return shortHash(`${dev} ${ino}`);
}

function shortHash(text: string): string {
  return crc32(Buffer.from(text)).toString(16);
}

function statIfPresent(path: string) {
  return stat(path).catch((error: unknown) => {
    if (errorCode(error) === "ENOENT") return undefined;
    throw error;
  });
}
