/** Decides which files a change log keeps. */

import type { ByteString } from "../../lib/bytes.ts";
import { UsageError } from "../../lib/errors.ts";
import { durationMsOf } from "../../lib/settings.ts";
import type { ChangeFile } from "./file-format.ts";

export interface ChangeLogSettings {
  /** How long changes are kept. 0 turns the log off. */
  readonly retentionMs: number;
  /** True if no retention was given. */
  readonly isRetentionDefault?: boolean;
  /** The limit on the size of the files. If undefined, it follows from the size of the file system. */
  readonly sizeBytesMax: number | undefined;
  /** The prefixes whose changes are not kept. */
  readonly excluded: readonly ByteString[];
  /** True if no list of prefixes was given, not even an empty one. */
  readonly isExcludedDefault?: boolean;
}

export const DEFAULT_RETENTION = "30d";

/**
 * Parses `--change-log-retention`, and returns milliseconds. It rejects a number without a unit, which means hours in
 * --auto-compaction-retention and seconds in the commands.
 */
export function parseRetention(text: string, source: string): number {
  if (text === "0") return 0;
  const retentionMs = durationMsOf(text);
  if (retentionMs !== undefined) return Math.ceil(retentionMs);
  throw new UsageError(
    `${source}: ${JSON.stringify(text)} is not a valid duration`,
    "Use a number with a unit, for example 12h or 90d, or 0 to turn the change log off.",
  );
}

const GIB = 1024 ** 3;
export const DEFAULT_BYTES_MAX = 4 * GIB;
/** The share of the file system that the log may take by default, and also the margin that it leaves free. */
const FILE_SYSTEM_SHARE = 0.1;
const MARGIN_BYTES_MAX = GIB;
/** The size up to which the log may use the margin, because deleting it would not relieve the disk. */
const SMALL_LOG_BYTES = 64 * 1024 ** 2;
/** The summaries of all files are in memory, and a thinned file can be tiny. This admits about a billion changes. */
const FILES_MAX = 20_000;

export interface DiskSpace {
  readonly totalBytes: number;
  readonly freeBytes: number;
  /** The size of the log's own files. */
  readonly logBytes: number;
  /** The free space that others are known to need, such as a member for its next snapshot. */
  readonly neededBytes: number;
  /** The further space that the store needs to keep writing, such as for its write-ahead log. */
  readonly reservedBytes: number;
}

/** The limits fall when the disk runs low. */
export interface SizeLimits {
  /** The size of all files, above which they are thinned, and then the oldest are deleted. */
  readonly logBytes: number;
  /** The size up to which the newest file stays even if it exceeds `logBytes`. */
  readonly newestFileBytes: number;
  /** The size above which the store needs the space, so that deleting cannot wait for thinning. */
  readonly urgentBytes: number;
  /** The size of a file that can be written before anything is deleted. On a full disk, it leaves half of the reserved space. */
  readonly addedFileBytes: number;
  /** True if the store needs the free space, and the log has no more files to delete. Work that can wait should then add no file. */
  readonly isDiskFull: boolean;
}

export function defaultBytesMaxOf(fileSystemBytes: number): number {
  return Math.min(DEFAULT_BYTES_MAX, FILE_SYSTEM_SHARE * fileSystemBytes);
}

/**
 * Applies the rules of members and recorders for the size of the log. They are numbered as in "When the disk runs low" in
 * docs/operations/undo-changes.md.
 */
export function sizeLimitsOf(
  { sizeBytesMax }: ChangeLogSettings,
  space: DiskSpace,
  files: readonly ChangeFile[],
): SizeLimits {
  // Rule 1: the configured size.
  const configuredBytes = sizeBytesMax ?? defaultBytesMaxOf(space.totalBytes);
  // Rules 2 and 3: what the disk has room for.
  const { affordableBytes, tolerableBytes } = roomOnDisk(space);
  // Rule 4: the newest files, which no lack of space deletes.
  const protectedBytes = protectedBytesOf(files, space, configuredBytes);
  const diskLimitBytes = Math.max(affordableBytes, protectedBytes);

  const hasNoRoomToGrow = space.logBytes >= tolerableBytes;
  const isDiskFull = hasNoRoomToGrow && protectedBytes > tolerableBytes;
  return {
    logBytes: Math.floor(Math.min(configuredBytes, diskLimitBytes)),
    newestFileBytes: diskLimitBytes,
    urgentBytes: Math.max(tolerableBytes, protectedBytes),
    addedFileBytes: addedFileBytesOf(space, isDiskFull),
    isDiskFull,
  };
}

/** The sizes of the log that a disk has room for. */
interface Room {
  /** The size above which the log shrinks, by thinning first. */
  readonly affordableBytes: number;
  /** The size above which the log deletes files without thinning. It is never below `affordableBytes`. */
  readonly tolerableBytes: number;
}

function roomOnDisk({ totalBytes, freeBytes, logBytes, neededBytes, reservedBytes }: DiskSpace): Room {
  const usableBytes = logBytes + freeBytes - neededBytes;
  const marginBytes = Math.min(FILE_SYSTEM_SHARE * totalBytes, MARGIN_BYTES_MAX);
  const bytesLeavingMargin = Math.max(0, usableBytes - marginBytes);
  const bytesLeavingReserve = usableBytes - reservedBytes;
  // Rule 2: the log leaves the margin free. A small log only has to leave the reserve.
  const roomForSmallLogBytes = Math.min(SMALL_LOG_BYTES, bytesLeavingReserve);
  const affordableBytes = Math.max(bytesLeavingMargin, roomForSmallLogBytes);
  // Rule 3: shrinking can wait for thinning while the reserve is free.
  return { affordableBytes, tolerableBytes: Math.max(affordableBytes, bytesLeavingReserve) };
}

/** Returns the size of a small log, rounded up to whole files from the newest one back. Deleting those would free too little. */
function protectedBytesOf(files: readonly ChangeFile[], space: DiskSpace, configuredBytes: number): number {
  const smallLogBytes = Math.floor(
    Math.min(SMALL_LOG_BYTES, FILE_SYSTEM_SHARE * space.totalBytes, configuredBytes),
  );
  let newestBytes = 0;
  for (const file of files.toReversed()) {
    if (newestBytes >= smallLogBytes) break;
    newestBytes += file.sizeBytes;
  }
  return Math.max(smallLogBytes, newestBytes);
}

function addedFileBytesOf({ freeBytes, reservedBytes }: DiskSpace, isDiskFull: boolean): number {
  if (isDiskFull) {
    // Nothing can be deleted afterwards, so a file takes half of what exceeds half of the reserve.
    const spareBytes = Math.max(0, freeBytes - reservedBytes / 2);
    return spareBytes / 2;
  }
  // A file may take all but the reserve, and in any case half of the free space.
  return Math.max(freeBytes - reservedBytes, freeBytes / 2);
}

/** Returns the oldest files, without which the others are within the limits. */
export function filesOverLimit(files: readonly ChangeFile[], limits: SizeLimits): ChangeFile[] {
  let sizeBytes = 0;
  return files.toReversed().filter((file, index) => {
    sizeBytes += file.sizeBytes;
    return index >= FILES_MAX || sizeBytes > (index === 0 ? limits.newestFileBytes : limits.logBytes);
  });
}

/** Returns the oldest files that have to be deleted without thinning the others first. */
export function urgentFiles(files: readonly ChangeFile[], limits: SizeLimits): ChangeFile[] {
  return filesOverLimit(files, {
    ...limits,
    logBytes: limits.urgentBytes,
    newestFileBytes: limits.urgentBytes,
  });
}
