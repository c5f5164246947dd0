/**
 * Private temporary directories for data that cannot be kept in an unlinked file, such as a RocksDB database. A process
 * that is killed leaves its directory, so the next one removes it.
 */

import { hostname } from "node:os";
import { join } from "node:path";
import { type Fs, type FsLock, isOwnDirectory, NodeFs } from "../../lib/fs/fs.ts";
import { crc32 } from "../../lib/hash/crc32.ts";
import { secretBytes } from "../../lib/secure-random.ts";

export interface ScratchDirectory {
  /** The directory to use, which is empty at first. */
  readonly path: string;
  remove(): Promise<void>;
}

/** Creates a temporary directory below `parent`, and removes those that this user's killed processes have left there. */
export async function createScratchDirectory(parent: string): Promise<ScratchDirectory> {
  const fs = new NodeFs();
  // A lock does not show whether a process on another host is running, so each host removes only its own directories.
  const prefix = `metastore-scratch-${crc32(Buffer.from(hostname())).toString(16)}-`;
  // A leftover that cannot be listed or removed must not prevent the work.
  for (const name of await fs.readDirectory(parent).catch(() => []))
    if (name.startsWith(prefix)) await removeIfAbandoned(fs, join(parent, name)).catch(() => undefined);
  const root = join(parent, prefix + secretBytes(8).toString("hex"));
  await fs.createDirectory(root);
  const path = join(root, "data");
  let lock: FsLock | undefined;
  const remove = async (): Promise<void> => {
    await fs.removeTree(path).finally(() => lock?.release());
    await fs.removeTree(root);
  };
  try {
    lock = await fs.lock(join(root, "lock"));
    await fs.createDirectory(path);
  } catch (error) {
    await remove().catch(() => undefined);
    throw error;
  }
  return { path, remove };
}

/** Rejects if the directory is in use. */
async function removeIfAbandoned(fs: Fs, root: string): Promise<void> {
  // Until `data` exists, the owner may not have taken the lock yet.
  if (!(await isOwnDirectory(root)) || (await fs.stat(join(root, "data"))) === undefined) return;
  await fs.assertUnlocked(join(root, "lock"));
  await fs.removeTree(root);
}
