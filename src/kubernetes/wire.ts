/**
 * Reads the fields of a protobuf message without its schema. Unlike src/codec, this also runs in a browser.
 * The format is described at https://protobuf.dev/programming-guides/encoding/.
 */

import { type ByteString, EMPTY } from "../lib/text/byte-string.ts";

const VARINT = 0;
const FIXED_64 = 1;
const LENGTH_DELIMITED = 2;
const FIXED_32 = 5;

/** Thrown for bytes that are not a valid encoding. The message never quotes them, because they may be secret. */
export class DamagedValueError extends Error {}

export interface WireField {
  readonly number: number;
  /** A varint as a signed 64-bit integer, or the bytes of any other wire type. */
  readonly value: bigint | ByteString;
  /** The field as it is stored, including its tag. */
  readonly encoded: string;
}

/** Maximum number of fields that are read for one object. Any writer could otherwise make a member decode for seconds. */
const FIELDS_MAX = 100_000;
let fieldsLeft = Number.POSITIVE_INFINITY;

/** Runs a synchronous function that decodes one object. @throws DamagedValueError if it reads too many fields. */
export function withFieldLimit<T>(decode: () => T): T {
  fieldsLeft = FIELDS_MAX;
  try {
    return decode();
  } finally {
    fieldsLeft = Number.POSITIVE_INFINITY;
  }
}

/** Counts a field of a message, or a value of JSON. @throws DamagedValueError */
export function countField(share = 1): void {
  fieldsLeft -= share;
  if (fieldsLeft < 0) throw new DamagedValueError(`it has more than ${FIELDS_MAX} fields`);
}

/** Returns the fields of a message in their stored order. @throws DamagedValueError */
export function readFields(message: ByteString): WireField[] {
  let offset = 0;
  const readBytes = (length: number): ByteString => {
    if (length > message.length - offset) throw new DamagedValueError("a field is truncated");
    offset += length;
    return message.slice(offset - length, offset) as ByteString;
  };
  const readVarint = (): bigint => {
    for (let value = 0n, shift = 0n; shift < 64n; shift += 7n) {
      const byte = readBytes(1).charCodeAt(0);
      value |= BigInt(byte & 0x7f) << shift;
      if (byte < 0x80) return value;
    }
    throw new DamagedValueError("a number is longer than 64 bits");
  };
  const readValue = (wireType: number): WireField["value"] => {
    if (wireType === VARINT) return BigInt.asIntN(64, readVarint());
    if (wireType === LENGTH_DELIMITED) return readBytes(Number(readVarint()));
    if (wireType === FIXED_64) return readBytes(8);
    if (wireType === FIXED_32) return readBytes(4);
    throw new DamagedValueError("a field has an invalid wire type");
  };
  const fields: WireField[] = [];
  while (offset < message.length) {
    countField();
    const start = offset;
    const tag = Number(readVarint());
    if (tag < 8 || tag >= 2 ** 32) throw new DamagedValueError("a field has an invalid number");
    const value = readValue(tag & 7);
    fields.push({ number: tag >>> 3, value, encoded: message.slice(start, offset) });
  }
  return fields;
}

/** Returns the value of a field that is not repeated, or undefined if it is absent. @throws DamagedValueError */
export function fieldOf(message: ByteString, number: number): WireField["value"] | undefined {
  return readFields(message).findLast((field) => field.number === number)?.value;
}

/** Returns a field's value as a string or a message. An absent field is empty. @throws DamagedValueError */
export function asBytes(value: WireField["value"] = EMPTY): ByteString {
  if (typeof value === "bigint") throw new DamagedValueError("a field has a number in place of bytes");
  return value;
}

/** Returns a field's value as a number. An absent field is 0. @throws DamagedValueError */
export function asNumber(value: WireField["value"] = 0n): number {
  if (typeof value !== "bigint") throw new DamagedValueError("a field has bytes in place of a number");
  return Number(value);
}
