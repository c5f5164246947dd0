import type { NodeOptions } from "../node/index.ts";
import { type Entry, entryType } from "../raft/index.ts";
import type { FailpointServer } from "./failpoint-server.ts";
import type { FailpointName, Failpoints } from "./failpoints.ts";

type MemberLog = NodeOptions["wal"];
type MemberSnapshots = NodeOptions["snapshots"];

/** Parts of a member that pass the failpoints on their way. */
export class FailingParts {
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

  /** NodeOptions.beforeReady */
  readonly beforeReady = (): Promise<void> | undefined => this.#failpoints.pass("raftBeforeSave");

  /** NodeOptions.beforeApply */
  readonly beforeApply = (entries: readonly Entry[]): Promise<void> | undefined => {
    const isChange = entries.some(({ type }) => type !== entryType.normal);
    return this.#failpoints.pass(isChange ? "beforeApplyOneConfChange" : "beforeApplyOneEntryNormal");
  };

  /** The changes of a revision are made, and no reader or watcher has seen them. */
  revisionWritten(): void {
    this.#failpoints.passInTurn("beforeWritebackBuf");
  }

  compactionBatchStarted(): void {
    this.#failpoints.passInTurn("compactAfterAcquiredBatchTxLock");
  }

  /** All is removed, and nothing says so yet. */
  compactionFinished(): void {
    this.#failpoints.passInTurn("compactBeforeSetFinishedCompact");
  }

  /** NodeOptions.beforeDefragment */
  readonly beforeDefragment = async (): Promise<void> => {
    for (const name of ["defragOpenFileError", "defragBeforeCopy", "defragdbFail"] as const)
      await this.#failpoints.pass(name);
  };

  /** NodeOptions.beforeRenewal */
  readonly beforeRenewal = async (): Promise<void> => {
    await this.#failpoints.pass("beforeCheckpointInLeaseRenew");
  };

  close(): void {
    this.#server?.close();
  }
}

/** The log as a disk makes it that hangs, or a crash beside a write. */
function failingLog(log: MemberLog, failpoints: Failpoints): MemberLog {
  // What comes later waits too: the order is what the log promises.
  let before: Promise<void> | undefined;
  const tell = (done: () => void): void => {
    const held = failpoints.pass("raftAfterSave");
    if (held === undefined && before === undefined) {
      done();
      return;
    }
    const turn = Promise.all([before, held]).then(done);
    before = turn;
    void turn.then(() => {
      if (before === turn) before = undefined;
    });
  };
  return {
    append: (batch, done) => log.append(batch, () => tell(done)),
    appendSnapshotRecord: (metadata) => log.appendSnapshotRecord(metadata),
    release: (index) => log.release(index),
  };
}

function failingSnapshots(snapshots: MemberSnapshots, failpoints: Failpoints): MemberSnapshots {
  return {
    async write(metadata, chunks, contentBytes) {
      // Only of one that another member sends it is known how large it will be.
      const isReceived = contentBytes !== undefined;
      if (!isReceived) await failpoints.pass("raftBeforeSaveSnap");
      const sizeBytes = await snapshots.write(metadata, chunks, contentBytes);
      const after: readonly FailpointName[] = isReceived
        ? ["snapDBRenameBeforeDirSync", "snapDBDirSyncError"]
        : ["raftAfterSaveSnap"];
      for (const name of after) await failpoints.pass(name);
      return sizeBytes;
    },
    async open(metadata) {
      await failpoints.pass("applyBeforeOpenSnapshot");
      const { chunks } = await snapshots.open(metadata);
      return { chunks: behindOpening(chunks, failpoints) };
    },
    removeBefore: (index, pace) => snapshots.removeBefore(index, pace),
  };
}

/** Whoever has opened the file knows that it is open, and has read nothing of it yet. */
async function* behindOpening(
  chunks: AsyncIterable<Uint8Array>,
  failpoints: Failpoints,
): AsyncGenerator<Uint8Array> {
  await failpoints.pass("applyAfterOpenSnapshot");
  yield* chunks;
}
