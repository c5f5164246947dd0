/** Creates the segment files of the write-ahead log and writes frames to the newest one. */

import { join } from "node:path";
import { writeFully } from "../../../lib/fs/file-operations.ts";
import type { Fs, FsFile } from "../../../lib/fs/fs.ts";
import type { HardState } from "../../raft/index.ts";
import { dataFrameBytes, encodeMarker, frameHeaderBytes, frameType, slotBytes } from "./format/frame.ts";
import type { FrameBuilder } from "./format/frame-builder.ts";
import { sectorBytes } from "./format/layout.ts";
import { encodeSegmentHeader, segmentHeaderBytes, segmentName, segmentSeed } from "./format/segment.ts";
import type { LiveSegment } from "./recovery.ts";
import type { SegmentPreparer } from "./segment-preparer.ts";

/** The settings that all segments of one log share. */
export interface SegmentIdentity {
  readonly fs: Fs;
  readonly directory: string;
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly salt: number;
  readonly segmentBytes: number;
}

/** The state of the log at the start of a new segment, which is recorded in its header. */
export interface SegmentStart {
  readonly sequence: number;
  readonly firstIndex: number;
  readonly frameSequence: number;
  readonly chain: number;
  readonly hardState: HardState;
}

/** The segment being written. Its file is opened so that every write is durable. */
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
 * Creates a segment that is large enough for a frame with `bodyBytes` bytes of records. The zeros and the
 * header are made durable before the file gets its final name, so a visible segment is always complete.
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
    await fs.rename(prepared.path, path);
    await fs.syncDirectory(directory);
  } catch (error) {
    await prepared.file.close();
    throw error;
  }
  const { sequence, firstIndex } = start;
  return { path, sequence, firstIndex, file: prepared.file, sizeBytes, seed: segmentSeed(header) };
}

/**
 * Appends frames to the log and switches to new segments. The caller must have only one call in flight at a
 * time.
 */
export class SegmentWriter {
  readonly #identity: SegmentIdentity;
  readonly #preparer: SegmentPreparer;
  #active: ActiveSegment;
  #offset: number;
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
   * True if no sync marker needs to be written to the log: either one already follows the last data frame, or
   * the segment has no space for one.
   */
  get endsWithMarker(): boolean {
    return this.#endsWithMarker || !this.#hasSpace(frameHeaderBytes);
  }

  /** Returns whether a frame with `bodyBytes` bytes of records fits in the active segment. */
  fits(bodyBytes: number): boolean {
    return this.#hasSpace(dataFrameBytes(bodyBytes));
  }

  /** Writes a frame, which must fit. `done` receives the frame's size in bytes once it is durable. */
  writeFrame(frame: FrameBuilder, done: (error: Error | undefined, bytes: number) => void): void {
    const { bytes, chain } = frame.seal(this.#frameSequence, this.#offset, this.#chain, this.#active.seed);
    this.#active.file.write([bytes], this.#offset, (error) => {
      if (error === undefined) {
        this.#offset += bytes.length;
        this.#frameSequence++;
        this.#chain = chain;
        this.#endsWithMarker = false;
        if (this.#offset > this.#active.sizeBytes / 2) this.#preparer.begin();
      }
      done(error, bytes.length);
    });
  }

  /**
   * Writes a sync marker, which states that all earlier frames are durable. Does nothing if the log already
   * ends with one, or if the segment has no space for one.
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

  /** Returns whether `bytes` more fit in the segment while leaving space for its end marker. */
  #hasSpace(bytes: number): boolean {
    return this.#offset + bytes + slotBytes <= this.#active.sizeBytes;
  }
}
