/**
 * Decodes request header blocks with HPACK, the header compression of HTTP/2 (RFC 7541). Strings are latin1,
 * with one character per byte.
 */

import { assert } from "../../../../lib/assert.ts";
import { BlockCache } from "./block-cache.ts";
import { DynamicTable, NO_SLOT } from "./dynamic-table.ts";
import { HpackError } from "./hpack-error.ts";
import { huffmanDecode, huffmanDecodedLength } from "./huffman.ts";
import { latin1Of } from "./latin1.ts";
import { ENTRY_OVERHEAD_BYTES, STATIC_COUNT, staticNames, staticValues } from "./static-table.ts";

/** Initial size of the dynamic table, before any SETTINGS take effect (RFC 9113 section 6.5.2). */
const TABLE_BYTES_INITIAL = 4_096;
const TABLE_SIZE_UPDATES_MAX = 2;
const INTEGER_MAX = 2 ** 31 - 1;
/** Maximum number of continuation bytes of an HPACK integer. */
const INTEGER_BYTES_MAX = 5;

/**
 * Bit patterns and masks for the first byte of an HPACK header field. The high bits say how the field is
 * encoded, and the low bits hold the start of an integer (RFC 7541 section 6).
 */
const INDEXED = 0x80;
const INDEXED_MASK = 0x7f;
const WITH_INDEXING = 0x40;
const WITH_INDEXING_MASK = 0x3f;
const TABLE_SIZE_UPDATE = 0x20;
const TABLE_SIZE_UPDATE_MASK = 0x1f;
const NEVER_INDEXED = 0x10;
const WITHOUT_INDEXING_MASK = 0xf;
const HUFFMAN = 0x80;
const STRING_LENGTH_MASK = 0x7f;

const noFields: string[] = [];
const staticSizes = Uint8Array.from(
  staticNames,
  (name, index) => name.length + staticValues[index]!.length + ENTRY_OVERHEAD_BYTES,
);

/** A decoded header list. Requests with identical header blocks may share one instance. */
export class HeaderList {
  /** The HTTP/2 headers in the order received, as latin1 strings: [name, value, name, value, ...]. */
  readonly fields: readonly string[];
  /**
   * Size of all fields that were sent, as RFC 9113 section 6.5.2 defines it (name, value and 32 bytes per
   * field).
   */
  readonly sizeBytes: number;
  /**
   * True if the decoded headers exceed the limit on their total size or number. `fields` is then empty, but
   * the HPACK dynamic table was still updated.
   */
  readonly isTooLarge: boolean;
  /**
   * The parsed request headers (method, path, metadata and so on). They are stored here on first use, so that later
   * requests with identical headers need no parsing.
   */
  parsed: unknown = undefined;

  constructor(fields: readonly string[], sizeBytes: number, isTooLarge: boolean) {
    this.fields = fields;
    this.sizeBytes = sizeBytes;
    this.isTooLarge = isTooLarge;
  }
}

export interface HpackDecoderOptions {
  /** The SETTINGS_HEADER_TABLE_SIZE that is advertised to the client. */
  readonly tableBytesMax: number;
  /** Maximum size of a header list, as RFC 9113 section 6.5.2 defines it. */
  readonly listBytesMax: number;
  readonly fieldsMax: number;
}

/**
 * Decodes the incoming header blocks of one connection. Blocks must be decoded in the order of their arrival.
 */
export class HpackDecoder {
  readonly #tableBytesMax: number;
  readonly #listBytesMax: number;
  readonly #entriesMax: number;
  readonly #table: DynamicTable;
  readonly #cache = new BlockCache<HeaderList>();

  // State of the block that is being decoded.
  #position = 0;
  #fields = noFields;
  #sizeBytes = 0;
  /**
   * True once the HTTP/2 headers being decoded have exceeded the limit on their total size or number. The remaining
   * headers are then not stored.
   */
  #isTooLarge = false;
  /** Decoded length of the last HPACK string literal that was read or skipped, in bytes. */
  #stringBytes = 0;

  constructor(options: HpackDecoderOptions) {
    this.#tableBytesMax = options.tableBytesMax;
    this.#listBytesMax = options.listBytesMax;
    this.#entriesMax = options.fieldsMax * 2;
    // The client uses the initial dynamic table size until it has read this server's SETTINGS, and must
    // signal any larger size with a table size update.
    this.#table = new DynamicTable(Math.max(options.tableBytesMax, TABLE_BYTES_INITIAL), TABLE_BYTES_INITIAL);
  }

  /**
   * Decodes one complete header block. The decoder keeps no reference to `source`.
   *
   * @throws HpackError if the block is invalid. The decoder is then unusable and the connection must be
   *   closed.
   */
  decode(source: Buffer, start: number, end: number): HeaderList {
    const known = this.#cache.find(source, start, end);
    if (known !== undefined) return known;

    assert(
      start >= 0 && start <= end && end <= source.length,
      "the HPACK decoder was given a byte range that lies outside its input buffer",
    );
    this.#position = start;
    this.#fields = [];
    this.#sizeBytes = 0;
    this.#isTooLarge = false;
    const isStable = this.#updateTableSize(source, end);
    const isCacheable = this.#decodeFields(source, end) && isStable;
    const list = new HeaderList(
      this.#isTooLarge ? noFields : this.#fields,
      this.#sizeBytes,
      this.#isTooLarge,
    );
    this.#fields = noFields;
    if (isCacheable) this.#cache.add(source, start, end, list);
    return list;
  }

  /**
   * Applies any HPACK dynamic table size updates at the start of a header block (RFC 7541 section 6.3). Returns true if
   * the block has no such update.
   */
  #updateTableSize(source: Buffer, end: number): boolean {
    let count = 0;
    while (this.#position < end && source[this.#position]! >>> 5 === TABLE_SIZE_UPDATE >>> 5) {
      if (++count > TABLE_SIZE_UPDATES_MAX)
        throw new HpackError("more than two HPACK table size updates in one header block");
      const bytesMax = this.#readInteger(source, end, TABLE_SIZE_UPDATE_MASK);
      if (bytesMax > this.#tableBytesMax)
        throw new HpackError(
          `HPACK table size update to ${bytesMax} bytes exceeds the server's limit of ${this.#tableBytesMax} bytes`,
        );
      this.#table.resize(bytesMax);
      this.#cache.clear();
    }
    return count === 0;
  }

  /**
   * Decodes the fields of an HPACK header block. Returns true if the decoded headers may be cached and reused
   * when the same bytes arrive again.
   */
  #decodeFields(source: Buffer, end: number): boolean {
    let isCacheable = true;
    while (this.#position < end) {
      const first = source[this.#position]!;
      if (first >= INDEXED) {
        this.#addIndexed(source, end);
      } else if (first >= WITH_INDEXING) {
        this.#addLiteral(source, end, WITH_INDEXING_MASK, true);
        isCacheable = false;
      } else if (first >= TABLE_SIZE_UPDATE) {
        throw new HpackError(
          "HPACK table size update after a header field; it must come first in the header block",
        );
      } else {
        this.#addLiteral(source, end, WITHOUT_INDEXING_MASK, false);
        // A never-indexed field may be a secret (RFC 7541 section 7.1.3), so the cache must not keep a copy.
        if (first >= NEVER_INDEXED) isCacheable = false;
      }
    }
    return isCacheable;
  }

  /**
   * Decodes consecutive HPACK indexed fields (RFC 7541 section 6.1). Most decoding time is spent here, so the
   * decoder's state is copied to local variables.
   *
   * One input byte can refer to a field of several kilobytes. Once the headers exceed their size limit,
   * further fields are therefore only counted, not stored.
   */
  #addIndexed(source: Buffer, end: number): void {
    const fields = this.#fields;
    const table = this.#table;
    const listBytesMax = this.#listBytesMax;
    const entriesMax = this.#entriesMax;
    let sizeBytes = this.#sizeBytes;
    let at = this.#position;
    while (at < end) {
      let index = source[at]! - INDEXED;
      if (index < 0) break;
      at++;
      if (index === INDEXED_MASK) {
        this.#position = at;
        index = this.#readLongInteger(source, end, INDEXED_MASK);
        at = this.#position;
      }
      if (index > STATIC_COUNT) {
        const slot = table.slotOf(index - STATIC_COUNT - 1);
        if (slot === NO_SLOT)
          throw new HpackError(`HPACK index ${index} is beyond the end of the header table`);
        sizeBytes += table.sizeAt(slot);
        if (sizeBytes > listBytesMax || fields.length >= entriesMax) this.#isTooLarge = true;
        else fields.push(table.nameAt(slot), table.valueAt(slot));
      } else {
        if (index === 0) throw new HpackError("indexed field with index 0");
        sizeBytes += staticSizes[index]!;
        if (sizeBytes > listBytesMax || fields.length >= entriesMax) this.#isTooLarge = true;
        else fields.push(staticNames[index]!, staticValues[index]!);
      }
    }
    this.#sizeBytes = sizeBytes;
    this.#position = at;
  }

  #addLiteral(source: Buffer, end: number, indexMask: number, isIndexed: boolean): void {
    const index = this.#readInteger(source, end, indexMask);
    const isNeeded = isIndexed || !this.#isTooLarge;
    const name = index === 0 ? this.#readString(source, end, isNeeded) : this.#nameOf(index);
    const nameBytes = index === 0 ? this.#stringBytes : name.length;
    const value = this.#readString(source, end, isNeeded);
    this.#sizeBytes += nameBytes + this.#stringBytes + ENTRY_OVERHEAD_BYTES;
    if (this.#sizeBytes > this.#listBytesMax || this.#fields.length >= this.#entriesMax)
      this.#isTooLarge = true;
    else this.#fields.push(name, value);
    if (!isIndexed) return;
    this.#table.insert(name, value);
    this.#cache.clear();
  }

  #nameOf(index: number): string {
    if (index <= STATIC_COUNT) return staticNames[index]!;
    const slot = this.#table.slotOf(index - STATIC_COUNT - 1);
    if (slot === NO_SLOT) throw new HpackError(`HPACK index ${index} is beyond the end of the header table`);
    return this.#table.nameAt(slot);
  }

  /**
   * Reads an HPACK string literal (RFC 7541 section 5.2). If `isNeeded` is false, only validates the text,
   * records its decoded length and returns "".
   */
  #readString(source: Buffer, end: number, isNeeded: boolean): string {
    if (this.#position >= end)
      throw new HpackError("HPACK header block is truncated: a header name or value is missing");
    const isHuffman = source[this.#position]! >= HUFFMAN;
    const length = this.#readInteger(source, end, STRING_LENGTH_MASK);
    const start = this.#position;
    if (length > end - start) throw new HpackError("HPACK header block ends inside a string");
    this.#position = start + length;
    if (!isNeeded) {
      this.#stringBytes = isHuffman ? huffmanDecodedLength(source, start, this.#position) : length;
      return "";
    }
    const text = isHuffman
      ? huffmanDecode(source, start, this.#position)
      : latin1Of(source, start, this.#position);
    this.#stringBytes = text.length;
    return text;
  }

  /**
   * Reads an HPACK integer (RFC 7541 section 5.1). The caller must ensure that at least one byte of input
   * remains.
   */
  #readInteger(source: Buffer, end: number, mask: number): number {
    const prefix = source[this.#position++]! & mask;
    return prefix < mask ? prefix : this.#readLongInteger(source, end, mask);
  }

  #readLongInteger(source: Buffer, end: number, mask: number): number {
    let value = mask;
    let factor = 1;
    for (let count = 0; count < INTEGER_BYTES_MAX; count++) {
      if (this.#position >= end) throw new HpackError("HPACK header block ends inside an integer");
      const byte = source[this.#position++]!;
      value += (byte & 0x7f) * factor;
      if (value > INTEGER_MAX) throw new HpackError("integer is too large");
      if (byte < 0x80) return value;
      factor *= 128;
    }
    throw new HpackError("an integer in the HPACK header block has too many bytes");
  }
}
