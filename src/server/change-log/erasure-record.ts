/**
 * Records how far a member has erased the forgotten changes. The record moves with the member's folder when a rejoin
 * sets that aside, so it shows whether the cluster has forgotten anything since.
 */

import type { ChangeDirectory } from "../../history/change-files/index.ts";
import { errorCode } from "../../lib/errors.ts";
import { readWhole, writeAtomically } from "../../lib/fs/file-operations.ts";
import type { Logger } from "../../lib/logger.ts";
import type { StateMachine } from "../state/index.ts";
import { dataDirOf, dataPathsIn, type MemberPaths, pathsIn, setAsidePathOf } from "../storage/index.ts";

/** The parts of a `ChangeLog` that an erasure needs. */
export interface ErasedLog {
  readonly state: StateMachine;
  readonly directory: ChangeDirectory;
  readonly options: { readonly paths: Pick<MemberPaths, "member">; readonly log: Logger };
  readonly pause: () => Promise<void>;
  waitUntilSaved(): Promise<void>;
}

export interface Erasure {
  /** Identifies the Raft log. A restore begins another one, and raises the forgotten revision without a request to erase anything. */
  readonly fingerprint: string;
  /** The forgotten revision plus the count of the last erasure with a pattern, so that either kind raises it. */
  readonly progress: number;
}

/** Deletes the data that was set aside, if that data has missed the erasure. Then records the erasure. */
export async function completeErasure(changeLog: ErasedLog, erasure: Erasure): Promise<void> {
  const { fingerprint, progress } = erasure;
  const { member } = changeLog.options.paths;
  const own = await readRecord(changeLog, pathsIn(member).erasure, fingerprint);
  // Data without a record of this Raft log stays until the member sees a further erasure.
  const setAside = (await readRecord(changeLog, pathsIn(setAsidePathOf(member)).erasure, fingerprint)) ?? own;
  if (setAside !== undefined && setAside < progress) await deleteSetAsideData(changeLog);
  if (own !== progress) await writeRecord(changeLog, pathsIn(member).erasure, fingerprint, progress);
}

/** Returns how many erasures of the current Raft log this member has completed on its WAL, snapshots and database. */
export async function readErasureCount(changeLog: ErasedLog): Promise<number> {
  const path = pathsIn(changeLog.options.paths.member).erasureCount;
  return (await readRecord(changeLog, path, changeLog.state.timelines.fingerprint)) ?? 0;
}

export function writeErasureCount(changeLog: ErasedLog, count: number): Promise<void> {
  const path = pathsIn(changeLog.options.paths.member).erasureCount;
  return writeRecord(changeLog, path, changeLog.state.timelines.fingerprint, count);
}

export async function deleteSetAsideData({ directory: { disk }, options }: ErasedLog): Promise<void> {
  const path = setAsidePathOf(options.paths.member);
  const names = await disk.run((fs) => fs.readDirectory(path)).catch(ignoreMissing);
  if (names === undefined) return;
  // The record is deleted last, so that an interrupted deletion is repeated.
  for (const each of dataPathsIn(path, names)) await disk.run((fs) => fs.removeTree(each));
  await disk.run((fs) => fs.removeTree(path));
  await disk.run((fs) => fs.syncDirectory(dataDirOf(path)));
  options.log.info("deleted the data from before this member's removal, because of compact --forget", {
    path,
  });
}

function writeRecord(
  { directory }: ErasedLog,
  path: string,
  fingerprint: string,
  value: number,
): Promise<void> {
  return directory.disk.run((fs) => writeAtomically(fs, path, Buffer.from(`${fingerprint} ${value}\n`)));
}

async function readRecord(
  { directory }: ErasedLog,
  path: string,
  fingerprint: string,
): Promise<number | undefined> {
  const bytes = await directory.disk.run((fs) => readWhole(fs, path)).catch(ignoreMissing);
  const [, recorded, value] = /^(\S+) (\d+)\n$/.exec(bytes?.toString() ?? "") ?? [];
  return recorded === fingerprint ? Number(value) : undefined;
}

function ignoreMissing(error: unknown): undefined {
  if (errorCode(error) !== "ENOENT") throw error;
}
