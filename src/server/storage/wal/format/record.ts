/**
 * Encodes and decodes the contents of the write-ahead log: Raft entries, hard state (term, vote and commit
 * index) and references to snapshots. frame.ts wraps these records for writing.
 */

import { DecodeError } from "../../../../lib/errors.ts";
import type { ConfState, Entry, EntryType, HardState, SnapshotMetadata } from "../../../raft/index.ts";
import { readUint64, writeUint64 } from "./layout.ts";

// Byte layout of the records in a frame's body. Records follow each other without padding, and numbers are
// little-endian. Each record starts with its kind as a u32.
//
// - Hard state (1): term u64, vote u64, commit u64.
// - Entries (2): count u32, first index u64, term u64; then for each entry (size << 2 | type) u32 and the data.
// - Snapshot (3): autoLeave u32, index u64, term u64; then the four lists of member ids in ID_LISTS, each as a
//   count u32 and ids u64.

/**
 * The kinds of record in the write-ahead log: Raft's hard state (term, vote and commit index), consecutive
 * Raft entries of one term, and a reference to a snapshot.
 */
const recordKind = { hardState: 1, entries: 2, snapshotRecord: 3 } as const;

const HARD_STATE_BYTES = 28;
const RUN_HEADER_BYTES = 24;
const ENTRY_HEADER_BYTES = 4;
const SNAPSHOT_HEADER_BYTES = 24;
const ID_LISTS = ["voters", "learners", "votersOutgoing", "learnersNext"] as const;

/**
 * Callbacks that receive the records decoded from the write-ahead log, in the order in which they were
 * written.
 */
export interface RecordSink {
  hardState(state: HardState): void;
  /**
   * Receives one Raft entry decoded from the write-ahead log. The entry's data shares memory with the buffer
   * being decoded; it is not a copy.
   */
  entry(entry: Entry): void;
  snapshotRecord(metadata: SnapshotMetadata): void;
}

export function hardStateRecordBytes(): number {
  return HARD_STATE_BYTES;
}

/** Returns the number of bytes that encodeEntries writes for `entries`. */
export function entriesRecordBytes(entries: readonly Entry[]): number {
  let bytes = 0;
  let previous: Entry | undefined;
  for (const entry of entries) {
    if (previous === undefined || !continuesRun(previous, entry)) bytes += RUN_HEADER_BYTES;
    bytes += ENTRY_HEADER_BYTES + entry.data.length;
    previous = entry;
  }
  return bytes;
}

export function snapshotRecordBytes({ confState }: SnapshotMetadata): number {
  return ID_LISTS.reduce((bytes, list) => bytes + 4 + confState[list].length * 8, SNAPSHOT_HEADER_BYTES);
}

/**
 * Encodes Raft's hard state (term, vote and commit index) as a write-ahead log record at offset `at`. Returns
 * the offset after the record.
 */
export function encodeHardState(target: Buffer, at: number, state: HardState): number {
  target.writeUInt32LE(recordKind.hardState, at);
  writeUint64(target, at + 4, state.term);
  target.writeBigUInt64LE(state.vote, at + 12);
  writeUint64(target, at + 20, state.commit);
  return at + HARD_STATE_BYTES;
}

/**
 * Encodes Raft entries for the write-ahead log at offset `at`, and returns the offset after them. Entries
 * with the same term and consecutive indexes share one header.
 */
export function encodeEntries(target: Buffer, at: number, entries: readonly Entry[]): number {
  let previous: Entry | undefined;
  let countAt = 0;
  let count = 0;
  for (const entry of entries) {
    if (previous === undefined || !continuesRun(previous, entry)) {
      if (previous !== undefined) target.writeUInt32LE(count, countAt);
      target.writeUInt32LE(recordKind.entries, at);
      countAt = at + 4;
      count = 0;
      writeUint64(target, at + 8, entry.index);
      writeUint64(target, at + 16, entry.term);
      at += RUN_HEADER_BYTES;
    }
    target.writeUInt32LE(entry.data.length * 4 + entry.type, at);
    target.set(entry.data, at + ENTRY_HEADER_BYTES);
    at += ENTRY_HEADER_BYTES + entry.data.length;
    count++;
    previous = entry;
  }
  if (previous !== undefined) target.writeUInt32LE(count, countAt);
  return at;
}

/**
 * Encodes a snapshot's index, term and membership as a write-ahead log record at offset `at`. Returns the
 * offset after the record.
 */
export function encodeSnapshotRecord(target: Buffer, at: number, metadata: SnapshotMetadata): number {
  const { confState } = metadata;
  target.writeUInt32LE(recordKind.snapshotRecord, at);
  target.writeUInt32LE(confState.autoLeave ? 1 : 0, at + 4);
  writeUint64(target, at + 8, metadata.index);
  writeUint64(target, at + 16, metadata.term);
  at += SNAPSHOT_HEADER_BYTES;
  for (const list of ID_LISTS) {
    target.writeUInt32LE(confState[list].length, at);
    at += 4;
    for (const id of confState[list]) {
      target.writeBigUInt64LE(id, at);
      at += 8;
    }
  }
  return at;
}

/**
 * Decodes the write-ahead log records in a range of a buffer and passes each one to the callbacks in `sink`.
 * Throws DecodeError if a record is malformed.
 */
export function decodeRecords(source: Buffer, start: number, end: number, sink: RecordSink): void {
  let at = start;
  while (at < end) {
    const kind = readUint32(source, at, end);
    if (kind === recordKind.entries) at = decodeRun(source, at, end, sink);
    else if (kind === recordKind.hardState) at = decodeHardState(source, at, end, sink);
    else if (kind === recordKind.snapshotRecord) at = decodeSnapshotRecord(source, at, end, sink);
    else throw new DecodeError(`the WAL record at byte ${at} has the unknown record kind ${kind}`);
  }
}

function continuesRun(previous: Entry, entry: Entry): boolean {
  return entry.index === previous.index + 1 && entry.term === previous.term;
}

function readUint32(source: Buffer, at: number, end: number): number {
  assertAvailable(at, 4, end);
  return source.readUInt32LE(at);
}

function assertAvailable(at: number, bytes: number, end: number): void {
  if (at + bytes > end)
    throw new DecodeError(
      `a WAL record is truncated: it needs ${bytes} bytes at byte ${at}, but the data ends at byte ${end}`,
    );
}

function decodeHardState(source: Buffer, at: number, end: number, sink: RecordSink): number {
  assertAvailable(at, HARD_STATE_BYTES, end);
  const vote = source.readBigUInt64LE(at + 12);
  sink.hardState({ term: readUint64(source, at + 4), vote, commit: readUint64(source, at + 20) });
  return at + HARD_STATE_BYTES;
}

function decodeRun(source: Buffer, at: number, end: number, sink: RecordSink): number {
  assertAvailable(at, RUN_HEADER_BYTES, end);
  const count = source.readUInt32LE(at + 4);
  const firstIndex = readUint64(source, at + 8);
  const term = readUint64(source, at + 16);
  at += RUN_HEADER_BYTES;
  for (let i = 0; i < count; i++) {
    const word = readUint32(source, at, end);
    const type = entryTypeOf(word & 3, at);
    const dataAt = at + ENTRY_HEADER_BYTES;
    const size = word >>> 2;
    assertAvailable(dataAt, size, end);
    at = dataAt + size;
    sink.entry({ term, index: firstIndex + i, type, data: source.subarray(dataAt, at) });
  }
  return at;
}

function entryTypeOf(value: number, at: number): EntryType {
  if (value === 0 || value === 1 || value === 2) return value;
  throw new DecodeError(`the Raft log entry at byte ${at} has the unknown entry type ${value}`);
}

function decodeSnapshotRecord(source: Buffer, at: number, end: number, sink: RecordSink): number {
  assertAvailable(at, SNAPSHOT_HEADER_BYTES, end);
  const autoLeave = source.readUInt32LE(at + 4);
  if (autoLeave > 1)
    throw new DecodeError(
      `the autoLeave flag of the snapshot record at byte ${at + 4} is ${autoLeave}, but must be 0 or 1`,
    );
  const index = readUint64(source, at + 8);
  const term = readUint64(source, at + 16);
  const lists: bigint[][] = [];
  at += SNAPSHOT_HEADER_BYTES;
  for (const _ of ID_LISTS) {
    const count = readUint32(source, at, end);
    at += 4;
    assertAvailable(at, count * 8, end);
    const ids: bigint[] = [];
    for (let i = 0; i < count; i++) ids.push(source.readBigUInt64LE(at + i * 8));
    lists.push(ids);
    at += count * 8;
  }
  const [voters, learners, votersOutgoing, learnersNext] = lists as [bigint[], bigint[], bigint[], bigint[]];
  const confState: ConfState = {
    voters,
    learners,
    votersOutgoing,
    learnersNext,
    autoLeave: autoLeave === 1,
  };
  sink.snapshotRecord({ confState, index, term });
  return at;
}
