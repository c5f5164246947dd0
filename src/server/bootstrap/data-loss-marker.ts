import type { Fs } from "../../lib/fs/fs.ts";
import { supersededError } from "../node/index.ts";
import type { MemberPaths } from "../storage/index.ts";

/**
 * Marks the data directory of a single member that exits because it has lost its data (peer/admission/admission.ts). Without the marker, a
 * service manager could restart the member while the others are down, and it would serve an empty cluster. A marked directory
 * starts only with --force-new-cluster.
 */
export async function markForgottenPast(fs: Fs, { member, dataLossMarker }: MemberPaths): Promise<void> {
  await (await fs.open(dataLossMarker, { access: "create" })).close();
  await fs.syncDirectory(member);
}

/**
 * Throws UsageError where the directory is marked. `self`: as its flags name it. With `isForced` (--force-new-cluster) the mark is
 * removed instead.
 */
export async function refuseForgottenPast(
  fs: Fs,
  { member, dataLossMarker }: MemberPaths,
  self: Parameters<typeof supersededError>[0],
  isForced: boolean,
): Promise<void> {
  if ((await fs.stat(dataLossMarker)) === undefined) return;
  if (!isForced) throw supersededError(self);
  await fs.removeTree(dataLossMarker);
  await fs.syncDirectory(member);
}
