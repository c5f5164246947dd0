/** Read-only access to a write-ahead log, for `metastore wal dump` and for backups of a stopped member. */

import type { Entry, HardState, SnapshotMetadata } from "../../raft/index.ts";
import { type RecoveryOptions, recoverLog } from "./recovery.ts";
import { LogReplay } from "./replay.ts";

/**
 * Everything that a write-ahead log contains: the latest Raft hard state, the entries and the references to
 * snapshots. Entries that a later leader overwrote are left out.
 */
export interface WalContents {
  readonly hardState: HardState;
  /**
   * The Raft entries in the write-ahead log, in index order, including entries already covered by a snapshot.
   * The list may not start at index 1, and it has gaps where the member received a snapshot instead of
   * entries.
   */
  readonly entries: readonly Entry[];
  readonly snapshots: readonly SnapshotMetadata[];
}

/**
 * Reads and validates a write-ahead log without changing any file. Throws StorageFailure if the log cannot be
 * read or is invalid.
 */
export async function readWal(options: RecoveryOptions): Promise<WalContents> {
  const { replay } = await recoverLog(options, RetainingReplay);
  return {
    hardState: replay.state,
    entries: [...replay.covered.flat(), ...replay.entries],
    snapshots: replay.snapshots.map(({ metadata }) => metadata),
  };
}

/**
 * Replays the write-ahead log, but also keeps the entries that a normal replay drops because a snapshot
 * covers them.
 */
class RetainingReplay extends LogReplay {
  readonly covered: Entry[][] = [];

  override snapshotRecord(metadata: SnapshotMetadata): void {
    // If the snapshot does not extend this log, another leader may have replaced the entries that were not committed.
    const isPrefix = this.entries.some(
      ({ index, term }) => index === metadata.index && term === metadata.term,
    );
    const lastValid = isPrefix ? metadata.index : Math.min(metadata.index, this.state.commit);
    this.covered.push(this.entries.filter(({ index }) => index <= lastValid));
    super.snapshotRecord(metadata);
  }
}
