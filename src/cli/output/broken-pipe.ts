import { readdir, readFile, readlink } from "node:fs/promises";
import { setTimeout as sleep } from "node:timers/promises";

const pollIntervalMs = 250;

/**
 * Calls `onGone` once nobody reads the pipe that stdout is any more, so that `watch | head -1` ends with its reader
 * and not with the next change: Node has no poll(2), and a write to find out would spoil the data.
 *
 * Resolves when it has looked the reader up in /proc: what is printed before that may end a reader that nobody has seen.
 * Only one that was seen can be gone. Where none is (no /proc, stdout not a pipe, a reader of another user, or one outside of
 * the container that this runs in) it stays silent, and the next write notices.
 */
export async function watchForReaderGone(isOver: AbortSignal, onGone: () => void): Promise<void> {
  const pipe = await target("/proc/self/fd/1");
  if (!pipe?.startsWith("pipe:")) return;
  const reader = await findReader(pipe);
  if (reader === undefined) return;
  // Rejects when the command is over.
  void follow(reader, pipe, isOver).then(onGone, () => undefined);
}

/** Resolves when `reader` has gone, and whoever it has handed the pipe to. */
async function follow(reader: string, pipe: string, isOver: AbortSignal): Promise<void> {
  for (let next: string | undefined = reader; next !== undefined; next = await findReader(pipe)) {
    do await sleep(pollIntervalMs, undefined, { ref: false, signal: isOver });
    while ((await target(next, pipe)) === pipe);
  }
}

/** The path of a file descriptor that can read the pipe; undefined: there is none that we may see. */
async function findReader(pipe: string): Promise<string | undefined> {
  const processes = (await readdir("/proc").catch(() => [])).filter((name) => /^\d+$/.test(name)).map(Number);
  // A shell starts the commands of a pipeline one after the other: the nearest number is nearly always the reader's.
  processes.sort((a, b) => Math.abs(a - process.pid) - Math.abs(b - process.pid));
  for (const id of processes) {
    const folder = `/proc/${id}`;
    for (const descriptor of await readdir(`${folder}/fd`).catch(() => [])) {
      const path = `${folder}/fd/${descriptor}`;
      if ((await target(path)) !== pipe) continue;
      const info = await readFile(`${folder}/fdinfo/${descriptor}`, "utf8").catch(() => "");
      if (isReadable(info)) return path;
    }
  }
  return undefined;
}

/** The access mode is in the last two bits of the octal flags: 0 reads, 1 writes, 2 does both. */
export function isReadable(fdinfo: string): boolean {
  const flags = /^flags:\s*([0-7]+)$/m.exec(fdinfo)?.[1];
  return flags !== undefined && (Number.parseInt(flags, 8) & 0b11) !== 1;
}

/** What the link at `path` names; `whenHidden` when it exists but belongs to another user now. */
async function target(path: string, whenHidden?: string): Promise<string | undefined> {
  try {
    return await readlink(path);
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    return code === "EACCES" || code === "EPERM" ? whenHidden : undefined;
  }
}
