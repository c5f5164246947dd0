import { assert } from "../../lib/assert.ts";
import type { Clock } from "../../lib/clock.ts";
import type { Prng } from "../../lib/prng.ts";
import {
  type CommitListener,
  RecordEvents,
  type WatchDelivery,
  type WatchEvent,
  type WatchHubContract,
  type WatchSink,
  type WatchSource,
  type WatchStream,
} from "../mvcc/index.ts";
import type { VersionedRecord } from "../storage/index.ts";
import type { CatchUpLimits } from "./catch-up.ts";
import { WatchCatchUp } from "./catch-up.ts";
import { HistoryPin, leaveHistoryPin } from "./history-pin.ts";
import { LargeCommits } from "./large-commits.ts";
import { PreviousValues } from "./previous-values.ts";
import type { StreamHost } from "./stream.ts";
import { HubStream } from "./stream.ts";
import type { Watcher } from "./watcher.ts";
import { deliverEvents, isDropped, viewEvent, watchVariantCount } from "./watcher.ts";
import type { WatchGroup } from "./watcher-index.ts";
import { WatchIndex } from "./watcher-index.ts";

export interface WatchHubOptions {
  readonly source: WatchSource;
  readonly clock: Clock;
  readonly prng: Prng;
  /** Period of progress_notify answers, up to 10 % of jitter on top (flag --watch-progress-notify-interval). */
  readonly progressIntervalMs: number;
  readonly catchUp: CatchUpLimits;
  /** Memory that the watchers of all streams may use together, in bytes. Default: unlimited. */
  readonly watcherBytesMax?: number;
}

/** Names as in etcd_debugging_mvcc_*. */
export interface WatchMetrics {
  readonly watchers: number;
  readonly streams: number;
  /** Watchers that wait for their stream to resume. */
  readonly slow: number;
  /** Events read from history and not handed to a sink yet. */
  readonly pendingEvents: number;
  /** Events handed to sinks since the start. */
  readonly eventsTotal: number;
}

/**
 * Hands each commit to the watchers it concerns, and history to those that start or stay behind
 * (semantics-watch-lease A; watch/DESIGN.md has the flow and the invariants W1..W7).
 */
export class WatchHub implements WatchHubContract {
  readonly #source: WatchSource;
  readonly #previous: PreviousValues;
  readonly #host: StreamHost;
  readonly #synced: WatchIndex;
  readonly #catchUp: WatchCatchUp;
  readonly #large: LargeCommits;
  readonly #limits: CatchUpLimits;
  readonly #streams = new Set<HubStream>();
  readonly #found: WatchGroup[] = [];
  #notifiedRevision: number;
  #eventsTotal = 0;

  constructor(options: WatchHubOptions) {
    const { source, clock, prng, progressIntervalMs } = options;
    this.#source = source;
    this.#previous = new PreviousValues(source, options.catchUp.previousBytesMax);
    this.#notifiedRevision = source.currentRevision;
    this.#synced = new WatchIndex(prng);
    this.#catchUp = new WatchCatchUp(source, clock, prng, options.catchUp, {
      synced: (watcher) => this.#enterSynced(watcher),
      compacted: (watcher) => this.#cancelCompacted(watcher),
      overwhelmed: (watcher, revision) => this.#cancelOverwhelmed(watcher, revision),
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
      get isUnsure() {
        return hub.#large.isUnderWay;
      },
      enter: (watcher) => this.#enter(watcher),
      leave: (watcher) => this.#leave(watcher),
      delivered: (eventCount) => {
        this.#eventsTotal += eventCount;
      },
      closed: (stream) => this.#streams.delete(stream),
    };
  }

  openStream(sink: WatchSink): WatchStream {
    const stream = new HubStream(this.#host, sink);
    this.#streams.add(stream);
    return stream;
  }

  /** Takes one write transaction, in order of revision, once its records are visible in the source. */
  readonly notify: CommitListener = (revision, records) => {
    assert(revision > this.#notifiedRevision, "W2: commits come in ascending revision");
    this.#notifiedRevision = revision;
    this.#catchUp.committed(records);
    if (this.#synced.size === 0) return;
    if (records === undefined) {
      this.#readHistoryFrom(revision);
      return;
    }
    const touched = this.#match(records);
    if (touched === undefined) this.#large.add(revision, records);
    else for (const group of touched) this.#handOut(group, revision);
  };

  /**
   * The store was replaced by a snapshot: every watcher reads on from the new history at its next revision (A8).
   * Those whose next revision the snapshot does not reach yet wait for it.
   */
  storeReplaced(): void {
    this.#catchUp.restart();
    const nextRevision = this.#notifiedRevision + 1;
    this.#notifiedRevision = this.#source.currentRevision;
    for (const stream of this.#streams) {
      for (const watcher of stream.watchers()) {
        // What was kept for it was of the history before.
        leaveHistoryPin(watcher);
        if (watcher.state === "synced")
          this.#readHistory(watcher, this.#large.firstMissed(watcher) ?? nextRevision);
      }
    }
    this.#large.clear();
  }

  /** Closes all streams and ends all timers. */
  close(): void {
    this.#catchUp.stop();
    this.#large.clear();
    for (const stream of [...this.#streams]) stream.close();
  }

  metrics(): WatchMetrics {
    let watchers = 0;
    let slow = 0;
    for (const stream of this.#streams) {
      watchers += stream.watcherCount;
      slow += stream.behindCount;
    }
    return {
      watchers,
      streams: this.#streams.size,
      slow,
      pendingEvents: this.#catchUp.pendingEvents,
      eventsTotal: this.#eventsTotal,
    };
  }

  /** The groups that the records concern, each with its events. Undefined: that is more than one turn's work. */
  #match(records: readonly VersionedRecord[]): WatchGroup[] | undefined {
    if (records.length > this.#limits.handedOutRecordsMax) return undefined;
    const touched: WatchGroup[] = [];
    let matches = 0;
    for (const record of records) {
      if (matches > this.#limits.handedOutMatchesMax) {
        for (const group of touched) group.matched.length = 0;
        return undefined;
      }
      this.#found.length = 0;
      this.#synced.collect(record.key, this.#found);
      if (this.#found.length === 0) continue;
      matches += this.#found.length;
      const events = new RecordEvents(record);
      for (const group of this.#found) {
        if (group.matched.length === 0) touched.push(group);
        group.matched.push(events);
      }
    }
    return touched;
  }

  /** One response for each watcher of the group; watchers that asked for the same see the same list of events. */
  #handOut(group: WatchGroup, revision: number): void {
    const matched = group.matched.splice(0);
    const variants: (readonly WatchEvent[] | undefined)[] = new Array(watchVariantCount);
    for (const watcher of group.watchers) {
      if (watcher.nextRevision > revision) continue;
      const { options } = watcher;
      let events = variants[options.variant];
      if (events === undefined) {
        events = matched
          .filter(({ record }) => !isDropped(record, options))
          .map((record) => viewEvent(record, options, this.#previous));
        variants[options.variant] = events;
      }
      if (events.length === 0 || this.#large.keepsBack(watcher, revision)) continue;
      if (watcher.stream.isFull) {
        this.#synced.remove(watcher);
        watcher.nextRevision = revision;
        watcher.stream.park(watcher);
      } else deliverEvents(watcher, revision, events);
    }
  }

  #pinHistory(): HistoryPin {
    return new HistoryPin(this.#source.compactRevision, this.#source.pin());
  }

  /** Of a commit that is not in memory: whom it concerns finds it, and what comes after, in history. */
  #readHistoryFrom(revision: number): void {
    const pin = this.#pinHistory();
    // What a large commit has kept back may be older than what is compacted by now.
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

  /** A synced watcher that has everything before `revision` finds it, and what comes after, in history. */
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

  #cancelOverwhelmed(watcher: Watcher, revision: number): void {
    this.#leave(watcher);
    this.#cancel(watcher, {
      revision: this.#source.currentRevision,
      cancelReason: `mvcc: revision ${revision} has more events in this range than fit in one response: list the keys, and watch them from revision ${revision + 1} on`,
    });
  }

  /** No header revision and no reason: that is how clients tell it from other cancels (A2 rule 10). */
  #cancelCompacted(watcher: Watcher): void {
    this.#cancel(watcher, { compactRevision: this.#source.compactRevision });
  }

  #cancel(
    watcher: Watcher,
    why: Partial<Pick<WatchDelivery, "revision" | "compactRevision" | "cancelReason">>,
  ): void {
    watcher.stream.forget(watcher);
    watcher.stream.deliver({
      ...{ watchId: watcher.id, created: false, canceled: true, events: [], fragment: false },
      ...{ revision: 0, compactRevision: 0, cancelReason: "" },
      ...why,
    });
  }
}
