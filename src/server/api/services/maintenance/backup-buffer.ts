import { createDeferred, type Deferred } from "../../../../lib/async/deferred.ts";
import { pauseAfterWork } from "../../../../lib/async/throttle.ts";
import type { Clock } from "../../../../lib/clock.ts";
import { writeFully } from "../../../../lib/fs/file-operations.ts";
import type { FsFile } from "../../../../lib/fs/fs.ts";
import { limits } from "../../../../lib/limits.ts";

/** Kept in memory for a client that keeps up. */
const MEMORY_BYTES = 1 << 20;
/** Written, and durable, at once: the log must not wait for all of a backup to reach the disk. */
const WRITE_BYTES = 1 << 18;
const READ_BYTES = 1 << 18;
/** Rest after each write, in times of what it took with all that was made for it. */
const REST_FACTOR = 1;
const REST_MS_MAX = 50;

/**
 * Between the state, which holds up compaction while it is read, and a client, who may be slow. What a client lets us wait for
 * more than backupHoldMsMax in all goes to a file, and the state is let go of when that is written.
 */
export class BackupBuffer {
  readonly #openFile: () => Promise<FsFile | undefined>;
  readonly #clock: Clock;
  #pieces: Uint8Array[] = [];
  #piecesBytes = 0;
  #file: FsFile | undefined;
  #hasAskedForFile = false;
  #waitedMs = 0;
  #writtenBytes = 0;
  #readBytes = 0;
  #isFilled = false;
  #failure: unknown;
  #isClosed = false;
  /** Resolved with the next change by either side. */
  #changed: Deferred<void> = createDeferred();

  /** `openFile` is called once at most; undefined: there is no room on the disk, and the client is waited for. */
  constructor(openFile: () => Promise<FsFile | undefined>, clock: Clock) {
    this.#openFile = openFile;
    this.#clock = clock;
  }

  /** Takes all pieces, or as many as come until it is closed. Never rejects: read() throws what fails. */
  async fill(pieces: AsyncIterable<Uint8Array>): Promise<void> {
    try {
      let fromMs = this.#clock.nowMs();
      for await (const piece of pieces) {
        if (this.#file === undefined) await this.#waitForRoom();
        if (this.#isClosed) return;
        this.#pieces.push(piece);
        this.#piecesBytes += piece.length;
        if (this.#file === undefined) this.#change();
        else if (this.#piecesBytes >= WRITE_BYTES) {
          await this.#write(this.#file);
          await pauseAfterWork(
            { clock: this.#clock, isUrgent: () => this.#isClosed },
            fromMs,
            REST_FACTOR,
            REST_MS_MAX,
          );
          fromMs = this.#clock.nowMs();
        }
      }
      if (this.#file !== undefined) await this.#write(this.#file);
      this.#isFilled = true;
    } catch (error) {
      this.#failure = error;
    } finally {
      this.#change();
    }
  }

  /** All that fill() takes, in its order. */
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

  /** Nobody reads any more. */
  close(): void {
    this.#isClosed = true;
    this.#change();
  }

  /** After fill() has ended. */
  async release(): Promise<void> {
    await this.#file?.close();
  }

  async #waitForRoom(): Promise<void> {
    while (this.#piecesBytes >= MEMORY_BYTES && !this.#isClosed) {
      const leftMs = limits.backupHoldMsMax - this.#waitedMs;
      if (leftMs <= 0 && !this.#hasAskedForFile) {
        this.#hasAskedForFile = true;
        const file = await this.#openFile();
        if (file === undefined) continue;
        // What waits in memory goes first.
        this.#file = file;
        await this.#write(file);
        return;
      }
      const { changed, fromMs } = { changed: this.#changed, fromMs: this.#clock.nowMs() };
      const timer = leftMs > 0 ? this.#clock.after(leftMs, () => this.#change()) : undefined;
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
    this.#change();
  }

  async #readBlock(file: FsFile): Promise<Uint8Array> {
    const block = Buffer.allocUnsafeSlow(Math.min(READ_BYTES, this.#writtenBytes - this.#readBytes));
    const bytes = await file.read(block, this.#readBytes);
    if (bytes !== block.length) throw new Error("what was written of a backup cannot be read again");
    this.#readBytes += bytes;
    return block;
  }

  #takePiece(): Uint8Array {
    const piece = this.#pieces.shift() as Uint8Array;
    this.#piecesBytes -= piece.length;
    this.#change();
    return piece;
  }

  #change(): void {
    this.#changed.resolve();
    this.#changed = createDeferred();
  }
}
