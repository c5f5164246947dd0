/** The output file of the audit log. */

import { closeSync, constants, fchmodSync, fstatSync, mkdirSync, openSync, writeSync } from "node:fs";
import { dirname } from "node:path";
import type { Clock, Timer } from "../../lib/clock.ts";
import { limits } from "../../lib/limits.ts";

const RETRY_INTERVAL_MS = 50;
const standardStreams = new Map([
  ["stdout", 1],
  ["stderr", 2],
]);

export interface LogFileObserver {
  /**
   * Called when writing to the log file or closing it fails, except when a pipe is merely full. While the
   * file is open, an unwritten line stays in memory and the write is retried later.
   */
  writeFailed(error: Error): void;
  /** Called if the file cannot be made private, for example because another user owns it. The file is used anyway. */
  restrictionFailed(error: Error): void;
  /**
   * Called when log lines are discarded, either because the buffer of unwritten lines is full or because the
   * log file is closed.
   */
  dropped(lineCount: number): void;
}

/**
 * An append-only output of lines: stdout, stderr or a file. A regular file that is opened by path is made
 * readable only by its owner, if possible.
 *
 * Lines are written synchronously, so they survive a crash of the process. While the file accepts no data (a
 * full disk, a slow pipe), up to `limits.logBufferBytesMax` wait in memory and further lines are dropped.
 * Nothing waits for the file to recover.
 */
export class LogFile {
  readonly #output: string;
  readonly #clock: Clock;
  readonly #observer: LogFileObserver;
  /** The file descriptor, or undefined after `close`. */
  #fd: number | undefined;
  #pending: Buffer[] = [];
  #pendingBytes = 0;
  /**
   * How many bytes of the oldest buffered log line are already in the file. It is nonzero only after a partial write.
   */
  #writtenBytes = 0;
  #retry: Timer | undefined;

  /**
   * Opens the log file.
   *
   * @param output - "stdout", "stderr" or a path.
   * @throws Node's error if the file cannot be opened.
   */
  constructor(output: string, clock: Clock, observer: LogFileObserver) {
    this.#output = output;
    this.#clock = clock;
    this.#observer = observer;
    this.#fd = standardStreams.get(output) ?? openPrivate(output, observer);
  }

  /** Appends a line, which must end with a newline. */
  write(line: Buffer): void {
    if (this.#fd === undefined || this.#pendingBytes + line.length > limits.logBufferBytesMax) {
      this.#observer.dropped(1);
      return;
    }
    this.#pending.push(line);
    this.#pendingBytes += line.length;
    if (this.#retry === undefined) this.#flush();
  }

  /**
   * Reopens the log file by its path, for use after log rotation. If opening fails, this throws and logging
   * continues to the old file.
   */
  reopen(): void {
    if (this.#fd === undefined || standardStreams.has(this.#output)) return;
    const previous = this.#fd;
    this.#fd = openPrivate(this.#output, this.#observer);
    // A line that is partly in the previous file is repeated in full, unless the path still names that file.
    if (fstatSync(previous).ino !== fstatSync(this.#fd).ino) this.#writtenBytes = 0;
    this.#flush();
    closeSync(previous);
  }

  /**
   * Closes the log file after a last attempt to write the buffered lines. Lines that still cannot be written
   * are dropped.
   */
  close(): void {
    const fd = this.#fd;
    if (fd === undefined) return;
    this.#flush();
    this.#retry?.cancel();
    this.#fd = undefined;
    if (this.#pending.length > 0) this.#observer.dropped(this.#pending.splice(0).length);
    if (standardStreams.has(this.#output)) return;
    try {
      closeSync(fd);
    } catch (error) {
      // A network file system may report a failed write only when the file is closed.
      this.#observer.writeFailed(error as Error);
    }
  }

  #flush(): void {
    this.#retry?.cancel();
    this.#retry = undefined;
    const fd = this.#fd;
    if (fd === undefined) return;
    let lineCount = 0;
    try {
      for (const line of this.#pending) {
        while (this.#writtenBytes < line.length)
          this.#writtenBytes += writeSync(fd, line, this.#writtenBytes);
        this.#writtenBytes = 0;
        this.#pendingBytes -= line.length;
        lineCount++;
      }
    } catch (error) {
      this.#retry = this.#clock.after(RETRY_INTERVAL_MS, () => this.#flush());
      // EAGAIN only means that a pipe is full for the moment.
      if ((error as NodeJS.ErrnoException).code !== "EAGAIN") this.#observer.writeFailed(error as Error);
    }
    this.#pending.splice(0, lineCount);
  }
}

/** Returns whether a descriptor is a regular file, whose writes never wait for a reader. */
export function isRegularFile(fd: number): boolean {
  return fstatSync(fd).isFile();
}

/**
 * Opens a file for appending and, if it is a regular file, restricts it to mode 0600. O_NONBLOCK keeps a
 * named pipe from blocking the process.
 */
function openPrivate(path: string, observer: LogFileObserver): number {
  mkdirSync(dirname(path), { recursive: true });
  const { O_WRONLY, O_CREAT, O_APPEND, O_NONBLOCK } = constants;
  const fd = openSync(path, O_WRONLY | O_CREAT | O_APPEND | O_NONBLOCK, 0o600);
  try {
    const stats = fstatSync(fd);
    if (stats.isFile() && (stats.mode & 0o777) !== 0o600) fchmodSync(fd, 0o600);
  } catch (error) {
    observer.restrictionFailed(error as Error);
  }
  return fd;
}
