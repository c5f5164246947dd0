/** Writes the part of a backup's history that a member keeps outside its state. */

import { join } from "node:path";
import { readKeptLimits } from "../../history/change-files/index.ts";
import type { ByteString } from "../../lib/bytes.ts";
import { StorageFailure } from "../../lib/errors.ts";
import { createDirectoryDurably, writeFully } from "../../lib/fs/file-operations.ts";
import type { Fs } from "../../lib/fs/fs.ts";
import { type LogFields, silentLogger } from "../../lib/logger.ts";
import type { MemberPaths } from "../storage/index.ts";

/** Makes the member remember the excluded prefixes, as if it had been started with them before. */
export async function rememberExcluded(
  fs: Fs,
  { changeLogLimits }: MemberPaths,
  excluded: readonly ByteString[],
): Promise<void> {
  // A member only logs this failure, because it still has its flags.
  const warn = (message: string, fields?: LogFields): never => {
    throw new StorageFailure(
      `${message}: ${fields?.["error"]}`,
      "Check the free space, health and permissions of that file system, then restore again.",
    );
  };
  const settings = { retentionMs: 0, sizeBytesMax: undefined, excluded };
  await (await readKeptLimits(fs, changeLogLimits, settings, { ...silentLogger, warn })).save();
}

/** Returns a function that stores a change file for the member's first start. */
export function changeFileUnpacker(
  fs: Fs,
  { restoredChanges }: MemberPaths,
): (blocks: AsyncIterable<Uint8Array>) => Promise<void> {
  let count = 0;
  return async (blocks) => {
    if (count === 0) await createDirectoryDurably(fs, restoredChanges);
    const file = await fs.open(join(restoredChanges, String(++count)), { access: "create" });
    try {
      let sizeBytes = 0;
      for await (const block of blocks) {
        await writeFully(file, [block], sizeBytes);
        sizeBytes += block.length;
      }
      await file.sync();
    } finally {
      await file.close();
    }
    await fs.syncDirectory(restoredChanges);
  };
}
