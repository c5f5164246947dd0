/**
 * Gives a command a larger JavaScript heap than Node's default. V8 fixes a heap's limit when it creates the heap, so the
 * command starts again in a worker thread. Unlike a child process, a thread shares the process id, which signals, systemd
 * and container runtimes rely on.
 */

import { readFileSync } from "node:fs";
import type { PackageConfig } from "./dispatch/package-config.ts";

/** The text of each file that the command has read, by path. */
const filesRead = new Map<string, string>();

/** Reads a text file that a command needs before `restartWithHeap`. The file may be a pipe, which can be read only once. */
export function readFileOnce(config: object, path: string): string {
  const text = ((config as PackageConfig).filesRead ?? filesRead).get(path) ?? readFileSync(path, "utf8");
  filesRead.set(path, text);
  return text;
}

/** Stops a command so that `main()` can start it again with a larger heap. */
export class LargerHeapNeeded extends Error {
  readonly workerPath: string;
  readonly heapBytes: number;

  constructor(workerPath: string, heapBytes: number) {
    super(`the command needs a heap of ${heapBytes} bytes`);
    this.workerPath = workerPath;
    this.heapBytes = heapBytes;
  }
}

/**
 * Starts the running command again with a heap of `heapBytes`. Call this before the command has any side effect. Returns
 * if `heapBytes` is undefined, or if the program cannot be started in a worker thread.
 */
export function restartWithHeap(config: object, heapBytes: number | undefined): void {
  const { workerPath } = config as PackageConfig;
  if (workerPath !== undefined && heapBytes !== undefined) throw new LargerHeapNeeded(workerPath, heapBytes);
}

/** Runs a command line in a worker thread, forwards the signals that it handles, and resolves with its exit code. */
export async function runInWorker(argv: readonly string[], need: LargerHeapNeeded): Promise<number> {
  const { Worker } = await import("node:worker_threads");
  const worker = new Worker(need.workerPath, {
    argv: [...argv],
    workerData: filesRead,
    resourceLimits: { maxOldGenerationSizeMb: Math.ceil(need.heapBytes / 1_048_576) },
    trackUnmanagedFds: false,
  });
  const forwarded = new Set<NodeJS.Signals>();
  const forward = (signal: NodeJS.Signals): void => worker.postMessage(signal);
  worker.on("message", ({ signal, isHandled }: { signal: NodeJS.Signals; isHandled: boolean }) => {
    if (isHandled === forwarded.has(signal)) return;
    if (isHandled) forwarded.add(signal);
    else forwarded.delete(signal);
    process[isHandled ? "on" : "off"](signal, forward);
  });
  try {
    return await new Promise((resolve, reject) => worker.once("error", reject).once("exit", resolve));
  } finally {
    for (const signal of forwarded) process.off(signal, forward);
  }
}
