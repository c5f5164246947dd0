/** Creates a write-ahead log, or opens an existing one and prepares it for appends after a crash. */

import { join } from "node:path";
import { assert } from "../../../lib/assert.ts";
import { StorageFailure } from "../../../lib/errors.ts";
import { readWhole, rewriteDirectory, writeAtomically, writeFully } from "../../../lib/fs/file-operations.ts";
import type { Fs, FsFile } from "../../../lib/fs/fs.ts";
import { secretUint32 } from "../../../lib/secure-random.ts";
import { type Entry, emptyHardState, type HardState, type SnapshotMetadata } from "../../raft/index.ts";
import { walFailure } from "./failure.ts";
import { encodeMarker, frameType } from "./format/frame.ts";
import { sectorBytes } from "./format/layout.ts";
import { isAuxiliaryFile, parseSegmentName } from "./format/segment.ts";
import { type RecoveredLog, recoverLog, zeroTorn } from "./recovery.ts";
import { LogReplay } from "./replay.ts";
import { SegmentPreparer } from "./segment-preparer.ts";
import { type ActiveSegment, createSegment, type SegmentIdentity, SegmentWriter } from "./segment-writer.ts";
import type { WalOptions } from "./types.ts";
import { Wal } from "./wal.ts";

/** An open write-ahead log, together with the Raft state and entries that were read from it at startup. */
export interface OpenedWal {
  readonly wal: Wal;
  /** The latest Raft hard state in the write-ahead log. All fields are zero if none was ever written. */
  readonly hardState: HardState;
  /**
   * The Raft log entries after the newest snapshot, or all entries if there is no snapshot. Their data is not
   * copied: it shares memory with the buffers into which the log files were read.
   */
  readonly entries: readonly Entry[];
  /**
   * The metadata of the newest snapshot that the write-ahead log refers to, if any. The member needs that
   * snapshot's file to start.
   */
  readonly snapshotRecord: SnapshotMetadata | undefined;
  /**
   * Describes the incomplete write, if any, that was discarded from the end of the write-ahead log when it was
   * opened. That write was never acknowledged.
   */
  readonly repaired: string | undefined;
}

const DEFAULT_SEGMENT_BYTES = 64 * 1024 * 1024;
const SEGMENT_BYTES_MIN = 4096;

/**
 * Creates the first segment file of a new write-ahead log.
 * @param salt - A random value by default. Tests pass a fixed one to get reproducible files.
 * @throws StorageFailure if the directory already has a log or cannot be written.
 */
export async function createWal(options: WalOptions, salt = secretUint32()): Promise<void> {
  const identity = identityOf(options, salt);
  const preparer = new SegmentPreparer(options.fs, options.log, options.directory, identity.segmentBytes);
  const start = { sequence: 0, firstIndex: 1, frameSequence: 1, chain: 0, hardState: emptyHardState };
  try {
    const names = await options.fs.readDirectory(options.directory);
    if (names.some((name) => parseSegmentName(name) !== undefined)) {
      throw new StorageFailure(
        `${options.directory} already contains a write-ahead log`,
        "Start with a different --data-dir.",
      );
    }
    const segment = await createSegment(identity, preparer, start, 0);
    await segment.file.close();
  } catch (error) {
    throw walFailure(error, options.directory);
  }
}

/** A write-ahead log that has been read and validated, but not changed. */
export interface InspectedWal extends Pick<OpenedWal, "hardState" | "entries" | "snapshotRecord"> {
  /** Completes `openWal` without reading the log again. */
  open(): Promise<OpenedWal>;
}

/** Reads and validates a write-ahead log without changing any file. Throws like `openWal`. */
export async function inspectWal(options: WalOptions): Promise<InspectedWal> {
  const recovered = await recoverLog(options, LogReplay);
  const { state: hardState, entries, newestSnapshot: snapshotRecord } = recovered.replay;
  return { hardState, entries, snapshotRecord, open: () => openRecovered(options, recovered) };
}

/**
 * Opens an existing write-ahead log for appending. Reads and validates the log, discards an incomplete final
 * write, and makes everything that was read durable.
 *
 * @throws StorageFailure on an I/O error, or if the log is corrupt or incomplete, belongs to another member, or
 *   has a newer format.
 */
export async function openWal(options: WalOptions): Promise<OpenedWal> {
  return await (await inspectWal(options)).open();
}

async function openRecovered(options: WalOptions, recovered: RecoveredLog): Promise<OpenedWal> {
  const { replay, scan, header, segments } = recovered;
  const last = segments.at(-1)!;
  const identity = identityOf(options, header.salt);
  const preparer = new SegmentPreparer(options.fs, options.log, options.directory, identity.segmentBytes);
  const { sizeBytes } = header;
  let writer: SegmentWriter;
  try {
    await removeTempFiles(options);
    await breakHardLink(options.fs, last.path);
    const file = await options.fs.open(last.path, { access: "write", durable: true });
    await makeDurable(options, recovered, file);
    const active: ActiveSegment = { ...last, file, sizeBytes, seed: recovered.seed };
    writer = new SegmentWriter(identity, preparer, active, { ...scan, offset: scan.endOffset });
    await writer.writeMarker();
  } catch (error) {
    throw walFailure(error, options.directory);
  }
  const repaired = repairOf(recovered, last.path);
  if (repaired !== undefined) options.log.warn(repaired);
  const snapshots = replay.snapshots.map(({ metadata, segmentSequence }) => ({
    index: metadata.index,
    segmentSequence,
  }));
  const { state: hardState, lastIndex, entries, newestSnapshot: snapshotRecord } = replay;
  const wal = new Wal(options, writer, preparer, {
    segments: [...segments],
    hardState,
    lastIndex,
    snapshots,
  });
  return { wal, hardState, entries, snapshotRecord, repaired };
}

async function removeTempFiles({ fs, directory }: WalOptions): Promise<void> {
  for (const name of await fs.readDirectory(directory))
    if (name.endsWith(".tmp") && !isAuxiliaryFile(name)) await fs.unlink(join(directory, name));
}

/**
 * Replaces a write-ahead log file with a private copy if the file has another hard link. This happens when a
 * data directory is copied with `cp -al`. The newest log file is modified in place, so a write in one
 * directory would otherwise corrupt the other.
 */
async function breakHardLink(fs: Fs, path: string): Promise<void> {
  if ((await fs.stat(path))?.linkCount === 1) return;
  await writeAtomically(fs, path, await readWhole(fs, path));
}

/**
 * Repairs the end of the write-ahead log at startup and makes it durable. Overwrites a partial write with
 * zeros, and adds the end marker to the previous segment file if it is missing.
 *
 * After a crash or a failed write, the last records may exist only in the page cache. They are written again,
 * because fsync alone can skip pages whose earlier write failed.
 */
async function makeDurable(options: WalOptions, recovered: RecoveredLog, file: FsFile): Promise<void> {
  const { scan, header, unsyncedFrames } = recovered;
  await zeroTorn(file, scan, header.sizeBytes);
  await writeFully(file, [unsyncedFrames], scan.durableOffset);
  await rewriteDirectory(options.fs, join(options.directory, "names.tmp"));
  const { unended } = recovered;
  if (unended === undefined) return;
  const before = await options.fs.open(unended.path, { access: "write", durable: true });
  try {
    await writeFully(before, [encodeMarker(frameType.end, unended.sequence, unended.seed)], unended.offset);
  } finally {
    await before.close();
  }
}

function repairOf({ scan }: RecoveredLog, path: string): string | undefined {
  if (scan.torn === undefined) return undefined;
  return `${path}: discarded an incomplete, unacknowledged write at bytes ${scan.endOffset} to ${scan.torn.end}: ${scan.torn.reason}`;
}

function identityOf(options: WalOptions, salt: number): SegmentIdentity {
  const { fs, directory, clusterId, memberId, segmentBytes = DEFAULT_SEGMENT_BYTES } = options;
  assert(
    segmentBytes >= SEGMENT_BYTES_MIN && segmentBytes % sectorBytes === 0,
    `segmentBytes must be a multiple of ${sectorBytes} and at least ${SEGMENT_BYTES_MIN}, but segmentBytes is ${segmentBytes}`,
  );
  return { fs, directory, clusterId, memberId, salt, segmentBytes };
}
