/** Creates the segment files of the write-ahead log and writes frames to the newest one. */

import { join } from "node:path";
import { renameDurably, writeFully } from "../../../lib/fs/file-operations.ts";
import type { Fs, FsFile } from "../../../lib/fs/fs.ts";
import type { HardState } from "../../raft/index.ts";
import { dataFrameBytes, encodeMarker, frameHeaderBytes, frameType, slotBytes } from "./format/frame.ts";
import type { FrameBuilder } from "./format/frame-builder.ts";
import { sectorBytes } from "./format/layout.ts";
import { encodeSegmentHeader, segmentHeaderBytes, segmentName, segmentSeed } from "./format/segment.ts";
import type { LiveSegment } from "./recovery.ts";
import type { SegmentPreparer } from "./segment-preparer.ts";

/** If such frames fill this share of a segment, the disk's bandwidth matters more than the time of a sync. */
const LARGE_FRAMES = { bytesMin: 512 * 1024, share: 0.9 };

/** The settings that all segment files of a write-ahead log share. */
export interface SegmentIdentity {
  readonly fs: Fs;
  readonly directory: string;
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly salt: number;
  readonly segmentBytes: number;
}

/**
 * The state of the write-ahead log when a new segment file is started. It is stored in the new file's header.
 */
export interface SegmentStart {
  readonly sequence: number;
  readonly firstIndex: number;
  readonly frameSequence: number;
  readonly chain: number;
  readonly hardState: HardState;
}

/**
 * The segment file that the write-ahead log currently appends to. The file is opened in a mode that makes
 * each write durable.
 */
export interface ActiveSegment extends LiveSegment {
  readonly file: FsFile;
  readonly sizeBytes: number;
  readonly seed: number;
}

/** The position in the current segment file at which the write-ahead log's next frame will be written. */
export interface WritePosition {
  readonly offset: number;
  readonly frameSequence: number;
  readonly chain: number;
  readonly endsWithMarker: boolean;
}

/**
 * Creates a write-ahead log segment file with capacity for at least `bodyBytes` bytes of records. The file is
 * filled with zeros, given its header and made durable under a temporary name, so that a crash cannot leave
 * an incomplete segment.
 */
export async function createSegment(
  identity: SegmentIdentity,
  preparer: SegmentPreparer,
  start: SegmentStart,
  bodyBytes: number,
): Promise<ActiveSegment> {
  const { fs, directory, clusterId, memberId, salt, segmentBytes } = identity;
  const needed = segmentHeaderBytes + dataFrameBytes(bodyBytes) + slotBytes;
  const sizeBytes = Math.max(segmentBytes, Math.ceil(needed / sectorBytes) * sectorBytes);
  const header = encodeSegmentHeader({ ...start, clusterId, memberId, salt, sizeBytes });
  const path = join(directory, segmentName(start.sequence, start.firstIndex));
  const prepared = await preparer.take(sizeBytes);
  try {
    await writeFully(prepared.file, [header], 0);
    await renameDurably(fs, prepared.path, path);
  } catch (error) {
    await prepared.file.close();
    throw error;
  }
  const { sequence, firstIndex } = start;
  return { path, sequence, firstIndex, file: prepared.file, sizeBytes, seed: segmentSeed(header) };
}

/**
 * Appends batches of records to the write-ahead log and starts new segment files. Each call must finish
 * before the next one begins.
 */
export class SegmentWriter {
  readonly #identity: SegmentIdentity;
  readonly #preparer: SegmentPreparer;
  #active: ActiveSegment;
  #offset: number;
  #largeFramesBytes = 0;
  #frameSequence: number;
  #chain: number;
  #endsWithMarker: boolean;

  constructor(
    identity: SegmentIdentity,
    preparer: SegmentPreparer,
    active: ActiveSegment,
    position: WritePosition,
  ) {
    this.#identity = identity;
    this.#preparer = preparer;
    this.#active = active;
    this.#offset = position.offset;
    this.#frameSequence = position.frameSequence;
    this.#chain = position.chain;
    this.#endsWithMarker = position.endsWithMarker;
  }

  get active(): LiveSegment {
    return this.#active;
  }

  /**
   * True if the write-ahead log already ends with a sync marker, or if the current file has no space for one.
   * A sync marker is a record stating that all earlier data is durable.
   */
  get endsWithMarker(): boolean {
    return this.#endsWithMarker || !this.#hasSpace(frameHeaderBytes);
  }

  /** Returns whether a batch of records of `bodyBytes` bytes fits in the current write-ahead log file. */
  fits(bodyBytes: number): boolean {
    return this.#hasSpace(dataFrameBytes(bodyBytes));
  }

  /**
   * Writes a batch of records to the current write-ahead log file. The caller must have checked that it fits.
   * `done` is called with the batch's size in bytes once it is durable, or with an error if the write fails.
   */
  writeFrame(frame: FrameBuilder, done: (error: Error | undefined, bytes: number) => void): void {
    const { bytes, chain } = frame.seal(this.#frameSequence, this.#offset, this.#chain, this.#active.seed);
    this.#active.file.write([bytes], this.#offset, (error) => {
      if (error === undefined) {
        this.#offset += bytes.length;
        if (bytes.length >= LARGE_FRAMES.bytesMin) this.#largeFramesBytes += bytes.length;
        this.#frameSequence++;
        this.#chain = chain;
        this.#endsWithMarker = false;
        if (this.#offset > this.#active.sizeBytes / 2)
          this.#preparer.begin(this.#largeFramesBytes > LARGE_FRAMES.share * this.#offset);
      }
      done(error, bytes.length);
    });
  }

  /**
   * Appends a marker to the write-ahead log to state that all earlier data is durable. Does nothing if the
   * log already ends with such a marker or the current file has no space for one.
   */
  async writeMarker(): Promise<void> {
    if (this.endsWithMarker) return;
    await this.#writeMarker(frameType.marker);
    this.#offset += frameHeaderBytes;
    this.#endsWithMarker = true;
  }

  /**
   * Switches the log to a new segment file that can hold a frame with `bodyBytes` bytes of records. Once the
   * new file is durable, an end marker is written to the old one. That marker lets recovery notice if the new
   * file goes missing.
   */
  async cut(bodyBytes: number, firstIndex: number, hardState: HardState): Promise<void> {
    const old = this.#active;
    const start: SegmentStart = {
      sequence: old.sequence + 1,
      firstIndex,
      frameSequence: this.#frameSequence,
      chain: this.#chain,
      hardState,
    };
    const next = await createSegment(this.#identity, this.#preparer, start, bodyBytes);
    await this.#writeMarker(frameType.end);
    await old.file.close();
    this.#active = next;
    this.#largeFramesBytes = 0;
    this.#offset = segmentHeaderBytes;
    this.#endsWithMarker = true;
  }

  close(): Promise<void> {
    return this.#active.file.close();
  }

  #writeMarker(type: 2 | 3): Promise<void> {
    const marker = encodeMarker(type, this.#frameSequence - 1, this.#active.seed);
    return writeFully(this.#active.file, [marker], this.#offset);
  }

  /**
   * Returns whether the current write-ahead log file has capacity for `bytes` more bytes, plus the marker that
   * ends the file.
   */
  #hasSpace(bytes: number): boolean {
    return this.#offset + bytes + slotBytes <= this.#active.sizeBytes;
  }
}
