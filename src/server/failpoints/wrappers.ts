/**
 * Connects fault injection to a running server. As in etcd, tests inject crashes, delays and errors at named
 * places in the code, called failpoints. This module adds those places to the write-ahead log and the
 * snapshot store, and supplies callbacks for the rest of the server.
 */

import type { MemberWal, SnapshotStore } from "../node/index.ts";
import { type Entry, entryType } from "../raft/index.ts";
import type { DiskActivity } from "../storage/index.ts";
import type { FailpointServer } from "./failpoint-server.ts";
import type { FailpointName, Failpoints } from "./failpoints.ts";

/**
 * Lets a test inject a crash, a delay or an error at named places in the server (failpoints). The server
 * calls these hooks at those places, for example after a write to the write-ahead log, and each hook injects
 * the fault that the test has configured there, if any.
 */
export class FailpointHooks {
  readonly #failpoints: Failpoints;
  readonly #server: FailpointServer | undefined;

  constructor(failpoints: Failpoints, server: FailpointServer | undefined) {
    this.#failpoints = failpoints;
    this.#server = server;
  }

  log(log: MemberWal, activity: DiskActivity): MemberWal {
    return failingLog(log, activity, this.#failpoints);
  }

  snapshots(snapshots: SnapshotStore): SnapshotStore {
    return failingSnapshots(snapshots, this.#failpoints);
  }

  /**
   * Runs before each Raft Ready is processed, and injects the fault that a test has set for the failpoint
   * `raftBeforeSave`, if any.
   */
  readonly beforeReady = (): Promise<void> | undefined => this.#failpoints.trigger("raftBeforeSave");

  /**
   * Runs before a batch of committed Raft entries is applied, and injects the fault that a test has set for
   * that step, if any.
   */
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

  /**
   * Runs before a defragmentation starts, and injects the faults that a test has set for three of etcd's
   * defragmentation failpoints, if any.
   */
  readonly beforeDefragment = async (): Promise<void> => {
    for (const name of ["defragOpenFileError", "defragBeforeCopy", "defragdbFail"] as const)
      await this.#failpoints.trigger(name);
  };

  /**
   * Runs before the leader confirms a lease renewal, and injects the fault that a test has set for the
   * failpoint `beforeCheckpointInLeaseRenew`, if any.
   */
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
function failingLog(log: MemberWal, activity: DiskActivity, failpoints: Failpoints): MemberWal {
  // If a failpoint delays the completion of one write, later writes wait too, because the WAL must report
  // completions in order.
  let before: Promise<void> | undefined;
  const complete = (done: () => void): void => {
    const held = failpoints.trigger("raftAfterSave");
    if (held === undefined && before === undefined) {
      done();
      return;
    }
    if (held !== undefined) void activity.track("write", "failpoint raftAfterSave", held);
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
    waitUntilReleased: () => log.waitUntilReleased(),
    startSegment: () => log.startSegment(),
  };
}

function failingSnapshots(snapshots: SnapshotStore, failpoints: Failpoints): SnapshotStore {
  return {
    async write(metadata, chunks, contentBytes, isUrgent) {
      // `contentBytes` is known in advance only for a snapshot that is received from a peer.
      const isReceived = contentBytes !== undefined;
      if (!isReceived) await failpoints.trigger("raftBeforeSaveSnap");
      const sizeBytes = await snapshots.write(metadata, chunks, contentBytes, isUrgent);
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
