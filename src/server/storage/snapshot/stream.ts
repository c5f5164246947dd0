/**
 * Encodes and decodes a whole snapshot as a stream of bytes, independently of where the bytes are stored. The
 * parts of the format are defined in layout.ts.
 */

import { assert } from "../../../lib/assert.ts";
import { asBuffer } from "../../../lib/bytes.ts";
import { DecodeError } from "../../../lib/errors.ts";
import { crc32 } from "../../../lib/hash/crc32.ts";
import { limits } from "../../../lib/limits.ts";
import { createDigest, type Digest } from "../../util/sha256.ts";
import {
  chunkHeaderBytes,
  corruptSnapshot,
  decodeFooterCounts,
  decodeSnapshotHeader,
  encodeChunkHeader,
  encodeFooter,
  encodeSnapshotHeader,
  footerBytes,
  footerDigestAt,
  headerChecksum,
  preambleBytes,
  type SnapshotHeader,
  snapshotHeaderBytes,
} from "./layout.ts";

/**
 * Maximum size of one snapshot chunk, in bytes. Values are never split across chunks, so this is the size of
 * the largest possible value, plus 8 MiB for other records in the same chunk. Peer connections accept
 * messages of this size (peer/limits.ts).
 */
export const snapshotChunkBytesMax = limits.proposalBytesInFlightMax / 2 + 8 * 1024 * 1024;

/** A snapshot whose header has been read and checked. */
export interface SnapshotContent {
  readonly header: SnapshotHeader;
  /**
   * The snapshot's data chunks, in order. Each chunk's checksum is verified before the chunk is yielded, and
   * its buffer is never reused. The digest of the whole snapshot is verified only at the end. If the
   * iteration throws StorageFailure, discard everything loaded so far. Iterate only once, either to the end
   * or until return().
   */
  readonly chunks: AsyncGenerator<Uint8Array, void>;
}

/**
 * Encodes a snapshot's header and data chunks, and yields the result as a sequence of buffers that ends with
 * the digest. Empty chunks are skipped. The data is not copied, so the caller must not modify the buffers.
 * Errors from iterating over `chunks` propagate.
 */
export async function* encodeSnapshot(
  header: SnapshotHeader,
  chunks: Iterable<Uint8Array> | AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array, void> {
  const digest = createDigest();
  const hashed = (bytes: Uint8Array): Uint8Array => {
    digest.update(bytes);
    return bytes;
  };
  const first = encodeSnapshotHeader(header);
  yield hashed(first);
  let checksum = headerChecksum(first);
  let chunkCount = 0;
  let dataBytes = 0;
  for await (const data of chunks) {
    if (data.length === 0) continue;
    assert(
      data.length <= snapshotChunkBytesMax,
      `a snapshot chunk of ${data.length} bytes exceeds the maximum size`,
    );
    const chunkHeader = encodeChunkHeader(data, checksum);
    checksum = chunkHeader.readUInt32LE(4);
    yield hashed(chunkHeader);
    yield data;
    chunkCount++;
    dataBytes += data.length;
  }
  yield hashed(encodeFooter(checksum, chunkCount, dataBytes));
  yield digest.finish();
}

/**
 * Starts reading a snapshot from `blocks`, a stream of buffers of any size. Resolves with the verified header
 * and an iterator over the data chunks. `name` identifies the snapshot in error messages.
 *
 * The input stream is closed on an error, or when the caller ends the iteration, even before the first chunk.
 *
 * @throws StorageFailure if the header is corrupt or has an unsupported format. Errors from the input stream
 *   propagate.
 */
export async function readSnapshot(
  blocks: AsyncIterable<Uint8Array>,
  name: string,
): Promise<SnapshotContent> {
  const reader = new SnapshotReader(blocks[Symbol.asyncIterator](), name);
  try {
    const preamble = await reader.take(preambleBytes, "header");
    const rest = await reader.take(snapshotHeaderBytes(preamble, name) - preambleBytes, "header");
    const bytes = Buffer.concat([preamble, rest]);
    const header = decodeSnapshotHeader(bytes, name);
    const chunks = readChunks(reader, name, headerChecksum(bytes));
    // return() skips the `finally` block of a generator that has not started, which would leave the input open.
    await chunks.next();
    return { header, chunks };
  } catch (error) {
    await reader.close();
    throw error;
  }
}

/**
 * Yields the snapshot's verified chunks, preceded by one empty buffer. The caller takes that buffer to start the
 * generator, so that its `finally` block closes the input even if no chunk is read.
 */
async function* readChunks(
  reader: SnapshotReader,
  name: string,
  seed: number,
): AsyncGenerator<Uint8Array, void> {
  let checksum = seed;
  let chunkCount = 0;
  let dataBytes = 0;
  try {
    yield new Uint8Array(0);
    for (;;) {
      const start = reader.position;
      const head = await reader.take(chunkHeaderBytes, `chunk ${chunkCount}`);
      const size = head.readUInt32LE(0);
      if (size > snapshotChunkBytesMax) {
        throw corruptSnapshot(
          name,
          `chunk ${chunkCount} at byte ${start} declares an invalid size of ${size} bytes`,
        );
      }
      const data = size === 0 ? new Uint8Array(0) : await reader.takeUnhashed(size, `chunk ${chunkCount}`);
      checksum = crc32(data, crc32(head, checksum, 0, 4));
      if (head.readUInt32LE(4) !== checksum) {
        throw corruptSnapshot(
          name,
          `checksum mismatch in chunk ${chunkCount} (bytes ${start} to ${reader.position})`,
        );
      }
      if (size === 0) break;
      chunkCount++;
      dataBytes += size;
      yield data;
    }
    await checkFooter(reader, name, chunkCount, dataBytes);
  } finally {
    await reader.close();
  }
}

async function checkFooter(
  reader: SnapshotReader,
  name: string,
  chunkCount: number,
  dataBytes: number,
): Promise<void> {
  const counts = await reader.take(footerDigestAt - chunkHeaderBytes, "footer");
  const digest = reader.digest.finish();
  const digestAt = reader.position;
  const stated = await reader.takeUnhashed(footerBytes - footerDigestAt, "footer");
  if (stated.compare(digest) !== 0) {
    throw corruptSnapshot(name, `SHA-256 digest mismatch (bytes ${digestAt} to ${reader.position})`);
  }
  const footer = Buffer.concat([Buffer.alloc(chunkHeaderBytes), counts]);
  let expected: { chunkCount: number; dataBytes: number };
  try {
    expected = decodeFooterCounts(footer);
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    throw corruptSnapshot(name, `footer: ${error.message}`, { cause: error });
  }
  if (expected.chunkCount !== chunkCount || expected.dataBytes !== dataBytes) {
    throw corruptSnapshot(
      name,
      `found ${chunkCount} chunks with ${dataBytes} bytes, but the footer declares ${expected.chunkCount} chunks with ${expected.dataBytes} bytes`,
    );
  }
  if (!(await reader.isAtEnd()))
    throw corruptSnapshot(name, `unexpected data after the end of the snapshot at byte ${reader.position}`);
}

/**
 * Reads a snapshot from a stream of buffers of arbitrary sizes. Each read returns exactly the requested
 * number of bytes. The reader also tracks its byte offset and computes the snapshot's digest.
 */
class SnapshotReader {
  readonly digest: Digest = createDigest();
  /** Number of bytes that have been read from the snapshot so far. */
  position = 0;
  readonly #blocks: AsyncIterator<Uint8Array>;
  readonly #name: string;
  #block: Buffer = Buffer.alloc(0);

  constructor(blocks: AsyncIterator<Uint8Array>, name: string) {
    this.#blocks = blocks;
    this.#name = name;
  }

  /**
   * Reads the given number of bytes from the snapshot and adds them to its SHA-256 digest. Throws
   * StorageFailure if the snapshot ends too early.
   */
  async take(bytes: number, what: string): Promise<Buffer> {
    const taken = await this.takeUnhashed(bytes, what);
    this.digest.update(taken);
    return taken;
  }

  async takeUnhashed(bytes: number, what: string): Promise<Buffer> {
    let taken: Buffer;
    if (bytes > this.#block.length) taken = await this.#gather(bytes, what);
    else {
      taken = this.#block.subarray(0, bytes);
      this.#block = this.#block.subarray(bytes);
    }
    this.position += bytes;
    return taken;
  }

  async isAtEnd(): Promise<boolean> {
    if (this.#block.length > 0) return false;
    const next = await this.#blocks.next();
    return next.done === true;
  }

  async close(): Promise<void> {
    await this.#blocks.return?.();
  }

  /**
   * Collects bytes from several blocks. Memory is allocated only after the data has arrived, so a forged size
   * cannot exhaust it.
   */
  async #gather(bytes: number, what: string): Promise<Buffer> {
    const pieces: Uint8Array[] = [this.#block];
    let gatheredBytes = this.#block.length;
    while (gatheredBytes < bytes) {
      const next = await this.#blocks.next();
      if (next.done === true) {
        throw corruptSnapshot(
          this.#name,
          `the snapshot is truncated in its ${what} at byte ${this.position + gatheredBytes}: expected ${bytes} bytes, found ${gatheredBytes}`,
        );
      }
      const block = asBuffer(next.value);
      const piece = block.subarray(0, bytes - gatheredBytes);
      this.#block = block.subarray(piece.length);
      pieces.push(piece);
      gatheredBytes += piece.length;
    }
    return Buffer.concat(pieces, bytes);
  }
}
