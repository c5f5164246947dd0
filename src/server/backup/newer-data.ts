/**
 * Looks for data that is newer than a restored backup or has diverged from it, so that the restore can warn about it
 * and begin above its revisions.
 * The search is best effort. It skips whatever cannot be read, because a restore often follows a failure.
 */

import { basename, dirname, join, resolve } from "node:path";
import { getHeapStatistics } from "node:v8";
import type { Fs } from "../../lib/fs/fs.ts";
import { commandText } from "../../lib/text/command-text.ts";
import { compareData, describeFork, isMissedBy, isPreferred } from "../../lib/timeline.ts";
import { withKnownTimeline } from "../../migrations/tools/backup-timeline.ts";
import { DataDir } from "../storage/index.ts";
import { isGeneratedName, type Position } from "./backup-name.ts";
import { describeStoppedMember, type StoppedMember } from "./offline-backup.ts";
import { positionOf } from "./rotation.ts";

/** Maximum number of stopped members that are loaded for a comparison. */
const MEMBERS_MAX = 10;
/** Maximum size of a member's snapshot files, as a fraction of the heap. A larger member might not fit in memory. */
const HEAP_SHARE_MAX = 0.1;

interface FoundBackup {
  readonly path: string;
  readonly at: Position;
}

/** Returns the backups among `paths`. */
export async function findBackups(fs: Fs, paths: readonly string[]): Promise<FoundBackup[]> {
  const backups = [];
  for (const path of paths) {
    if (!isGeneratedName(basename(path)) && !/\.(?:snap|db)$/.test(path)) continue;
    const at = await positionOf(fs, path).catch(() => undefined);
    if (at !== undefined) backups.push({ path, at });
  }
  return backups;
}

/** Returns a warning that names the best of the backups that have writes that `restored` lacks. */
export function newerBackupWarning(backups: readonly FoundBackup[], backup: Position): string | undefined {
  const all = [backup, ...backups.map(({ at }) => at)];
  const restored = withKnownTimeline(backup, all);
  let newest: FoundBackup | undefined;
  for (const { path, at: recorded } of backups) {
    const at = withKnownTimeline(recorded, all);
    // A generated name has no ancestors, but each cluster has a directory of its own for such backups.
    const isOfCluster = isGeneratedName(basename(path)) || isRelated(at, restored);
    if (!isOfCluster || !isMissedBy(at, restored)) continue;
    if (newest === undefined || isPreferred(at, newest.at)) newest = { path, at };
  }
  return newest && warningOf(`the snapshot ${newest.path}`, newest.at, restored, "restore that file instead");
}

/** A stopped member on this host. */
interface FoundMember {
  readonly path: string;
  /** Undefined if the member is too large to load. */
  readonly member: StoppedMember | undefined;
}

/**
 * Returns the stopped members in `configuredDir`, in and next to `dataDir`, and in the directory `old`, to which the guides move
 * data directories.
 */
export async function findStoppedMembers(
  fs: Fs,
  dataDir: string,
  configuredDir?: string,
): Promise<FoundMember[]> {
  const own = resolve(dataDir);
  const paths = new Set([resolve(configuredDir ?? own)]);
  for (const parent of [own, dirname(own), join(dirname(own), "old")])
    for (const name of await fs.readDirectory(parent).catch(() => [])) paths.add(join(parent, name));
  paths.delete(own);
  const members: FoundMember[] = [];
  let membersLeft = MEMBERS_MAX;
  for (const path of paths) {
    const found = await DataDir.describe(fs, path).catch(() => undefined);
    if (found === undefined) continue;
    if (membersLeft-- === 0) break;
    const sizeBytes = await sizeOfFiles(fs, found.paths.snapshots).catch(() => 0);
    if (found.engine === "memory" && sizeBytes > HEAP_SHARE_MAX * getHeapStatistics().heap_size_limit) {
      members.push({ path, member: undefined });
      continue;
    }
    const member = await describeStoppedMember(fs, path).catch(() => undefined);
    // A member without a timeline was restored and has not started, so it only has what its backup has.
    if (member?.timelineId) members.push({ path, member });
  }
  return members;
}

export function highestRevisionOf(members: readonly FoundMember[]): number {
  return Math.max(0, ...members.map(({ member }) => member?.revision ?? 0));
}

/** Returns a warning for each member that has, or may have, writes that `restored` lacks. */
export function newerMemberWarnings(members: readonly FoundMember[], backup: Position): string[] {
  return members.flatMap(({ path, member }) => {
    const advice = `copy it with "${commandText("snapshot save", "FILE", ["--data-dir", path])}" and restore that file instead`;
    if (member === undefined)
      return `warning: ${path} may have newer data, but is too large to check. If it does, ${advice}.`;
    const restored = withKnownTimeline(backup, [member]);
    const isNewer = isRelated(member, restored) && isMissedBy(member, restored);
    return isNewer ? warningOf(`the data directory ${path}`, member, restored, advice) : [];
  });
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
