/** Confirms that RocksDB has deleted the files that a rewrite has replaced. It does that on its own threads, and reports no failure. */

import { setTimeout as delay } from "node:timers/promises";
import type { Fs } from "../../../../lib/fs/fs.ts";

const POLL_MS = 50;
const POLLS_MAX = 600;

/** Returns the names of the tables and logs in `path`, without the log that RocksDB is writing. */
export async function closedDataFiles(fs: Fs, path: string): Promise<string[]> {
  const names = await fs.readDirectory(path);
  const logs = names
    .filter((name) => /^\d+\.log$/.test(name))
    .sort((left, right) => Number.parseInt(left, 10) - Number.parseInt(right, 10));
  return [...names.filter((name) => name.endsWith(".sst")), ...logs.slice(0, -1)];
}

/** Rejects if one of the files in `path` still exists after 30 s. */
export async function waitUntilDeleted(fs: Fs, path: string, names: readonly string[]): Promise<void> {
  for (let polls = 0; ; polls++) {
    const existing = new Set(await fs.readDirectory(path));
    const name = names.find((each) => existing.has(each));
    if (name === undefined) return;
    if (polls === POLLS_MAX) throw new Error(`RocksDB has not deleted its obsolete file ${name}`);
    await delay(POLL_MS, undefined, { ref: false });
  }
}
