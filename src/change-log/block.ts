/**
 * Encodes and decodes the blocks of a change file, before compression.
 *
 * A block is a sequence of entries, each of which holds one record. The entry before a change is the version that the change
 * replaced. Usually that is the key's preceding change. Otherwise it is an extra entry that is not a change itself, so that a
 * block can be read alone.
 *
 * An entry is a byte of flags, followed by the fields that the flags call for. Numbers are varints, and a text follows its length.
 * The codec is written by hand so that a reader creates no objects for the keys that it skips.
 */

import { type ByteString, EMPTY, sliceOf, writeInto } from "../lib/bytes.ts";
import type { Change, ChangeRecord, ChangeStamp } from "./types.ts";

const flag = {
  isChange: 1,
  /** The preceding entry is the version that this change replaced. */
  hasPrevious: 2,
  /** Otherwise the key is that of the preceding entry. */
  hasKey: 4,
  isTombstone: 8,
  hasLease: 16,
  /** The entry has a streak and a time. */
  hasStamp: 32,
  /** Otherwise the author, the note and the operation are those of the preceding stamp. */
  hasAuthor: 64,
  isTimeUpperBound: 128,
} as const;

/** An upper bound on the size of an entry without its key and value, in bytes. It includes the longest stamp. */
const ENTRY_BYTES_MAX = 1_024;
const INITIAL_BYTES = 128 * 1024;

export class BlockEncoder {
  #bytes = Buffer.allocUnsafeSlow(INITIAL_BYTES);
  #length = 0;
  #last: ChangeRecord | undefined;
  #lastStamp: ChangeStamp | undefined;

  get sizeBytes(): number {
    return this.#length;
  }

  add({ record, previous }: Change): void {
    if (previous === undefined) {
      this.#addEntry(record, flag.isChange);
      return;
    }
    const last = this.#last;
    const isPresent =
      last?.modRevision === previous.modRevision && last.sub === previous.sub && last.key === previous.key;
    if (!isPresent) this.#addEntry(previous, 0);
    this.#addEntry(record, flag.isChange | flag.hasPrevious);
  }

  /** Returns the block and starts the next one. The result is valid only until the next call of `add`. */
  take(): Buffer {
    const block = this.#bytes.subarray(0, this.#length);
    this.#length = 0;
    this.#last = undefined;
    this.#lastStamp = undefined;
    return block;
  }

  #addEntry(record: ChangeRecord, roleFlags: number): void {
    const { key, value, lease, stamp } = record;
    this.#reserve(ENTRY_BYTES_MAX + key.length + value.length);
    const flagsAt = this.#length++;
    let flags = roleFlags;
    if (key !== this.#last?.key) {
      flags |= flag.hasKey;
      this.#writeText(key);
    }
    this.#writeNumber(record.modRevision);
    this.#writeNumber(record.sub);
    if (record.tombstone) flags |= flag.isTombstone;
    else {
      this.#writeNumber(record.modRevision - record.createRevision);
      this.#writeNumber(record.version);
      this.#writeText(value);
    }
    if (lease !== 0n) {
      flags |= flag.hasLease;
      this.#length = this.#bytes.writeBigInt64LE(lease, this.#length);
    }
    if (stamp !== undefined) flags |= this.#writeStamp(stamp, record.streak);
    if (stamp?.isTimeUpperBound) flags |= flag.isTimeUpperBound;
    this.#bytes[flagsAt] = flags;
    this.#last = record;
  }

  /** Returns the flags that describe what was written. */
  #writeStamp(stamp: ChangeStamp, streak = 0): number {
    const { authorKind, author, note, operation } = stamp;
    const last = this.#lastStamp;
    this.#lastStamp = stamp;
    this.#writeNumber(streak);
    this.#writeNumber(stamp.timeMs);
    if (isSameOrigin(stamp, last)) return flag.hasStamp;
    this.#writeNumber(authorKind);
    this.#writeText(author);
    this.#writeText(note);
    this.#writeText(operation ?? EMPTY);
    return flag.hasStamp | flag.hasAuthor;
  }

  #writeNumber(number: number): void {
    const bytes = this.#bytes;
    let at = this.#length;
    let rest = number;
    // Revisions and times exceed 32 bits, which the bitwise operators would cut off.
    for (; rest > 0x7fff_ffff; rest = Math.floor(rest / 0x80)) bytes[at++] = (rest & 0x7f) | 0x80;
    for (; rest >= 0x80; rest >>>= 7) bytes[at++] = (rest & 0x7f) | 0x80;
    bytes[at++] = rest;
    this.#length = at;
  }

  #writeText(text: ByteString): void {
    this.#writeNumber(text.length);
    writeInto(this.#bytes, text, this.#length);
    this.#length += text.length;
  }

  #reserve(sizeBytes: number): void {
    if (this.#length + sizeBytes <= this.#bytes.length) return;
    const larger = Buffer.allocUnsafeSlow(Math.max(2 * this.#bytes.length, this.#length + sizeBytes));
    this.#bytes.copy(larger, 0, 0, this.#length);
    this.#bytes = larger;
  }
}

/** Returns whether two stamps differ only in their times. */
export function isSameOrigin(
  { authorKind, author, note, operation }: ChangeStamp,
  other: ChangeStamp | undefined,
): boolean {
  return (
    other?.authorKind === authorKind &&
    other.author === author &&
    other.note === note &&
    other.operation === operation
  );
}

/** Says which parts of a block a reader needs. */
export interface BlockSelection {
  hasKey(key: ByteString): boolean;
  /** If true, the values are left empty. */
  readonly keysOnly: boolean;
}

/** Returns the changes of the selected keys, in the order in which they were added. The block must have passed its checksum. */
export function decodeBlock(bytes: Buffer, selection: BlockSelection): Change[] {
  const reader = new FieldReader(bytes);
  const changes: Change[] = [];
  let key = EMPTY;
  let isSelected = false;
  let origin = { authorKind: 0, author: EMPTY, note: EMPTY, operation: EMPTY };
  let last: ChangeRecord | undefined;
  while (!reader.isAtEnd) {
    const flags = reader.byte();
    if (flags & flag.hasKey) {
      key = reader.text();
      isSelected = selection.hasKey(key);
    }
    const modRevision = reader.number();
    const sub = reader.number();
    const tombstone = (flags & flag.isTombstone) !== 0;
    const createRevision = tombstone ? 0 : modRevision - reader.number();
    const version = tombstone ? 0 : reader.number();
    const value = tombstone ? EMPTY : reader.text(isSelected && !selection.keysOnly);
    const lease = flags & flag.hasLease ? reader.int64() : 0n;
    const streak = flags & flag.hasStamp ? reader.number() : undefined;
    const timeMs = flags & flag.hasStamp ? reader.number() : undefined;
    if (flags & flag.hasAuthor)
      origin = {
        authorKind: reader.number(),
        author: reader.text(),
        note: reader.text(),
        operation: reader.text(),
      };
    if (!isSelected) continue;

    const stamp = toStamp(origin, timeMs, flags);
    const record = { key, modRevision, sub, createRevision, version, value, lease, tombstone, stamp, streak };
    if (flags & flag.isChange)
      changes.push({ record, previous: flags & flag.hasPrevious ? last : undefined });
    last = record;
  }
  return changes;
}

function toStamp(
  origin: Omit<ChangeStamp, "timeMs">,
  timeMs: number | undefined,
  flags: number,
): ChangeStamp | undefined {
  if (timeMs === undefined) return undefined;
  const { authorKind, author, note, operation } = origin;
  const stamp = operation
    ? { authorKind, author, timeMs, note, operation }
    : { authorKind, author, timeMs, note };
  return flags & flag.isTimeUpperBound ? { ...stamp, isTimeUpperBound: true } : stamp;
}

class FieldReader {
  readonly #bytes: Buffer;
  #at = 0;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
  }

  get isAtEnd(): boolean {
    return this.#at >= this.#bytes.length;
  }

  byte(): number {
    return this.#bytes[this.#at++] ?? 0;
  }

  number(): number {
    let number = 0;
    for (let unit = 1; ; unit *= 0x80) {
      const byte = this.byte();
      number += (byte & 0x7f) * unit;
      if (byte < 0x80) return number;
    }
  }

  int64(): bigint {
    this.#at += 8;
    return this.#bytes.readBigInt64LE(this.#at - 8);
  }

  /** Passes a text. Returns it only if `isNeeded`, and otherwise an empty one. */
  text(isNeeded = true): ByteString {
    const length = this.number();
    this.#at += length;
    return isNeeded && length > 0 ? sliceOf(this.#bytes, this.#at - length, this.#at) : EMPTY;
  }
}
