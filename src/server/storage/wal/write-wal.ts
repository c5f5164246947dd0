/** Creates the log of a member whose state comes from elsewhere, as in a restore or a migration. */

import { SystemClock } from "../../../lib/clock.ts";
import type { StorageFailure } from "../../../lib/errors.ts";
import { silentLogger } from "../../../lib/logger.ts";
import type { Entry, HardState, SnapshotMetadata } from "../../raft/index.ts";
import { createWal, openWal } from "./open.ts";
import type { WalOptions } from "./types.ts";

/** The segments are small, because such a log has few entries or none. */
const SEGMENT_BYTES = 65_536;

/** Writes a log that starts after `snapshot`, and returns once it is durable. Throws StorageFailure. */
export async function writeWal(
  target: Pick<WalOptions, "fs" | "directory" | "clusterId" | "memberId">,
  snapshot: SnapshotMetadata,
  hardState: HardState,
  entries: readonly Entry[] = [],
): Promise<void> {
  let failure: StorageFailure | undefined;
  const options: WalOptions = {
    ...target,
    clock: new SystemClock(),
    log: silentLogger,
    segmentBytes: SEGMENT_BYTES,
    onFailure: (error) => {
      failure = error;
    },
  };
  await createWal(options);
  const { wal } = await openWal(options);
  try {
    await wal.appendSnapshotRecord(snapshot);
    wal.append({ hardState, entries, isCommitAwaited: true }, () => {});
  } finally {
    await wal.close();
  }
  if (failure !== undefined) throw failure;
}
