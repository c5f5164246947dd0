/** The server side of one watch stream, following the semantics of etcd's Watch API. */

import type { WatchCreateRequest, WatchId } from "../../codec/index.ts";
import { watchFilter } from "../../codec/index.ts";
import type { ByteString } from "../../lib/bytes.ts";
import { EMPTY, OPEN_END } from "../../lib/bytes.ts";
import type { Clock, Timer } from "../../lib/clock.ts";
import { errorTable } from "../../lib/errors.ts";
import { limits } from "../../lib/limits.ts";
import type { Prng } from "../../lib/prng.ts";
import type { WatchDelivery, WatchSink, WatchStream } from "../mvcc/index.ts";
import { leaveHistoryPin } from "./history-pin.ts";
import type { Watcher, WatcherStream } from "./watcher.ts";
import { createWatchOptions } from "./watcher.ts";

/**
 * A watch stream with at most this many watchers handles each progress request separately. With more
 * watchers, requests that arrive together are combined to save time.
 */
const FEW_WATCHERS = 100;

/** Estimated heap usage of one watcher, excluding its keys, in bytes. */
const WATCHER_BYTES = 512;
const ENDED_ID_BYTES = 64;

/** What a watch stream needs from the dispatcher, which delivers the store's events to all watch streams. */
export interface StreamHost {
  readonly clock: Clock;
  readonly prng: Prng;
  readonly progressIntervalMs: number;
  /** Number of bytes still available for new watchers, out of a memory budget that all watch streams share. */
  freeBytes: number;
  /** The current revision of the key-value store. */
  readonly currentRevision: number;
  /** The latest revision that the store has reported for delivery to watchers. */
  readonly notifiedRevision: number;
  /**
   * True while the events of a large transaction are being delivered to watchers over several event-loop
   * iterations. During that time, even a watcher that is not lagging may lack some recent events.
   */
  readonly hasPendingLargeCommit: boolean;
  /** Starts delivering events to a watcher, beginning at its `nextRevision`. */
  enter(watcher: Watcher): void;
  /** Stops delivering events to a watcher, whatever its state. */
  leave(watcher: Watcher): void;
  /** Cancels a watcher that needs revisions which are compacted, or which precede its user's grant. */
  cancelCompacted(watcher: Watcher): void;
  delivered(eventCount: number): void;
  closed(stream: HubStream): void;
}

/**
 * Watch id of the responses that belong to no watcher: rejected create requests and requested progress
 * notifications.
 */
const NO_WATCH_ID = -1;

const rejectionReasons = {
  emptyRange: "mvcc: watcher range is empty",
  duplicateId: "mvcc: duplicate watch ID provided on the WatchStream",
  tooMany: "mvcc: too many watchers on the WatchStream",
  noMemory: "mvcc: not enough memory on this member for another watcher",
} as const;

/**
 * One watch stream. Assigns watch ids, responds to create and cancel requests, and sends progress
 * notifications.
 */
export class HubStream implements WatchStream, WatcherStream {
  readonly #host: StreamHost;
  readonly #sink: WatchSink;
  readonly #watchers = new Map<WatchId, Watcher>();
  /**
   * Ids of watchers that the server has cancelled, for example after a compaction. As in etcd, an id stays
   * reserved until the client cancels it too. If there are too many such ids, the oldest is dropped.
   */
  readonly #ended = new Set<WatchId>();
  readonly #behind = new Set<Watcher>();
  #nextId = 0;
  #isFull = false;
  #isClosed = false;
  #progressTimer: Timer | undefined;
  /**
   * Number of watch progress requests that this stream has received in the current event-loop iteration.
   * Streams with few watchers do not keep this count.
   */
  #progressRequests = 0;

  constructor(host: StreamHost, sink: WatchSink) {
    this.#host = host;
    this.#sink = sink;
  }

  get isFull(): boolean {
    return this.#isFull;
  }

  get watcherCount(): number {
    return this.#watchers.size;
  }

  watchers(): IterableIterator<Watcher> {
    return this.#watchers.values();
  }

  create(request: WatchCreateRequest, grantRevision = 0): void {
    if (this.#isClosed) return;
    const reason = this.#findRejectionReason(request);
    if (reason !== undefined) {
      this.#respond({ watchId: NO_WATCH_ID, created: true, canceled: true, cancelReason: reason });
      return;
    }
    const { startRevision, progressNotify } = request;
    const watcher: Watcher = {
      id: request.watchId === 0 ? this.#chooseId() : request.watchId,
      stream: this,
      range: { start: firstKey(request.key), end: request.rangeEnd },
      options: createWatchOptions({
        prevKv: request.prevKv,
        isPutDropped: request.filters.includes(watchFilter.noPut),
        isDeleteDropped: request.filters.includes(watchFilter.noDelete),
        fragment: request.fragment,
      }),
      startRevision,
      grantRevision,
      progressNotify,
      state: "synced",
      nextRevision: startRevision === 0 ? this.#host.currentRevision + 1 : startRevision,
      pin: undefined,
      batch: undefined,
      hadEvents: false,
    };
    this.#watchers.set(watcher.id, watcher);
    this.#host.freeBytes -= bytesOf(watcher.range);
    const isBeforeGrant = watcher.nextRevision < grantRevision;
    if (!isBeforeGrant) this.#host.enter(watcher);
    if (progressNotify) this.#startProgressTimer();
    this.#respond({ watchId: watcher.id, created: true, canceled: false, cancelReason: "" });
    if (isBeforeGrant) this.#host.cancelCompacted(watcher);
    else if (startRevision > this.#host.currentRevision + limits.watchRevisionsAheadMax)
      this.#cancelUnreachable(watcher);
  }

  /**
   * Cancels a watcher whose start the store will not reach, because the cluster's revision has gone back. It is reported as a
   * compaction, which is the only response that makes every etcd client read its keys again.
   */
  #cancelUnreachable(watcher: Watcher): void {
    this.forget(watcher);
    this.#host.leave(watcher);
    const compactRevision = this.#host.currentRevision;
    this.#respond({ watchId: watcher.id, created: false, canceled: true, cancelReason: "" }, compactRevision);
  }

  cancel(watchId: WatchId): void {
    const watcher = this.#watchers.get(watchId);
    if (watcher !== undefined) {
      this.#remove(watcher);
      this.#host.leave(watcher);
    } else if (this.#ended.delete(watchId)) this.#host.freeBytes += ENDED_ID_BYTES;
    else return;
    this.#respond({ watchId, created: false, canceled: true, cancelReason: "" });
  }

  retain(isAllowed: (key: ByteString, rangeEnd: ByteString) => boolean, reason: () => string): void {
    for (const watcher of [...this.#watchers.values()]) {
      if (isAllowed(watcher.range.start, watcher.range.end)) continue;
      this.forget(watcher);
      this.#host.leave(watcher);
      this.#respond({ watchId: watcher.id, created: false, canceled: true, cancelReason: reason() });
    }
  }

  /**
   * Handles a client's request for a watch progress notification. The request is ignored if the stream has no
   * watchers, has too many unsent responses, or has a lagging watcher.
   */
  requestProgress(): void {
    // On a stream with many watchers, requests that arrive together are combined to save time.
    if (this.#isFull || this.#watchers.size === 0) return;
    if (this.#watchers.size <= FEW_WATCHERS) {
      this.#sendRequestedProgress(1);
      return;
    }
    this.#progressRequests++;
    if (this.#progressRequests > 1) return;
    this.#sendRequestedProgress(1);
    this.#host.clock.defer(() => {
      const others = this.#progressRequests - 1;
      this.#progressRequests = 0;
      if (others > 0) this.#sendRequestedProgress(others);
    });
  }

  reportProgress(): void {
    for (const watcher of this.#watchers.values())
      if (this.#hasProgress(watcher)) this.#sendProgress(watcher.id);
  }

  /** Sends a progress notification to each watcher that has asked for them and has received all events. */
  notifyProgress(): void {
    for (const watcher of this.#watchers.values())
      if (watcher.progressNotify && !this.#isFull && this.#hasProgress(watcher))
        this.#sendProgress(watcher.id);
  }

  resume(): void {
    this.#isFull = false;
    const behind = [...this.#behind];
    this.#behind.clear();
    for (const watcher of behind) this.#host.enter(watcher);
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#progressTimer?.cancel();
    for (const watcher of this.#watchers.values()) {
      this.#host.leave(watcher);
      this.#host.freeBytes += bytesOf(watcher.range);
    }
    this.#host.freeBytes += this.#ended.size * ENDED_ID_BYTES;
    this.#ended.clear();
    this.#watchers.clear();
    this.#behind.clear();
    this.#host.closed(this);
  }

  deliver(delivery: WatchDelivery): void {
    if (this.#isClosed) return;
    this.#host.delivered(delivery.events.length);
    if (!this.#sink.send(delivery)) this.#isFull = true;
  }

  park(watcher: Watcher): void {
    leaveHistoryPin(watcher);
    watcher.state = "behind";
    this.#behind.add(watcher);
  }

  forget(watcher: Watcher): void {
    if (!this.#remove(watcher)) return;
    // A client might never cancel a watcher that the server has already cancelled, so the oldest reserved id
    // is dropped at the limit.
    if (this.#ended.size >= limits.watchersPerStreamMax)
      this.#ended.delete(this.#ended.values().next().value!);
    else this.#host.freeBytes -= ENDED_ID_BYTES;
    this.#ended.add(watcher.id);
  }

  /**
   * Removes a watcher from the stream and frees its share of the memory budget. Returns false if it was
   * already removed.
   */
  #remove(watcher: Watcher): boolean {
    this.#behind.delete(watcher);
    if (!this.#watchers.delete(watcher.id)) return false;
    this.#host.freeBytes += bytesOf(watcher.range);
    return true;
  }

  #isTaken(watchId: WatchId): boolean {
    return this.#watchers.has(watchId) || this.#ended.has(watchId);
  }

  #findRejectionReason(request: WatchCreateRequest): string | undefined {
    const { rangeEnd, watchId } = request;
    if (request.startRevision < 0) return errorTable.compacted.text;
    if (rangeEnd !== EMPTY && rangeEnd !== OPEN_END && firstKey(request.key) >= rangeEnd) {
      return rejectionReasons.emptyRange;
    }
    if (watchId !== 0 && this.#isTaken(watchId)) return rejectionReasons.duplicateId;
    if (this.#watchers.size >= limits.watchersPerStreamMax) return rejectionReasons.tooMany;
    const bytes = bytesOf({ start: firstKey(request.key), end: rangeEnd });
    if (bytes > this.#host.freeBytes && !this.#sink.isInternal) return rejectionReasons.noMemory;
    return undefined;
  }

  #chooseId(): number {
    while (this.#isTaken(this.#nextId)) this.#nextId++;
    return this.#nextId++;
  }

  #respond(
    response: Pick<WatchDelivery, "watchId" | "created" | "canceled" | "cancelReason">,
    compactRevision = 0,
  ): void {
    const revision = this.#host.currentRevision;
    this.deliver({ ...response, revision, compactRevision, events: [], fragment: false });
  }

  /**
   * Returns whether a progress notification may be sent for the watcher: the store has reached its start
   * revision, and it is known to have received all events so far.
   */
  #hasProgress(watcher: Watcher): boolean {
    if (this.#host.hasPendingLargeCommit) return false;
    return watcher.state === "synced" && watcher.startRevision <= this.#host.notifiedRevision;
  }

  #sendRequestedProgress(times: number): void {
    if (this.#watchers.size === 0) return;
    for (const watcher of this.#watchers.values()) if (!this.#hasProgress(watcher)) return;
    for (let i = 0; i < times && !this.#isFull; i++) this.#sendProgress(NO_WATCH_ID);
  }

  #sendProgress(watchId: WatchId, revision = this.#host.notifiedRevision): void {
    this.deliver({
      watchId,
      revision,
      created: false,
      canceled: false,
      compactRevision: 0,
      cancelReason: "",
      events: [],
      fragment: false,
    });
  }

  /**
   * Starts the timer for a watch stream's periodic progress notifications. The interval has random jitter, so
   * that streams opened together do not all send at the same time.
   */
  #startProgressTimer(): void {
    if (this.#progressTimer !== undefined) return;
    const { clock, prng, progressIntervalMs } = this.#host;
    const periodMs = progressIntervalMs + prng.below(Math.floor(progressIntervalMs / 10) + 1);
    this.#progressTimer = clock.every(periodMs, () => this.#progressTick());
  }

  #progressTick(): void {
    for (const watcher of this.#watchers.values()) {
      if (!watcher.progressNotify) continue;
      const isDue = !watcher.hadEvents && !this.#isFull && this.#hasProgress(watcher);
      watcher.hadEvents = false;
      if (isDue) this.#sendProgress(watcher.id);
    }
  }
}

function bytesOf({ start, end }: Watcher["range"]): number {
  return WATCHER_BYTES + start.length + end.length;
}

/**
 * Returns the start key for a watch. As in etcd, an empty key is replaced with "\0", the smallest possible
 * key.
 */
function firstKey(key: ByteString): ByteString {
  return key === EMPTY ? ("\0" as ByteString) : key;
}
