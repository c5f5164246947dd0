/**
 * The background work on a member's change log. It deletes what is forgotten, expired or too much, fills gaps from the peers,
 * merges small files, and looks for damage. A failure only postpones the work to the next round.
 */

import {
  type ChangeFile,
  chooseMerge,
  gapsIn,
  MERGED_PERIOD_SHARE,
  mergeFiles,
  ReplacedInputError,
  redundantFiles,
} from "../../history/change-files/index.ts";
import { pauseAfterWork } from "../../lib/async/throttle.ts";
import type { Timer } from "../../lib/clock.ts";
import type { Metrics } from "../../lib/metrics/metrics.ts";
import type { ChangeLog } from "./change-log.ts";
import { completeErasure, deleteSetAsideData } from "./erasure-record.ts";
import { GapFiller, type Peers } from "./gap-filler.ts";

/** Interval between checks whether there is something to do. They need no I/O. */
const CHECK_MS = 1_000;
/** Interval between the rounds that look at the disk although nothing has happened. */
const ROUND_MS = 10_000;
/** Each file is read back this often, so that damage is repaired while the peers still have a copy. */
const VERIFY_MS = 86_400_000;
/**
 * Ratio of the pauses in a merge to its work. A merge costs more CPU time per change than the save did, and only makes queries
 * faster, so it leaves nearly all of the time to the clients while they write.
 */
const MERGE_PAUSE_FACTOR = { idle: 2, duringWrites: 32 };

export class Upkeep {
  readonly gapFiller: GapFiller;
  readonly #changeLog: ChangeLog;
  readonly #verifiedAtMs = new WeakMap<ChangeFile, number>();
  #timer: Timer | undefined;
  #isRunning = false;
  #lastRoundMs = Number.NEGATIVE_INFINITY;
  /** The state of the log at the start of the last round. */
  #lastSeen: { files: readonly ChangeFile[]; from: number; to: number } | undefined;
  #lastFailure = "";
  /** The `progress` of the erasure that is complete or in flight. */
  #erasedProgress: number | undefined;
  #forgetting: Promise<void> = Promise.resolve();

  constructor(changeLog: ChangeLog, peers: Peers, metrics: Metrics) {
    this.#changeLog = changeLog;
    this.gapFiller = new GapFiller(changeLog, peers);
    declareMetrics(changeLog, metrics);
  }

  /** Call this once the member has caught up. Before that, it does not know its timeline or what is forgotten. */
  start(): void {
    const { isEnabled, directory, options } = this.#changeLog;
    this.#timer = options.clock.every(CHECK_MS, () => {
      this.#eraseIfDue();
      if (isEnabled) this.#check();
    });
    this.#eraseIfDue();
    // Files from a time when the log was on would otherwise outlive their retention, and could not be forgotten.
    if (!isEnabled)
      for (const path of [directory.path, options.paths.changeLogStart])
        directory.disk.cleanUp((fs) => fs.removeTree(path));
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  /** Carries out a client's request to forget on this member's disk. Rejects if any of the files may remain. */
  async eraseForgotten(): Promise<void> {
    await this.#eraseFromAllFiles();
    await this.#changeLog.keyEraser.run();
    await deleteSetAsideData(this.#changeLog);
  }

  /** Runs outside the rounds, because a long merge or download must not delay it. */
  #eraseIfDue(): void {
    const { forgottenRevision, timelines } = this.#changeLog.state;
    const progress = forgottenRevision + this.#changeLog.keyEraser.requestedCount;
    const { fingerprint } = timelines;
    if (progress === this.#erasedProgress || timelines.isPending) return;
    this.#erasedProgress = progress;
    this.#eraseFromAllFiles()
      .then(() => completeErasure(this.#changeLog, { fingerprint, progress }))
      .catch((error: Error) => {
        this.#erasedProgress = undefined;
        this.#report(error);
      });
  }

  async #eraseFromAllFiles(): Promise<void> {
    const { directory, firstRevision } = this.#changeLog;
    // A save, a merge or a download that began earlier may still add a file with such changes.
    const pending = directory.waitForPendingFiles();
    await Promise.all([this.#eraseFromListedFiles(), pending]);
    await this.#eraseFromListedFiles();
    await directory.removeUnlisted(firstRevision);
  }

  #eraseFromListedFiles(): Promise<void> {
    this.#forgetting = this.#forgetting.catch(() => undefined).then(() => this.#eraseForgotten());
    return this.#forgetting;
  }

  #check(): void {
    const { directory, span, options } = this.#changeLog;
    const last = this.#lastSeen;
    const isUnchanged = last?.files === directory.files && last.from === span.from && last.to === span.to;
    const isDue = options.clock.nowMs() - this.#lastRoundMs >= ROUND_MS;
    if (this.#isRunning || (isUnchanged && !isDue && !this.gapFiller.isDue)) return;
    this.#lastSeen = { files: directory.files, ...span };
    this.#isRunning = true;
    void this.#runRound(isDue)
      .catch((error: Error) => this.#report(error))
      .finally(() => {
        this.#isRunning = false;
      });
  }

  async #runRound(isDue: boolean): Promise<void> {
    const changeLog = this.#changeLog;
    const { directory, options } = changeLog;
    await changeLog.open();
    if (isDue) {
      this.#lastRoundMs = options.clock.nowMs();
      await directory.scan();
      for (const file of directory.files)
        if (!directory.isReadable(file)) await directory.verify(file).catch(() => undefined);
    }
    await this.#eraseFromListedFiles();
    await this.#removeUnwanted();
    await this.gapFiller.fill();
    await changeLog.start.sync();
    await this.#mergeSmallFiles();
    if (isDue) await this.#verifyOneFile();
  }

  async #eraseForgotten(): Promise<void> {
    const changeLog = this.#changeLog;
    const { directory } = changeLog;
    await changeLog.open();
    for (;;) {
      const { firstRevision } = changeLog;
      await directory.remove(directory.files.filter(({ to }) => to < firstRevision));
      const file = directory.files.find(({ from }) => from < firstRevision);
      if (file === undefined) return;
      // Forgetting matters more than the later changes in the file, which the peers may have.
      await mergeFiles(directory, [file], firstRevision, changeLog.pause).catch(async () => {
        await changeLog.pause();
        await directory.remove([file]);
      });
    }
  }

  async #removeUnwanted(): Promise<void> {
    const changeLog = this.#changeLog;
    const { directory, expiry } = changeLog;
    await directory.remove(directory.files.filter((file) => !changeLog.isOfThisPast(file)));
    const readable = directory.files.filter(directory.isReadable);
    const replaced = directory.files.filter(
      (file) => !directory.isReadable(file) && gapsIn(readable, file, 0).length === 0,
    );
    await directory.remove([...redundantFiles(readable), ...replaced]);
    await changeLog.start.expire(directory, expiry);
    await changeLog.enforceSizeLimit();
  }

  /** Makes a limited number of merges, so that the other work of a round is not delayed for long. */
  async #mergeSmallFiles(): Promise<void> {
    const changeLog = this.#changeLog;
    const { clock, settings } = changeLog.options;
    const { store } = changeLog.state;
    const endMs = clock.nowMs() + ROUND_MS;
    while (clock.nowMs() < endMs && this.#timer !== undefined && !changeLog.keyEraser.isPending) {
      const readable = changeLog.files.filter(changeLog.directory.isReadable);
      const inputs = chooseMerge(readable, MERGED_PERIOD_SHARE * settings.retentionMs, changeLog.fileBytes);
      const from = inputs?.[0]?.from;
      if (inputs === undefined || from === undefined || changeLog.limits.isDiskFull) return;
      if (inputs.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0) > changeLog.limits.addedFileBytes) return;
      let resumedMs = clock.nowMs();
      let seenRevision = store.currentRevision;
      await mergeFiles(changeLog.directory, inputs, from, async () => {
        const factor = MERGE_PAUSE_FACTOR[store.currentRevision === seenRevision ? "idle" : "duringWrites"];
        seenRevision = store.currentRevision;
        await pauseAfterWork({ clock, isUrgent: () => false }, resumedMs, factor, CHECK_MS);
        await changeLog.pause();
        if (from < changeLog.firstRevision)
          throw new Error("the changes that were being merged have been forgotten");
        if (changeLog.keyEraser.isPending) throw new ReplacedInputError();
        resumedMs = clock.nowMs();
      });
    }
  }

  async #verifyOneFile(): Promise<void> {
    const { directory, options } = this.#changeLog;
    const nowMs = options.clock.nowMs();
    const file = directory.files.find(
      (each) => nowMs - (this.#verifiedAtMs.get(each) ?? -VERIFY_MS) >= VERIFY_MS,
    );
    if (file === undefined) return;
    this.#verifiedAtMs.set(file, nowMs);
    await directory.verify(file);
  }

  #report(error: Error): void {
    const reason = error.message;
    if (this.#timer === undefined || error instanceof ReplacedInputError || reason === this.#lastFailure)
      return;
    this.#lastFailure = reason;
    this.#changeLog.options.log.warn("could not maintain the change log; will retry", { reason });
  }
}

function declareMetrics(changeLog: ChangeLog, metrics: Metrics): void {
  const { directory } = changeLog;
  metrics.gaugeFrom(
    "metastore_change_log_retention_seconds",
    "How long this member keeps compacted changes (--change-log-retention), in seconds. 0 if the change log is off.",
    () => changeLog.options.settings.retentionMs / 1_000,
  );
  metrics.gaugeFrom(
    "metastore_change_log_bytes",
    "Size of the change log's files, in bytes.",
    () => directory.sizeBytes,
  );
  metrics.gaugeFrom(
    "metastore_change_log_limit_bytes",
    "Size at which the change log thins its files and then deletes the oldest, in bytes. It falls when the disk runs low.",
    () => changeLog.limits.logBytes,
  );
  metrics.gaugeFrom(
    "metastore_change_log_thinned_versions",
    "Number of short-lived versions in the change log whose values it has dropped at its size limit.",
    () => directory.files.reduce((sum, { thinnedCount }) => sum + thinnedCount, 0),
  );
  metrics.gaugeFrom(
    "metastore_change_log_cut_short",
    "1 if the change log has deleted changes for lack of space before their retention ended, otherwise 0.",
    () => Number(changeLog.isCutShort),
  );
  metrics.gaugeFrom(
    "metastore_change_log_gaps",
    "Number of spans of revisions that the change log has lost, and that no peer has supplied yet.",
    () => changeLog.lostSpans.length,
  );
  metrics.gaugeFrom(
    "metastore_undo_impaired",
    "1 if the change log has no space, or if lost changes limit undo to less than a day, otherwise 0.",
    () => Number(changeLog.isImpaired),
  );
  metrics.gaugeFrom(
    "metastore_undo_oldest_revision",
    "The oldest revision after which this member can list and undo every change.",
    () => changeLog.reach.revision,
  );
  metrics.gaugeFrom(
    "metastore_undo_oldest_timestamp_seconds",
    "Unix time from which on this member can list and undo every change, in seconds, or 0 if nothing has been written.",
    () => Math.floor(changeLog.reach.timeMs / 1_000),
  );
}
