/**
 * Finds code that creates, renames or copies files without the helpers in src/lib/fs/file-operations.ts. Such a
 * file could be incomplete or missing after a power failure, when a later start needs it.
 */

import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { join, relative } from "node:path";
import { fileURLToPath } from "node:url";

const sourceRoot = fileURLToPath(new URL("../../src", import.meta.url));

/** Matches a use of `Fs` or of `node:fs` that makes a new name in a directory. */
const writerPattern =
  /access: "create"|O_CREAT \||\b(?:createDirectory|mkdir|mkdtemp|rename|link|symlink|copyFile|cp|writeFile|appendFile|createWriteStream)(?:Sync)?\(|\bopen(?:Sync)?\([^()]*, "[wa]x?\+?"/g;

/** The files that write without the helpers: the number of such places, and why each file is safe. */
const writers: Record<string, readonly [count: number, reason: string]> = {
  "archive/store/directory-store.ts": [
    2,
    "streams to a temporary file, syncs it, renames it durably, then rewrites the parent directories",
  ],
  "archive/store/key-file.ts": [2, "syncs the new file and its directory before the public key is shown"],
  "cli/browse/edit.ts": [2, "a temporary file for an editor"],
  "cli/certs/certificate-directory.ts": [
    9,
    "syncs both files of a pair before it renames them, then syncs the directory",
  ],
  "cli/contexts/config-file.ts": [
    3,
    "syncs its lock file, renames it to the config file, then syncs the directory",
  ],
  "cli/dispatch/manifest.ts": [1, "runs during the build"],
  "commands/export.ts": [3, "streams to a temporary file, syncs it, renames it, then syncs the directory"],
  "cli/transfer/formats/directory.ts": [
    6,
    "an export for other programs, which a marker file shows to be unfinished",
  ],
  "cli/plan/plan-file.ts": [6, "a saved plan, whose header has its length, so that a truncation is noticed"],
  "cli/plan/spool.ts": [2, "a temporary file"],
  "lib/log-file.ts": [2, "the audit log, which no start reads"],
  "playground/local-cluster.ts": [1, "a temporary directory"],
  "server/api/services/shared/spill-files.ts": [2, "temporary files"],
  "server/backup-format/bolt/writer.ts": [2, "its own function writeFile, which only yields bytes"],
  "server/backup/backup-file.ts": [1, "a temporary file"],
  "server/backup/import-etcd-directory.ts": [1, "renames etcd's files, then syncs the directory"],
  "server/backup/save.ts": [1, "streams to a temporary file, syncs it, then renames it durably"],
  "server/storage/data-dir.ts": [
    6,
    "builds and syncs `member` under a staging name, renames it or sets it aside, then syncs the directory",
  ],
  "server/storage/disk-activity.ts": [2, "only forwards the calls of others"],
  "server/storage/disk/rocks/rocks-database.ts": [1, "syncs the parent of the directory at every start"],
  "server/storage/snapshot/file.ts": [
    1,
    "streams durable writes to a temporary file, then renames it durably",
  ],
  "server/storage/wal/segment-preparer.ts": [
    1,
    "a temporary file for segment-writer.ts, with durable writes",
  ],
  "testing/cluster.ts": [1, "a temporary directory"],
};

function writerCounts(): Record<string, number> {
  const counts: Record<string, number> = {};
  for (const entry of readdirSync(sourceRoot, { recursive: true, withFileTypes: true })) {
    const path = join(entry.parentPath, entry.name);
    const name = relative(sourceRoot, path).replaceAll("\\", "/");
    // The browser has no files, and lib/fs implements the helpers.
    if (!/\.[jt]sx?$/.test(name) || /^console\/|^lib\/fs\//.test(name)) continue;
    const code = readFileSync(path, "utf8").replace(/^\s*(?:\/\*|\*|\/\/).*$/gm, "");
    const count = code.match(writerPattern)?.length ?? 0;
    if (count > 0) counts[name] = count;
  }
  return counts;
}

describe("Code that writes files", () => {
  it("uses writeAtomically and createDirectoryDurably, or is listed with the reason why it need not", () => {
    const listed = Object.fromEntries(Object.entries(writers).map(([name, [count]]) => [name, count]));
    assert.deepEqual(writerCounts(), listed);
  });
});
