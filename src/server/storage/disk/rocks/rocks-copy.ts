/** Lets offline tools open a stopped member's RocksDB database without modifying it, by working on a copy. */

import { join, resolve } from "node:path";
import { StorageFailure } from "../../../../lib/errors.ts";
import { copyOrLink, type Fs } from "../../../../lib/fs/fs.ts";
import { createScratchDirectory, type ScratchDirectory } from "../../../util/scratch-directory.ts";
import { holdsRocksDatabase } from "./rocks-files.ts";

/**
 * Makes a disposable copy of the RocksDB database at `path` in a new directory below `parent`, and returns that directory.
 * Opening and writing the copy leaves the original unchanged. Table files are never modified, so they are
 * linked instead of copied where possible.
 *
 * @throws {@link StorageFailure} if the copy cannot be made.
 */
export async function makeScratchCopy(fs: Fs, path: string, parent: string): Promise<ScratchDirectory> {
  // A member that was restored and never started has no database yet.
  const hasDatabase = await holdsRocksDatabase(fs, path);
  let copy: ScratchDirectory | undefined;
  try {
    copy = await createScratchDirectory(parent);
    const names = hasDatabase ? await fs.readDirectory(path) : [];
    for (const name of names.filter((each) => /\.sst$|^CURRENT$|^MANIFEST-/.test(each))) {
      await copyOrLink(resolve(path, name), join(copy.path, name), name.endsWith(".sst"));
    }
    return copy;
  } catch (error) {
    await copy?.remove().catch(() => undefined);
    throw new StorageFailure(
      `cannot make a temporary copy of the database ${path} in ${parent}: ${(error as Error).message}`,
      "Check the permissions of both directories and the free disk space.",
      { cause: error },
    );
  }
}
