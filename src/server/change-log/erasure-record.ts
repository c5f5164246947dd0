/**
 * Records up to which revision a member has erased the forgotten changes. The record moves with the member's folder when a rejoin
 * sets that aside, so it shows whether the cluster has forgotten anything since.
 */

import { errorCode } from "../../lib/errors.ts";
import { readWhole, writeAtomically } from "../../lib/fs/file-operations.ts";
import { dataDirOf, dataPathsIn, pathsIn, setAsidePathOf } from "../storage/index.ts";
import type { ChangeLog } from "./change-log.ts";

export interface Erasure {
  /** Identifies the Raft log. A restore begins another one, and raises the forgotten revision without a request to erase anything. */
  readonly fingerprint: string;
  readonly revision: number;
}

/** Deletes the data that was set aside, if that data has missed the erasure. Then records the erasure. */
export async function completeErasure(changeLog: ChangeLog, erasure: Erasure): Promise<void> {
  const { fingerprint, revision } = erasure;
  const { member } = changeLog.options.paths;
  const own = await readErasedRevision(changeLog, member, fingerprint);
  // Data without a record of this Raft log stays until the member sees the forgotten revision rise.
  const setAside = (await readErasedRevision(changeLog, setAsidePathOf(member), fingerprint)) ?? own;
  if (setAside !== undefined && setAside < revision) await deleteSetAsideData(changeLog);
  if (own === revision) return;
  const text = Buffer.from(`${fingerprint} ${revision}\n`);
  await changeLog.directory.disk.run((fs) => writeAtomically(fs, pathsIn(member).erasure, text));
}

export async function deleteSetAsideData({ directory: { disk }, options }: ChangeLog): Promise<void> {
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

async function readErasedRevision(
  { directory }: ChangeLog,
  folder: string,
  fingerprint: string,
): Promise<number | undefined> {
  const bytes = await directory.disk.run((fs) => readWhole(fs, pathsIn(folder).erasure)).catch(ignoreMissing);
  const [, recorded, revision] = /^(\S+) (\d+)\n$/.exec(bytes?.toString() ?? "") ?? [];
  return recorded === fingerprint ? Number(revision) : undefined;
}

function ignoreMissing(error: unknown): undefined {
  if (errorCode(error) !== "ENOENT") throw error;
}
