/**
 * Looks for data that is newer than a restored backup or has diverged from it, so that the restore can warn about it.
 * The search is best effort. It skips whatever cannot be read, because a restore often follows a failure.
 */

import { basename, dirname, join, resolve } from "node:path";
import { getHeapStatistics } from "node:v8";
import type { Fs } from "../../lib/fs/fs.ts";
import { compareData, describeFork, isMissedBy, isPreferred } from "../../lib/timeline.ts";
import { DataDir } from "../storage/index.ts";
import { describeStoppedMember } from "./offline-backup.ts";
import { isGeneratedName, type Position, positionOf } from "./rotation.ts";

/** Maximum number of stopped members that are loaded for a comparison. */
const MEMBERS_MAX = 10;
/** Maximum size of a member's snapshot files, as a fraction of the heap. A larger member might not fit in memory. */
const HEAP_SHARE_MAX = 0.1;

/** Returns a warning that names the best backup among those in `paths` that have writes that `restored` lacks. */
export async function newerBackupWarning(
  fs: Fs,
  paths: readonly string[],
  restored: Position,
): Promise<string | undefined> {
  let newest: { readonly path: string; readonly at: Position } | undefined;
  for (const path of paths) {
    const isGenerated = isGeneratedName(basename(path));
    if (!isGenerated && !/\.(?:snap|db)$/.test(path)) continue;
    const at = await positionOf(fs, path).catch(() => undefined);
    // A generated name has no ancestors, but each cluster has a directory of its own for such backups.
    if (at === undefined || !(isGenerated || isRelated(at, restored)) || !isMissedBy(at, restored)) continue;
    if (newest === undefined || isPreferred(at, newest.at)) newest = { path, at };
  }
  return newest && warningOf(`the snapshot ${newest.path}`, newest.at, restored, "restore that file instead");
}

/**
 * Returns a warning for each stopped member with writes that `restored` lacks. It looks in `configuredDir`, in and next to
 * `dataDir`, and in the directory `old`, to which the guides move data directories.
 */
export async function newerMemberWarnings(
  fs: Fs,
  dataDir: string,
  configuredDir: string | undefined,
  restored: Position,
): Promise<string[]> {
  const own = resolve(dataDir);
  const paths = new Set([resolve(configuredDir ?? own)]);
  for (const parent of [own, dirname(own), join(dirname(own), "old")])
    for (const name of await fs.readDirectory(parent).catch(() => [])) paths.add(join(parent, name));
  paths.delete(own);
  const warnings = [];
  let membersLeft = MEMBERS_MAX;
  for (const path of paths) {
    const found = await DataDir.describe(fs, path).catch(() => undefined);
    if (found === undefined) continue;
    if (membersLeft-- === 0) break;
    const advice = `copy it with "metastore snapshot save FILE --data-dir ${path}" and restore that file instead`;
    const sizeBytes = await sizeOfFiles(fs, found.paths.snapshots).catch(() => 0);
    if (found.engine === "memory" && sizeBytes > HEAP_SHARE_MAX * getHeapStatistics().heap_size_limit) {
      warnings.push(
        `warning: ${path} may have newer data, but is too large to check. If it does, ${advice}.`,
      );
      continue;
    }
    const member = await describeStoppedMember(fs, path).catch(() => undefined);
    // A member without a timeline was restored and has not started, so it only has what its backup has.
    if (member?.timelineId && isRelated(member, restored) && isMissedBy(member, restored))
      warnings.push(warningOf(`the data directory ${path}`, member, restored, advice));
  }
  return warnings;
}

async function sizeOfFiles(fs: Fs, directory: string): Promise<number> {
  let sizeBytes = 0;
  for (const name of await fs.readDirectory(directory))
    sizeBytes += (await fs.stat(join(directory, name)))?.sizeBytes ?? 0;
  return sizeBytes;
}

function isRelated(left: Position, right: Position): boolean {
  if (left.clusterId !== 0n && left.clusterId === right.clusterId) return true;
  return left.timelines.some(({ id }) => right.timelines.some((other) => other.id === id));
}

function warningOf(subject: string, at: Position, restored: Position, advice: string): string {
  if (compareData(at, restored) === "diverged")
    return `warning: ${subject} has diverged from the restored data. ${describeFork(at, restored)}. If it is from a test or a clone, ignore it. To use its data, ${advice}.`;
  return `warning: ${subject} is newer. It has revision ${at.revision}, and writes that the restored data lacks. To keep them, ${advice}.`;
}
