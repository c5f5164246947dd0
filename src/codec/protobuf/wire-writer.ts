/** Low-level encoding of the Protocol Buffers wire format. The generated encoders are built on it. */

import { assert } from "../../lib/assert.ts";
import { type ByteString, EMPTY, writeInto } from "../../lib/bytes.ts";

const SLAB_BYTES = 32_768;
/**
 * Size limit, in bytes, up to which a protobuf message counts as small. Small messages are encoded into
 * shared buffers. A larger message moves to a separate buffer if the shared one fills up.
 */
const SLAB_MESSAGE_BYTES_MAX = 4_096;
/**
 * Maximum size, in bytes, up to which the temporary buffer for encoding large messages is kept for reuse. A
 * larger buffer is released after each message.
 */
const SCRATCH_KEPT_BYTES_MAX = 4_194_304;
/**
 * Maximum length of a byte string that is copied with a loop, which is faster than a native call for short
 * strings.
 */
const LOOP_COPY_LENGTH_MAX = 12;

const INT64_MIN = -(2n ** 63n);
const INT64_MAX = 2n ** 63n - 1n;
const UINT64_MAX = 2n ** 64n - 1n;
const TWO_TO_32 = 4_294_967_296;

const eightBytes = new DataView(new ArrayBuffer(8));

/**
 * Writes a protobuf message backwards, from its last byte to its first. The length of an embedded message is
 * therefore known when its length prefix is written, so there is no separate sizing pass. In return, callers
 * must write fields and list elements in descending order.
 *
 * A tag is `field number << 3 | wire type` (see "Encoding" in the Protocol Buffers documentation). Methods
 * named after a type omit the proto3 default value. Methods whose name starts with `present` write it too, as
 * list elements and oneof members require.
 */
export class Writer {
  #slab = Buffer.allocUnsafeSlow(SLAB_BYTES);
  #scratch = Buffer.allocUnsafeSlow(0);
  /**
   * The buffer into which the current message is being encoded. Messages normally share one buffer, but a
   * large message that does not fit there moves to a temporary one.
   */
  #buffer = this.#slab;
  /** Buffer offset just past the last byte of the message that is being encoded. */
  #end = SLAB_BYTES;
  /**
   * Buffer offset where the encoded bytes currently start. It decreases, because messages are written back to
   * front.
   */
  #position = SLAB_BYTES;
  /**
   * The write offset in the shared encoding buffer, saved while a large message is being encoded in a temporary
   * buffer.
   */
  #slabPosition = SLAB_BYTES;

  /**
   * Number of nested transactions around the message that is being encoded. The Txn encoder updates it to
   * enforce the nesting limit.
   */
  depth = 0;

  /** Starts a new message and discards any unfinished message. */
  begin(): void {
    if (this.#buffer !== this.#slab) {
      this.#buffer = this.#slab;
      this.#position = this.#slabPosition;
    }
    this.#end = this.#position;
    this.depth = 0;
  }

  /** Returns the message written since `begin()`. Later messages do not overwrite its bytes. */
  finish(): Buffer {
    if (this.#buffer === this.#slab) return this.#slab.subarray(this.#position, this.#end);
    const message = Buffer.allocUnsafeSlow(this.byteLength);
    this.#buffer.copy(message, 0, this.#position, this.#end);
    this.#releaseLargeScratch();
    return message;
  }

  /** Copies the message written since `begin()` to `offset` in `target`, and returns the offset after it. */
  finishInto(target: Buffer, offset: number): number {
    assert(offset + this.byteLength <= target.length, "an encoded message does not fit in its target buffer");
    const end = offset + this.#buffer.copy(target, offset, this.#position, this.#end);
    this.#releaseLargeScratch();
    return end;
  }

  #releaseLargeScratch(): void {
    if (this.#scratch.length > SCRATCH_KEPT_BYTES_MAX) this.#scratch = Buffer.allocUnsafeSlow(0);
  }

  /** Number of bytes written since `begin()`. */
  get byteLength(): number {
    return this.#end - this.#position;
  }

  bytes(tag: number, value: ByteString): void {
    if (value !== EMPTY) this.presentBytes(tag, value);
  }

  presentBytes(tag: number, value: ByteString): void {
    const { length } = value;
    const position = this.#allocate(length);
    const buffer = this.#buffer;
    if (length <= LOOP_COPY_LENGTH_MAX) {
      for (let i = 0; i < length; i++) buffer[position + i] = value.charCodeAt(i);
    } else {
      writeInto(buffer, value, position);
    }
    this.#length(tag, length);
  }

  /** Writes a bytes field from a buffer. The field is omitted if the buffer is empty. */
  rawBytes(tag: number, value: Uint8Array): void {
    const { length } = value;
    if (length === 0) return;
    const position = this.#allocate(length);
    this.#buffer.set(value, position);
    this.#length(tag, length);
  }

  /**
   * Reserves `length` bytes at the front of the encoded message, for a prefix that the caller fills in after
   * `finish()`.
   */
  reserve(length: number): void {
    this.#allocate(length);
  }

  text(tag: number, value: string): void {
    if (value !== "") this.presentText(tag, value);
  }

  presentText(tag: number, value: string): void {
    const length = Buffer.byteLength(value, "utf8");
    const position = this.#allocate(length);
    this.#buffer.write(value, position, length, "utf8");
    this.#length(tag, length);
  }

  bool(tag: number, value: boolean): void {
    if (value) this.presentInt64(tag, 1);
  }

  presentBool(tag: number, value: boolean): void {
    this.presentInt64(tag, value ? 1 : 0);
  }

  /** Writes an integer or enum field from a safe integer. The field is omitted if the value is 0. */
  int64(tag: number, value: number): void {
    if (value !== 0) this.presentInt64(tag, value);
  }

  presentInt64(tag: number, value: number): void {
    this.#varint(value);
    this.#tag(tag);
  }

  /** Writes an int64 field from a number or a bigint. */
  anyInt64(tag: number, value: number | bigint): void {
    if (typeof value === "bigint") this.bigInt64(tag, value);
    else this.int64(tag, value);
  }

  /** Writes an int64 field from a bigint. */
  bigInt64(tag: number, value: bigint): void {
    if (value !== 0n) this.presentBigInt64(tag, value);
  }

  presentBigInt64(tag: number, value: bigint): void {
    this.#bigVarint(value);
    this.#tag(tag);
  }

  /** Writes a uint64 field from a bigint. */
  bigUint64(tag: number, value: bigint): void {
    if (value !== 0n) this.presentBigUint64(tag, value);
  }

  presentBigUint64(tag: number, value: bigint): void {
    this.#unsignedBigVarint(value);
    this.#tag(tag);
  }

  /** Writes an embedded message. The field is omitted if `value` is undefined. */
  message<T>(tag: number, value: T | undefined, write: (writer: Writer, value: T) => void): void {
    if (value === undefined) return;
    const before = this.byteLength;
    write(this, value);
    this.#length(tag, this.byteLength - before);
  }

  /** Writes a repeated field of embedded messages. */
  messages<T>(tag: number, values: readonly T[], write: (writer: Writer, value: T) => void): void {
    for (let i = values.length - 1; i >= 0; i--) this.message(tag, values[i], write);
  }

  texts(tag: number, values: readonly string[]): void {
    for (let i = values.length - 1; i >= 0; i--) this.presentText(tag, values[i] as string);
  }

  bytesList(tag: number, values: readonly ByteString[]): void {
    for (let i = values.length - 1; i >= 0; i--) this.presentBytes(tag, values[i] as ByteString);
  }

  /** Writes a packed repeated integer or enum field from safe integers. */
  packedInt64(tag: number, values: readonly number[]): void {
    if (values.length === 0) return;
    const before = this.byteLength;
    for (let i = values.length - 1; i >= 0; i--) this.#varint(values[i] as number);
    this.#length(tag, this.byteLength - before);
  }

  /** Writes a packed repeated int64 field from bigints. */
  packedBigInt64(tag: number, values: readonly bigint[]): void {
    if (values.length === 0) return;
    const before = this.byteLength;
    for (let i = values.length - 1; i >= 0; i--) this.#bigVarint(values[i] as bigint);
    this.#length(tag, this.byteLength - before);
  }

  /** Writes a packed repeated uint64 field from bigints. */
  packedBigUint64(tag: number, values: readonly bigint[]): void {
    if (values.length === 0) return;
    const before = this.byteLength;
    for (let i = values.length - 1; i >= 0; i--) this.#unsignedBigVarint(values[i] as bigint);
    this.#length(tag, this.byteLength - before);
  }

  /** Writes a repeated field of embedded messages that are already encoded. */
  encodedMessages(tag: number, values: readonly Uint8Array[]): void {
    for (let i = values.length - 1; i >= 0; i--) {
      const encoded = values[i] as Uint8Array;
      const position = this.#allocate(encoded.length);
      this.#buffer.set(encoded, position);
      this.#length(tag, encoded.length);
    }
  }

  /**
   * Writes a safe integer as a varint. A negative value takes ten bytes, because it is encoded as an int64.
   */
  #varint(value: number): void {
    if (value === (value & 0x7f)) {
      this.#byte(value);
    } else if (value === value >>> 0) {
      this.#varint32(value);
    } else {
      this.#varint64(value >>> 0, highWord(value));
    }
  }

  #bigVarint(value: bigint): void {
    assert(value >= INT64_MIN && value <= INT64_MAX, "the value of an int64 field is out of range");
    eightBytes.setBigInt64(0, value, true);
    this.#varint64(eightBytes.getUint32(0, true), eightBytes.getUint32(4, true));
  }

  #unsignedBigVarint(value: bigint): void {
    assert(value >= 0n && value <= UINT64_MAX, "the value of a uint64 field is out of range");
    eightBytes.setBigUint64(0, value, true);
    this.#varint64(eightBytes.getUint32(0, true), eightBytes.getUint32(4, true));
  }

  /** Writes an unsigned value below 2^32 as a varint. */
  #varint32(value: number): void {
    // Each byte of a varint holds seven bits.
    const groups = ((38 - Math.clz32(value | 1)) / 7) | 0;
    const position = this.#allocate(groups);
    const last = position + groups - 1;
    const buffer = this.#buffer;
    let rest = value;
    for (let i = position; i < last; i++) {
      buffer[i] = (rest & 0x7f) | 0x80;
      rest >>>= 7;
    }
    buffer[last] = rest;
  }

  #varint64(low: number, high: number): void {
    if (high === 0) {
      this.#varint32(low);
      return;
    }
    const groups = ((70 - Math.clz32(high)) / 7) | 0;
    const position = this.#allocate(groups);
    const last = position + groups - 1;
    const buffer = this.#buffer;
    let lowRest = low;
    let highRest = high;
    for (let i = position; i < last; i++) {
      buffer[i] = (lowRest & 0x7f) | 0x80;
      lowRest = ((lowRest >>> 7) | (highRest << 25)) >>> 0;
      highRest >>>= 7;
    }
    buffer[last] = lowRest;
  }

  #length(tag: number, length: number): void {
    this.#varint(length);
    this.#tag(tag);
  }

  #tag(tag: number): void {
    if (tag < 0x80) this.#byte(tag);
    else this.#varint32(tag);
  }

  #byte(value: number): void {
    // Allocation may replace the buffer, so it must happen before `#buffer` is read.
    const position = this.#allocate(1);
    this.#buffer[position] = value;
  }

  /**
   * Makes room for `length` more bytes at the front of the message, which is encoded back to front. Returns
   * their offset in the buffer.
   */
  #allocate(length: number): number {
    if (this.#position < length) this.#grow(length);
    this.#position -= length;
    return this.#position;
  }

  #grow(length: number): void {
    const written = this.byteLength;
    const needed = written + length;
    let target: Buffer<ArrayBuffer>;
    if (needed <= SLAB_MESSAGE_BYTES_MAX && this.#buffer === this.#slab) {
      target = Buffer.allocUnsafeSlow(SLAB_BYTES);
      this.#slab = target;
    } else {
      if (this.#buffer === this.#slab) this.#slabPosition = this.#end;
      if (this.#scratch.length < needed) this.#scratch = Buffer.allocUnsafeSlow(needed * 2);
      target = this.#scratch;
    }
    const position = target.length - written;
    this.#buffer.copy(target, position, this.#position, this.#end);
    this.#buffer = target;
    this.#position = position;
    this.#end = target.length;
  }
}

/** Returns the upper 32 bits of the 64-bit two's complement form of `value`. */
function highWord(value: number): number {
  assert(Number.isSafeInteger(value), "the value of an integer field is not a safe integer");
  return Math.floor(value / TWO_TO_32) >>> 0;
}
