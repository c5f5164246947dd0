/** Prepares the next write to the write-ahead log, so that several appends can share one disk sync. */

import type { Entry, HardState, SnapshotMetadata } from "../../../raft/index.ts";
import { dataFrameBytes, frameHeaderBytes, sealFrame } from "./frame.ts";
import {
  encodeEntries,
  encodeHardState,
  encodeSnapshotRecord,
  entriesRecordBytes,
  hardStateRecordBytes,
  snapshotRecordBytes,
} from "./record.ts";

const INITIAL_BYTES = 16 * 1024;
/** Size up to which queued batches of entries are merged into one write. A larger batch is not split. */
export const MERGED_BODY_BYTES_MAX = 4 * 1024 * 1024;
/** Space for the hard state, padding and trailer, so that they do not cause a copy of large entries. */
const SLACK_BYTES = 1_024;
/** Maximum size of a buffer that is kept for the next write. */
const KEPT_BYTES_MAX = MERGED_BODY_BYTES_MAX + 2 * SLACK_BYTES;

/**
 * Collects records for the next write to the write-ahead log while the previous write is still in progress
 * (group commit).
 */
export class FrameBuilder {
  /** Callbacks to run, in order, once this write to the write-ahead log is durable. */
  readonly callbacks: (() => void)[] = [];
  readonly snapshots: SnapshotMetadata[] = [];
  entryCount = 0;
  /**
   * Index of the last Raft entry in the write-ahead log once this write completes. Undefined if the write
   * leaves that index unchanged.
   */
  lastIndex: number | undefined;
  lastHardState: HardState | undefined;
  #buffer: Buffer;
  #end = frameHeaderBytes;

  constructor(buffer: Buffer | undefined) {
    this.#buffer = buffer ?? Buffer.allocUnsafeSlow(INITIAL_BYTES);
  }

  get bodyBytes(): number {
    return this.#end - frameHeaderBytes;
  }

  hardState(state: HardState): void {
    this.#reserve(hardStateRecordBytes());
    this.#end = encodeHardState(this.#buffer, this.#end, state);
    this.lastHardState = state;
  }

  entries(entries: readonly Entry[], recordBytes = entriesRecordBytes(entries)): void {
    this.#reserve(recordBytes);
    this.#end = encodeEntries(this.#buffer, this.#end, entries);
    this.entryCount += entries.length;
    this.lastIndex = entries.at(-1)?.index ?? this.lastIndex;
  }

  snapshotRecord(metadata: SnapshotMetadata): void {
    this.#reserve(snapshotRecordBytes(metadata));
    this.#end = encodeSnapshotRecord(this.#buffer, this.#end, metadata);
    this.snapshots.push(metadata);
  }

  /**
   * Finishes a write-ahead log frame that will be written at file offset `position`. Returns the frame's
   * bytes and the running checksum, which the next data frame continues.
   */
  seal(sequence: number, position: number, chain: number, seed: number): { bytes: Buffer; chain: number } {
    const size = dataFrameBytes(this.bodyBytes);
    this.#reserve(size - this.#end);
    const bytes = this.#buffer.subarray(0, size);
    bytes.fill(0, this.#end);
    return { bytes, chain: sealFrame(bytes, this.bodyBytes, sequence, position, chain, seed) };
  }

  /**
   * Returns this frame's buffer so that a later write-ahead log frame can reuse it. Returns undefined if the
   * buffer is too large to keep.
   */
  reusable(): Buffer | undefined {
    return this.#buffer.length <= KEPT_BYTES_MAX ? this.#buffer : undefined;
  }

  #reserve(bytes: number): void {
    const needed = this.#end + bytes;
    if (needed <= this.#buffer.length) return;
    const doubled = Math.min(2 * this.#buffer.length, KEPT_BYTES_MAX);
    const grown = Buffer.allocUnsafeSlow(Math.max(needed + SLACK_BYTES, doubled));
    this.#buffer.copy(grown, 0, 0, this.#end);
    this.#buffer = grown;
  }
}
