/**
 * The layout of a change file, which holds every change of a span of revisions and is never modified.
 *
 *     blocks and large values, times, losses, index, summary, trailer
 *
 * Each part before the summary is compressed with Brotli, unless it is marked as raw, and the part that refers to it has its checksum.
 * The summary is the file's header. It comes last because the file is written in one pass. The trailer has the length and the
 * checksum of the summary.
 */

import { brotliCompressSync, brotliDecompressSync, constants } from "node:zlib";
import type { ByteString } from "../../lib/bytes.ts";
import { crc32 } from "../../lib/hash/crc32.ts";
import { LaterFormatError } from "../../lib/later-format.ts";
import type { Thinnable } from "./thinning-rule.ts";
import type { Span } from "./types.ts";

/** The version of the format that this release writes. It follows `MAGIC` as the last byte of a file. */
export const FILE_FORMAT = 3;
const MAGIC = "MSCHANG";
export const TRAILER_BYTES = 8 + MAGIC.length + 1;
export const FILE_SUFFIX = ".changes";
/** Length to which the keys in the index are cut, in bytes. */
export const INDEX_KEY_BYTES_MAX = 256;

/** The place of a part in its file, and the CRC-32 of its stored bytes. */
export type Extent = readonly [offset: number, length: number, checksum: number];

export interface Part {
  readonly extent: Extent;
  /** True if the part is stored without compression. */
  readonly isRaw?: true;
}

/** One entry of the index. It bounds the keys and positions of a block's changes, so a reader need not rely on their order. */
export interface BlockEntry extends Part {
  /** The values that are stored outside of the block. Two blocks can share one. */
  readonly values?: readonly Part[];
  /** True if every change is a routine write that is neither the first of its run nor the last one in this file. */
  readonly isInterior?: true;
  /** True if every change is an unchanged put. No other block has one. */
  readonly isUnchanged?: true;
  /** The IDs of the operations that have changes in the block. Absent if there are too many to list. */
  readonly operations?: readonly string[] | undefined;
  readonly keyMin: ByteString;
  readonly keyMax: ByteString;
  readonly revisionMin: number;
  readonly revisionMax: number;
  readonly subMin: number;
  readonly subMax: number;
}

/** A `Loss`: the difference of its `from` to that of the row before, `to - from`, and the place of its prefix in `excluded`. */
export type LossRow = readonly [step: number, length: number, prefixIndex: number, operation: string];

/** What the writer of a file states about it. */
export interface FileOrigin {
  readonly timelineId: string;
  /** The time by the writer's clock. It is the age of a file whose changes have no times. */
  readonly writtenAtMs: number;
  /** How often the file has been thinned or converted. It gives each result a name of its own. */
  readonly generation?: number | undefined;
}

/** The JSON document that describes a file. */
export interface FileSummary extends Span, FileOrigin {
  /** The lowest and the highest of the file's commit times, or 0 if it has none. */
  readonly timeMsMin: number;
  readonly timeMsMax: number;
  readonly changeCount: number;
  /** The number of changes whose values thinning has dropped. */
  readonly thinnedCount: number;
  readonly thinnable: Thinnable;
  /** Prefixes of which the key of every change has one. */
  readonly keyPrefixes: readonly ByteString[];
  /** The IDs of the operations that have changes or losses in the file. Absent if there are too many to list. */
  readonly operations?: readonly string[] | undefined;
  /** The prefixes under which the file has left out at least one change. */
  readonly excluded: readonly ByteString[];
  readonly lossCount: number;
  /** A JSON list of `LossRow`. */
  readonly losses: Extent;
  /** Size of the blocks and the large values before compression. */
  readonly rawBytes: number;
  /** A JSON list of `TimeRow`, in which each row is the difference to the row before. */
  readonly times: Extent;
  /** A JSON list of `BlockEntry`. */
  readonly index: Extent;
}

/** A file that exists. */
export interface ChangeFile extends FileSummary {
  readonly format: number;
  readonly sizeBytes: number;
}

/** The bytes of a file are not those that were written. */
export class DamagedFileError extends Error {
  override readonly name = "DamagedFileError";
}

/** Returns the name of a file. Names sort by revision. */
export function fileNameOf({ from, to, generation }: Span & Pick<FileOrigin, "generation">): string {
  return `${String(from).padStart(16, "0")}-${String(to).padStart(16, "0")}${generation ? `.${generation}` : ""}${FILE_SUFFIX}`;
}

/** Compression is synchronous, so that the simulator can run it. A block takes less than a millisecond unless it has a large value. */
export function compress(bytes: Buffer): Buffer {
  const params = { [constants.BROTLI_PARAM_QUALITY]: 1, [constants.BROTLI_PARAM_SIZE_HINT]: bytes.length };
  // A smaller buffer would be a part of Node's shared pool.
  const chunkSize = Math.max(bytes.length + 1_024, Buffer.poolSize);
  const output = brotliCompressSync(bytes, { params, chunkSize });
  // zlib keeps its buffer until a full garbage collection, which a save would therefore cause. The transfer takes it away.
  return Buffer.from((output.buffer as ArrayBuffer).transferToFixedLength(output.length));
}

export function decompress(bytes: Buffer): Buffer {
  return brotliDecompressSync(bytes, { chunkSize: 128 * 1024 });
}

/** Returns the last bytes of a file. */
export function encodeSummary(summary: FileSummary): Buffer {
  const json = Buffer.from(JSON.stringify(summary));
  const trailer = Buffer.alloc(TRAILER_BYTES);
  trailer.writeUInt32LE(json.length, 0);
  trailer.writeUInt32LE(crc32(json), 4);
  trailer.write(MAGIC + FILE_FORMAT, 8, "latin1");
  return Buffer.concat([json, trailer]);
}

/**
 * Returns the format of a file and the place of its summary.
 * @throws DamagedFileError if `trailer` is not the end of a change file, and LaterFormatError.
 */
export function decodeTrailer(trailer: Buffer, fileBytes: number): { format: number; summary: Extent } {
  const ending = trailer.toString("latin1", 8);
  if (!ending.startsWith(MAGIC) || ending === MAGIC) throw new DamagedFileError("it is cut short");
  const digit = ending.slice(MAGIC.length);
  if (!/\d/.test(digit)) throw new DamagedFileError("the number of its format is unreadable");
  const format = Number(digit);
  if (format > FILE_FORMAT)
    throw new LaterFormatError("a file", { kind: "change log", found: format, known: FILE_FORMAT });
  const length = trailer.readUInt32LE(0);
  const offset = fileBytes - TRAILER_BYTES - length;
  if (offset < 0) throw new DamagedFileError("its summary is longer than the file");
  return { format, summary: [offset, length, trailer.readUInt32LE(4)] };
}
