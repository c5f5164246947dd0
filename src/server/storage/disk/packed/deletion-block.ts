/**
 * Stores consecutive deletions of one revision together, because RocksDB's cost depends on the number of entries
 * and hardly on their size. On its own, a deletion takes five entries in `R`, `P` and `G` (see ../layout.ts). In a
 * deletion block it takes one entry in `P`, and the whole block takes three more.
 *
 * A block covers the sub-revisions from a multiple of `BLOCK_DELETIONS` up to the next multiple, and is stored under
 * the position of its last deletion. Both a lookup and an iterator therefore find it from any position in it.
 */

import { EMPTY, sliceOf, writeInto } from "../../../../lib/bytes.ts";
import { recordOf, type VersionedRecord } from "../../engine.ts";
import { payloadBytesOf } from "../../record-cost.ts";
import type { DiskDatabase, DiskOperation } from "../database.ts";
import {
  corruptDatabase,
  type DiskLayout,
  entryKind,
  type Garbage,
  garbageKind,
  POSITION_BYTES,
  type RecordPosition,
  readPosition,
  readStamp,
  readStreak,
  stampBytesOf,
  streakBitsOf,
  streakBytesOf,
  writePosition,
  writeVersionAndStamp,
} from "../layout.ts";

/** Number of deletions in a block. It is part of the on-disk format. */
export const BLOCK_DELETIONS = 32;
/** Length of the longest key in a block, in bytes. It keeps a block small enough to be read for a single key. */
export const BLOCK_KEY_BYTES_MAX = 1_024;

const STAMP_AT = 9;
const DELETION_HEADER_BYTES = POSITION_BYTES + 6;

/** One deletion of a block, with the version of the key that it deleted. */
export interface Deletion {
  readonly record: VersionedRecord;
  readonly before: Garbage;
}

/** Returns the position of the block that holds the deletion at the given position, if a block does. */
function blockPositionOf({ modRevision, sub }: RecordPosition): RecordPosition {
  return { modRevision, sub: sub - (sub % BLOCK_DELETIONS) + BLOCK_DELETIONS - 1 };
}

/** Returns whether a value from `R` or `P` is a block or refers to one. */
export function isBlock(bytes: Buffer): boolean {
  return bytes[0] === entryKind.block;
}

/**
 * Returns the keys of the two entries in `G` for the block at `position`. A compaction at the block's revision
 * removes the deleted versions, and only a later one removes the tombstones.
 */
export function blockGarbageKeys(layout: DiskLayout, { modRevision, sub }: RecordPosition) {
  return {
    versions: layout.garbage({ modRevision, sub }, garbageKind.blockVersions),
    tombstones: layout.garbage({ modRevision: modRevision + 1, sub }, garbageKind.blockTombstones),
  };
}

/**
 * Appends the writes that store a block to `into`. The block's fields, with sizes in bytes, are its kind (1), a
 * version field (8), the stamp and the streak, as in a record. Each deletion follows with the position of the deleted version
 * (12), the size of that version's value and note (4), the key's length (2) and the key.
 *
 * @param last - The last tombstone of the block.
 * @param deleted - The version that each tombstone of the block deletes.
 */
export function encodeBlock(
  layout: DiskLayout,
  last: VersionedRecord,
  deleted: readonly VersionedRecord[],
  into: DiskOperation[],
): void {
  let at = STAMP_AT + stampBytesOf(last.stamp) + streakBytesOf(streakBitsOf(last));
  const block = Buffer.allocUnsafe(
    deleted.reduce((sum, { key }) => sum + DELETION_HEADER_BYTES + key.length, at),
  );
  block[0] = entryKind.block;
  writeVersionAndStamp(block, 1, STAMP_AT, last);
  const reference = Buffer.allocUnsafe(1 + POSITION_BYTES);
  reference[0] = entryKind.block;
  writePosition(reference, 1, last.modRevision, last.sub);
  for (const version of deleted) {
    const { key } = version;
    writePosition(block, at, version.modRevision, version.sub);
    block.writeUInt32BE(payloadBytesOf(version), at + POSITION_BYTES);
    block.writeUInt16BE(key.length, at + POSITION_BYTES + 4);
    writeInto(block, key, at + DELETION_HEADER_BYTES);
    at += DELETION_HEADER_BYTES + key.length;
    into.push({ key: layout.oldVersion(key, version), value: reference });
  }
  const { versions, tombstones } = blockGarbageKeys(layout, last);
  for (const key of [layout.record(last), versions, tombstones]) into.push({ key, value: block });
}

/** Decodes the block that is stored at a position. Throws StorageFailure if it is corrupt. */
export function decodeBlock({ modRevision, sub: lastSub }: RecordPosition, bytes: Buffer): Deletion[] {
  const corrupt = (): Error =>
    corruptDatabase(
      `the deletions at revision ${modRevision} (up to sub-revision ${lastSub}) cannot be read`,
    );
  if (!isBlock(bytes) || bytes.length < STAMP_AT) throw corrupt();
  const stamp = readStamp(bytes, 1, STAMP_AT);
  const deletions: Deletion[] = [];
  const bits = stamp === undefined ? 0 : (bytes[1] ?? 0);
  const streakAt = STAMP_AT + stampBytesOf(stamp);
  const streak = readStreak(bytes, bits, streakAt);
  let at = streakAt + streakBytesOf(bits);
  for (let sub = lastSub - BLOCK_DELETIONS + 1; sub <= lastSub; sub++) {
    const keyAt = at + DELETION_HEADER_BYTES;
    if (keyAt > bytes.length) throw corrupt();
    const end = keyAt + bytes.readUInt16BE(keyAt - 2);
    if (end > bytes.length) throw corrupt();
    const key = sliceOf(bytes, keyAt, end);
    const deleted = readPosition(bytes, at);
    const valueBytes = bytes.readUInt32BE(at + POSITION_BYTES);
    const fields = { key, modRevision, sub, createRevision: 0, version: 0, value: EMPTY, lease: 0n, streak };
    deletions.push({
      record: recordOf(fields, true, stamp),
      before: { modRevision: deleted.modRevision, sub: deleted.sub, valueBytes, key },
    });
    at = end;
  }
  return deletions;
}

/** Returns the deletion at each of the given positions if a block holds it. Reads each block once. */
export async function readDeletions(
  database: DiskDatabase,
  layout: DiskLayout,
  positions: readonly (RecordPosition | undefined)[],
): Promise<(Deletion | undefined)[]> {
  const nameOf = ({ modRevision, sub }: RecordPosition): string =>
    `${modRevision} ${Math.floor(sub / BLOCK_DELETIONS)}`;
  const blocks = [
    ...new Map(positions.flatMap((at) => (at ? [[nameOf(at), blockPositionOf(at)] as const] : []))),
  ];
  if (blocks.length === 0) return [];
  const values = await database.getMany(blocks.map(([, at]) => blockGarbageKeys(layout, at).versions));
  const found = new Map(blocks.map(([name, at], i) => [name, values[i] && decodeBlock(at, values[i])]));
  return positions.map((at) => at && found.get(nameOf(at))?.[at.sub % BLOCK_DELETIONS]);
}

/** Returns the position of the block that deleted an old version, given the version's value in `P`. */
export function deletingBlockOf(bytes: Buffer): RecordPosition | undefined {
  return isBlock(bytes) ? readPosition(bytes, 1) : undefined;
}
