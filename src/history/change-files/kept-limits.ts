/**
 * Remembers the limits that were last given for a change log. A start without them, such as one by hand during an incident, would
 * otherwise apply the defaults and delete the older history.
 */

import { dirname } from "node:path";
import { errorCode } from "../../lib/errors.ts";
import { readWhole, writeAtomically } from "../../lib/fs/file-operations.ts";
import type { Fs } from "../../lib/fs/fs.ts";
import type { Logger } from "../../lib/logger.ts";
import { type ChangeLogSettings, defaultBytesMaxOf } from "./retention.ts";

/** The file has the retention in milliseconds and the size in bytes. 0 stands for the default. */
const DEFAULTS = "0 0\n";

export interface KeptLimits {
  /** The given settings. A limit that they omit has its last given value, if that exceeds the default. */
  readonly settings: ChangeLogSettings;
  /** Updates the file, for which the caller must have locked the directory. A failure is only logged. */
  save(): Promise<void>;
}

/** Rejects with the error of the disk. */
export async function readKeptLimits(
  fs: Fs,
  path: string,
  given: ChangeLogSettings,
  log: Logger,
): Promise<KeptLimits> {
  const storedText = await readWhole(fs, path).then(String, (error) => {
    if (errorCode(error) !== "ENOENT") throw error;
    return DEFAULTS;
  });
  const [, retentionMs = 0, sizeBytesMax = 0] = /^(\d+) (\d+)\n$/.exec(storedText)?.map(Number) ?? [];
  const keepsRetention = given.isRetentionDefault && given.retentionMs > 0 && retentionMs > given.retentionMs;
  const keepsSize =
    given.sizeBytesMax === undefined &&
    sizeBytesMax > 0 &&
    sizeBytesMax > defaultBytesMaxOf(await fs.totalBytes(dirname(path)));
  const kept = { ...(keepsRetention && { retentionMs }), ...(keepsSize && { sizeBytesMax }) };
  if (keepsRetention || keepsSize)
    log.warn(
      "the change log keeps its earlier limits; to lower them, set --change-log-retention or --change-log-max-size",
      kept,
    );

  const settings = { ...given, ...kept };
  const savedMs = given.isRetentionDefault && !keepsRetention ? 0 : settings.retentionMs;
  const text = `${Math.ceil(savedMs)} ${Math.ceil(settings.sizeBytesMax ?? 0)}\n`;
  return {
    settings,
    async save() {
      if (text === storedText) return;
      await writeAtomically(fs, path, Buffer.from(text)).catch((error: Error) =>
        log.warn("failed to save the limits of the change log", { path, error: error.message }),
      );
    },
  };
}
