/**
 * Replaces Node's standard streams, so that every library writes through a {@link Destination}. Node's own streams ignore
 * a short write to a file. They also make a shared pipe non-blocking, after which other programs fail to use it.
 */

import { type BigIntStats, constants, fstatSync, readlinkSync } from "node:fs";
import { Socket } from "node:net";
import { Writable, type WritableOptions } from "node:stream";
import { isatty } from "node:tty";
import { Destination, reopenPipe } from "./destination.ts";

const outputs = [
  ["stdout", 1],
  ["stderr", 2],
] as const;

/** The destinations by device and inode. After `2>&1`, both streams share one, which keeps their order. */
const destinations = new Map<string, Destination>();
let isInstalled = false;
let stdoutFailure: Error | undefined;

/** Call this before any module reads `process.stdout`, as oclif does when it is loaded. Terminals keep Node's streams. */
export function installStandardStreams(isWorker = false): void {
  isInstalled = true;
  // A library can call `process.exit`, which does not wait for `outputWritten`.
  process.once("exit", () => {
    for (const destination of destinations.values()) destination.flushBeforeExit();
  });
  for (const [name, fd] of outputs) {
    if (isatty(fd)) continue;
    // Node calls private methods of a worker's streams, so those objects have to stay.
    if (isWorker) {
      redirect(process[name], fd);
      continue;
    }
    const stream = Object.assign(new Writable({ write: writerOf(fd) }), { fd });
    Object.defineProperty(process, name, { configurable: true, enumerable: true, get: () => stream });
  }
  const nodeStdin = Object.getOwnPropertyDescriptor(process, "stdin")!.get!;
  let stdin: unknown;
  Object.defineProperty(process, "stdin", {
    get: () => (stdin ??= privateStdin() ?? nodeStdin.call(process)),
  });
}

/**
 * Keeps a terminal that accepts no output, as after Ctrl-S, from stopping the process. It is for members and for the holders
 * of leases. Other commands wait for the terminal, so that the dashboard can restore it synchronously.
 */
export function writeTerminalInBackground(): void {
  if (!isInstalled) return;
  for (const [name, fd] of outputs) if (isatty(fd)) redirect(process[name], fd);
}

function redirect(stream: Writable, fd: number): void {
  Object.assign(stream, { _write: writerOf(fd), _writev: null });
}

/** Resolves once all output has been written or has failed. */
export async function outputWritten(): Promise<void> {
  for (const destination of destinations.values()) await destination.draining;
  // Node's stream for a terminal can buffer on Windows.
  for (const stream of [process.stdout, process.stderr])
    if (stream.isTTY && stream.writableLength > 0) await new Promise((resolve) => stream.write("", resolve));
}

/** Returns whether a write has failed only because the reader wants no more output. A socket reports that as a reset. */
export function isReaderGone({ code }: NodeJS.ErrnoException): boolean {
  return code === "EPIPE" || code === "ECONNRESET";
}

/** Records an error of stdout, which the stream itself forgets. */
export function recordStdoutError(error: Error): void {
  if (!isReaderGone(error)) stdoutFailure ??= error;
}

/** Returns the first failure of stdout since the last call. */
export function takeStdoutFailure(): Error | undefined {
  const failure = stdoutFailure;
  stdoutFailure = undefined;
  return failure;
}

/** Returns the `write` function of a stream. An error does not destroy the stream, because a full disk can recover. */
function writerOf(fd: number): NonNullable<WritableOptions["write"]> {
  let destination: Destination | undefined;
  return function (this: Writable, chunk: Buffer | string, encoding, done) {
    destination ??= destinationOf(fd);
    const bytes = typeof chunk === "string" ? Buffer.from(chunk, encoding) : chunk;
    destination.add({ bytes, onError: (error) => this.emit("error", error) }, done);
  };
}

function destinationOf(fd: number): Destination {
  const stats = fstatSync(fd, { bigint: true });
  const canStall = stats.isFIFO() || stats.isSocket() || isatty(fd);
  // Descriptors of one file can have different positions, and some systems give pipes no inode.
  const key = canStall && stats.ino !== 0n ? `${stats.dev}:${stats.ino}` : String(fd);
  return destinations.getOrInsertComputed(
    key,
    () => new Destination(fd, canStall ? privateOutput(fd, stats) : fd),
  );
}

function privateOutput(fd: number, stats: BigIntStats): number | undefined {
  return stats.isFIFO() ? reopenPipe(fd, constants.O_WRONLY) : undefined;
}

/** Returns a stream for a pipe on stdin. A named pipe is excluded, because a late reader is never told of its end. */
function privateStdin(): Socket | undefined {
  try {
    if (!readlinkSync("/proc/self/fd/0").startsWith("pipe:")) return undefined;
  } catch {
    return undefined;
  }
  const fd = reopenPipe(0, constants.O_RDONLY);
  return fd === undefined ? undefined : new Socket({ fd, readable: true, writable: false });
}
