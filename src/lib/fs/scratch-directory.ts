/**
 * Private temporary directories for data that cannot be kept in an unlinked file, such as a RocksDB database. A process
 * that is killed leaves its directory, so the next one removes it.
 */

import { lstat, mkdir, readdir, rm } from "node:fs/promises";
import { hostname } from "node:os";
import { join } from "node:path";
import { crc32 } from "../hash/crc32.ts";
import { secretBytes } from "../secure-random.ts";
import { assertUnlocked, type HeldLock, lockFile } from "./file-lock.ts";

export interface ScratchDirectory {
  /** The directory to use, which is empty at first. */
  readonly path: string;
  remove(): Promise<void>;
}

/** Creates a temporary directory below `parent`, and removes those that this user's killed processes have left there. */
export async function createScratchDirectory(parent: string): Promise<ScratchDirectory> {
  // A lock does not show whether a process on another host is running, so each host removes only its own directories.
  const prefix = `metastore-scratch-${crc32(Buffer.from(hostname())).toString(16)}-`;
  // A leftover that cannot be listed or removed must not prevent the work.
  for (const name of await readdir(parent).catch(() => []))
    if (name.startsWith(prefix)) await removeIfAbandoned(join(parent, name)).catch(() => undefined);
  const root = join(parent, prefix + secretBytes(8).toString("hex"));
  await mkdir(root, { recursive: true, mode: 0o700 });
  const path = join(root, "data");
  let lock: HeldLock | undefined;
  const remove = async (): Promise<void> => {
    await rm(path, { recursive: true, force: true }).finally(() => lock?.release());
    await rm(root, { recursive: true, force: true });
  };
  try {
    lock = await lockFile(join(root, "lock"));
    await mkdir(path, { mode: 0o700 });
  } catch (error) {
    await remove().catch(() => undefined);
    throw error;
  }
  return { path, remove };
}

/** Rejects if the directory is in use. */
async function removeIfAbandoned(root: string): Promise<void> {
  const found = await lstat(root);
  if (!found.isDirectory() || found.uid !== (process.getuid?.() ?? found.uid)) return;
  // Until `data` exists, the owner may not have taken the lock yet.
  await lstat(join(root, "data"));
  await assertUnlocked(join(root, "lock"));
  await rm(root, { recursive: true, force: true });
}
