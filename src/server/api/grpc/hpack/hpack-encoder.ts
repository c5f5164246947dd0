/** Encodes response header blocks with HPACK (RFC 7541). Strings are written without Huffman coding. */

import { assert } from "../../../../lib/assert.ts";
import {
  ENTRY_OVERHEAD_BYTES,
  STATIC_COUNT,
  staticIndexOf,
  staticNames,
  staticValues,
} from "./static-table.ts";

const INDEXED = 0x80;
const INDEXED_MASK = 0x7f;
const WITH_INDEXING = 0x40;
const WITH_INDEXING_MASK = 0x3f;
const TABLE_SIZE_UPDATE = 0x20;
const TABLE_SIZE_UPDATE_MASK = 0x1f;
const WITHOUT_INDEXING = 0;
const WITHOUT_INDEXING_MASK = 0xf;
const STRING_LENGTH_MASK = 0x7f;

/**
 * Initial size limit of the client's HPACK dynamic table, in bytes. The encoder never uses a larger table,
 * even if the client allows one.
 */
const TABLE_BYTES_MAX = 4_096;
const TABLE_SIZE_UPDATE_BYTES_MAX = 3;
/** Maximum size of an HPACK-encoded integer, in bytes: one prefix byte and five continuation bytes. */
const INTEGER_BYTES_MAX = 6;
/** Strings up to this length are copied faster by a loop than by a native call. */
const SHORT_LENGTH_MAX = 16;

/** Maps an HTTP status, such as "200", to its index in the HPACK static table. */
const statusIndexOf: ReadonlyMap<string, number> = new Map(
  staticValues.flatMap((value, index) => (staticNames[index] === ":status" ? [[value, index] as const] : [])),
);
const status200 = INDEXED | statusIndexOf.get("200")!;

/** A header field that every successful gRPC response contains, with its precomputed HPACK encodings. */
export class RepeatedField {
  /** Size of this header field as an entry of the HPACK dynamic table, in bytes. */
  readonly sizeBytes: number;
  readonly indexed: Buffer;
  readonly notIndexed: Buffer;

  constructor(name: string, value: string) {
    this.sizeBytes = name.length + value.length + ENTRY_OVERHEAD_BYTES;
    this.indexed = literalOf(WITH_INDEXING, WITH_INDEXING_MASK, name, value);
    this.notIndexed = literalOf(WITHOUT_INDEXING, WITHOUT_INDEXING_MASK, name, value);
  }
}

const contentType = new RepeatedField("content-type", "application/grpc");
const grpcStatus = new RepeatedField("grpc-status", "0");
const grpcMessage = new RepeatedField("grpc-message", "");

/**
 * Bytes that the HPACK dynamic table needs to hold `content-type`, `grpc-status` and `grpc-message` of a
 * successful gRPC response.
 */
const REPEATED_BYTES = contentType.sizeBytes + grpcStatus.sizeBytes + grpcMessage.sizeBytes;

/**
 * Tracks where one response header field, such as `content-type`, is stored in the client's HPACK dynamic
 * table.
 */
class TablePosition {
  readonly field: RepeatedField;
  /**
   * The single HPACK byte that refers to this header field in the client's dynamic table, or 0 if the field
   * is not in that table.
   */
  byte = 0;

  constructor(field: RepeatedField) {
    this.field = field;
  }
}

/**
 * Encodes the response header blocks of one connection. Blocks must be sent in the order in which they are
 * encoded.
 *
 * The fields of a successful gRPC response are added to the client's dynamic table when they are first
 * sent, and take one byte each afterwards. No other field is added, so nothing displaces them. If the
 * client's table is too small for all of them, they are sent in full each time.
 */
export class ResponseHeaderEncoder {
  /**
   * Upper bound on the combined size of the HPACK-encoded headers and trailers of a successful gRPC response,
   * in bytes.
   */
  static readonly fixedBytesMax = 96;

  readonly #contentType = new TablePosition(contentType);
  readonly #grpcStatus = new TablePosition(grpcStatus);
  readonly #grpcMessage = new TablePosition(grpcMessage);
  readonly #timeline: TablePosition | undefined;
  /**
   * Size limit of the client's HPACK dynamic table, in bytes. It starts at 4,096 and shrinks whenever the
   * client advertises a smaller size. It becomes 0 if the table is too small to hold all the fields of a
   * successful gRPC response.
   */
  #tableBytesMax = TABLE_BYTES_MAX;
  #isUpdateDue = false;
  #isIndexing = true;

  /** @param timeline - The field with the ID of the member's timeline, which is added to the headers. */
  constructor(timeline?: RepeatedField) {
    this.#timeline = timeline && new TablePosition(timeline);
  }

  /** Returns an upper bound on the size of a list of header fields after HPACK encoding, in bytes. */
  static boundOf(fields: readonly string[]): number {
    return TABLE_SIZE_UPDATE_BYTES_MAX + boundOf(fields);
  }

  /**
   * Lowers the size limit of the HPACK dynamic table when the client sends a smaller
   * SETTINGS_HEADER_TABLE_SIZE. A larger value is ignored.
   */
  setTableBytesMax(bytes: number): void {
    if (bytes >= this.#tableBytesMax) return;
    this.#isUpdateDue = true;
    if (bytes >= REPEATED_BYTES + (this.#timeline?.field.sizeBytes ?? 0)) {
      this.#tableBytesMax = bytes;
      return;
    }
    // A dynamic table that cannot hold all the fields of a successful gRPC response is not used at all.
    this.#tableBytesMax = 0;
    this.#isIndexing = false;
    this.#contentType.byte = 0;
    this.#grpcStatus.byte = 0;
    this.#grpcMessage.byte = 0;
    if (this.#timeline !== undefined) this.#timeline.byte = 0;
  }

  /**
   * Writes the HPACK-encoded gRPC response headers (`:status` 200, the content type and the timeline) into a buffer.
   * Returns the offset just past the written bytes.
   */
  writeGrpcHeaders(target: Buffer, offset: number): number {
    let at = this.#isUpdateDue ? this.#writeUpdate(target, offset) : offset;
    target[at++] = status200;
    at = this.#writeRepeated(target, at, this.#contentType);
    return this.#timeline === undefined ? at : this.#writeRepeated(target, at, this.#timeline);
  }

  /**
   * Writes the trailers of a successful call (`grpc-status` 0 and an empty `grpc-message`). Returns the
   * offset after them.
   */
  writeOkTrailers(target: Buffer, offset: number): number {
    const start = this.#isUpdateDue ? this.#writeUpdate(target, offset) : offset;
    const at = this.#writeRepeated(target, start, this.#grpcStatus);
    return this.#writeRepeated(target, at, this.#grpcMessage);
  }

  /**
   * Encodes header fields with HPACK into the buffer `target`, which must have `boundOf(fields)` bytes free.
   * `fields` alternates between lower-case header names and their latin1 values.
   */
  writeFields(target: Buffer, offset: number, fields: readonly string[]): number {
    let at = this.#isUpdateDue ? this.#writeUpdate(target, offset) : offset;
    for (let i = 0; i + 1 < fields.length; i += 2) at = writeField(target, at, fields[i]!, fields[i + 1]!);
    assert(
      at <= target.length,
      "the HPACK encoder was given an output buffer that is too small for the HTTP/2 headers",
    );
    return at;
  }

  #writeRepeated(target: Buffer, offset: number, position: TablePosition): number {
    if (position.byte === 0) return this.#writeLiteral(target, offset, position);
    target[offset] = position.byte;
    return offset + 1;
  }

  #writeLiteral(target: Buffer, offset: number, position: TablePosition): number {
    const literal = this.#isIndexing ? position.field.indexed : position.field.notIndexed;
    if (this.#isIndexing) {
      this.#makeOlder(this.#contentType);
      this.#makeOlder(this.#grpcStatus);
      this.#makeOlder(this.#grpcMessage);
      if (this.#timeline !== undefined) this.#makeOlder(this.#timeline);
      position.byte = INDEXED | (STATIC_COUNT + 1);
    }
    assert(
      offset + literal.length <= target.length,
      "the HPACK encoder was given an output buffer that is too small for the HTTP/2 headers",
    );
    literal.copy(target, offset);
    return offset + literal.length;
  }

  #makeOlder(position: TablePosition): void {
    if (position.byte !== 0) position.byte++;
  }

  #writeUpdate(target: Buffer, offset: number): number {
    this.#isUpdateDue = false;
    return writeInteger(target, offset, TABLE_SIZE_UPDATE, TABLE_SIZE_UPDATE_MASK, this.#tableBytesMax);
  }
}

/**
 * Returns an upper bound on the HPACK-encoded size of a header list, in bytes. Each name and value counts as
 * its length plus the largest possible encoding overhead.
 */
function boundOf(fields: readonly string[]): number {
  let bytes = fields.length * (INTEGER_BYTES_MAX + 1);
  for (let i = 0; i < fields.length; i++) bytes += fields[i]!.length;
  return bytes;
}

function writeField(target: Buffer, offset: number, name: string, value: string): number {
  const index = name === ":status" ? statusIndexOf.get(value) : undefined;
  if (index !== undefined) return writeInteger(target, offset, INDEXED, INDEXED_MASK, index);
  return writeLiteral(target, offset, WITHOUT_INDEXING, WITHOUT_INDEXING_MASK, name, value);
}

function writeLiteral(
  target: Buffer,
  offset: number,
  kind: number,
  indexMask: number,
  name: string,
  value: string,
): number {
  const index = staticIndexOf.get(name) ?? 0;
  let at = writeInteger(target, offset, kind, indexMask, index);
  if (index === 0) at = writeString(target, at, name);
  return writeString(target, at, value);
}

function literalOf(kind: number, indexMask: number, name: string, value: string): Buffer {
  const target = Buffer.alloc(boundOf([name, value]));
  return target.subarray(0, writeLiteral(target, 0, kind, indexMask, name, value));
}

function writeString(target: Buffer, offset: number, text: string): number {
  const { length } = text;
  const at = writeInteger(target, offset, 0, STRING_LENGTH_MASK, length);
  assert(
    at + length <= target.length,
    "the HPACK encoder was given an output buffer that is too small for the HTTP/2 headers",
  );
  if (length > SHORT_LENGTH_MAX) target.write(text, at, "latin1");
  else for (let i = 0; i < length; i++) target[at + i] = text.charCodeAt(i);
  return at + length;
}

/**
 * Writes an integer (RFC 7541 section 5.1). `kind` supplies the high bits of the first byte, and `mask`
 * selects the prefix bits.
 */
function writeInteger(target: Buffer, offset: number, kind: number, mask: number, value: number): number {
  if (value < mask) {
    target[offset] = kind | value;
    return offset + 1;
  }
  target[offset] = kind | mask;
  let at = offset + 1;
  let rest = value - mask;
  for (; rest >= 0x80; rest = Math.floor(rest / 128)) target[at++] = (rest % 128) | 0x80;
  target[at] = rest;
  return at + 1;
}
