/**
 * Lets tests inject faults into a running member through failpoints, as in etcd. It wraps the write-ahead log
 * and the snapshot store, and supplies callbacks that other components call at each failpoint.
 */

import type { NodeOptions } from "../node/index.ts";
import { type Entry, entryType } from "../raft/index.ts";
import type { FailpointServer } from "./failpoint-server.ts";
import type { FailpointName, Failpoints } from "./failpoints.ts";

type MemberLog = NodeOptions["wal"];
type MemberSnapshots = NodeOptions["snapshots"];

/**
 * Triggers failpoints from a running member, by wrapping its WAL and snapshot store and by providing
 * callbacks for other components.
 */
export class FailpointHooks {
  readonly #failpoints: Failpoints;
  readonly #server: FailpointServer | undefined;

  constructor(failpoints: Failpoints, server: FailpointServer | undefined) {
    this.#failpoints = failpoints;
    this.#server = server;
  }

  log(log: MemberLog): MemberLog {
    return failingLog(log, this.#failpoints);
  }

  snapshots(snapshots: MemberSnapshots): MemberSnapshots {
    return failingSnapshots(snapshots, this.#failpoints);
  }

  /** Triggers the failpoint `raftBeforeSave` before each iteration of the Raft loop. */
  readonly beforeReady = (): Promise<void> | undefined => this.#failpoints.trigger("raftBeforeSave");

  /** Triggers a failpoint before a batch of committed entries is applied. */
  readonly beforeApply = (entries: readonly Entry[]): Promise<void> | undefined => {
    const isChange = entries.some(({ type }) => type !== entryType.normal);
    return this.#failpoints.trigger(isChange ? "beforeApplyOneConfChange" : "beforeApplyOneEntryNormal");
  };

  /**
   * Triggers the failpoint `beforeWritebackBuf`. Called after a revision is written to the key-value store,
   * before any reader or watcher can see it.
   */
  revisionWritten(): void {
    this.#failpoints.triggerSync("beforeWritebackBuf");
  }

  compactionBatchStarted(): void {
    this.#failpoints.triggerSync("compactAfterAcquiredBatchTxLock");
  }

  /**
   * Triggers the failpoint `compactBeforeSetFinishedCompact`. Called after a compaction has removed the old
   * revisions, before it is marked as finished.
   */
  compactionFinished(): void {
    this.#failpoints.triggerSync("compactBeforeSetFinishedCompact");
  }

  /** Triggers etcd's three defragmentation failpoints, one after another, before a defragmentation starts. */
  readonly beforeDefragment = async (): Promise<void> => {
    for (const name of ["defragOpenFileError", "defragBeforeCopy", "defragdbFail"] as const)
      await this.#failpoints.trigger(name);
  };

  /** Triggers the failpoint `beforeCheckpointInLeaseRenew` before the leader confirms a lease renewal. */
  readonly beforeRenewal = async (): Promise<void> => {
    await this.#failpoints.trigger("beforeCheckpointInLeaseRenew");
  };

  close(): void {
    this.#server?.close();
  }
}

/**
 * Wraps the write-ahead log so that the failpoint `raftAfterSave` can simulate a stalled disk, or a crash
 * right after a write.
 */
function failingLog(log: MemberLog, failpoints: Failpoints): MemberLog {
  // Later completions wait for earlier ones, because the WAL guarantees their order.
  let before: Promise<void> | undefined;
  const complete = (done: () => void): void => {
    const held = failpoints.trigger("raftAfterSave");
    if (held === undefined && before === undefined) {
      done();
      return;
    }
    const completion = Promise.all([before, held]).then(done);
    before = completion;
    void completion.then(() => {
      if (before === completion) before = undefined;
    });
  };
  return {
    append: (batch, done) => log.append(batch, () => complete(done)),
    appendSnapshotRecord: (metadata) => log.appendSnapshotRecord(metadata),
    release: (index) => log.release(index),
  };
}

function failingSnapshots(snapshots: MemberSnapshots, failpoints: Failpoints): MemberSnapshots {
  return {
    async write(metadata, chunks, contentBytes) {
      // `contentBytes` is known in advance only for a snapshot that is received from a peer.
      const isReceived = contentBytes !== undefined;
      if (!isReceived) await failpoints.trigger("raftBeforeSaveSnap");
      const sizeBytes = await snapshots.write(metadata, chunks, contentBytes);
      const after: readonly FailpointName[] = isReceived
        ? ["snapDBRenameBeforeDirSync", "snapDBDirSyncError"]
        : ["raftAfterSaveSnap"];
      for (const name of after) await failpoints.trigger(name);
      return sizeBytes;
    },
    async open(metadata) {
      await failpoints.trigger("applyBeforeOpenSnapshot");
      const { chunks } = await snapshots.open(metadata);
      return { chunks: chunksAfterOpen(chunks, failpoints) };
    },
    removeBefore: (index, throttle) => snapshots.removeBefore(index, throttle),
  };
}

/**
 * Triggers the failpoint `applyAfterOpenSnapshot` after a snapshot file is opened and before any of its data
 * is read.
 */
async function* chunksAfterOpen(
  chunks: AsyncIterable<Uint8Array>,
  failpoints: Failpoints,
): AsyncGenerator<Uint8Array> {
  await failpoints.trigger("applyAfterOpenSnapshot");
  yield* chunks;
}
