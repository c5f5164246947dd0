/** The version of the layout of a recorder's directory, which its file `format` holds. A directory without that file has format 1. */

import { join } from "node:path";
import { errorCode } from "../lib/errors.ts";
import { readWhole, writeAtomically } from "../lib/fs/file-operations.ts";
import type { Fs } from "../lib/fs/fs.ts";
import { LaterFormatError } from "../lib/later-format.ts";

export const RECORDING_FORMAT = 3;
const FILE_NAME = "format";

/** Returns the directory's format. @throws LaterFormatError if this release does not know it. */
export async function assertKnownFormat(fs: Fs, directory: string): Promise<number> {
  const text = await readWhole(fs, join(directory, FILE_NAME)).then(String, (error) => {
    if (errorCode(error) !== "ENOENT") throw error;
    return "1";
  });
  const format = Number(text);
  if (format <= RECORDING_FORMAT) return format;
  throw new LaterFormatError(directory, { kind: "recording", found: format, known: RECORDING_FORMAT });
}

/** Records today's format. The caller must have locked the directory. @throws LaterFormatError if its format is unknown. */
export async function recordFormat(fs: Fs, directory: string): Promise<void> {
  if ((await assertKnownFormat(fs, directory)) < RECORDING_FORMAT)
    await writeAtomically(fs, join(directory, FILE_NAME), Buffer.from(`${RECORDING_FORMAT}\n`));
}
