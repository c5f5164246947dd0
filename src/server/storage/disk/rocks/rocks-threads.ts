/** Keeps RocksDB's background work from taking CPU time away from client requests on a busy host. */

import { setPriority } from "node:os";
import { join } from "node:path";
import type { Fs } from "../../../../lib/fs/fs.ts";

/** Name of RocksDB's compaction threads. Flushes, which writes may wait for, run on other threads. */
const COMPACTING_THREAD = "rocksdb:low";
/**
 * Nice value for RocksDB's compaction threads. It gives them about a tenth of a busy CPU. At a lower
 * priority, they would hold locks for too long.
 */
const NICENESS = 10;
/** Buffer size for a thread name, which Linux limits to 15 bytes. */
const NAME_BYTES = 16;

/**
 * Lowers the CPU priority of RocksDB's compaction threads in favour of request handling, like RocksDB's
 * LowerThreadPoolCPUPriority, which the binding does not expose. Call this after opening a database, when the
 * threads exist. Works only on Linux, where each thread has its own priority.
 *
 * @returns The number of threads whose priority was lowered. Never rejects.
 */
export async function lowerCompactionPriority(fs: Fs, tasks = "/proc/self/task"): Promise<number> {
  if (process.platform !== "linux") return 0;
  let lowered = 0;
  for (const id of await fs.readDirectory(tasks).catch(() => [])) {
    try {
      if (!(await nameOf(fs, join(tasks, id, "comm"))).startsWith(COMPACTING_THREAD)) continue;
      setPriority(Number(id), NICENESS);
      lowered++;
    } catch {
      // The thread has exited, or the change is not permitted. Compaction still works at normal priority.
    }
  }
  return lowered;
}

/** Reads a thread's name into a fixed buffer, because files in /proc report a size of zero. */
async function nameOf(fs: Fs, path: string): Promise<string> {
  const file = await fs.open(path, { access: "read" });
  try {
    const name = Buffer.alloc(NAME_BYTES);
    return name.toString("latin1", 0, await file.read(name, 0));
  } finally {
    await file.close();
  }
}
