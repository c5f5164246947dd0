/**
 * Reads all segments of a write-ahead log at startup, verifies that they form one unbroken log of this
 * member, and replays their records.
 */

import { join } from "node:path";
import { DecodeError, StorageFailure } from "../../../lib/errors.ts";
import { lastNonZero, readWhole, writeZeros } from "../../../lib/fs/file-operations.ts";
import type { Fs, FsFile } from "../../../lib/fs/fs.ts";
import type { Logger } from "../../../lib/logger.ts";
import { recoveryHint } from "../recovery-hint.ts";
import { slotBytes } from "./format/frame.ts";
import {
  corruptSegment,
  decodeSegmentHeader,
  isAuxiliaryFile,
  parseSegmentName,
  type SegmentHeader,
  type SegmentName,
  segmentHeaderBytes,
  segmentSeed,
} from "./format/segment.ts";
import type { LogReplay } from "./replay.ts";
import { type SegmentScan, scanSegment } from "./scan.ts";

/** One of the segment files that currently make up the write-ahead log. */
export interface LiveSegment {
  readonly path: string;
  readonly sequence: number;
  readonly firstIndex: number;
}

/**
 * The result of reading the write-ahead log at startup. It lists the segment files, oldest first, and has the
 * details needed to continue writing to the last one.
 */
export interface RecoveredLog<Replay = LogReplay> {
  readonly segments: readonly LiveSegment[];
  readonly header: SegmentHeader;
  readonly seed: number;
  readonly scan: SegmentScan;
  /**
   * The bytes at the end of the write-ahead log that were read at startup but may not have been synced to
   * disk yet.
   */
  readonly unsyncedFrames: Buffer;
  readonly replay: Replay;
  /**
   * A finished segment of the write-ahead log ends with a marker. If a crash left the second-to-last segment
   * without its marker, this is the position at which to write it.
   */
  readonly unended: UnendedSegment | undefined;
}

export interface UnendedSegment {
  readonly path: string;
  readonly offset: number;
  readonly seed: number;
  readonly sequence: number;
}

export interface RecoveryOptions {
  readonly fs: Fs;
  readonly log: Logger;
  readonly directory: string;
  readonly clusterId: bigint;
  readonly memberId: bigint;
}

interface ReadSegment {
  readonly path: string;
  readonly header: SegmentHeader;
  readonly seed: number;
  readonly scan: SegmentScan;
  readonly asRead: Buffer;
}

/**
 * Reads and validates all segment files of the write-ahead log. Changes nothing on disk.
 * Throws StorageFailure if the log cannot be read or is invalid.
 */
export async function recoverLog<Replay extends LogReplay>(
  options: RecoveryOptions,
  ReplayClass: new (...args: ConstructorParameters<typeof LogReplay>) => Replay,
): Promise<RecoveredLog<Replay>> {
  const names = await listSegments(options);
  const segments: LiveSegment[] = [];
  let replay: Replay | undefined;
  let previous: ReadSegment | undefined;
  let unended: UnendedSegment | undefined;
  for (const name of names) {
    const path = join(options.directory, name.name);
    const isLast = name === names.at(-1);
    const bytes = await reading(path, readWhole(options.fs, path));
    const header = decodeHeader(bytes, path);
    checkIdentity(header, name, bytes.length, path, options);
    if (previous !== undefined) checkContinues(header, previous.header, previous.scan, path);
    replay ??= new ReplayClass(header.firstIndex, header.hardState, header.sequence > 0);
    replay.enter(path, header.sequence);
    const used = withoutUnusedEnd(bytes);
    const asRead = isLast ? Buffer.from(used) : used;
    const scan = scanSegment(used, header, path, isLast, replay);
    unended = unendedBefore(previous, isLast);
    segments.push({ path, sequence: header.sequence, firstIndex: header.firstIndex });
    previous = { header, seed: segmentSeed(bytes), scan, path, asRead };
  }
  if (replay === undefined || previous === undefined) {
    throw new StorageFailure(
      `${options.directory} contains no write-ahead log segment`,
      `The member's log is missing. If its .wal files were moved, put them back. ${recoveryHint()}`,
    );
  }
  if (previous.scan.isEnded) {
    throw new StorageFailure(
      `${options.directory}: the segment after ${previous.path} is missing`,
      `The newest part of the write-ahead log is missing. If the file was moved, put it back. ${recoveryHint()}`,
    );
  }
  replay.finish(options.directory);
  const { header, seed, scan, asRead } = previous;
  const unsyncedFrames = asRead.subarray(scan.durableOffset, scan.endOffset);
  return { segments, header, seed, scan, unsyncedFrames, replay, unended };
}

/**
 * Overwrites a partly written (torn) frame at the end of the write-ahead log with zeros, so that it is never
 * mistaken for valid data.
 *
 * The frame's header is zeroed last, so the frame is still recognised as torn if zeroing is interrupted. The
 * whole rest of the segment file is overwritten, even bytes that read as zero: after an earlier failed
 * attempt, they may be zero only in the page cache.
 */
export async function zeroTorn(
  file: FsFile,
  { endOffset, torn }: SegmentScan,
  sizeBytes: number,
): Promise<void> {
  if (torn === undefined) return;
  const slotEnd = Math.min(endOffset + slotBytes, sizeBytes);
  await writeZeros(file, slotEnd, sizeBytes);
  await writeZeros(file, endOffset, slotEnd);
}

async function listSegments({ fs, directory, log }: RecoveryOptions): Promise<SegmentName[]> {
  const names: SegmentName[] = [];
  for (const name of await reading(directory, fs.readDirectory(directory))) {
    const segment = parseSegmentName(name);
    if (segment !== undefined) names.push(segment);
    else if (!isAuxiliaryFile(name) && !name.endsWith(".tmp"))
      log.warn("ignoring an unexpected file in the write-ahead log directory", { directory, name });
  }
  names.sort((left, right) => left.sequence - right.sequence);
  for (let i = 1; i < names.length; i++) {
    const expected = names[i - 1]!.sequence + 1;
    if (names[i]!.sequence === expected) continue;
    throw new StorageFailure(
      `${directory}: segment ${expected} of the write-ahead log is missing, or an earlier one is duplicated (found ${names[i]!.name})`,
      `If a segment file was moved away, put it back. If one was copied in, remove it. ${recoveryHint()}`,
    );
  }
  return names;
}

async function reading<T>(path: string, work: Promise<T>): Promise<T> {
  try {
    return await work;
  } catch (error) {
    throw new StorageFailure(
      `cannot read ${path}: ${error instanceof Error ? error.message : String(error)}`,
      "Check the disk and the permissions of the data directory.",
      { cause: error },
    );
  }
}

function decodeHeader(bytes: Buffer, path: string): SegmentHeader {
  try {
    return decodeSegmentHeader(bytes, path);
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    throw corruptSegment(path, `segment header: ${error.message}`, { cause: error });
  }
}

function checkIdentity(
  header: SegmentHeader,
  name: SegmentName,
  sizeBytes: number,
  path: string,
  { clusterId, memberId }: RecoveryOptions,
): void {
  if (header.clusterId !== clusterId || header.memberId !== memberId) {
    throw new StorageFailure(
      `${path} belongs to member ${header.memberId.toString(16)} of cluster ${header.clusterId.toString(16)}, ` +
        `not to member ${memberId.toString(16)} of cluster ${clusterId.toString(16)}`,
      "Files from the data directories of different members were mixed up. Start each member with its own, complete data directory.",
    );
  }
  if (header.sequence !== name.sequence || header.firstIndex !== name.firstIndex) {
    throw corruptSegment(
      path,
      `the header (segment ${header.sequence}, first entry ${header.firstIndex}) does not match the file name`,
    );
  }
  if (sizeBytes < header.sizeBytes) {
    throw corruptSegment(path, `the segment is truncated: ${sizeBytes} of ${header.sizeBytes} bytes`);
  }
  if (sizeBytes > header.sizeBytes) {
    throw corruptSegment(path, `the segment is too large: ${sizeBytes} bytes instead of ${header.sizeBytes}`);
  }
}

function checkContinues(header: SegmentHeader, before: SegmentHeader, scan: SegmentScan, path: string): void {
  if (header.salt !== before.salt) {
    throw corruptSegment(
      path,
      "this WAL segment file belongs to a different log than the previous segment file",
    );
  }
  if (header.frameSequence === scan.frameSequence && header.chain === scan.chain) return;
  throw corruptSegment(
    path,
    `this WAL segment does not continue the previous segment: the number or checksum of that segment's last frame differs (expected frame ${header.frameSequence - 1}, found frame ${scan.frameSequence - 1})`,
  );
}

/**
 * Every finished segment file of the write-ahead log should end with a marker, but a crash can leave the
 * second-to-last file without one. Returns where to write the missing marker, or undefined if none is
 * missing.
 */
function unendedBefore(previous: ReadSegment | undefined, isLast: boolean): UnendedSegment | undefined {
  if (!isLast || previous === undefined || previous.scan.isEnded) return undefined;
  const { scan, seed, path } = previous;
  return { path, seed, offset: scan.endOffset, sequence: scan.frameSequence - 1 };
}

/**
 * If at most half of a log segment's buffer is used, returns a copy of the used part. Recovered entries point
 * into the buffer, so they would otherwise keep the unused space in memory.
 */
function withoutUnusedEnd(bytes: Buffer): Buffer {
  const used = lastNonZero(bytes, segmentHeaderBytes, bytes.length) + 1;
  return used > bytes.length / 2 ? bytes : Buffer.from(bytes.subarray(0, used));
}
