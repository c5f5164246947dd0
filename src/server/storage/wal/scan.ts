/**
 * Reads one file of the write-ahead log during recovery. It distinguishes a write that was interrupted by a
 * crash from corruption.
 */

import { DecodeError } from "../../../lib/errors.ts";
import { isZero, lastNonZero } from "../../../lib/fs/file-operations.ts";
import {
  applyMask,
  chainOf,
  dataFrameBytes,
  decodeFrameHeader,
  type FrameHeader,
  frameHeaderBytes,
  frameTrailerBytes,
  frameType,
  isTrailer,
  slotBytes,
} from "./format/frame.ts";
import { sectorBytes } from "./format/layout.ts";
import { decodeRecords, type RecordSink } from "./format/record.ts";
import { corruptSegment, type SegmentHeader, segmentHeaderBytes, segmentSeed } from "./format/segment.ts";

/**
 * The result of scanning one write-ahead log segment: where its valid frames end, and whether a marker or a
 * torn write comes last.
 */
export interface SegmentScan {
  /** Offset in the write-ahead log file at which the valid data ends and the next write belongs. */
  readonly endOffset: number;
  /**
   * Sequence number for the next frame (a checksummed batch of records) that is appended to the write-ahead
   * log.
   */
  readonly frameSequence: number;
  readonly chain: number;
  /** All data before this offset in the write-ahead log file is known to be durable. */
  readonly durableOffset: number;
  /**
   * True if this write-ahead log file has no records after its last marker. A marker is a note in the file
   * that everything before it is durable, or that the file is complete.
   */
  readonly endsWithMarker: boolean;
  /**
   * True if this write-ahead log file is marked as complete, meaning that the log continues in the next file.
   */
  readonly isEnded: boolean;
  /**
   * Set if the write-ahead log file ends with an incomplete write, for example after a crash. `end` is the
   * file offset just after the partly written bytes.
   */
  readonly torn: { readonly end: number; readonly reason: string } | undefined;
}

/**
 * Decodes one file of the write-ahead log and passes its records to `sink`. Damage at the end of the file is
 * reported in the result if an interrupted write explains it. Any other damage throws StorageFailure (see
 * "Torn writes and corruption" in ../DESIGN.md).
 *
 * @param bytes - The file's contents; trailing zeros may be omitted. Decoding happens in place, so the
 *   decoded entries share memory with this buffer.
 */
export function scanSegment(
  bytes: Buffer,
  header: SegmentHeader,
  path: string,
  isLast: boolean,
  sink: RecordSink,
): SegmentScan {
  const seed = segmentSeed(bytes);
  const dataEnd = lastNonZero(bytes, segmentHeaderBytes, bytes.length) + 1;
  let { frameSequence, chain } = header;
  let at = segmentHeaderBytes;
  let durableOffset = at;
  let endsWithMarker = true;
  let isEnded = false;
  let torn: SegmentScan["torn"];
  while (at < dataEnd) {
    if (isEnded) throw corruptSegment(path, `at byte ${at}: unexpected data after the end marker`);
    const frame = decodeFrameHeader(bytes, at, seed);
    if (frame === undefined) {
      torn = { end: dataEnd, reason: tornHeader(bytes, at, dataEnd, seed, path, isLast) };
      break;
    }
    checkSequence(frame, frameSequence, at, path);
    if (frame.type !== frameType.data) {
      durableOffset = at;
      endsWithMarker = true;
      isEnded = frame.type === frameType.end;
      at += frameHeaderBytes;
      continue;
    }
    const end = at + dataFrameBytes(frame.bodyBytes);
    if (end + slotBytes > header.sizeBytes) {
      throw corruptSegment(
        path,
        `at byte ${at}: a frame of ${end - at} bytes exceeds the segment file's size`,
      );
    }
    const isWrittenToItsEnd = end <= dataEnd;
    const next = isWrittenToItsEnd ? chainOf(bytes, at, end, chain) : 0;
    if (!isWrittenToItsEnd || !isTrailer(bytes, end, next)) {
      torn = { end: dataEnd, reason: tornBody(bytes, at, end, dataEnd, seed, path, isLast) };
      break;
    }
    if (frame.mask !== 0) applyMask(bytes, at, end, frame.mask);
    decodeBody(bytes, at, frame, path, sink);
    chain = next;
    frameSequence++;
    endsWithMarker = false;
    at = end;
  }
  return { endOffset: at, frameSequence, chain, durableOffset, endsWithMarker, isEnded, torn };
}

function decodeBody(bytes: Buffer, at: number, frame: FrameHeader, path: string, sink: RecordSink): void {
  const start = at + frameHeaderBytes;
  try {
    decodeRecords(bytes, start, start + frame.bodyBytes, sink);
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    throw corruptSegment(path, `at byte ${at}: frame ${frame.sequence}: ${error.message}`, { cause: error });
  }
}

function checkSequence(frame: FrameHeader, next: number, at: number, path: string): void {
  const expected = frame.type === frameType.data ? next : next - 1;
  if (frame.sequence === expected) return;
  throw corruptSegment(path, `at byte ${at}: found frame ${frame.sequence}, expected frame ${expected}`);
}

/**
 * Examines an invalid frame header in the write-ahead log. Returns a description of the damage if an
 * interrupted write explains it. Otherwise throws a corruption error.
 */
function tornHeader(
  bytes: Buffer,
  at: number,
  dataEnd: number,
  seed: number,
  path: string,
  isLast: boolean,
): string {
  const what = `at byte ${at}: invalid frame header`;
  const slotEnd = at + slotBytes;
  // A complete data frame has non-zero bytes after its header. So this is either a marker, which holds no
  // data, or a write that was torn in its first bytes. In any segment but the last it can only be the end
  // marker, and the next segment's header reveals whether a frame is missing.
  if (dataEnd <= slotEnd) return "incomplete frame header";
  throwIfProvenDurable(bytes, at, dataEnd, seed, path, isLast, what);
  if (isZero(bytes, at, slotEnd)) return "the first disk sector of a WAL frame was not written";
  throw corruptSegment(path, `${what}; the damage does not look like an interrupted write`);
}

/**
 * Examines a write-ahead log frame that has a valid header but an invalid body or trailer. Returns a
 * description of the damage if an interrupted write explains it. Otherwise throws a corruption error.
 */
function tornBody(
  bytes: Buffer,
  at: number,
  end: number,
  dataEnd: number,
  seed: number,
  path: string,
  isLast: boolean,
): string {
  const what = `at byte ${at}: checksum mismatch or invalid trailer in a frame of ${end - at} bytes`;
  throwIfProvenDurable(bytes, at, dataEnd, seed, path, isLast, what);
  if (end > dataEnd || bytes[end - 1] === 0)
    return `the end of a WAL frame of ${end - at} bytes was not written`;
  const first = at - (at % sectorBytes) + sectorBytes;
  for (let sector = first; sector + sectorBytes <= end - frameTrailerBytes; sector += sectorBytes) {
    if (isZero(bytes, sector, sector + sectorBytes)) {
      return `the disk sector at byte ${sector}, within a WAL frame of ${end - at} bytes, was not written`;
    }
  }
  throw corruptSegment(path, `${what}; the damage does not look like an interrupted write`);
}

/**
 * Throws a corruption error if damaged data in the write-ahead log is followed by a later write. Log writes
 * happen one at a time, so a later write proves that the damage is not from an interrupted write.
 */
function throwIfProvenDurable(
  bytes: Buffer,
  at: number,
  dataEnd: number,
  seed: number,
  path: string,
  isLast: boolean,
  what: string,
): void {
  if (!isLast)
    throw corruptSegment(
      path,
      `${what}; a crash during a write cannot explain this damage, because a later segment exists`,
    );
  for (let slot = at + slotBytes; slot < dataEnd; slot += slotBytes) {
    if (decodeFrameHeader(bytes, slot, seed) === undefined) continue;
    throw corruptSegment(
      path,
      `${what}; a crash during a write cannot explain this damage, because a later frame exists at byte ${slot}`,
    );
  }
}
