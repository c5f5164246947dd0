/**
 * Runs the file operations of the change log, so that a disk that hangs cannot hold up anything else.
 *
 * Operations run one at a time. Node has four threads for all file I/O, and the write-ahead log needs one of them. If an
 * operation does not complete in time, it and all others fail until it does complete.
 */

import { afterIdleTimeout, type Clock } from "../../lib/clock.ts";
import type { Fs } from "../../lib/fs/fs.ts";

export const OPERATION_TIMEOUT_MS = 10_000;

export class ChangeDisk {
  /**
   * Total time for which the process has done nothing but wait for the completed operations. Their duration would be no measure of
   * the disk, because a busy process takes a whole event-loop iteration to notice each result.
   */
  waitedMs = 0;
  readonly #fs: Fs;
  readonly #clock: Clock;
  /** The functions that reject the operations whose callers still wait. */
  readonly #waiting = new Set<(error: Error) => void>();
  #queue: Promise<void> = Promise.resolve();
  /** The reason why operations fail without being started. */
  #obstacle: Error | undefined;
  #isClosed = false;

  constructor(fs: Fs, clock: Clock) {
    this.#fs = fs;
    this.#clock = clock;
  }

  run<T>(operation: (fs: Fs) => Promise<T>): Promise<T> {
    if (this.#isClosed) return Promise.reject(new Error("the change log is closed"));
    if (this.#obstacle !== undefined) return Promise.reject(this.#obstacle);
    return new Promise((resolve, reject) => {
      this.#waiting.add(reject);
      this.#enqueue(async () => {
        if (this.#waiting.has(reject)) await operation(this.#fs).then(resolve, reject);
        this.#waiting.delete(reject);
      });
    });
  }

  /** Runs an operation that frees a resource once the disk responds. Nothing waits for it, and its failure is ignored. */
  cleanUp(operation: (fs: Fs) => Promise<void>): void {
    this.#enqueue(() => operation(this.#fs));
  }

  /** Rejects further operations, and waits for the queued ones unless the disk hangs. */
  async close(): Promise<void> {
    const drained = this.run(async () => undefined);
    this.#isClosed = true;
    await drained.catch(() => undefined);
  }

  #enqueue(work: () => Promise<void>): void {
    this.#queue = this.#queue.then(async () => {
      const startMs = this.#idleMs();
      const timer = afterIdleTimeout(this.#clock, OPERATION_TIMEOUT_MS, () => this.#rejectAll());
      await work().catch(() => undefined);
      timer.cancel();
      this.#obstacle = undefined;
      this.waitedMs += this.#idleMs() - startMs;
    });
  }

  #idleMs(): number {
    return this.#clock.idleMs?.() ?? this.#clock.nowMs();
  }

  #rejectAll(): void {
    const error = new Error(
      `the disk has not completed an operation within ${OPERATION_TIMEOUT_MS / 1_000} s`,
    );
    this.#obstacle = error;
    for (const reject of this.#waiting) reject(error);
    this.#waiting.clear();
  }
}
