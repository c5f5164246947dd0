/** The state of a single watcher, and helpers that apply its options to events. */

import type { WatchId } from "../../codec/index.ts";
import type { PreviousSource, RecordEvents, WatchDelivery, WatchEvent } from "../mvcc/index.ts";
import type { KeyInterval, VersionedRecord } from "../storage/index.ts";
import type { HistoryPin } from "./history-pin.ts";
import type { WatchBatch } from "./watch-batch.ts";

/**
 * The state of a watcher, which determines where its events come from.
 * - synced: The watcher is up to date and receives each change as it happens.
 * - unsynced: The watcher is catching up, or waiting to catch up, by reading past revisions from the store.
 * - behind: The watcher's gRPC stream has too many unsent responses. The watcher receives nothing until the
 *   stream has capacity again, and only remembers the next revision that it needs.
 */
export type WatcherState = "synced" | "unsynced" | "behind";

/** The operations on a watcher's stream that are needed to deliver events to the watcher. */
export interface WatcherStream {
  /**
   * True while the watch stream has too many unsent responses. No events or progress notifications are sent
   * then.
   */
  readonly isFull: boolean;
  /** Sends a response on the watch stream and records whether the stream now applies backpressure. */
  deliver(delivery: WatchDelivery): void;
  /** Stops delivering events to `watcher` until its watch stream has capacity for more responses. */
  park(watcher: Watcher): void;
  /** Removes a watcher that the server has cancelled. */
  forget(watcher: Watcher): void;
}

/** The options of a watcher that affect which events it receives and in what form. */
export interface WatchOptions {
  readonly prevKv: boolean;
  readonly isPutDropped: boolean;
  readonly isDeleteDropped: boolean;
  readonly fragment: boolean;
  /**
   * A small number that encodes the watcher's `prev_kv` and filter options. Watchers with the same key range
   * and the same number receive the same events.
   */
  readonly variant: number;
}

export const watchVariantCount = 8;

export function createWatchOptions(options: Omit<WatchOptions, "variant">): WatchOptions {
  const variant =
    (options.prevKv ? 1 : 0) + (options.isPutDropped ? 2 : 0) + (options.isDeleteDropped ? 4 : 0);
  return { ...options, variant };
}

export interface Watcher {
  readonly id: WatchId;
  readonly stream: WatcherStream;
  readonly range: KeyInterval;
  readonly options: WatchOptions;
  /**
   * The revision from which the client asked to watch. 0 means that the watcher receives only changes made
   * after it was created.
   */
  readonly startRevision: number;
  /** The revision since which the watcher's user may read the range. The history looks compacted there. */
  readonly grantRevision: number;
  readonly progressNotify: boolean;
  state: WatcherState;
  /**
   * The first revision from which the watcher may still need events. It is not advanced while the watcher is
   * up to date.
   */
  nextRevision: number;
  /**
   * Keeps compaction from removing the revisions that this watcher still needs. It is set only while the
   * watcher lags through no fault of its client, for example after a very large transaction.
   */
  pin: HistoryPin | undefined;
  /**
   * Events that have been read from past revisions for this watcher but not sent yet. Set only while the
   * watcher is catching up.
   */
  batch: WatchBatch<Watcher> | undefined;
  /** Whether the watcher has received events since the timer for periodic progress notifications last fired. */
  hadEvents: boolean;
}

/** Returns whether compaction may have removed the next revision that the watcher needs. */
export function isHistoryCompacted(
  { pin, nextRevision }: Watcher,
  source: Pick<PreviousSource, "compactRevision">,
): boolean {
  return pin === undefined && nextRevision < source.compactRevision;
}

/**
 * Returns the watch event for a change to a key. The event includes the key's previous value if the watcher
 * asked for `prev_kv` and that value is available.
 */
export function viewEvent(events: RecordEvents, options: WatchOptions, source: PreviousSource): WatchEvent {
  return options.prevKv ? events.withPrevious(source) : events.plain();
}

/** Returns whether the watcher's filters exclude the event for `record`. */
export function isDropped(record: VersionedRecord, options: WatchOptions): boolean {
  return record.tombstone ? options.isDeleteDropped : options.isPutDropped;
}

/**
 * Sends `events`, which must not be empty, to the watcher as one response. The response may be split into
 * fragments if the watcher allows that.
 */
export function deliverEvents(watcher: Watcher, revision: number, events: readonly WatchEvent[]): void {
  watcher.hadEvents = true;
  watcher.stream.deliver({
    watchId: watcher.id,
    revision,
    created: false,
    canceled: false,
    compactRevision: 0,
    cancelReason: "",
    events: withinReach(watcher, events),
    fragment: watcher.options.fragment,
  });
}

/** Removes the previous values from the events of the grant's revision, because those values were gone before the grant. */
function withinReach({ grantRevision }: Watcher, events: readonly WatchEvent[]): readonly WatchEvent[] {
  const isOfGrant = ({ event }: WatchEvent): boolean => event.kv.modRevision <= grantRevision;
  if (!isOfGrant(events[0] as WatchEvent)) return events;
  // Other watchers share the events, so they are copied.
  return events.map((each) =>
    isOfGrant(each) ? { event: { ...each.event, prevKv: undefined }, encoded: undefined } : each,
  );
}
