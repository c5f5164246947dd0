/** The state of a single watcher, and helpers that apply its options to events. */

import type { WatchId } from "../../codec/index.ts";
import type { PreviousSource, RecordEvents, WatchDelivery, WatchEvent } from "../mvcc/index.ts";
import type { KeyInterval, VersionedRecord } from "../storage/index.ts";
import type { HistoryPin } from "./history-pin.ts";
import type { WatchBatch } from "./watch-batch.ts";

/**
 * The state of a watcher, which determines where its events come from.
 * - synced: The watcher is up to date and receives each commit as it happens.
 * - unsynced: The watcher reads from history, in the current or the next catch-up pass.
 * - behind: The watcher's stream is full. It receives nothing and keeps only its position until the stream
 *   resumes.
 */
export type WatcherState = "synced" | "unsynced" | "behind";

/** The operations on a watcher's stream that are needed to deliver events to the watcher. */
export interface WatcherStream {
  /** True while the watch stream applies backpressure. No events or progress notifications are sent then. */
  readonly isFull: boolean;
  /** Sends a response on the watch stream and records whether the stream now applies backpressure. */
  deliver(delivery: WatchDelivery): void;
  /** Suspends `watcher` until the stream resumes. */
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
  /** The requested start revision. 0 means the next revision after the watcher was created. */
  readonly startRevision: number;
  readonly progressNotify: boolean;
  state: WatcherState;
  /**
   * The lowest revision that the watcher has not received. It is exact while the watcher is unsynced or
   * behind. While it is synced this is only a lower bound, and commits below it are skipped.
   */
  nextRevision: number;
  /**
   * Keeps compaction from removing the history that the watcher needs. It is set only if the watcher was up
   * to date and the server made it read a commit from history.
   */
  pin: HistoryPin | undefined;
  /** Events collected but not yet sent. Only set during a catch-up pass. */
  batch: WatchBatch<Watcher> | undefined;
  /** Whether the watcher has received events since the stream's progress timer last fired. */
  hadEvents: boolean;
}

/** Returns whether compaction may have removed the next revision that the watcher needs. */
export function isHistoryCompacted(
  { pin, nextRevision }: Watcher,
  source: Pick<PreviousSource, "compactRevision">,
): boolean {
  return pin === undefined && nextRevision < source.compactRevision;
}

/** Returns the event for a record, with or without the previous value as `options` specify. */
export function viewEvent(events: RecordEvents, options: WatchOptions, source: PreviousSource): WatchEvent {
  return options.prevKv ? events.withPrevious(source) : events.plain();
}

/** Returns whether the watcher's filters exclude the event for `record`. */
export function isDropped(record: VersionedRecord, options: WatchOptions): boolean {
  return record.tombstone ? options.isDeleteDropped : options.isPutDropped;
}

/** Sends `events`, which must not be empty, to the watcher as one response. */
export function deliverEvents(watcher: Watcher, revision: number, events: readonly WatchEvent[]): void {
  watcher.hadEvents = true;
  watcher.stream.deliver({
    watchId: watcher.id,
    revision,
    created: false,
    canceled: false,
    compactRevision: 0,
    cancelReason: "",
    events,
    fragment: watcher.options.fragment,
  });
}
