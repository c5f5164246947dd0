/**
 * Remembers the limits and the excluded prefixes that were last given for a change log. A start without them, such as one by hand
 * during an incident, would otherwise delete the older history, and keep values that must not be kept.
 */

import { dirname } from "node:path";
import { fromBytes, toBytes } from "../../lib/bytes.ts";
import { errorCode } from "../../lib/errors.ts";
import { readWhole, writeAtomically } from "../../lib/fs/file-operations.ts";
import type { Fs } from "../../lib/fs/fs.ts";
import type { Logger } from "../../lib/logger.ts";
import { type ChangeLogSettings, defaultBytesMaxOf } from "./retention.ts";

/**
 * The file's first line has the retention in milliseconds and the size in bytes. 0 stands for the default. Each further line has an
 * excluded prefix in hexadecimal.
 */
const FORMAT = /^(\d+) (\d+)\n((?:[\da-f]+\n)*)$/;
const DEFAULTS = "0 0\n";

export interface KeptLimits {
  /** The given settings. An omitted limit has its last given value if that exceeds the default, and omitted prefixes always do. */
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
  const [, retentionText = "0", sizeText = "0", prefixLines = ""] = FORMAT.exec(storedText) ?? [];
  const [retentionMs, sizeBytesMax] = [Number(retentionText), Number(sizeText)];
  const prefixes = (prefixLines.match(/.+/g) ?? []).map((line) => Buffer.from(line, "hex"));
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
  const keepsExcluded = given.isExcludedDefault && prefixes.length > 0;
  if (keepsExcluded)
    log.warn(
      "the change log keeps its earlier excluded prefixes; to clear them, set an empty --change-log-exclude",
      {
        excluded: prefixes.join(","),
      },
    );

  const excluded = keepsExcluded ? prefixes.map((prefix) => fromBytes(prefix)) : given.excluded;
  const settings = { ...given, ...kept, excluded };
  const savedMs = given.isRetentionDefault && !keepsRetention ? 0 : settings.retentionMs;
  const lines = [
    `${Math.ceil(savedMs)} ${Math.ceil(settings.sizeBytesMax ?? 0)}`,
    ...excluded.map((prefix) => toBytes(prefix).toString("hex")),
  ];
  const text = `${lines.join("\n")}\n`;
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
