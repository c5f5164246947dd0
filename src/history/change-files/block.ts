/**
 * Encodes and decodes the blocks of a change file, before compression.
 *
 * A block is a sequence of entries, each of which holds one record. The entry before a change is the version that the change
 * replaced. Usually that is the key's preceding change. Otherwise it is an extra entry that is not a change itself, so that a
 * block can be read alone.
 *
 * An entry is a byte of flags, followed by the fields that the flags call for. Numbers are varints, and a text follows its length.
 * Revisions, versions, streaks and times are differences to the entry before, so that an entry without a value is very small.
 * A large value is stored outside of the block, so that it is stored once and a list of keys does not read it.
 * The codec is written by hand so that a reader creates no objects for the keys that it skips.
 */

import { type ByteString, EMPTY, sliceOf, writeInto } from "../../lib/bytes.ts";
import type { ChangeRecord, ChangeStamp, StoredChange } from "./types.ts";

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
/** The size from which a value is stored outside. Brotli at quality 1 gains nothing from the neighbours of such a value. */
const LARGE_VALUE_BYTES = 128 * 1024;
/** The number before a value. It is `inline` plus the length if the value follows. */
const valueCode = { thinned: 0, large: 1, inline: 2 } as const;
const thinnedMark = { isThinned: true };

export class BlockEncoder {
  /** The records whose values the caller has to store, in the order of their entries. */
  large: ChangeRecord[] = [];
  #largeBytes = 0;
  #lastStreak = 0;
  #bytes = Buffer.allocUnsafeSlow(INITIAL_BYTES);
  #length = 0;
  #last: ChangeRecord | undefined;
  #lastStamp: ChangeStamp | undefined;

  get sizeBytes(): number {
    return this.#length + this.#largeBytes;
  }

  add({ record, previous }: StoredChange): void {
    if (previous === undefined) {
      this.#addEntry(record, flag.isChange);
      return;
    }
    const isPresent = isSameVersion(this.#last, previous) && (previous.isThinned || !this.#last?.isThinned);
    if (!isPresent) this.#addEntry(previous, 0);
    this.#addEntry(record, flag.isChange | flag.hasPrevious);
  }

  /** Returns the block and starts the next one. The result is valid only until the next call of `add`. */
  take(): Buffer {
    const block = this.#bytes.subarray(0, this.#length);
    this.#length = 0;
    this.#last = undefined;
    this.#lastStamp = undefined;
    this.#lastStreak = 0;
    this.large = [];
    this.#largeBytes = 0;
    return block;
  }

  #addEntry(record: ChangeRecord, roleFlags: number): void {
    const { key, value, lease, stamp } = record;
    this.#reserve(ENTRY_BYTES_MAX + key.length + Math.min(value.length, LARGE_VALUE_BYTES));
    const flagsAt = this.#length++;
    let flags = roleFlags;
    const last = this.#last;
    const earlier = last?.key === key ? last : undefined;
    if (earlier === undefined) {
      flags |= flag.hasKey;
      this.#writeText(key);
    }
    this.#writeDifference(record.modRevision - (last?.modRevision ?? 0));
    this.#writeNumber(record.sub);
    if (record.tombstone) flags |= flag.isTombstone;
    else this.#writePut(record, earlier?.tombstone ? undefined : earlier);
    if (lease !== 0n) {
      flags |= flag.hasLease;
      this.#length = this.#bytes.writeBigInt64LE(lease, this.#length);
    }
    if (stamp !== undefined) flags |= this.#writeStamp(stamp, record.streak);
    if (stamp?.isTimeUpperBound) flags |= flag.isTimeUpperBound;
    this.#bytes[flagsAt] = flags;
    this.#last = record;
  }

  #writePut(record: ChangeRecord, earlier: ChangeRecord | undefined): void {
    const { value } = record;
    this.#writeDifference(record.createRevision - (earlier?.createRevision || record.modRevision));
    this.#writeDifference(record.version - (earlier?.version ?? 0));
    if (record.isThinned) this.#writeNumber(valueCode.thinned);
    else if (value.length < LARGE_VALUE_BYTES) this.#writeText(value, valueCode.inline);
    else {
      this.#writeNumber(valueCode.large);
      this.large.push(record);
      this.#largeBytes += value.length;
    }
  }

  /** Returns the flags that describe what was written. */
  #writeStamp(stamp: ChangeStamp, streak = 0): number {
    const { authorKind, author, note, operation } = stamp;
    const last = this.#lastStamp;
    this.#lastStamp = stamp;
    this.#writeDifference(streak - this.#lastStreak);
    this.#lastStreak = streak;
    this.#writeDifference(Math.floor(stamp.timeMs) - Math.floor(last?.timeMs ?? 0));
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

  /** The first byte has the sign. Doubling the number for that could exceed the safe integers. */
  #writeDifference(difference: number): void {
    const size = Math.abs(difference);
    this.#bytes[this.#length++] = (size & 0x3f) | (difference < 0 ? 0x40 : 0) | (size >= 0x40 ? 0x80 : 0);
    if (size >= 0x40) this.#writeNumber(Math.floor(size / 0x40));
  }

  #writeText(text: ByteString, addend = 0): void {
    this.#writeNumber(text.length + addend);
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

/** Returns whether two records are the same put. etcd does not report the `sub` of a previous version. */
export function isSameVersion(left: ChangeRecord | undefined, right: ChangeRecord | undefined): boolean {
  if (left === undefined || right === undefined) return false;
  return left.modRevision === right.modRevision && left.version === right.version && left.key === right.key;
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

/**
 * Returns the changes of the selected keys, in the order in which they were added. The block must have passed its checksum.
 * @param large - Receives an item for each value outside of the block: the record that needs it, or undefined.
 */
export function decodeBlock(
  bytes: Buffer,
  selection: BlockSelection,
  large: ({ value: ByteString } | undefined)[],
): StoredChange[] {
  const entry = new EntryReader(bytes, selection);
  const changes: StoredChange[] = [];
  let last: ChangeRecord | undefined;
  while (entry.advance()) {
    const record = entry.isSelected ? entry.toRecord() : undefined;
    if (entry.valueCode === valueCode.large) large.push(selection.keysOnly ? undefined : record);
    if (record !== undefined && entry.flags & flag.isChange)
      changes.push({ record, previous: entry.flags & flag.hasPrevious ? last : undefined });
    last = record;
  }
  return changes;
}

/** Has the fields of the current entry, from which those of the next one follow. */
class EntryReader {
  flags = 0;
  isSelected = false;
  valueCode: number = valueCode.inline;
  readonly #fields: FieldReader;
  readonly #selection: BlockSelection;
  #key = EMPTY;
  #value = EMPTY;
  #modRevision = 0;
  #sub = 0;
  #createRevision = 0;
  #version = 0;
  #lease = 0n;
  #streak = 0;
  #timeMs = 0;
  #origin = { authorKind: 0, author: EMPTY, note: EMPTY, operation: EMPTY };

  constructor(bytes: Buffer, selection: BlockSelection) {
    this.#fields = new FieldReader(bytes);
    this.#selection = selection;
  }

  /** Returns false at the end of the block. */
  advance(): boolean {
    const fields = this.#fields;
    if (fields.isAtEnd) return false;
    const flags = fields.byte();
    this.flags = flags;
    if (flags & flag.hasKey) {
      this.#key = fields.text();
      this.isSelected = this.#selection.hasKey(this.#key);
    }
    if (flags & (flag.hasKey | flag.isTombstone)) {
      this.#createRevision = 0;
      this.#version = 0;
    }
    this.#modRevision += fields.difference();
    this.#sub = fields.number();
    this.valueCode = valueCode.inline;
    if (!(flags & flag.isTombstone)) {
      this.#createRevision = (this.#createRevision || this.#modRevision) + fields.difference();
      this.#version += fields.difference();
      this.valueCode = fields.number();
    }
    const length = Math.max(0, this.valueCode - valueCode.inline);
    this.#value = fields.text(length, this.isSelected && !this.#selection.keysOnly);
    this.#lease = flags & flag.hasLease ? fields.int64() : 0n;
    if (flags & flag.hasStamp) {
      this.#streak += fields.difference();
      this.#timeMs += fields.difference();
    }
    if (flags & flag.hasAuthor)
      this.#origin = {
        authorKind: fields.number(),
        author: fields.text(),
        note: fields.text(),
        operation: fields.text(),
      };
    return true;
  }

  toRecord(): ChangeRecord {
    const hasStamp = (this.flags & flag.hasStamp) !== 0;
    const record = {
      key: this.#key,
      modRevision: this.#modRevision,
      sub: this.#sub,
      createRevision: this.#createRevision,
      version: this.#version,
      value: this.#value,
      lease: this.#lease,
      tombstone: (this.flags & flag.isTombstone) !== 0,
      stamp: hasStamp ? toStamp(this.#origin, this.#timeMs, this.flags) : undefined,
      streak: hasStamp ? this.#streak : undefined,
    };
    return this.valueCode === valueCode.thinned ? Object.assign(record, thinnedMark) : record;
  }
}

function toStamp(origin: Omit<ChangeStamp, "timeMs">, timeMs: number, flags: number): ChangeStamp {
  const { authorKind, author, note, operation } = origin;
  const stamp = operation
    ? { authorKind, author, timeMs, note, operation }
    : { authorKind, author, timeMs, note };
  return flags & flag.isTimeUpperBound ? { ...stamp, isTimeUpperBound: true } : stamp;
}

export class FieldReader {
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

  difference(): number {
    const byte = this.byte();
    const size = (byte & 0x3f) + (byte & 0x80 ? 0x40 * this.number() : 0);
    return byte & 0x40 ? -size : size;
  }

  int64(): bigint {
    this.#at += 8;
    return this.#bytes.readBigInt64LE(this.#at - 8);
  }

  /** Passes a text. Returns it only if `isNeeded`, and otherwise an empty one. */
  text(length = this.number(), isNeeded = true): ByteString {
    this.#at += length;
    return isNeeded && length > 0 ? sliceOf(this.#bytes, this.#at - length, this.#at) : EMPTY;
  }
}
