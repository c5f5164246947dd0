/**
 * The entry point of the watch subsystem. The store reports every write here, and the Watch service opens its
 * streams here. See ../DESIGN.md for an overview.
 */

import { assert } from "../../lib/assert.ts";
import type { Clock } from "../../lib/clock.ts";
import { type Metrics, noMetrics, type Series } from "../../lib/metrics/metrics.ts";
import type { Prng } from "../../lib/prng.ts";
import {
  type CommitListener,
  RecordEvents,
  type WatchDelivery,
  type WatchEvent,
  type WatchSink,
  type WatchSource,
  type WatchStream,
} from "../mvcc/index.ts";
import type { VersionedRecord } from "../storage/index.ts";
import type { CatchUpLimits } from "./catch-up.ts";
import { CatchUp } from "./catch-up.ts";
import { HistoryPin, leaveHistoryPin } from "./history-pin.ts";
import { LargeCommits } from "./large-commits.ts";
import { PreviousValues } from "./previous-values.ts";
import type { StreamHost } from "./stream.ts";
import { HubStream } from "./stream.ts";
import type { Watcher, WatchOptions } from "./watcher.ts";
import { deliverEvents, isDropped, viewEvent, watchVariantCount } from "./watcher.ts";
import type { WatchGroup } from "./watcher-index.ts";
import { WatcherIndex } from "./watcher-index.ts";

export interface WatchHubOptions {
  readonly source: WatchSource;
  readonly clock: Clock;
  readonly prng: Prng;
  /**
   * Interval between progress notifications (`--watch-progress-notify-interval`). Up to 10 % of jitter is
   * added.
   */
  readonly progressIntervalMs: number;
  readonly catchUp: CatchUpLimits;
  /**
   * Memory that all watchers together may use, in bytes. Default: unlimited. The server's own watchers for
   * Lock and Election calls are counted but never rejected.
   */
  readonly watcherBytesMax?: number;
  readonly metrics?: Metrics;
}

/**
 * Dispatches each commit to the matching watchers, and replays history to watchers that start in the past or
 * fall behind.
 */
export class WatchHub {
  readonly eventsSent: Series;
  readonly #source: WatchSource;
  readonly #previous: PreviousValues;
  readonly #host: StreamHost;
  readonly #synced: WatcherIndex;
  readonly #catchUp: CatchUp;
  readonly #large: LargeCommits;
  readonly #limits: CatchUpLimits;
  readonly #streams = new Set<HubStream>();
  readonly #found: WatchGroup[] = [];
  #notifiedRevision: number;

  constructor(options: WatchHubOptions) {
    const { source, clock, prng, progressIntervalMs, metrics = noMetrics } = options;
    metrics.gaugeFrom(
      "etcd_debugging_mvcc_watcher_total",
      "Number of active watchers.",
      () => this.watcherCount,
    );
    metrics.gaugeFrom(
      "etcd_debugging_mvcc_watch_stream_total",
      "Number of open watch streams.",
      () => this.streamCount,
    );
    metrics.gaugeFrom(
      "etcd_debugging_mvcc_slow_watcher_total",
      "Number of watchers that are behind the current revision, because they read past events or their client is slow.",
      () => this.slowWatcherCount,
    );
    metrics.gaugeFrom(
      "etcd_debugging_mvcc_pending_events_total",
      "Number of events that have been read from history but not yet sent to watchers.",
      () => this.pendingEventCount,
    );
    this.eventsSent = metrics.counter(
      "etcd_debugging_mvcc_events_total",
      "Number of events sent to watchers.",
    );
    this.#source = source;
    this.#previous = new PreviousValues(source, options.catchUp.previousBytesMax);
    this.#notifiedRevision = source.currentRevision;
    this.#synced = new WatcherIndex(prng);
    this.#catchUp = new CatchUp(source, clock, prng, options.catchUp, {
      synced: (watcher) => this.#enterSynced(watcher),
      compacted: (watcher) => this.#cancelCompacted(watcher),
      tooLarge: (watcher, revision) => this.#cancelTooLarge(watcher, revision),
    });
    this.#limits = options.catchUp;
    this.#large = new LargeCommits({
      synced: this.#synced,
      clock,
      limits: options.catchUp,
      pinHistory: () => this.#pinHistory(),
      readHistory: (watcher, revision, pin) => {
        pin.take(watcher);
        this.#readHistory(watcher, revision);
      },
    });
    const hub = this;
    this.#host = {
      clock,
      prng,
      progressIntervalMs,
      freeBytes: options.watcherBytesMax ?? Number.POSITIVE_INFINITY,
      get currentRevision() {
        return source.currentRevision;
      },
      get notifiedRevision() {
        return hub.#notifiedRevision;
      },
      get hasPendingLargeCommit() {
        return hub.#large.isInProgress;
      },
      enter: (watcher) => this.#enter(watcher),
      leave: (watcher) => this.#leave(watcher),
      cancelCompacted: (watcher) => this.#cancelCompacted(watcher),
      delivered: (eventCount) => {
        this.eventsSent.value += eventCount;
      },
      closed: (stream) => this.#streams.delete(stream),
    };
  }

  openStream(sink: WatchSink): WatchStream {
    const stream = new HubStream(this.#host, sink);
    this.#streams.add(stream);
    return stream;
  }

  /**
   * Delivers the changes of one write transaction to the watchers. Call this in revision order, once the
   * records are visible in the store.
   */
  readonly notify: CommitListener = (revision, records) => {
    assert(
      revision > this.#notifiedRevision,
      "commits must be reported to the watchers in ascending revision order",
    );
    this.#notifiedRevision = revision;
    this.#catchUp.committed(records);
    if (this.#synced.size === 0) return;
    if (records === undefined) {
      this.#readHistoryFrom(revision);
      return;
    }
    const matchedGroups = this.#match(records);
    if (matchedGroups === undefined) this.#large.add(revision, records);
    else for (const group of matchedGroups) this.#dispatch(group, revision);
  };

  /** Stops reading the store's history, and drops all references to it, until `storeReplaced` is called. */
  storeReleased(): void {
    this.#catchUp.suspend();
    this.#restartWatchers();
  }

  /**
   * Updates the watchers after a snapshot has replaced the store's contents. Each watcher continues at the
   * first revision that it has not received.
   */
  storeReplaced(): void {
    this.#restartWatchers();
    this.#catchUp.resume();
  }

  /** Cancels the watchers that precede a bump of the store's revision, because it has compacted their next revision. */
  revisionBumped(): void {
    this.#restartWatchers();
  }

  /**
   * Reports the progress of idle watchers after a compaction. Their clients would otherwise resume them at a compacted revision,
   * although they have missed nothing.
   */
  compacted(): void {
    for (const stream of this.#streams) stream.notifyProgress();
  }

  #restartWatchers(): void {
    // If the snapshot ends before that revision, the watcher waits for it.
    this.#catchUp.restart();
    const nextRevision = this.#notifiedRevision + 1;
    this.#notifiedRevision = this.#source.currentRevision;
    for (const stream of this.#streams) {
      for (const watcher of stream.watchers()) {
        // The watcher's pin against compaction refers to the history that the snapshot has replaced.
        leaveHistoryPin(watcher);
        if (watcher.state === "synced")
          this.#readHistory(watcher, this.#large.firstMissed(watcher) ?? nextRevision);
      }
    }
    this.#large.clear();
  }

  /** Closes all watch streams and cancels the timers that deliver their events. */
  close(): void {
    this.#catchUp.stop();
    this.#large.clear();
    for (const stream of [...this.#streams]) stream.close();
  }

  get streamCount(): number {
    return this.#streams.size;
  }

  get watcherCount(): number {
    let count = 0;
    for (const stream of this.#streams) count += stream.watcherCount;
    return count;
  }

  /** Number of watchers that are not synced. As in etcd, they either read the history or wait for their stream. */
  get slowWatcherCount(): number {
    return this.watcherCount - this.#synced.size;
  }

  get pendingEventCount(): number {
    return this.#catchUp.pendingEvents;
  }

  /**
   * Finds the watchers that a write transaction affects, grouped by watched key range. Returns undefined if
   * the search would block the event loop for too long.
   */
  #match(records: readonly VersionedRecord[]): WatchGroup[] | undefined {
    // Each group's events are collected in its `matched` field.
    if (records.length > this.#limits.dispatchRecordsMax) return undefined;
    const matchedGroups: WatchGroup[] = [];
    let matches = 0;
    for (const record of records) {
      if (matches > this.#limits.dispatchMatchesMax) {
        for (const group of matchedGroups) group.matched.length = 0;
        return undefined;
      }
      this.#found.length = 0;
      this.#synced.collect(record.key, this.#found);
      if (this.#found.length === 0) continue;
      matches += this.#found.length;
      const events = new RecordEvents(record);
      for (const group of this.#found) {
        if (group.matched.length === 0) matchedGroups.push(group);
        group.matched.push(events);
      }
    }
    return matchedGroups;
  }

  /**
   * Sends the events of one write transaction to the watchers of one key range. A watcher that cannot receive
   * them now, for example because its stream is full, catches up later.
   */
  #dispatch(group: WatchGroup, revision: number): void {
    const matched = group.matched.splice(0);
    const variants: (readonly WatchEvent[] | "tooLarge" | undefined)[] = new Array(watchVariantCount);
    for (const watcher of group.watchers) {
      if (watcher.nextRevision > revision) continue;
      const { options } = watcher;
      const events = variants[options.variant] ?? this.#eventsOf(matched, options);
      variants[options.variant] = events;
      if (events !== "tooLarge" && events.length === 0) continue;
      if (this.#large.defers(watcher, revision)) continue;
      if (watcher.stream.isFull) {
        this.#synced.remove(watcher);
        watcher.nextRevision = revision;
        watcher.stream.park(watcher);
      } else if (events === "tooLarge") {
        const pin = this.#pinHistory();
        pin.take(watcher);
        pin.release();
        this.#readHistory(watcher, revision);
      } else deliverEvents(watcher, revision, events);
    }
  }

  /**
   * Returns the events of one write transaction for a watcher with the given options. Returns "tooLarge" if the
   * transaction has too many previous values to send at once. The watcher then reads them from the history.
   */
  #eventsOf(matched: readonly RecordEvents[], options: WatchOptions): readonly WatchEvent[] | "tooLarge" {
    const events: WatchEvent[] = [];
    for (const each of matched) {
      if (isDropped(each.record, options)) continue;
      events.push(viewEvent(each, options, this.#previous));
      if (options.prevKv && this.#previous.isOverLimit(each.record)) return "tooLarge";
    }
    return events;
  }

  #pinHistory(): HistoryPin {
    return new HistoryPin(this.#source.compactRevision, this.#source.pin());
  }

  /**
   * Switches all up-to-date watchers from live delivery to reading events from the store's history. This is
   * needed when the changes of a write transaction are not available in memory.
   */
  #readHistoryFrom(revision: number): void {
    const pin = this.#pinHistory();
    // Events deferred behind a large commit may predate the current compact revision, so the watchers need
    // that commit's older pin on the history.
    const oldestPin = this.#large.pin ?? pin;
    for (const stream of this.#streams) {
      for (const watcher of stream.watchers()) {
        if (watcher.state !== "synced") continue;
        oldestPin.take(watcher);
        const missed = this.#large.firstMissed(watcher) ?? revision;
        this.#large.remove(watcher);
        this.#readHistory(watcher, missed);
      }
    }
    pin.release();
  }

  /**
   * Makes a watcher read its events from the store's history, starting at `revision`, instead of receiving
   * them as writes happen. The watcher must have received all earlier events.
   */
  #readHistory(watcher: Watcher, revision: number): void {
    this.#synced.remove(watcher);
    watcher.nextRevision = Math.max(watcher.nextRevision, revision);
    this.#enter(watcher);
  }

  #enter(watcher: Watcher): void {
    if (watcher.nextRevision > this.#source.currentRevision) this.#enterSynced(watcher);
    else this.#catchUp.add(watcher);
  }

  #enterSynced(watcher: Watcher): void {
    leaveHistoryPin(watcher);
    watcher.state = "synced";
    this.#synced.add(watcher);
  }

  #leave(watcher: Watcher): void {
    leaveHistoryPin(watcher);
    this.#large.remove(watcher);
    if (watcher.state === "synced") this.#synced.remove(watcher);
    else this.#catchUp.remove(watcher);
  }

  /**
   * Cancels a watcher whose events in `revision` do not fit in one response. The response has a compact revision,
   * because etcd's Go client otherwise reports no error, and its callers would watch the same revision again.
   */
  #cancelTooLarge(watcher: Watcher, revision: number): void {
    this.#leave(watcher);
    this.#cancel(watcher, {
      revision: this.#source.currentRevision,
      compactRevision: revision + 1,
      cancelReason: `mvcc: revision ${revision} has too many events in this range for one response; read the keys again and watch from revision ${revision + 1}`,
    });
  }

  /**
   * Cancels a watcher because revisions that it needs have been compacted. As in etcd, the response reports
   * the compact revision and gives no cancel reason.
   */
  #cancelCompacted(watcher: Watcher): void {
    this.#cancel(watcher, { compactRevision: Math.max(this.#source.compactRevision, watcher.grantRevision) });
  }

  #cancel(
    watcher: Watcher,
    fields: Partial<Pick<WatchDelivery, "revision" | "compactRevision" | "cancelReason">>,
  ): void {
    watcher.stream.forget(watcher);
    watcher.stream.deliver({
      watchId: watcher.id,
      created: false,
      canceled: true,
      events: [],
      fragment: false,
      revision: 0,
      compactRevision: 0,
      cancelReason: "",
      ...fields,
    });
  }
}
