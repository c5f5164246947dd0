/** Decouples the reading of the store for a backup from a client that downloads it slowly. */

import { pauseAfterWork, type Throttle } from "../../../../lib/async/throttle.ts";
import type { Clock } from "../../../../lib/clock.ts";
import { writeFully } from "../../../../lib/fs/file-operations.ts";
import type { FsFile } from "../../../../lib/fs/fs.ts";
import { limits } from "../../../../lib/limits.ts";

/**
 * Number of bytes of a backup to buffer in memory for a slow client. Beyond that, the server waits for the
 * client or writes to a temporary file.
 */
const MEMORY_BYTES = 1 << 20;
/**
 * Number of bytes to collect per write when a backup is buffered in a temporary file. Large writes would
 * delay the write-ahead log, which shares the disk.
 */
const WRITE_BYTES = 1 << 18;
const READ_BYTES = 1 << 18;
/**
 * Throttles the writing of a backup to a temporary file. After each write, the server pauses for the time
 * that it has just worked, multiplied by this factor (up to a maximum).
 */
const PAUSE_FACTOR = 1;
const PAUSE_MS_MAX = 50;

/**
 * Buffers a backup for the client that downloads it. If the client is slow, the rest of the backup goes to a
 * temporary file, so that reading the store can finish early.
 */
export class BackupBuffer {
  // Compaction cannot free space while a backup reads the store. The file is opened after waiting for the
  // client for `limits.backupHoldMsMax` in total. If it cannot be opened, the buffer keeps waiting for the
  // client.

  readonly #openFile: () => Promise<FsFile | undefined>;
  readonly #clock: Clock;
  readonly #throttle: Throttle;
  #pieces: Uint8Array[] = [];
  #piecesBytes = 0;
  #file: FsFile | undefined;
  #hasTriedSpilling = false;
  #waitedMs = 0;
  #writtenBytes = 0;
  #readBytes = 0;
  #isFilled = false;
  #failure: unknown;
  #isClosed = false;
  /** Resolves the next time that data is added to or removed from the backup buffer, or when the backup ends. */
  #changed: PromiseWithResolvers<void> = Promise.withResolvers();

  /**
   * Creates an empty buffer for a backup that a client is downloading.
   *
   * @param openFile - Opens a temporary file for data that the client is too slow to read. Called at most
   *   once. If it returns undefined, the backup proceeds at the client's speed.
   * @param throttle - Controls the pauses between writes to that file.
   */
  constructor(openFile: () => Promise<FsFile | undefined>, { clock, isUrgent }: Throttle) {
    this.#openFile = openFile;
    this.#clock = clock;
    this.#throttle = { clock, isUrgent: () => this.#isClosed || isUrgent() };
  }

  /**
   * Copies backup data into this buffer until the data ends or the buffer is closed. The returned promise
   * never rejects. An error is instead thrown to the consumer that calls `read()`.
   */
  async fill(pieces: AsyncIterable<Uint8Array>): Promise<void> {
    try {
      let fromMs = this.#clock.nowMs();
      for await (const piece of pieces) {
        if (this.#file === undefined) await this.#waitForCapacity();
        if (this.#isClosed) return;
        this.#pieces.push(piece);
        this.#piecesBytes += piece.length;
        if (this.#file === undefined) this.#notify();
        else if (this.#piecesBytes >= WRITE_BYTES) {
          await this.#write(this.#file);
          await pauseAfterWork(this.#throttle, fromMs, PAUSE_FACTOR, PAUSE_MS_MAX);
          fromMs = this.#clock.nowMs();
        }
      }
      if (this.#file !== undefined) await this.#write(this.#file);
      this.#isFilled = true;
    } catch (error) {
      this.#failure = error;
    } finally {
      this.#notify();
    }
  }

  /** Yields the buffered backup data in order, from memory or from the temporary file. */
  async *read(): AsyncGenerator<Uint8Array> {
    for (;;) {
      const changed = this.#changed.promise;
      if (this.#readBytes < this.#writtenBytes) yield await this.#readBlock(this.#file as FsFile);
      else if (this.#file === undefined && this.#pieces.length > 0) yield this.#takePiece();
      else if (this.#failure !== undefined) throw this.#failure;
      else if (this.#isFilled || this.#isClosed) return;
      else await changed;
    }
  }

  /** Signals that the client's download has ended, so that no more backup data is read from the store. */
  close(): void {
    this.#isClosed = true;
    this.#notify();
  }

  /**
   * Closes the temporary file that buffers the backup, if there is one. Call this only after all writes to
   * that file have finished. It does not wait, because the kernel may need longer to free a large file than the client
   * waits for the end of the stream.
   */
  release(): void {
    this.#file?.close().catch(() => undefined);
  }

  async #waitForCapacity(): Promise<void> {
    while (this.#piecesBytes >= MEMORY_BYTES && !this.#isClosed) {
      const leftMs = limits.backupHoldMsMax - this.#waitedMs;
      if (leftMs <= 0 && !this.#hasTriedSpilling) {
        this.#hasTriedSpilling = true;
        const file = await this.#openFile();
        if (file === undefined) continue;
        // Write the pieces buffered in memory first, to preserve the order.
        this.#file = file;
        await this.#write(file);
        return;
      }
      const { changed, fromMs } = { changed: this.#changed, fromMs: this.#clock.nowMs() };
      const timer = leftMs > 0 ? this.#clock.after(leftMs, () => this.#notify()) : undefined;
      await changed.promise;
      timer?.cancel();
      this.#waitedMs += this.#clock.nowMs() - fromMs;
    }
  }

  async #write(file: FsFile): Promise<void> {
    const pieces = this.#pieces;
    const bytes = this.#piecesBytes;
    this.#pieces = [];
    this.#piecesBytes = 0;
    if (bytes === 0) return;
    await writeFully(file, pieces, this.#writtenBytes);
    this.#writtenBytes += bytes;
    this.#notify();
  }

  async #readBlock(file: FsFile): Promise<Uint8Array> {
    const block = Buffer.allocUnsafeSlow(Math.min(READ_BYTES, this.#writtenBytes - this.#readBytes));
    const bytes = await file.read(block, this.#readBytes);
    if (bytes !== block.length)
      throw new Error(
        "the temporary file that buffers a backup download returned fewer bytes than were written to it",
      );
    this.#readBytes += bytes;
    return block;
  }

  #takePiece(): Uint8Array {
    const piece = this.#pieces.shift() as Uint8Array;
    this.#piecesBytes -= piece.length;
    this.#notify();
    return piece;
  }

  #notify(): void {
    this.#changed.resolve();
    this.#changed = Promise.withResolvers();
  }
}
