/** Reads the appendix of a backup, which may be corrupt or malicious. */

import { zstdDecompressSync } from "node:zlib";
import { type BackupHistory, decodeAuthRecords, decodeBackupHistory } from "../../../codec/index.ts";
import { toBytes } from "../../../lib/bytes.ts";
import { DecodeError } from "../../../lib/errors.ts";
import type { FsFile } from "../../../lib/fs/fs.ts";
import { commitTimeRowBytes, decodeStateChunk, isStorable } from "../../state/index.ts";
import { blocksOf, recordOf, snapshotChunkBytesMax, type VersionedRecord } from "../../storage/index.ts";
import { decodeFrameHeader, FRAME_HEADER_BYTES, frameKind, MAGIC } from "./layout.ts";

type File = Pick<FsFile, "read">;

/**
 * Call `withStamps` for all records, and then read `files`. All methods throw DecodeError for an invalid appendix, and I/O errors
 * propagate.
 */
export class AppendixReader {
  readonly facts: BackupHistory;
  readonly #frames: Frames;
  #rows: readonly VersionedRecord[] = [];
  #nextRow = 0;
  #hasMoreRows = true;
  /** The row that applies to the last record. */
  #row: VersionedRecord | undefined;

  private constructor(frames: Frames, facts: BackupHistory) {
    this.#frames = frames;
    this.facts = facts;
  }

  /**
   * Opens the appendix between two offsets. Returns undefined if there is none, because etcd has written the database again.
   *
   * @param compactRevision - That of the database. No erasure reaches beyond it.
   */
  static async open(
    file: File,
    start: number,
    end: number,
    compactRevision: number,
  ): Promise<AppendixReader | undefined> {
    const frames = new Frames(file, start, end);
    if (end - start < MAGIC.length || !MAGIC.equals(await frames.take(MAGIC.length))) return undefined;
    const bytes = await frames.takeCompressed(frameKind.facts);
    if (bytes === undefined) throw malformed();
    const facts = decodeBackupHistory(bytes);
    decodeAuthRecords(toBytes(facts.auth));
    const erased = [facts.forgottenRevision, ...facts.keyErasures.map(({ revision }) => revision)];
    const isErasedAhead = erased.some((revision) => revision > Math.max(0, compactRevision));
    if (isErasedAhead || facts.commitTimes.length % commitTimeRowBytes !== 0) throw malformed();
    return new AppendixReader(frames, facts);
  }

  /** Returns the next records of the database with their stamps and streaks. */
  async withStamps(records: readonly VersionedRecord[]): Promise<VersionedRecord[]> {
    const stamped: VersionedRecord[] = [];
    for (const record of records) {
      for (;;) {
        if (this.#nextRow === this.#rows.length && this.#hasMoreRows) await this.#readRows();
        const next = this.#rows[this.#nextRow];
        if (next === undefined || (next.modRevision - record.modRevision || next.sub - record.sub) > 0) break;
        this.#row = next;
        this.#nextRow++;
      }
      const { key, modRevision, sub, createRevision, version, value, lease, tombstone } = record;
      const { streak, lastChange, stamp } = this.#row ?? record;
      const fields = { key, modRevision, sub, createRevision, version, value, lease, streak, lastChange };
      stamped.push(recordOf(fields, tombstone, stamp));
    }
    return stamped;
  }

  /** Yields the blocks of each change file. The files have their own checksums, which a member verifies. */
  async *files(): AsyncGenerator<AsyncIterable<Uint8Array>, void> {
    if (this.#hasMoreRows && this.#nextRow === this.#rows.length) await this.#readRows();
    if (this.#nextRow < this.#rows.length)
      throw new DecodeError("the backup's history has the author of a version that the backup lacks");
    for (;;) {
      const length = await this.#frames.enter(frameKind.changeFile);
      if (length === undefined) break;
      yield this.#frames.takeBlocks(length);
    }
    if ((await this.#frames.enter(frameKind.end)) !== 0) throw malformed();
  }

  async #readRows(): Promise<void> {
    const bytes = await this.#frames.takeCompressed(frameKind.stamps);
    this.#hasMoreRows = bytes !== undefined;
    this.#rows = bytes === undefined ? [] : decodeStateChunk(bytes).records;
    this.#nextRow = 0;
    if ((bytes !== undefined && this.#rows.length === 0) || !this.#rows.every(fitsEngines)) throw malformed();
  }
}

function fitsEngines({ stamp, lastChange }: VersionedRecord): boolean {
  if (stamp === undefined) return true;
  const { timeMs = 0, originHash = 0, authorHash = 0 } = lastChange ?? {};
  return (
    isStorable(stamp) &&
    stamp.authorKind > 0 &&
    Math.min(stamp.timeMs, timeMs) >= 0 &&
    Math.max(originHash, authorHash) < 2 ** 32
  );
}

function malformed(cause?: unknown): DecodeError {
  return new DecodeError("the backup's history is malformed or truncated", { cause });
}

/** A position in the sequence of frames. */
class Frames {
  readonly #file: File;
  readonly #end: number;
  #at: number;

  constructor(file: File, start: number, end: number) {
    this.#file = file;
    this.#at = start;
    this.#end = end;
  }

  /** Moves to the content of the next frame and returns its length, unless the frame is of another kind. */
  async enter(kind: number): Promise<number | undefined> {
    const header = decodeFrameHeader(await this.take(FRAME_HEADER_BYTES));
    if (header.kind === kind) return header.length;
    this.#at -= FRAME_HEADER_BYTES;
    return undefined;
  }

  /** Returns the decompressed content of the next frame, unless the frame is of another kind. */
  async takeCompressed(kind: number): Promise<Buffer | undefined> {
    const length = await this.enter(kind);
    if (length === undefined) return undefined;
    if (length > snapshotChunkBytesMax) throw malformed();
    const compressed = await this.take(length);
    try {
      return zstdDecompressSync(compressed, { maxOutputLength: snapshotChunkBytesMax });
    } catch (error) {
      throw malformed(error);
    }
  }

  async take(length: number): Promise<Buffer> {
    const bytes = Buffer.allocUnsafeSlow(length);
    if ((await this.#file.read(bytes, this.#skip(length))) < length) throw malformed();
    return bytes;
  }

  /** Returns the next bytes, which the caller need not read. */
  takeBlocks(length: number): AsyncIterable<Uint8Array> {
    const start = this.#skip(length);
    return blocksOf({ read: (target, position) => this.#file.read(target, start + position) }, length);
  }

  /** Returns the position before the skipped bytes. */
  #skip(length: number): number {
    if (length > this.#end - this.#at) throw malformed();
    this.#at += length;
    return this.#at - length;
  }
}
