/**
 * Reads past revisions from the store and sends them to watchers that have fallen behind. catch-up.ts decides
 * when this runs; ../DESIGN.md has the overview.
 */

import type { Prng } from "../../lib/prng.ts";
import {
  hasPrevious,
  PageReader,
  type PageView,
  RecordEvents,
  type RecordPage,
  viewOf,
  type WatchEvent,
  type WatchSource,
} from "../mvcc/index.ts";
import type { VersionedRecord } from "../storage/index.ts";
import type { MaybePromise } from "../util/maybe-promise.ts";
import { PreviousValues } from "./previous-values.ts";
import { WatchBatch } from "./watch-batch.ts";
import type { Watcher } from "./watcher.ts";
import { deliverEvents, isDropped, isHistoryCompacted, viewEvent } from "./watcher.ts";
import type { WatchGroup } from "./watcher-index.ts";
import { WatcherIndex } from "./watcher-index.ts";

/**
 * Callbacks that report the outcome for each lagging watcher after the store's history has been read for it.
 */
export interface PassOutcome {
  /** Called for a lagging watcher that has caught up with the current revision. */
  synced(watcher: Watcher): void;
  /**
   * Called for a watcher that is still behind the current revision, so that more history must be read for it
   * later.
   */
  unsynced(watcher: Watcher): void;
  /**
   * Called for a lagging watcher that cannot be sent more events for now, because its watch stream's send
   * buffer is full.
   */
  behind(watcher: Watcher): void;
  /** Called for a watcher that cannot catch up, because revisions that it still needs have been compacted. */
  compacted(watcher: Watcher): void;
  /**
   * Called for a lagging watcher that must be cancelled, because its events in `revision` would make a watch
   * response use too much memory.
   */
  tooLarge(watcher: Watcher, revision: number): void;
}

export interface PassLimits {
  /** Maximum number of distinct revisions in one watch response. */
  readonly batchRevisionsMax: number;
  /**
   * Target size of the keys and values in one watch response, in bytes. A response can exceed it, because it
   * always includes all events of its last revision.
   */
  readonly batchBytesMax: number;
  /**
   * Hard limit on the estimated memory of one watch response that is built from history, in bytes. A watcher
   * whose response would exceed it is cancelled.
   */
  readonly revisionBytesMax: number;
  /**
   * Size of the previous values (`prev_kv`) of one revision that are held for all watchers together, in bytes.
   * Beyond it, the watchers of different key ranges take turns.
   */
  readonly previousBytesMax: number;
  /**
   * Maximum number of key changes that one scan of the store's history reads for lagging watchers. It may be
   * exceeded to finish a revision.
   */
  readonly scanRecordsMax: number;
  /** Number of history records to request from the store at a time for lagging watchers. */
  readonly pageRecordsMax: number;
  /**
   * Number of key changes and watch events to process between checks of whether it is time to yield to the
   * event loop.
   */
  readonly stepsPerTimeCheck: number;
}

/** The previous values (`prev_kv`) for a page of key changes: either loaded from disk, or found in memory. */
interface PagePrevious extends PageView {
  readonly cached?: readonly (VersionedRecord | undefined)[] | undefined;
}

/**
 * Scratch list for the watchers that match one key. All scans share it, because a new empty array has a
 * different type in V8, and would make it discard the compiled code of the scan.
 */
const found: WatchGroup[] = [];

/**
 * One scan of the store's history that sends a group of lagging watchers the events that they have missed.
 * The scan pauses regularly, so writes and compactions can happen before it ends.
 */
export class CatchUpPass {
  // Invariants:
  // P1: Once the scan has passed a revision, all watched events of that revision have been sent or queued.
  // P2: A watcher never skips an event that matches its key range and filters.

  readonly #source: WatchSource;
  readonly #outcome: PassOutcome;
  readonly #limits: PassLimits;
  readonly #watchers: Set<Watcher>;
  readonly #index: WatcherIndex;
  /**
   * Lagging watchers whose queued events must be sent before the next revision is read from the store's
   * history.
   */
  readonly #overdue: Watcher[] = [];
  /**
   * The batches of watch events that were created most recently, indexed by watch options. Lagging watchers
   * with the same key range and options use this to share a batch.
   */
  readonly #newBatches: (WatchBatch<Watcher> | undefined)[] = [];
  #reader: PageReader;
  /** True once all requested revisions have been read from the store's history. */
  #isReaderDone = false;
  /** The page of past key changes that was last read from the store for lagging watchers. */
  #page: RecordPage = [];
  #matched = 0;
  /**
   * Past key changes that have been read for lagging watchers, but whose previous values (`prev_kv`) still
   * have to be loaded from disk.
   */
  #rest: RecordPage = [];
  /**
   * Ready-made watch events for the recent writes that lagging watchers are now being sent. Undefined while
   * events are built from the store's history instead.
   */
  #events: readonly RecordEvents[] | undefined = undefined;
  /** The previous value (`prev_kv`) of each key change in the page, if the store had all of them in memory. */
  #cachedPrevious: PagePrevious["cached"] = undefined;
  readonly #previous: PreviousValues;
  readonly #isPreviousWanted: boolean;
  /** The key range that keeps its turn in a revision whose previous values exceed `previousBytesMax`. */
  #turn: { readonly revision: number; readonly group: WatchGroup } | undefined = undefined;
  #arrival: Promise<void> | undefined = undefined;
  #isOver = false;
  /**
   * Buffer of the changes to watched keys that were made while lagging watchers were still catching up.
   * Undefined if buffering is off or the buffer overflowed.
   */
  #tail: RecordEvents[] | undefined = undefined;
  #tailBytes = 0;
  #revision: number;
  #revisionMax: number;
  #scanned = 0;
  /**
   * Number of key changes and watch events processed since the last check of whether it is time to yield to
   * the event loop.
   */
  #steps = 0;
  #isScanFinished = false;
  #compactRevision: number;

  /**
   * Prepares a scan of the store's history for watchers that have fallen behind. `watchers` must not be
   * empty, and the revisions that they need must still be in the store.
   */
  constructor(
    source: WatchSource,
    watchers: readonly Watcher[],
    outcome: PassOutcome,
    limits: PassLimits,
    prng: Prng,
  ) {
    this.#source = source;
    this.#outcome = outcome;
    this.#limits = limits;
    this.#watchers = new Set(watchers);
    this.#index = new WatcherIndex(prng);
    for (const watcher of watchers) this.#index.add(watcher);
    this.#revision = watchers.reduce((least, { nextRevision }) => Math.min(least, nextRevision), Infinity);
    this.#revisionMax = source.currentRevision;
    this.#reader = this.#openReader();
    this.#compactRevision = source.compactRevision;
    this.#isPreviousWanted = source.loader !== undefined && watchers.some(({ options }) => options.prevKv);
    // Previous values are looked up back to the oldest revision that any watcher has pinned against
    // compaction. If that watcher leaves, the pass may look up values that are being removed, but no watcher
    // receives them.
    const pinned = watchers.flatMap(({ pin }) => pin?.compactRevision ?? []);
    const pinnedRevision = pinned.length === 0 ? undefined : Math.min(...pinned);
    this.#previous = new PreviousValues(source, limits.previousBytesMax, pinnedRevision);
  }

  get pendingEvents(): number {
    let count = 0;
    for (const { batch } of this.#watchers) count += batch?.events.length ?? 0;
    return count;
  }

  /** True if no watchers are left in this scan of the store's history. */
  get isEmpty(): boolean {
    return this.#watchers.size === 0;
  }

  /**
   * Resolves when the past key changes that lagging watchers need next have been loaded from disk. Undefined
   * if no load is in progress.
   */
  get arrival(): Promise<void> | undefined {
    return this.#arrival;
  }

  /**
   * Sends lagging watchers the events that they have missed. Returns false if it must be called again later,
   * because `isTimeUp` returned true or data is being loaded from disk.
   */
  run(isTimeUp: () => boolean): boolean {
    this.#dropCompacted();
    if (!this.#scan(isTimeUp) || !this.#settle(isTimeUp)) return false;
    this.#end();
    return true;
  }

  /** Stops reading history for a watcher. Does nothing if the watcher was already removed. */
  remove(watcher: Watcher): void {
    if (!this.#watchers.delete(watcher)) return;
    this.#index.remove(watcher);
    watcher.batch = undefined;
  }

  /**
   * Buffers the changes of a new write for watchers that are still catching up, so that the changes need not
   * be read back from disk.
   */
  committed(records: readonly VersionedRecord[] | undefined): void {
    // Without this size-limited buffer, the watchers might never catch up with a busy store.
    if (records === undefined || records.length > this.#limits.scanRecordsMax) {
      this.#tail = undefined;
      return;
    }
    for (const record of records) {
      if (this.#tail === undefined) return;
      found.length = 0;
      this.#index.collect(record.key, found);
      if (found.length === 0) continue;
      const events = new RecordEvents(record);
      // Read the previous value now, while the key is still loaded.
      const previous = this.#isPreviousWanted ? events.withPrevious(this.#source).event.prevKv : undefined;
      this.#tail.push(events);
      this.#tailBytes += record.key.length + record.value.length + (previous?.value.length ?? 0);
      const { scanRecordsMax, batchBytesMax } = this.#limits;
      if (this.#tail.length > scanRecordsMax || this.#tailBytes > batchBytesMax) this.#tail = undefined;
    }
  }

  /**
   * Aborts this scan of the store's history and returns the watchers that have not caught up. Events that
   * were read for them but not sent are discarded.
   */
  abort(): Watcher[] {
    const watchers = [...this.#watchers];
    for (const watcher of watchers) this.remove(watcher);
    this.#end();
    return watchers;
  }

  #end(): void {
    this.#isOver = true;
    this.#reader.close();
  }

  /**
   * Removes and reports the watchers that need revisions which were compacted while the history scan was
   * paused.
   */
  #dropCompacted(): void {
    const { compactRevision } = this.#source;
    if (compactRevision === this.#compactRevision) return;
    this.#compactRevision = compactRevision;
    for (const watcher of this.#watchers) {
      if (this.#revision >= compactRevision || !isHistoryCompacted(watcher, this.#source)) continue;
      this.remove(watcher);
      this.#outcome.compacted(watcher);
    }
  }

  /**
   * Scans the store's history for events that lagging watchers have missed. Stops at the current revision, or
   * at the limit on records per scan. Returns false if the scan paused early and must be resumed.
   */
  #scan(isTimeUp: () => boolean): boolean {
    while (!this.#isScanFinished && this.#watchers.size > 0) {
      if (!this.#fill()) return false;
      const record = this.#page[this.#matched];
      if (record === undefined || record.modRevision > this.#revision) {
        if (!this.#sendOverdue(isTimeUp)) return false;
        this.#revision = record?.modRevision ?? this.#revisionMax + 1;
        if (this.#scanned >= this.#limits.scanRecordsMax) this.#isScanFinished = true;
        else if (record === undefined && !this.#extend()) return true;
        if (record === undefined || this.#isScanFinished) continue;
      }
      this.#match(record);
      this.#matched++;
      this.#scanned++;
      this.#steps++;
      if (this.#steps < this.#limits.stepsPerTimeCheck) continue;
      this.#steps = 0;
      if (isTimeUp()) return false;
    }
    return true;
  }

  #openReader(): PageReader {
    this.#isReaderDone = false;
    this.#tail = this.#source.loader === undefined ? undefined : [];
    this.#tailBytes = 0;
    return new PageReader(this.#source.records(this.#revision, this.#revisionMax));
  }

  /**
   * Reads the next page of history records if the current page is used up and more records remain. Returns
   * false if the caller must wait for the page to load from disk.
   */
  #fill(): boolean {
    if (this.#arrival !== undefined) return false;
    if (this.#matched < this.#page.length || this.#isReaderDone) return true;
    const page = this.#rest.length > 0 ? this.#rest : this.#reader.next(this.#limits.pageRecordsMax);
    const view = page instanceof Promise ? undefined : this.#viewFor(page);
    if (!(page instanceof Promise || view instanceof Promise)) {
      this.#setPage(page, view);
      return true;
    }
    this.#arrival = this.#arrive(page, view);
    return false;
  }

  async #arrive(page: MaybePromise<RecordPage>, view: MaybePromise<PagePrevious | undefined>): Promise<void> {
    const records = await page;
    // The store may have been replaced by a snapshot meanwhile.
    if (this.#isOver) return;
    this.#setPage(records, await (view ?? this.#viewFor(records)));
    this.#arrival = undefined;
  }

  #setPage(page: RecordPage, viewed: PagePrevious | undefined): void {
    const count = viewed?.count ?? page.length;
    this.#page = count === page.length ? page : page.slice(0, count);
    this.#rest = page.slice(count);
    this.#matched = 0;
    this.#events = undefined;
    this.#previous.view = viewed?.view;
    this.#cachedPrevious = viewed?.cached;
    this.#isReaderDone = page.length === 0;
  }

  /**
   * Loads from disk the previous values (`prev_kv`) that watchers need for a page of past key changes.
   * Returns undefined if no watcher asked for previous values or the store is in memory.
   */
  #viewFor(page: RecordPage): MaybePromise<PagePrevious | undefined> {
    const { loader } = this.#source;
    if (loader === undefined || !this.#isPreviousWanted) return undefined;
    const cached = loader.cachedPrevious?.(page);
    if (cached !== undefined) return { view: undefined, count: page.length, cached };
    return viewOf(loader, page, (record) => {
      // Watchers only leave a pass, so a key that is not watched now will not match later.
      found.length = 0;
      this.#index.collect(record.key, found);
      return found.length > 0 && hasPrevious(record, this.#previous) ? record.modRevision - 1 : undefined;
    });
  }

  /**
   * Extends the scan of the store's history to the revisions that were written while it was running. Returns
   * false if there are no such revisions.
   */
  #extend(): boolean {
    const { currentRevision } = this.#source;
    if (currentRevision <= this.#revisionMax) return false;
    this.#revisionMax = currentRevision;
    const tail = this.#tail;
    if (tail === undefined) {
      this.#reader.close();
      this.#reader = this.#openReader();
      return true;
    }
    this.#page = tail.map(({ record }) => record);
    this.#matched = 0;
    this.#events = tail;
    this.#cachedPrevious = undefined;
    this.#tail = [];
    this.#tailBytes = 0;
    return true;
  }

  #match(record: VersionedRecord): void {
    found.length = 0;
    this.#index.collect(record.key, found);
    if (found.length === 0) return;
    const events = this.#events?.[this.#matched] ?? new RecordEvents(record);
    this.#previous.known = this.#cachedPrevious?.[this.#matched];
    const isOutOfTurn = this.#isOutOfTurn(record);
    for (const group of found) {
      this.#newBatches.length = 0;
      for (const watcher of group.watchers) {
        if (record.modRevision < watcher.nextRevision || isDropped(record, watcher.options)) continue;
        if (watcher.stream.isFull) {
          this.#leave(watcher, record.modRevision, "behind");
          continue;
        }
        if (isOutOfTurn && watcher.options.prevKv) this.#leave(watcher, record.modRevision, "unsynced");
        else this.#addEvent(watcher, viewEvent(events, watcher.options, this.#previous));
      }
    }
  }

  /**
   * Returns whether the previous value of `record` must wait for a later pass. Once a revision's previous values
   * exceed their limit, the pass keeps more of them for only one key range, which `revisionBytesMax` bounds.
   */
  #isOutOfTurn(record: VersionedRecord): boolean {
    if (!this.#previous.isOverLimit(record)) return false;
    if (this.#turn?.revision === record.modRevision) return !found.includes(this.#turn.group);
    const group = found.find(({ watchers }) => [...watchers].some((each) => wantsPrevious(each, record)));
    if (group !== undefined) this.#turn = { revision: record.modRevision, group };
    return false;
  }

  #addEvent(watcher: Watcher, event: WatchEvent): void {
    const { modRevision } = event.event.kv;
    const batch = watcher.batch ?? this.#begin(watcher, modRevision);
    this.#steps++;
    batch.add(event);
    const { batchRevisionsMax, batchBytesMax, revisionBytesMax } = this.#limits;
    if (batch.memoryBytes > revisionBytesMax) {
      this.#cancelTooLarge(watcher, batch, modRevision);
      return;
    }
    if (batch.revisionCount >= batchRevisionsMax || batch.sizeBytes >= batchBytesMax) this.#finish(batch);
  }

  /**
   * Marks a batch of past events as ready to send, and queues the lagging watchers that should receive it.
   */
  #finish(batch: WatchBatch<Watcher>): void {
    if (batch.isOverdue) return;
    batch.isOverdue = true;
    this.#overdue.push(...batch.watchers);
  }

  #begin(watcher: Watcher, revision: number): WatchBatch<Watcher> {
    const { variant } = watcher.options;
    const batch = this.#newBatches[variant] ?? new WatchBatch<Watcher>(revision);
    this.#newBatches[variant] = batch;
    watcher.batch = batch;
    batch.watchers.push(watcher);
    if (batch.isOverdue) this.#overdue.push(watcher);
    return batch;
  }

  /** Cancels a watcher whose events in one revision would make a watch response use too much memory. */
  #cancelTooLarge(watcher: Watcher, batch: WatchBatch<Watcher>, revision: number): void {
    // Otherwise the member could run out of memory, and do so again whenever the client reconnected.
    this.remove(watcher);
    const before = batch.eventsBeforeLastRevision();
    const last = before.at(-1);
    if (last !== undefined) deliverEvents(watcher, last.event.kv.modRevision, before);
    this.#outcome.tooLarge(watcher, revision);
  }

  /**
   * Sends lagging watchers the batches of events that are ready. Returns false if it stopped early to let the
   * event loop run.
   */
  #sendOverdue(isTimeUp: () => boolean): boolean {
    // This must only run between revisions, so that a revision's events are not split.
    for (;;) {
      const watcher = this.#overdue.pop();
      if (watcher === undefined) return true;
      if (this.#watchers.has(watcher)) this.#send(watcher);
      if (this.#overdue.length > 0 && isTimeUp()) return false;
    }
  }

  /**
   * Sends a lagging watcher the events that were read for it. If the watcher's stream is full, pauses the
   * watcher instead and returns false.
   */
  #send(watcher: Watcher, isUpToDate = false): boolean {
    // The header has the current revision only if these events bring the watcher up to date. Otherwise it has
    // the revision of the last event, because some clients resume after the header's revision.
    const { batch } = watcher;
    if (batch === undefined) return true;
    if (watcher.stream.isFull) {
      this.#leave(watcher, batch.firstRevision, "behind");
      return false;
    }
    // The stream may encode the events later and share the encoding between watchers, so the batch must not
    // change after it is sent.
    this.#finish(batch);
    watcher.batch = undefined;
    watcher.nextRevision = batch.lastRevision + 1;
    deliverEvents(watcher, isUpToDate ? this.#source.currentRevision : batch.lastRevision, batch.events);
    return true;
  }

  /** Leaves a watcher for a later pass, and discards the events that were read for it but not sent. */
  #leave(watcher: Watcher, revision: number, outcome: "behind" | "unsynced"): void {
    watcher.nextRevision = watcher.batch?.firstRevision ?? revision;
    this.remove(watcher);
    this.#outcome[outcome](watcher);
  }

  /**
   * Finishes a scan of the store's history. Sends each watcher its remaining events and reports whether that
   * watcher has caught up. Returns false if it had to yield to the event loop before all watchers were
   * handled.
   */
  #settle(isTimeUp: () => boolean): boolean {
    for (const watcher of this.#watchers) {
      const isUpToDate = this.#revision > this.#source.currentRevision;
      // Check that the watcher is still in the pass, because the receiver of a response may have closed the
      // watcher's stream.
      if (this.#send(watcher, isUpToDate) && this.#watchers.has(watcher)) {
        watcher.nextRevision = Math.max(watcher.nextRevision, this.#revision);
        this.remove(watcher);
        if (watcher.nextRevision > this.#source.currentRevision) this.#outcome.synced(watcher);
        else this.#outcome.unsynced(watcher);
      }
      if (this.#watchers.size > 0 && isTimeUp()) return false;
    }
    return true;
  }
}

function wantsPrevious({ options, nextRevision }: Watcher, record: VersionedRecord): boolean {
  return options.prevKv && record.modRevision >= nextRevision && !isDropped(record, options);
}
