/** Reads committed entries from the files of a write-ahead log that is in use, for an archive that has fallen behind. */

import { errorCode, type Fs, type FsFile } from "../../../lib/fs/fs.ts";
import type { Entry, HardState, SnapshotMetadata } from "../../raft/index.ts";
import {
  applyMask,
  chainOf,
  dataFrameBytes,
  decodeFrameHeader,
  frameHeaderBytes,
  frameType,
  isTrailer,
} from "./format/frame.ts";
import { decodeRecords, type RecordSink } from "./format/record.ts";
import { decodeSegmentHeader, segmentHeaderBytes, segmentSeed } from "./format/segment.ts";
import type { LiveSegment } from "./recovery.ts";

/** Number of bytes that are read and decoded at a time, unless one frame is larger. */
const BLOCK_BYTES = 262_144;

/**
 * Yields consecutive committed entries, starting at index `from`. It ends without an error where the files have no
 * further entry: at the end of the log, at a snapshot from the leader, at a deleted file or at a corrupt frame.
 *
 * @param segments - The log's current files. The list may change during the iteration.
 * @param isCommitted - Recognizes committed entries at the end of the log, whose commit index may not be written yet.
 */
export async function* readCommitted(
  fs: Fs,
  segments: readonly LiveSegment[],
  from: number,
  isCommitted: (entry: Entry) => boolean,
): AsyncGenerator<readonly Entry[], void> {
  const sink = new CommitFilter(from);
  let segment = segments.findLast(({ firstIndex }) => firstIndex <= from);
  let chain: number | undefined;
  while (segment !== undefined && !sink.hasGap) {
    const file = await fs.open(segment.path, { access: "read" }).catch((error: unknown) => {
      if (errorCode(error) !== "ENOENT") throw error;
    });
    if (file === undefined) break;
    try {
      const head = await readBlock(file, 0, segmentHeaderBytes);
      if (head.length < segmentHeaderBytes) break;
      const header = decodeSegmentHeader(head, segment.path);
      // The checksums differ if the previous file was not read to its end.
      if (chain !== undefined && chain !== header.chain) break;
      chain = header.chain;
      sink.hardState(header.hardState);
      for await (chain of decodeFrames(file, segmentSeed(head), header.chain, sink)) {
        if (sink.committed.length > 0) yield sink.committed.splice(0);
        if (sink.hasGap) break;
      }
    } finally {
      await file.close();
    }
    const sequence: number = segment.sequence + 1;
    segment = segments.find((each) => each.sequence === sequence);
  }
  sink.commit(sink.pending.findLast(isCommitted)?.index ?? 0);
  if (sink.committed.length > 0) yield sink.committed;
}

/** Passes the records of a file's valid frames to `sink`, and yields the running checksum after each block. */
async function* decodeFrames(
  file: FsFile,
  seed: number,
  chain: number,
  sink: RecordSink,
): AsyncGenerator<number> {
  let offset = segmentHeaderBytes;
  let wantedBytes = BLOCK_BYTES;
  for (let isEnded = false; !isEnded;) {
    const block = await readBlock(file, offset, wantedBytes);
    isEnded = block.length < wantedBytes;
    let at = 0;
    wantedBytes = BLOCK_BYTES;
    while (at + frameHeaderBytes <= block.length) {
      const frame = decodeFrameHeader(block, at, seed);
      if (frame !== undefined && frame.type !== frameType.data) {
        at += frameHeaderBytes;
        continue;
      }
      const end = at + dataFrameBytes(frame?.bodyBytes ?? 0);
      if (frame !== undefined && end > block.length) {
        wantedBytes = Math.max(BLOCK_BYTES, end - at);
        break;
      }
      const next = frame && chainOf(block, at, end, chain);
      if (frame === undefined || !isTrailer(block, end, next!)) {
        isEnded = true;
        break;
      }
      if (frame.mask !== 0) applyMask(block, at, end, frame.mask);
      decodeRecords(block, at + frameHeaderBytes, at + frameHeaderBytes + frame.bodyBytes, sink);
      chain = next!;
      at = end;
    }
    offset += at;
    yield chain;
  }
}

async function readBlock(file: FsFile, offset: number, bytes: number): Promise<Buffer> {
  const block = Buffer.allocUnsafeSlow(bytes);
  return block.subarray(0, await file.read(block, offset));
}

/** Holds back each entry until a later record proves that no leader has overwritten it. */
class CommitFilter implements RecordSink {
  readonly committed: Entry[] = [];
  /** Consecutive entries that start at `#nextIndex`. */
  readonly pending: Entry[] = [];
  /** Whether a snapshot from the leader has replaced the next entries. */
  hasGap = false;
  #nextIndex: number;

  constructor(from: number) {
    this.#nextIndex = from;
  }

  entry(entry: Entry): void {
    const position = entry.index - this.#nextIndex;
    if (position > this.pending.length) this.hasGap = true;
    if (this.hasGap) return;
    this.pending.length = Math.max(0, position);
    if (position >= 0) this.pending.push(entry);
  }

  hardState({ commit }: HardState): void {
    this.commit(commit);
  }

  snapshotRecord({ index, term }: SnapshotMetadata): void {
    if (index < this.#nextIndex) return;
    if (this.pending[index - this.#nextIndex]?.term === term) this.commit(index);
    else this.hasGap = true;
  }

  commit(index: number): void {
    if (this.hasGap || index < this.#nextIndex) return;
    const entries = this.pending.splice(0, index - this.#nextIndex + 1);
    for (const entry of entries) this.committed.push(entry);
    this.#nextIndex += entries.length;
  }
}
