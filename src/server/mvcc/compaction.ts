import { assert } from "../../lib/assert.ts";
import { createDeferred, type Deferred } from "../../lib/async/deferred.ts";
import type { Clock } from "../../lib/clock.ts";
import { RequestError, StorageFailure } from "../../lib/errors.ts";
import type { Engine } from "../storage/index.ts";
import { hashRecords } from "./hash.ts";

const BITE_RECORDS = 500;
/** Where each record has to be asked for and removed on a disk: with a thousand the p99 of writes was 20 ms more. */
const DISK_BITE_RECORDS = 200;
const REMEMBERED_HASHES_MAX = 10;
/**
 * With more records than this a compaction leaves no hash. To take it goes over all that is kept, and removal looks only at
 * what was written since the last one: of a large store that is written to, the hash would be most of the work. It is the same
 * number whatever the engine: members that differ in it answer alike.
 */
const HASHED_RECORDS_MAX = 10_000;

/** The hash of the history a compaction went over (semantics-kv-mvcc 9.1). */
export interface CompactionHash {
  readonly hash: number;
  /** The compact revision before it. */
  readonly compactRevision: number;
  /** The revision compacted at. */
  readonly revision: number;
}

/** What a compactor reports of its work, for metrics and the log. Durations in milliseconds. */
export interface CompactionObserver {
  /** A bite of removal begins: the time that this takes is part of it. */
  compactionBatchStarted?(): void;
  /** One bite of removal, as long as nothing else could interrupt it. */
  compactionPaused(durationMs: number): void;
  /** One whole compaction up to `revision`, its hash and the rests between bites included, and how many records it removed. */
  compactionFinished(durationMs: number, recordsRemoved: number, revision: number): void;
}

export interface CompactorOptions {
  readonly engine: Engine;
  /** How many records have been appended since some time: what is written meanwhile does not count against what is removed. */
  readonly recordsWritten: () => number;
  /** Ends this turn. */
  readonly yieldControl: () => Promise<void>;
  /**
   * The rest after a bite of removal that took so long (0 where nobody observes). `isBehind`: half as much as this
   * compaction removes is waiting for the next one already. With long rests it would be more each time.
   */
  readonly pause: (biteMs: number, isBehind: boolean) => Promise<void>;
  /** Makes bites smaller than they are by themselves. */
  readonly batchRecordsMax?: number | undefined;
  readonly observed?:
    | { readonly clock: Pick<Clock, "nowMs">; readonly observer: CompactionObserver }
    | undefined;
}

/**
 * Removes what compaction made unreachable, in the background and in bites; nothing that a client can ask for
 * depends on how far it is. Requests that come while one is worked on are done together, as the highest of them.
 */
export class Compactor {
  readonly #options: CompactorOptions;
  readonly #pins = new Set<{ readonly compactRevision: number }>();
  #scheduledRevision: number;
  #finishedRevision: number;
  /** False when a removal may have stopped half-way in an earlier life: its history has no hash worth keeping. */
  #isHistoryWhole = true;
  /** Goes up when the store is restored: work on the state before stops. */
  #epoch = 0;
  #isRunning = false;
  #finished: Deferred<void> | undefined = undefined;
  #unpinned: Deferred<void> | undefined = undefined;
  /** Readers for whom nothing at all may be removed. */
  #holds = 0;
  /** Settles, and never rejects, with the bite that began last. */
  #bite: Promise<void> = Promise.resolve();
  #hashes: CompactionHash[] = [];

  constructor(options: CompactorOptions, finishedRevision: number) {
    this.#options = options;
    this.#scheduledRevision = finishedRevision;
    this.#finishedRevision = finishedRevision;
  }

  /** Up to where everything has been removed that can be. */
  get finishedRevision(): number {
    return this.#finishedRevision;
  }

  /** Removal up to `revision`, which is above all asked for before, begins soon. */
  schedule(revision: number): void {
    assert(revision > this.#scheduledRevision, "compaction goes forward");
    this.#scheduledRevision = revision;
    if (!this.#isRunning) void this.#run();
  }

  /** Resolves when everything scheduled by now has been removed. */
  finished(): Promise<void> {
    if (this.#finishedRevision === this.#scheduledRevision) return Promise.resolve();
    this.#finished ??= createDeferred<void>();
    return this.#finished.promise;
  }

  /**
   * Holds back removals beyond `compactRevision` until the returned function is called: for readers of the
   * history that take more than one turn.
   */
  pin(compactRevision: number): () => void {
    const pin = { compactRevision };
    this.#pins.add(pin);
    return () => {
      this.#pins.delete(pin);
      this.#unpinned?.resolve();
      this.#unpinned = undefined;
    };
  }

  /**
   * Holds back all removal until `release` is called: for readers who take the records as they are. They begin when
   * `begun` resolves, which is when the bite that is under way has ended: half of a history as it was before and half as
   * it was after would have a key and not its removal.
   */
  hold(): { readonly begun: Promise<void>; readonly release: () => void } {
    this.#holds++;
    const release = (): void => {
      this.#holds--;
      this.#unpinned?.resolve();
      this.#unpinned = undefined;
    };
    return { begun: this.#bite, release };
  }

  /** The hash remembered (none where there were many records) of the compaction at exactly `revision`, among the last ten. */
  hashOf(revision: number): CompactionHash | undefined {
    return this.#hashes.find((remembered) => remembered.revision === revision);
  }

  /** The last ten hashes, oldest first. */
  get hashes(): readonly CompactionHash[] {
    return this.#hashes;
  }

  /**
   * Stops all work: the store gets another content, in which removal has been finished up to `finishedRevision`
   * and may have gone beyond. To be followed by schedule() once that content is in place, if more was asked for.
   */
  reset(finishedRevision: number): void {
    this.#epoch++;
    this.#hashes = [];
    this.#finishedRevision = finishedRevision;
    this.#scheduledRevision = finishedRevision;
    this.#isHistoryWhole = false;
    this.#settleFinished();
  }

  /** Any other failure than the engine's is a broken invariant: it is left unhandled, which ends the process. */
  async #run(): Promise<void> {
    this.#isRunning = true;
    try {
      while (this.#finishedRevision < this.#scheduledRevision) await this.#compact();
    } catch (error) {
      // The engine has told whoever must know, or was closed: the member ends, and nothing is removed any more.
      const isClosed = error instanceof RequestError && error.code === "stopped";
      if (isClosed || error instanceof StorageFailure) return;
      throw error;
    }
    this.#isRunning = false;
    this.#settleFinished();
  }

  async #compact(): Promise<void> {
    const {
      engine,
      yieldControl,
      pause,
      observed,
      batchRecordsMax = Number.POSITIVE_INFINITY,
    } = this.#options;
    const epoch = this.#epoch;
    // Never within the turn of the request: its answer does not wait for the first bite.
    await yieldControl();
    const revision = this.#scheduledRevision;
    await this.#waitForPins(revision);
    if (epoch !== this.#epoch) return;

    const startMs = observed?.clock.nowMs() ?? 0;
    const compactRevision = this.#finishedRevision;
    const isHashed = this.#isHistoryWhole && engine.stats().records <= HASHED_RECORDS_MAX;
    const scope = { compactRevision, revision, keptTombstones: "recent" } as const;
    const hash = isHashed ? await hashRecords(engine, scope, yieldControl) : undefined;
    const unremoved = this.#unremoved;
    const biteRecords = Math.min(
      batchRecordsMax,
      engine.loader === undefined ? BITE_RECORDS : DISK_BITE_RECORDS,
    );
    while (epoch === this.#epoch) {
      await this.#waitForHolds();
      if (epoch !== this.#epoch) return;
      const biteStartMs = observed?.clock.nowMs() ?? 0;
      const biteMs = (): number => (observed?.clock.nowMs() ?? 0) - biteStartMs;
      observed?.observer.compactionBatchStarted?.();
      const step = engine.compactStep(revision, biteRecords);
      let tookMs = biteMs();
      observed?.observer.compactionPaused(tookMs);
      let isDone = step;
      if (isDone instanceof Promise) {
        this.#bite = isDone.then(noMore, noMore);
        isDone = await isDone;
        tookMs = biteMs();
      }
      if (isDone) break;
      await pause(tookMs, 2 * (this.#scheduledRevision - revision) > revision - compactRevision);
    }
    if (epoch !== this.#epoch) return;
    const removed = unremoved - this.#unremoved;
    observed?.observer.compactionFinished(observed.clock.nowMs() - startMs, removed, revision);

    this.#finishedRevision = revision;
    this.#isHistoryWhole = true;
    if (hash !== undefined) {
      this.#hashes = [...this.#hashes, { hash, compactRevision, revision }].slice(-REMEMBERED_HASHES_MAX);
    }
  }

  /** Records held, as if none had been written: it goes down by what is removed and by nothing else. */
  get #unremoved(): number {
    const { engine, recordsWritten } = this.#options;
    return engine.stats().records - recordsWritten();
  }

  async #waitForPins(revision: number): Promise<void> {
    while ([...this.#pins].some((pin) => pin.compactRevision < revision)) {
      this.#unpinned ??= createDeferred<void>();
      await this.#unpinned.promise;
    }
  }

  async #waitForHolds(): Promise<void> {
    while (this.#holds > 0) {
      this.#unpinned ??= createDeferred<void>();
      await this.#unpinned.promise;
    }
  }

  #settleFinished(): void {
    this.#finished?.resolve();
    this.#finished = undefined;
  }
}

function noMore(): void {}
