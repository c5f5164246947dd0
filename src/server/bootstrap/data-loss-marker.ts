import type { Fs } from "../../lib/fs/fs.ts";
import { supersededError } from "../node/index.ts";
import type { MemberPaths } from "../storage/index.ts";

/**
 * Writes the data-loss marker file. A member whose log lists only itself does this before it exits on
 * learning from a peer that it once had data (see peer/admission/admission.ts). Without the marker, a service
 * manager could restart the member while its peers are down, and it would serve an empty cluster. A directory
 * with the marker starts only with --force-new-cluster.
 */
export async function writeDataLossMarker(fs: Fs, { member, dataLossMarker }: MemberPaths): Promise<void> {
  await (await fs.open(dataLossMarker, { access: "create" })).close();
  await fs.syncDirectory(member);
}

/**
 * Throws UsageError if the data-loss marker exists. With `isForced` (--force-new-cluster), removes the marker
 * instead.
 *
 * @param self - This member as the flags describe it, for the error message.
 */
export async function checkDataLossMarker(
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
