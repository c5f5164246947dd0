/** Low-level decoding of the Protocol Buffers wire format. The generated decoders are built on it. */

import { isUtf8 } from "node:buffer";
import { asBuffer, type ByteString, EMPTY, sliceOf } from "../../lib/bytes.ts";
import { DecodeError, grpcCode, StatusError } from "../../lib/errors.ts";

const wireType = {
  varint: 0,
  fixed64: 1,
  lengthDelimited: 2,
  startGroup: 3,
  endGroup: 4,
  fixed32: 5,
} as const;
const VARINT_BYTES_MAX = 10;
/** Varints of up to this many bytes are decoded by a faster loop, because their values fit in 32 bits. */
const SHORT_VARINT_BYTES_MAX = 4;
const TWO_TO_32 = 4_294_967_296;

const eightBytes = new DataView(new ArrayBuffer(8));

/** The default value of a bytes field that is read without copying. */
export const NO_BYTES: Buffer = Buffer.alloc(0);

/**
 * Thrown if a log entry has a field that this build does not know. Such an entry is not necessarily corrupt, because
 * a newer version of MetaStore may have written it.
 */
export class UnknownFieldError extends DecodeError {
  constructor(what: string, fieldNumber: number) {
    super(
      `${what} in a Raft log entry has the unknown field ${fieldNumber}; a newer version of MetaStore may have written it`,
    );
  }
}

/** Bounds the work of decoding a message. Without limits, the work is bounded only by its size. */
export interface DecodeLimits {
  /** Maximum number of fields, including those of embedded messages and the elements of packed lists. */
  readonly fieldsMax?: number;
  /** Maximum length of each of a transaction's compare, success and failure lists. */
  readonly opsMax?: number;
  /**
   * Number of list elements that may still be decoded, for each budget that a `@limit` annotation in proto/ names.
   * The reader counts these numbers down.
   */
  readonly budgets?: Record<string, number>;
}

/**
 * Reads a protobuf message field by field (see "Encoding" in the Protocol Buffers documentation). Every
 * method throws DecodeError if the input is malformed, and no method reads past the end of the current
 * message.
 */
export class Reader {
  readonly #buffer: Buffer;
  #position = 0;
  /** Offset of the end of the current message, which is either the whole input or an embedded message. */
  #limit: number;
  /** The low and high 32 bits of the most recently read varint, unsigned. */
  #low = 0;
  #high = 0;
  /**
   * Number of nested transactions around the message that is being decoded. The Txn decoder updates it to
   * enforce the nesting limit.
   */
  depth = 0;
  /** Maximum number of compares, or of operations in one branch, that a decoded Txn request may contain. */
  readonly opsMax: number;
  /** Number of compares and operations that the Txn decoder has read, including nested ones. */
  opCount = 0;
  readonly #fieldsMax: number;
  #fieldCount = 0;
  readonly #budgets: Record<string, number> | undefined;

  constructor(bytes: Uint8Array, limits?: DecodeLimits) {
    this.#buffer = asBuffer(bytes);
    this.#limit = bytes.length;
    this.opsMax = limits?.opsMax ?? Number.POSITIVE_INFINITY;
    this.#fieldsMax = limits?.fieldsMax ?? bytes.length;
    this.#budgets = limits?.budgets;
  }

  /** Whether the current message has more fields. */
  get hasMore(): boolean {
    return this.#position < this.#limit;
  }

  /** Reads the next tag, which is `field number << 3 | wire type`. */
  tag(): number {
    this.#varint();
    this.#countField();
    const tag = this.#low;
    if (this.#high !== 0 || tag < 8) throw new DecodeError("a field number is out of range");
    return tag;
  }

  /** Skips the value of a field that is unknown or has an unexpected wire type. */
  skip(tag: number): void {
    switch (tag & 7) {
      case wireType.varint:
        this.#varint();
        return;
      case wireType.fixed64:
        this.#advance(8);
        return;
      case wireType.lengthDelimited:
        this.#advance(this.#length());
        return;
      case wireType.fixed32:
        this.#advance(4);
        return;
      default:
        // Groups (wire types 3 and 4) are a proto2 feature that this API never used. Types 6 and 7 are
        // undefined.
        throw new DecodeError(`field ${tag >>> 3} has the unsupported wire type ${tag & 7}`);
    }
  }

  bytes(): ByteString {
    const length = this.#length();
    if (length === 0) return EMPTY;
    const start = this.#position;
    this.#position = start + length;
    return sliceOf(this.#buffer, start, this.#position);
  }

  /** Reads a bytes field without copying it. The result shares memory with the input. */
  view(): Buffer {
    const length = this.#length();
    const start = this.#position;
    this.#position = start + length;
    return this.#buffer.subarray(start, this.#position);
  }

  /** Reads a string field. Invalid UTF-8 is rejected, as proto3 requires. */
  text(): string {
    const length = this.#length();
    if (length === 0) return "";
    const start = this.#position;
    this.#position = start + length;
    if (!isUtf8(this.#buffer.subarray(start, this.#position))) {
      throw new DecodeError("a string field is not valid UTF-8");
    }
    return this.#buffer.toString("utf8", start, this.#position);
  }

  bool(): boolean {
    this.#varint();
    return (this.#low | this.#high) !== 0;
  }

  /** Reads an int32 or an enum. Bits above the low 32 are discarded, as in other protobuf decoders. */
  int32(): number {
    this.#varint();
    return this.#low | 0;
  }

  uint32(): number {
    this.#varint();
    return this.#low;
  }

  /** Reads an int64 as a number. Throws DecodeError if the value is not a safe integer. */
  int64(): number {
    this.#varint();
    const high = this.#high;
    // V8 keeps #low as a double. Without `| 0`, each stored record would need a heap number for each of its integers.
    if (high === 0) return this.#low <= 0x7fffffff ? this.#low | 0 : this.#low;
    const value = (high | 0) * TWO_TO_32 + this.#low;
    if (!Number.isSafeInteger(value))
      throw new DecodeError(`the integer ${this.#signed()} is out of range for a JavaScript number`);
    return value;
  }

  /** Reads any int64. Returns a number if the value is a safe integer, and a bigint otherwise. */
  anyInt64(): number | bigint {
    this.#varint();
    if (this.#high === 0) return this.#low;
    const value = (this.#high | 0) * TWO_TO_32 + this.#low;
    return Number.isSafeInteger(value) ? value : this.#signed();
  }

  /**
   * Reads an int64 and clamps it to JavaScript's safe integer range. Used for limits, revisions and TTLs:
   * real values are never that large, but clients send the largest int64 to mean "no limit".
   */
  clampedInt64(): number {
    this.#varint();
    const high = this.#high;
    if (high === 0) return this.#low;
    const value = (high | 0) * TWO_TO_32 + this.#low;
    return Math.max(Number.MIN_SAFE_INTEGER, Math.min(Number.MAX_SAFE_INTEGER, value));
  }

  /** Reads a uint64 as a number. Throws DecodeError if the value is not a safe integer. */
  uint64(): number {
    this.#varint();
    const value = this.#high * TWO_TO_32 + this.#low;
    if (!Number.isSafeInteger(value)) {
      throw new DecodeError(
        `the integer ${BigInt.asUintN(64, this.#signed())} is out of range for a JavaScript number`,
      );
    }
    return value;
  }

  bigInt64(): bigint {
    this.#varint();
    return this.#signed();
  }

  bigUint64(): bigint {
    this.#varint();
    eightBytes.setUint32(0, this.#low, true);
    eightBytes.setUint32(4, this.#high, true);
    return eightBytes.getBigUint64(0, true);
  }

  /** Reads an embedded message with the function `read`. */
  message<T>(read: (reader: Reader) => T): T {
    const outerLimit = this.#limit;
    const length = this.#length();
    this.#limit = this.#position + length;
    const message = read(this);
    this.#limit = outerLimit;
    return message;
  }

  /** Reads the elements of a packed repeated field and appends them to `list`. */
  packed<T>(list: T[], read: (reader: Reader) => T): void {
    const outerLimit = this.#limit;
    const length = this.#length();
    this.#limit = this.#position + length;
    while (this.hasMore) {
      list.push(read(this));
      this.#countField();
    }
    this.#limit = outerLimit;
  }

  /** Counts one list element against a budget. Throws DecodeError with `problem` if the budget is used up or not set. */
  spend(budget: string, problem: string): void {
    const budgets = this.#budgets;
    const left = budgets?.[budget] ?? 0;
    if (budgets === undefined || left < 1) throw new DecodeError(problem);
    budgets[budget] = left - 1;
  }

  #countField(): void {
    if (++this.#fieldCount > this.#fieldsMax) throw tooManyFields(this.#fieldsMax);
  }

  #signed(): bigint {
    eightBytes.setUint32(0, this.#low, true);
    eightBytes.setUint32(4, this.#high, true);
    return eightBytes.getBigInt64(0, true);
  }

  /** Reads a length prefix and checks that the current message has that many bytes left. */
  #length(): number {
    this.#varint();
    const length = this.#low;
    if (this.#high !== 0 || length > this.#limit - this.#position) {
      throw new DecodeError("a field extends past the end of its message");
    }
    return length;
  }

  #advance(length: number): void {
    if (length > this.#limit - this.#position) {
      throw new DecodeError("a field extends past the end of its message");
    }
    this.#position += length;
  }

  /** Reads a 64-bit varint and stores its low and high 32 bits in two fields of this reader. */
  #varint(): void {
    const buffer = this.#buffer;
    const end = Math.min(this.#limit, this.#position + SHORT_VARINT_BYTES_MAX);
    let low = 0;
    let shift = 0;
    for (let position = this.#position; position < end; position++, shift += 7) {
      const byte = buffer[position] as number;
      if (byte < 0x80) {
        this.#position = position + 1;
        this.#low = low | (byte << shift);
        this.#high = 0;
        return;
      }
      low |= (byte & 0x7f) << shift;
    }
    this.#longVarint();
  }

  #longVarint(): void {
    const buffer = this.#buffer;
    const end = Math.min(this.#limit, this.#position + VARINT_BYTES_MAX);
    let low = 0;
    let high = 0;
    let shift = 0;
    for (let position = this.#position; position < end; position++, shift += 7) {
      const byte = buffer[position] as number;
      const bits = byte & 0x7f;
      if (shift < 28) {
        low |= bits << shift;
      } else if (shift === 28) {
        low |= bits << 28;
        high = bits >>> 4;
      } else {
        high |= bits << (shift - 32);
      }
      if (byte < 0x80) {
        if (shift === 63 && byte > 1) break;
        this.#position = position + 1;
        this.#low = low >>> 0;
        this.#high = high >>> 0;
        return;
      }
    }
    throw new DecodeError("a varint is truncated or too long");
  }
}

function tooManyFields(fieldsMax: number): StatusError {
  return new StatusError(grpcCode.invalidArgument, `the request has more than ${fieldsMax} protobuf fields`);
}
