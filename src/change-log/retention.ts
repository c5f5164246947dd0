/** Decides which files a change log keeps. */

import type { ByteString } from "../lib/bytes.ts";
import { UsageError } from "../lib/errors.ts";
import { parseDuration } from "../lib/settings.ts";
import type { ChangeFile } from "./file-format.ts";

export interface ChangeLogSettings {
  /** How long changes are kept. 0 turns the log off. */
  readonly retentionMs: number;
  /** The limit on the size of the files. If undefined, it follows from the size of the file system. */
  readonly sizeBytesMax: number | undefined;
  /** The prefixes whose changes are not kept. */
  readonly excluded: readonly ByteString[];
}

export const DEFAULT_RETENTION = "30d";

/**
 * Parses `--change-log-retention`, and returns milliseconds. It rejects a number without a unit, which means hours in
 * --auto-compaction-retention and seconds in the commands.
 */
export function parseRetention(text: string, source: string): number {
  if (text === "0") return 0;
  if (/^(\d+(\.\d+)?[smhd])+$/.test(text)) return parseDuration(text);
  throw new UsageError(
    `${source}: ${JSON.stringify(text)} is not a valid duration`,
    "Use a number with a unit, for example 12h or 90d, or 0 to turn the change log off.",
  );
}

const GIB = 1024 ** 3;
export const DEFAULT_BYTES_MAX = 4 * GIB;
/** The share of the file system that the log may take by default, and also the share that it leaves free. */
const FILE_SYSTEM_SHARE = 0.1;
const SPARE_BYTES_MAX = GIB;

export interface DiskSpace {
  readonly totalBytes: number;
  readonly freeBytes: number;
  /** The size of the log's own files. */
  readonly logBytes: number;
  /** The free space that others are known to need, such as a member for its next snapshot. */
  readonly neededBytes: number;
}

/** Returns how large the log may be now. The result falls when the disk runs low, down to 0. */
export function sizeLimitOf({ sizeBytesMax }: ChangeLogSettings, space: DiskSpace): number {
  const shareBytes = FILE_SYSTEM_SHARE * space.totalBytes;
  const spareBytes = space.neededBytes + Math.min(shareBytes, SPARE_BYTES_MAX);
  const availableBytes = space.logBytes + space.freeBytes - spareBytes;
  const configuredBytes = sizeBytesMax ?? Math.min(DEFAULT_BYTES_MAX, shareBytes);
  return Math.max(0, Math.floor(Math.min(configuredBytes, availableBytes)));
}

/** Returns the oldest files, without which the others fit in `sizeBytesMax`. */
export function filesOverLimit(files: readonly ChangeFile[], sizeBytesMax: number): ChangeFile[] {
  let sizeBytes = 0;
  return files.toReversed().filter((file) => {
    sizeBytes += file.sizeBytes;
    return sizeBytes > sizeBytesMax;
  });
}
