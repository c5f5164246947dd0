/**
 * Keeps a member that is known to have lost its data from starting again as if it were a new, empty cluster.
 */

import { writeAtomically } from "../../lib/fs/file-operations.ts";
import type { Fs } from "../../lib/fs/fs.ts";
import { supersededError } from "../node/index.ts";
import type { MemberPaths } from "../storage/index.ts";

/**
 * Writes a marker file to record that this member has lost its data. While the file exists, the member
 * refuses to start without --force-new-cluster.
 *
 * This protects a member that started as a single-member cluster and then learned of the loss from a peer
 * (see peer/admission/admission.ts). Without the file, it could restart while its peers are down and serve an
 * empty store.
 */
export function writeDataLossMarker(fs: Fs, { dataLossMarker }: MemberPaths): Promise<void> {
  return writeAtomically(fs, dataLossMarker, new Uint8Array(0));
}

/**
 * Throws UsageError if the data directory has the marker file which records that this member lost its data.
 *
 * @param self - This member's id, name and peer URLs, for the error message.
 */
export async function assertNoDataLossMarker(
  fs: Fs,
  { dataLossMarker }: MemberPaths,
  self: Parameters<typeof supersededError>[0],
): Promise<void> {
  if ((await fs.stat(dataLossMarker)) !== undefined) throw supersededError(self);
}
