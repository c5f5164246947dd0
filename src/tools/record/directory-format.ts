/** The version of the layout of a recorder's directory, which its file `format` holds. A directory without that file has format 1. */

import { join } from "node:path";
import { errorCode, UsageError } from "../../lib/errors.ts";
import { readWhole, writeAtomically } from "../../lib/fs/file-operations.ts";
import type { Fs } from "../../lib/fs/fs.ts";
import { needsLaterRelease } from "../../lib/version.ts";

export const RECORDING_FORMAT = 2;
const FILE_NAME = "format";

/** Returns the directory's format. @throws UsageError if this release does not know it. */
export async function assertKnownFormat(fs: Fs, directory: string): Promise<number> {
  const text = await readWhole(fs, join(directory, FILE_NAME)).then(String, (error) => {
    if (errorCode(error) !== "ENOENT") throw error;
    return "1";
  });
  const format = Number(text);
  if (format <= RECORDING_FORMAT) return format;
  throw unknownFormatError(directory, needsLaterRelease(text.trim()));
}

/** Records today's format. The caller must have locked the directory. @throws UsageError if its format is unknown. */
export async function recordFormat(fs: Fs, directory: string): Promise<void> {
  if ((await assertKnownFormat(fs, directory)) < RECORDING_FORMAT)
    await writeAtomically(fs, join(directory, FILE_NAME), Buffer.from(`${RECORDING_FORMAT}\n`));
}

export function unknownFormatError(path: string, reason: string): UsageError {
  return new UsageError(
    `cannot read ${path}: ${reason}`,
    "Use the release that the recorder last ran with, or a later one. Nothing was changed.",
  );
}
