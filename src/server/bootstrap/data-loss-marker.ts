/**
 * Keeps a member that is known to have lost its data from starting again as if it were a new, empty cluster.
 */

import type { Fs } from "../../lib/fs/fs.ts";
import { supersededError } from "../node/index.ts";
import type { MemberPaths } from "../storage/index.ts";

/**
 * Writes a marker file which records that this member has lost its data. A member that started as a
 * single-member cluster writes it before exiting, when a peer reveals the loss (see
 * peer/admission/admission.ts). The marker blocks later starts, except with --force-new-cluster. Otherwise a
 * restart while the peers are down would serve an empty store.
 */
export async function writeDataLossMarker(fs: Fs, { member, dataLossMarker }: MemberPaths): Promise<void> {
  await (await fs.open(dataLossMarker, { access: "create" })).close();
  await fs.syncDirectory(member);
}

/**
 * Throws UsageError if the data directory has the marker file which records that this member lost its data.
 * With `isForced` (--force-new-cluster), deletes the marker instead.
 *
 * @param self - This member's id, name and peer URLs, for the error message.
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
