/**
 * Starts a command again with other settings for its JavaScript heap, which V8 fixes when it creates the heap. The process
 * replaces itself if it can, and otherwise runs the command in a worker thread. Unlike a child process, both keep the
 * process id, which signals, systemd and container runtimes rely on.
 */

import { readFileSync, statSync } from "node:fs";
import { ADDED_FLAGS_VARIABLE } from "../../lib/node-options.ts";
import { decodeText } from "../../lib/text/decode-text.ts";
import type { PackageConfig } from "./dispatch/package-config.ts";
import { batchFlags } from "./running-batch.ts";

export interface HeapSettings {
  /** Limit of the old generation, in bytes. Undefined keeps the limit that the user has given to Node. */
  readonly heapBytes: number | undefined;
  readonly v8Flags?: readonly string[];
  /** Variables to add to the environment of the new process. They have no effect on a worker thread. */
  readonly env?: Readonly<Record<string, string>>;
}

/** The text of each file that the command has read, by path. */
const filesRead = new Map<string, string>();

/** Reads a text file that a command needs before it starts again. The file may be a pipe, which can be read only once. */
export function readFileOnce(config: object, path: string): string {
  const text =
    ((config as PackageConfig).filesRead ?? filesRead).get(path) ?? decodeText(readFileSync(path), path);
  filesRead.set(path, text);
  return text;
}

/** Stops a command so that `main()` can start it again in a worker thread. */
export class LargerHeapNeeded extends Error {
  readonly workerPath: string;
  readonly settings: HeapSettings;

  constructor(workerPath: string, settings: HeapSettings) {
    super("the command needs a new heap");
    this.workerPath = workerPath;
    this.settings = settings;
  }
}

/**
 * Starts the running command again with a heap of `heapBytes`. Call this before the command has any side effect. Returns
 * if `heapBytes` is undefined, or if the command cannot be started again.
 */
export function restartWithHeap(config: object, heapBytes: number | undefined): void {
  if (heapBytes === undefined) return;
  replaceProcess(config, { heapBytes });
  restartInWorker(config, { heapBytes });
}

/** Replaces the process with one that runs the same command line. Returns if that is impossible or has been done. */
export function replaceProcess(config: object, { heapBytes, v8Flags = [], env }: HeapSettings): void {
  if (process.execve === undefined || process.platform === "win32") return;
  if (workerPathOf(config) === undefined || wouldLoseInput() || !canRunNode()) return;
  const flags = [
    ...(heapBytes === undefined ? [] : [`--max-old-space-size=${toMib(heapBytes)}`]),
    ...v8Flags,
  ];
  const args = [process.argv0, ...flags, ...process.execArgv, ...process.argv.slice(1)];
  try {
    process.execve(process.execPath, args, {
      ...process.env,
      ...env,
      [ADDED_FLAGS_VARIABLE]: flags.join(" "),
    });
  } catch {
    // The process is unchanged, so the caller continues as on Windows.
  }
}

/**
 * Returns whether the system can run Node's executable, which it cannot under some emulators. Node 26.0 aborts the
 * process if `execve` fails, so catching its error is not enough.
 */
function canRunNode(): boolean {
  try {
    // Other commands do not need this module, and loading it would delay them.
    process
      .getBuiltinModule("node:child_process")
      .execFileSync(process.execPath, ["--version"], { stdio: "ignore" });
    return true;
  } catch {
    return false;
  }
}

/** Starts the running command again in a worker thread, which costs 30 to 50 MiB. Returns if that is impossible. */
export function restartInWorker(config: object, settings: HeapSettings): void {
  const workerPath = workerPathOf(config);
  if (workerPath !== undefined) throw new LargerHeapNeeded(workerPath, settings);
}

/** Returns undefined if the program runs from its source, or has already been started again. */
function workerPathOf(config: object): string | undefined {
  return process.env[ADDED_FLAGS_VARIABLE] === undefined ? (config as PackageConfig).workerPath : undefined;
}

/**
 * Returns whether the command depends on something that a new process would not have. A pipe can be read only once. Node
 * also closes the inherited descriptors, such as those of a shell's `<(command)` and the channel to a process manager.
 * In a batch, the new process would run `batch` again, without the lines that this process has already read.
 */
function wouldLoseInput(): boolean {
  const namesDescriptor = (text = ""): boolean => /\/(?:dev|proc\/self)\/fd\//.test(text);
  return (
    batchFlags() !== undefined ||
    process.send !== undefined ||
    [...process.argv, ...Object.values(process.env)].some(namesDescriptor) ||
    [...filesRead.keys()].some((path) => !statSync(path, { throwIfNoEntry: false })?.isFile())
  );
}

function toMib(bytes: number): number {
  return Math.ceil(bytes / 1_048_576);
}

/** Runs a command line in a worker thread, forwards the signals that it handles, and resolves with its exit code. */
export async function runInWorker(argv: readonly string[], need: LargerHeapNeeded): Promise<number> {
  const { Worker } = await import("node:worker_threads");
  const { setFlagsFromString } = await import("node:v8");
  const { heapBytes, v8Flags = [] } = need.settings;
  for (const flag of v8Flags) setFlagsFromString(flag);
  const worker = new Worker(need.workerPath, {
    argv: [...argv],
    workerData: { filesRead, batchFlags: batchFlags() },
    resourceLimits: heapBytes === undefined ? {} : { maxOldGenerationSizeMb: toMib(heapBytes) },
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
