/** Detects, without writing, that the process reading stdout has exited. Linux only: it polls /proc. */

import { readdir, readFile, readlink } from "node:fs/promises";
import { setTimeout as sleep } from "node:timers/promises";

const pollIntervalMs = 250;

/**
 * Calls `onGone` when the process that reads this program's stdout pipe has exited. This lets `metastore
 * watch KEY | head -1` end without waiting for another event.
 *
 * The returned promise resolves once /proc has been searched for the reading process. Await it before
 * printing, because the output may make that process exit. If no reading process is found, `onGone` is never
 * called.
 */
export async function watchForReaderGone(isOver: AbortSignal, onGone: () => void): Promise<void> {
  const pipe = await linkTarget("/proc/self/fd/1");
  if (!pipe?.startsWith("pipe:")) return;
  const reader = await findReader(pipe);
  if (reader === undefined) return;
  // The promise rejects when the command finishes before the pipe is closed, which is not an error.
  void waitUntilClosed(reader, pipe, isOver).then(onGone, () => undefined);
}

/** Resolves when no process that is visible in /proc has the pipe open for reading any more. */
async function waitUntilClosed(reader: string, pipe: string, isOver: AbortSignal): Promise<void> {
  for (let next: string | undefined = reader; next !== undefined; next = await findReader(pipe)) {
    do await sleep(pollIntervalMs, undefined, { ref: false, signal: isOver });
    while ((await linkTarget(next, pipe)) === pipe);
  }
}

/** Returns the /proc path of a file descriptor that reads the pipe, or undefined if none is visible. */
async function findReader(pipe: string): Promise<string | undefined> {
  const processes = (await readdir("/proc").catch(() => [])).filter((name) => /^\d+$/.test(name)).map(Number);
  // A shell starts the commands of a pipeline in sequence, so the reader almost always has the nearest pid.
  processes.sort((a, b) => Math.abs(a - process.pid) - Math.abs(b - process.pid));
  for (const id of processes) {
    const folder = `/proc/${id}`;
    for (const descriptor of await readdir(`${folder}/fd`).catch(() => [])) {
      const path = `${folder}/fd/${descriptor}`;
      if ((await linkTarget(path)) !== pipe) continue;
      const info = await readFile(`${folder}/fdinfo/${descriptor}`, "utf8").catch(() => "");
      if (isReadable(info)) return path;
    }
  }
  return undefined;
}

/**
 * Returns whether a /proc fdinfo file describes a readable descriptor. The access mode is in the lowest two
 * bits of the flags: 0 is read, 1 is write, 2 is both.
 */
export function isReadable(fdinfo: string): boolean {
  const flags = /^flags:\s*([0-7]+)$/m.exec(fdinfo)?.[1];
  return flags !== undefined && (Number.parseInt(flags, 8) & 0b11) !== 1;
}

/**
 * Returns the target of the symlink at `path`. Returns `whenHidden` if permission is denied, and undefined on
 * any other error, such as a missing symlink.
 */
async function linkTarget(path: string, whenHidden?: string): Promise<string | undefined> {
  try {
    return await readlink(path);
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    return code === "EACCES" || code === "EPERM" ? whenHidden : undefined;
  }
}
