/**
 * Writes to stdout or stderr without changing the mode of the descriptor, which other processes share, and without waiting
 * for a slow reader on the event loop.
 */

import { constants, openSync, write, writeFileSync, writeSync } from "node:fs";

/** Number of unwritten bytes from which a writer has to wait. A pipe on Linux holds as many. */
const QUEUE_BYTES_MAX = 65_536;
/** Delay before a write is retried if another process has made the descriptor non-blocking, and it is full. */
const RETRY_MS = 1;

export interface Chunk {
  readonly bytes: Buffer;
  /** Called if not all of the bytes could be written. */
  readonly onError: (error: Error) => void;
}

/**
 * Opens the pipe behind a descriptor again, in a non-blocking mode that only this process sees. Returns undefined if that
 * is impossible: on systems other than Linux, and for the pipe of another user.
 */
export function reopenPipe(fd: number, access: number): number | undefined {
  if (process.platform !== "linux") return undefined;
  try {
    return openSync(`/proc/self/fd/${fd}`, access | constants.O_NONBLOCK);
  } catch {
    return undefined;
  }
}

/** A file, pipe, socket or terminal that receives chunks in order. What cannot be written immediately goes to the thread pool. */
export class Destination {
  readonly #fd: number;
  readonly #immediateFd: number | undefined;
  #queue: Chunk[] = [];
  #queuedBytes = 0;
  #draining: Promise<void> | undefined;
  /** The callbacks of the writers that wait for room in the queue. */
  readonly #waiting: (() => void)[] = [];

  /** @param immediateFd - A descriptor of the same destination on which a write never waits for a reader. */
  constructor(fd: number, immediateFd?: number) {
    this.#fd = fd;
    this.#immediateFd = immediateFd;
  }

  /** Resolves once every chunk has been written or has failed. Undefined if none is pending. */
  get draining(): Promise<void> | undefined {
    return this.#draining;
  }

  /** Writes or queues a chunk, and calls `onAccepted` as soon as there is room for another. */
  add({ bytes, onError }: Chunk, onAccepted: () => void): void {
    const rest = this.#draining === undefined ? this.#writeImmediately(bytes, onError) : bytes;
    if (rest.length > 0) {
      this.#queue.push({ bytes: rest, onError });
      this.#queuedBytes += rest.length;
      this.#draining ??= this.#drain();
    }
    if (this.#queuedBytes < QUEUE_BYTES_MAX) onAccepted();
    else this.#waiting.push(onAccepted);
  }

  /** Writes the queued chunks synchronously, because the process is about to exit and would lose them. */
  flushBeforeExit(): void {
    try {
      for (const { bytes } of this.#queue.splice(0)) writeFileSync(this.#fd, bytes);
    } catch {
      // No stream is left on which to report the failure.
    }
  }

  /** Returns the bytes that are still to be written. After a short write, only the next one reports the reason. */
  #writeImmediately(bytes: Buffer, onError: Chunk["onError"]): Buffer {
    if (this.#immediateFd === undefined) return bytes;
    let offset = 0;
    try {
      while (offset < bytes.length) offset += writeSync(this.#immediateFd, bytes, offset);
    } catch (error) {
      if (isFull(error)) return bytes.subarray(offset);
      onError(error as Error);
    }
    return bytes.subarray(bytes.length);
  }

  async #drain(): Promise<void> {
    while (this.#queue.length > 0) {
      const chunks = this.#queue;
      this.#queue = [];
      this.#queuedBytes = 0;
      const bytes = chunks.length === 1 ? chunks[0]!.bytes : Buffer.concat(chunks.map((each) => each.bytes));
      const error = await this.#writeInBackground(bytes);
      if (error !== undefined) for (const { onError } of chunks) onError(error);
      for (const onAccepted of this.#waiting.splice(0)) onAccepted();
    }
    this.#draining = undefined;
  }

  /** Resolves with the error if the write has failed. */
  #writeInBackground(bytes: Buffer): Promise<Error | undefined> {
    return new Promise((resolve) => {
      const writeFrom = (offset: number): void =>
        write(this.#fd, bytes, offset, (error, count) => {
          if (isFull(error)) setTimeout(writeFrom, RETRY_MS, offset);
          else if (error === null && offset + count < bytes.length) writeFrom(offset + count);
          else resolve(error ?? undefined);
        });
      writeFrom(0);
    });
  }
}

function isFull(error: unknown): boolean {
  return (error as NodeJS.ErrnoException | null)?.code === "EAGAIN";
}
