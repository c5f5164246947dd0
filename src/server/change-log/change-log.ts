/** Decides which revisions a member reads from its store and which from its files, and moves them from the one to the other. */

import {
  ChangeDirectory,
  ChangeDisk,
  type ChangeFile,
  type ChangeLogSettings,
  DEFAULT_BYTES_MAX,
  Expiry,
  fileCovering,
  filesOverLimit,
  type Gap,
  gapAround,
  gapsIn,
  HistoryStart,
  ReplacedInputError,
  redundantFiles,
  type SizeLimits,
  type Span,
  sizeLimitsOf,
  Thinner,
  urgentFiles,
} from "../../history/change-files/index.ts";
import type { Clock } from "../../lib/clock.ts";
import { RequestError } from "../../lib/errors.ts";
import type { Fs } from "../../lib/fs/fs.ts";
import type { Logger } from "../../lib/logger.ts";
import { earlierReaderOf, upgradeStart } from "../../migrations/change-log/index.ts";
import { type ChangeSaver, FIRST_REVISION } from "../mvcc/index.ts";
import type { StateMachine } from "../state/index.ts";
import type { MemberPaths } from "../storage/index.ts";
import { CompactedTimes } from "./compacted-times.ts";
import { KeyEraser } from "./key-eraser.ts";
import { saveFile } from "./save-file.ts";

/** A compaction waits this long for the log's disk, and longer by the time that its changes need at `DISK_BYTES_PER_MS_MIN`. */
const DISK_WAIT_MS = 10_000;
const DISK_BYTES_PER_MS_MIN = 5_000;
/** The space that a snapshot leaves free, plus a segment of the write-ahead log. RocksDB also needs space for two write buffers. */
const RESERVED_BYTES = { inMemory: 48 * 1024 * 1024, onDisk: 112 * 1024 * 1024 };
/** The growth of the store during a save at which that save gets the most time. */
const SAVE_BACKLOG_BYTES = 128 * 1024 * 1024;
/**
 * The shares of the size limit by which the files exceed it when thinning makes its greatest effort, and when the oldest files are
 * deleted although thinning has not finished.
 */
const EXCESS_SHARE = { thinning: 0.25, deletion: 0.3 };
/**
 * The largest content of a new file, as a share of the size limit. Previous versions can double it. A saved and a rewritten file can
 * appear together at the greatest excess, and the log then still has less than 1.5 times its limit.
 */
const FILE_SIZE = { limitShare: 1 / 20, bytesMin: 64 * 1024 };
/** How far back undo must reach for a loss not to need an operator. */
const REACH_MS_MIN = 86_400_000;

export interface ChangeLogOptions {
  readonly settings: ChangeLogSettings;
  readonly paths: Pick<MemberPaths, "member" | "changeLog" | "changeLogStart">;
  readonly fs: Fs;
  readonly clock: Clock;
  readonly log: Logger;
}

/**
 * The revisions of a member fall into three parts, oldest first:
 *
 * 1. Up to `firstRevision - 1`, they are forgotten.
 * 2. Up to `savedRevision`, they are in the files, or in a gap.
 * 3. The rest is in the store. A compaction removes none of it before it has been saved.
 */
export class ChangeLog implements ChangeSaver {
  readonly state: StateMachine;
  readonly options: ChangeLogOptions;
  readonly directory: ChangeDirectory;
  readonly start: HistoryStart;
  readonly expiry: Expiry;
  readonly keyEraser: KeyEraser = new KeyEraser(this);
  /** How large the files may be, as of the last look at the disk. */
  limits: SizeLimits = {
    logBytes: 0,
    newestFileBytes: 0,
    urgentBytes: 0,
    addedFileBytes: 0,
    isDiskFull: false,
  };
  readonly #times: CompactedTimes = new CompactedTimes(this);
  #savedRevision: number;
  /** The store's epoch to which `#savedRevision` belongs. */
  #epoch: number;
  #saving: Promise<void> = Promise.resolve();
  #currentSave: AbortController | undefined;
  /** True once the store has needed the space that the current save holds. */
  #isSaveUrgent = false;
  readonly #thinner: Thinner;
  #shrinking: Promise<void> | undefined;
  /** The size above which files are deleted without thinning. After the limit was lowered, it falls as the log shrinks. */
  #ceilingBytes = Number.POSITIVE_INFINITY;
  #opening: Promise<unknown> | undefined;
  #isClosed = false;

  /** Attaches the log to the store. The disk is not used before `open`. */
  constructor(state: StateMachine, options: ChangeLogOptions) {
    this.state = state;
    this.options = options;
    this.directory = new ChangeDirectory(
      options.paths.changeLog,
      new ChangeDisk(options.fs, options.clock),
      options.log,
      { earlierReaderOf, mask: this.keyEraser.mask },
    );
    this.#epoch = state.store.epoch;
    this.#savedRevision = state.store.intactRevision;
    this.start = new HistoryStart(options.paths.changeLogStart, this.directory.disk, upgradeStart);
    this.#thinner = new Thinner(this.directory, options.log);
    this.expiry = new Expiry(options.settings.retentionMs, options.clock, options.log);
    if (!this.isEnabled) return;
    state.store.changeSaver = this;
    state.commitTimes.onCompact = (rows) => this.#times.keep(rows);
  }

  get isEnabled(): boolean {
    return this.options.settings.retentionMs > 0;
  }

  /** The size of the changes from which a save or a merge adds no more to a file. */
  get fileBytes(): number {
    return Math.max(FILE_SIZE.bytesMin, FILE_SIZE.limitShare * this.limits.logBytes);
  }

  /** The oldest revision whose changes may be kept. Revision 1 is the empty store, which has none. */
  get firstRevision(): number {
    return Math.max(FIRST_REVISION, this.state.forgottenRevision) + 1;
  }

  /** The revision after which the changes are read from the store. */
  get savedRevision(): number {
    const { store } = this.state;
    if (!this.isEnabled) return Math.max(FIRST_REVISION, store.compactRevision);
    if (this.#epoch !== store.epoch) {
      // A snapshot has replaced the store. The revisions that this member has skipped must come from its peers.
      this.#epoch = store.epoch;
      this.#savedRevision = store.intactRevision;
    }
    return Math.max(this.#savedRevision, this.firstRevision - 1);
  }

  /** The revision after which the history begins. A later change that is missing has been lost. */
  get startRevision(): number {
    if (!this.isEnabled) return this.savedRevision;
    const beforeFiles = this.files.reduce(
      (lowest, { from }) => Math.min(lowest, from - 1),
      this.savedRevision,
    );
    return Math.max(this.firstRevision - 1, Math.min(this.start.revision, beforeFiles));
  }

  /** The revisions that the files should cover. */
  get span(): Span {
    return { from: this.firstRevision, to: this.savedRevision };
  }

  /** The files whose changes are part of the cluster's past. */
  get files(): readonly ChangeFile[] {
    return this.directory.files.filter((file) => this.isOfThisPast(file));
  }

  /** The revisions that are missing from the readable files, newest first. Forgotten revisions do not count. */
  get gaps(): Gap[] {
    return gapsIn(this.files.filter(this.directory.isReadable), this.span, this.#times.firstUnsavedTimeMs);
  }

  /** The gaps after the start of the history, newest first. */
  get lostSpans(): Span[] {
    return gapsIn(
      this.files.filter(this.directory.isReadable),
      { from: this.startRevision + 1, to: this.savedRevision },
      0,
    );
  }

  /** True while changes are missing that had no space, and whose retention has not ended. */
  get isCutShort(): boolean {
    return this.lostSpans.some(({ from }) => from <= this.start.dropped.revision);
  }

  /** True if the log has no space, or has lost changes of the last day that it should still have. */
  get isImpaired(): boolean {
    const { clock, settings } = this.options;
    if (this.limits.isDiskFull) return true;
    // Until the first look at the disk, the limit is 0 and the files may not be listed yet.
    if (this.limits.logBytes === 0) return false;
    const isShort = clock.wallMs() - this.reach.timeMs < Math.min(REACH_MS_MIN, settings.retentionMs);
    return isShort && this.lostSpans.length > 0;
  }

  /** The oldest revision from which on no change is missing, and its commit time or 0. */
  get reach(): { readonly revision: number; readonly timeMs: number } {
    const revision = this.gaps[0]?.to ?? this.firstRevision - 1;
    const file = fileCovering(this.files, revision + 1);
    return { revision, timeMs: file?.timeMsMin || this.#times.firstUnsavedTimeMs };
  }

  /** Returns the gap around a revision that is forgotten, or that no file covers. */
  gapAround(revision: number): Gap {
    const { files, span, startRevision } = this;
    if (revision > startRevision) {
      const kept = { from: startRevision + 1, to: span.to };
      return { ...gapAround(files, revision, kept, this.#times.firstUnsavedTimeMs), isStart: false };
    }
    const toTimeMs = files.find(({ to }) => to > startRevision)?.timeMsMin ?? this.#times.firstUnsavedTimeMs;
    return { from: FIRST_REVISION + 1, to: startRevision, fromTimeMs: 0, toTimeMs, isStart: true };
  }

  /** A file of an ancestor timeline counts up to the fork. One without a timeline is from --bump-revision, before the timeline began. */
  isOfThisPast({ timelineId, to }: ChangeFile): boolean {
    const { records } = this.state.timelines;
    if (timelineId === records[0]?.id || timelineId === "") return true;
    return records.some(({ parentId, forkRevision }) => parentId === timelineId && to <= forkRevision);
  }

  /** Reads the list of files, unless that has happened. If the disk fails, the list is empty until a later scan. */
  async open(): Promise<void> {
    this.#opening ??= Promise.allSettled(
      this.isEnabled ? [this.start.open(this.savedRevision), this.directory.scan()] : [],
    );
    await this.#opening;
  }

  save(revision: number): Promise<void> {
    if (revision <= this.savedRevision) return Promise.resolve();
    // One run covers all compactions that were requested before it starts. If each of those started a run for the newer ones,
    // the queue would grow for as long as compactions arrive.
    this.#saving = this.#saving
      .catch(() => undefined)
      .then(() => (revision <= this.savedRevision ? undefined : this.#saveCompacted()));
    return this.#saving;
  }

  /**
   * Lets a compaction that waits for a save remove what has been saved so far. Call this repeatedly while the store needs space.
   *
   * @param isLastChance - Whether further waiting would cause a write to be rejected. If no saved change is left to remove, the
   *   save is then abandoned, which leaves a gap.
   */
  yieldToStore(isLastChance: boolean): void {
    const { store } = this.state;
    if (!store.isWaitingForSave) return;
    this.#isSaveUrgent = true;
    if (this.savedRevision > store.intactRevision) store.removeSaved(this.savedRevision);
    else if (isLastChance) this.#currentSave?.abort(new Error("writes need the space in the storage quota"));
  }

  /**
   * Resolves once the files cover the revisions that are compacted now, as far as they ever will by this member's own work.
   * @param revision - The last revision that the caller needs.
   */
  async waitUntilSaved(revision = Number.POSITIVE_INFINITY): Promise<void> {
    await Promise.all([this.open(), this.save(Math.min(revision, this.state.store.compactRevision))]);
  }

  /**
   * Thins the files that exceed the size limit, and deletes the oldest if that is not enough.
   * @param addedBytes - The size of a further file, for which thinning alone makes space.
   */
  enforceSizeLimit(addedBytes = 0): Promise<void> {
    this.#shrinking ??= this.#shrink(addedBytes).finally(() => {
      this.#shrinking = undefined;
    });
    return this.#shrinking;
  }

  async #shrink(addedBytes: number): Promise<void> {
    const { directory } = this;
    const excessBytes = () => directory.sizeBytes + addedBytes - this.limits.logBytes;
    const pause = async (): Promise<void> => {
      await this.pause(this.#thinningBacklogOf(excessBytes()));
      if ((directory.files[0]?.from ?? this.firstRevision) < this.firstRevision)
        throw new ReplacedInputError("forgotten changes have to be erased before thinning");
    };
    do await this.#readLimits();
    while (
      excessBytes() > 0 &&
      (await this.#thinner.thinOneFile(excessBytes(), this.limits.addedFileBytes, pause))
    );
    await this.#deleteOldest((files) => filesOverLimit(files, this.limits));
  }

  /** Returns how far thinning lags behind. The result is positive above the size limit, and 1 calls for the greatest effort. */
  #thinningBacklogOf(excessBytes: number): number {
    return excessBytes / (EXCESS_SHARE.thinning * this.limits.logBytes + 1);
  }

  /** Updates the limits, which fall if the disk runs low, and deletes the files that cannot wait for thinning. */
  async #readLimits(): Promise<void> {
    const { directory } = this;
    const { settings, paths, log } = this.options;
    const totalBytes = await directory.disk.run((fs) => fs.totalBytes(paths.member));
    const freeBytes = await directory.disk.run((fs) => fs.freeBytes(paths.member));
    // The next snapshot, or the next rewrite of RocksDB's files, needs as much space as the store has.
    const space = {
      totalBytes,
      freeBytes,
      logBytes: directory.sizeBytes,
      neededBytes: this.state.contentBytes,
      reservedBytes: RESERVED_BYTES[this.state.store.isInMemory ? "inMemory" : "onDisk"],
    };
    const limits = sizeLimitsOf(settings, space, directory.files);
    const sizeLimitBytes = limits.logBytes;
    const isLowered = settings.sizeBytesMax === undefined && sizeLimitBytes < DEFAULT_BYTES_MAX;
    if (isLowered && this.limits.logBytes === 0 && !limits.isDiskFull)
      log.info("lowered the default of --change-log-max-size to fit the disk", { sizeLimitBytes });
    this.limits = limits;
    await this.#deleteOldest((files) => urgentFiles(files, limits));
    const marginBytes = EXCESS_SHARE.deletion * sizeLimitBytes;
    const loweredBytes = Math.min(this.#ceilingBytes, directory.sizeBytes + marginBytes);
    const ceilingBytes = Math.max(sizeLimitBytes + marginBytes, loweredBytes);
    this.#ceilingBytes = ceilingBytes;
    const newestFileBytes = Math.max(ceilingBytes, limits.newestFileBytes);
    await this.#deleteOldest((files) =>
      filesOverLimit(files, { ...limits, logBytes: ceilingBytes, newestFileBytes }),
    );
  }

  async #deleteOldest(select: (files: readonly ChangeFile[]) => ChangeFile[]): Promise<void> {
    const { directory, limits } = this;
    const { log } = this.options;
    // The inputs of a merge stay in the list for a moment after its result has been added.
    const replaced = new Set(redundantFiles(directory.files.filter(directory.isReadable)));
    const oldest = select(directory.files.filter((file) => !replaced.has(file)));
    if (oldest.length === 0) return;
    if (!this.isCutShort) {
      log.warn(
        "the change log has reached its size limit, so undo reaches back less far than --change-log-retention",
        { sizeLimitBytes: limits.logBytes },
      );
    }
    await this.start.discard(directory, oldest);
  }

  /** See `CompactedTimes.timesOf`. */
  timesOf(revisions: readonly number[]): Promise<number[]> {
    return this.#times.timesOf(revisions);
  }

  /** See `CompactedTimes.revisionAt`. */
  revisionAt(timeMs: number): Promise<number | undefined> {
    return this.#times.revisionAt(timeMs);
  }

  /** Ends a step of background work, as `TimeSlices.next` does. Rejects once the log is closed. */
  readonly pause = async (backlog = 0): Promise<void> => {
    await this.options.clock.timeSlices.next(backlog);
    if (this.#isClosed) throw new RequestError("stopped");
  };

  /** Abandons the work in progress. The store keeps what has not been saved, and the next start saves it. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.directory.disk.close();
  }

  async #saveCompacted(): Promise<void> {
    const { store } = this.state;
    // The command that has compacted the store may then forget the same revisions, or begin a timeline.
    await this.pause();
    const { epoch, compactRevision } = store;
    const from = this.savedRevision + 1;
    if (from > compactRevision) return;
    this.#currentSave = new AbortController();
    this.#isSaveUrgent = false;
    const { signal } = this.#currentSave;
    try {
      await new Promise((resolve, reject) => {
        signal.addEventListener("abort", () => reject(signal.reason));
        this.#saveThrough(compactRevision, epoch, signal).then(resolve, reject);
      });
    } catch (error) {
      if (this.#isClosed) throw new RequestError("stopped");
      if (epoch !== store.epoch) return;
      const fields = { from: this.savedRevision + 1, to: compactRevision, reason: (error as Error).message };
      this.options.log.warn("could not save compacted changes, so the change log has a gap", fields);
    }
    if (epoch === store.epoch) this.#savedRevision = compactRevision;
  }

  async #saveThrough(revision: number, epoch: number, signal: AbortSignal): Promise<void> {
    await this.open();
    const { directory, state } = this;
    const { settings, clock } = this.options;
    const startWaitedMs = directory.disk.waitedMs;
    const startBytes = state.contentBytes;
    let savedBytes = 0;
    const pause = async (fileBytes: number): Promise<void> => {
      const allowedMs = DISK_WAIT_MS + (savedBytes + fileBytes) / DISK_BYTES_PER_MS_MIN;
      if (directory.disk.waitedMs - startWaitedMs > allowedMs) throw new Error("the disk is too slow");
      await this.pause(this.#isSaveUrgent ? 1 : (state.contentBytes - startBytes) / SAVE_BACKLOG_BYTES);
      signal.throwIfAborted();
    };
    while (this.savedRevision < revision && epoch === state.store.epoch) {
      const from = this.savedRevision + 1;
      // After a restart, the member repeats compactions whose changes it has saved before.
      let file = fileCovering(this.files, from);
      if (file === undefined) {
        await this.#readLimits();
        // Meanwhile, a snapshot may have replaced the store, or the first of the revisions may have been forgotten.
        if (epoch !== state.store.epoch || from !== this.savedRevision + 1) continue;
        const backlog = this.#thinningBacklogOf(directory.sizeBytes - this.limits.logBytes);
        file = await saveFile(state.store, directory, {
          span: { from, to: revision },
          origin: { timelineId: state.timelines.id, writtenAtMs: clock.wallMs() },
          excluded: settings.excluded,
          earlierTimeMs: fileCovering(this.files, from - 1)?.timeMsMax ?? this.start.timeOf(from - 1),
          contentBytes: this.fileBytes,
          sizeBytesMax: this.limits.addedFileBytes,
          threshold: backlog > 0 ? this.#thinner.thresholdForNewFile(backlog) : undefined,
          signal,
          pause,
        });
        savedBytes += file.rawBytes;
        // The upkeep may be busy with a merge. It also reports a failure.
        if (directory.sizeBytes > this.limits.logBytes) this.enforceSizeLimit().catch(() => undefined);
      }
      signal.throwIfAborted();
      if (epoch === state.store.epoch) this.#savedRevision = Math.min(file.to, revision);
    }
  }
}
