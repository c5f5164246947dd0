/**
 * The object that `client.watch()` returns. It buffers events and passes them to listeners or iterators;
 * watch-stream.ts handles the protocol.
 */

import type { EventEmitter } from "node:events";
import type { Event } from "../../codec/index.ts";
import { grpcCode } from "../../lib/errors.ts";
import { Emitter } from "../emitter.ts";
import { MetaStoreError } from "../errors.ts";
import type { Header, KeyValue } from "../kv/key-value.ts";
import type { RetryOptions } from "../options.ts";
import { toWatchEvent, type WatchEvent } from "./watch-event.ts";

/** Options of {@link Namespace.watch}. */
export interface WatchOptions extends RetryOptions {
  /**
   * The first revision to report. To continue from a read, pass that read's `header.revision + 1`.
   *
   * @defaultValue The first revision after the server has created the watch
   */
  readonly startRevision?: number;
  /**
   * The timeline that `startRevision` belongs to, from the same read's `header.timelineId`. The watch fails with a
   * {@link CompactedError} if the cluster has another timeline.
   *
   * @defaultValue The timeline in which the server creates the watch
   */
  readonly timelineId?: string | undefined;
  /**
   * Whether each watch event includes the key-value pair as it was before the change, in
   * {@link WatchEvent.previous}.
   *
   * @defaultValue `false`
   */
  readonly previous?: boolean;
  /**
   * Reports only events of this type. The client does the filtering, so the other events still cross the network.
   *
   * @defaultValue Both types
   */
  readonly only?: "put" | "delete";
  /** Aborting this signal cancels the watch, just as calling {@link Watcher.cancel} does. */
  readonly signal?: AbortSignal | undefined;
}

/**
 * The events of a {@link Watcher}, with the arguments of their listeners. Prefer iterating over the watcher.
 *
 * @experimental
 */
export interface WatcherEvents {
  /**
   * A key has changed. Listening to this event is the alternative to iterating. Events are buffered until the
   * first listener is added.
   */
  event: [event: WatchEvent];
  /**
   * The server has created the watch, and its store is at `revision`. This is emitted again whenever the
   * watch is recreated, such as after a reconnection.
   */
  created: [revision: number];
  /** All events up to `revision` have been passed to the listeners or consumed by an iterator. */
  progress: [revision: number];
  /** @internal The watch is about to be resumed after a failure. Applications use the option `onRetry`. */
  disconnected: [error: MetaStoreError];
  /** @internal The server's progress notifications cannot be used, and the reads that replace them have failed. */
  unconfirmed: [error: MetaStoreError];
  /**
   * The watch has failed. If there is an `event` listener but no `error` listener, the error becomes an
   * uncaught exception.
   */
  error: [error: MetaStoreError];
  /** The watch has ended, because it was cancelled or has failed. */
  end: [];
}

/** A watch is paused on the server once its unconsumed events use more than this many bytes of memory. */
const queueBytesMax = 16 * 1024 * 1024;

/** What a progress request has to find out. */
export interface ProgressGoal {
  /** The revision that is of interest. By default, it is the current one. */
  readonly revision?: number;
  /** True if the client should not rely on the server's response, even though the server is thought to send one. */
  readonly isOverdue?: boolean;
}

/** The interface through which one watcher uses the gRPC stream that carries all watches of the client. */
export interface WatcherFeed {
  cancel(): void;
  requestProgress(goal: ProgressGoal): void;
  /** Stops the server from sending this watch's events until `resume()` is called. */
  pause(): void;
  resume(): void;
}

/**
 * A watch on a key or a range. Create it with {@link Namespace.watch}.
 *
 * Consume the events with `for await`, or listen to the experimental {@link WatcherEvents}. Events arrive in
 * revision order, without gaps or duplicates, even across reconnections. With etcd, that does not hold if the store
 * was restored from a backup meanwhile. If there are several iterators, each event goes to only one of them.
 *
 * The watch ends when it is cancelled, when a `for await` loop over it is left, or with one of these errors:
 *
 * - {@link CompactedError} if the revisions that it needs have been compacted, or if the cluster has begun a new
 *   timeline, for example after a restore.
 * - {@link MetaStoreError} if the server rejects the watch or sends a malformed response, if no endpoint has a
 *   trusted certificate, or if the endpoints have belonged to different clusters since the client's first call.
 */
export class Watcher extends Emitter<WatcherEvents> implements AsyncIterable<WatchEvent> {
  /**
   * A promise that resolves with the store's revision once the server has created the watch. It rejects if
   * the watch ends first. Callers do not have to await it.
   */
  readonly created: Promise<number>;
  /** The header with which the server first confirmed the watch. All events belong to its cluster and timeline. */
  header: Header | undefined;
  /** @internal Number of responses with events, fragments or progress for this watch, including those of reads that check its progress. */
  responseCount = 0;
  readonly #created = Promise.withResolvers<number>();
  readonly #feed: WatcherFeed;
  readonly #queue = new EventQueue();
  /** Iterator calls that are waiting for an event. */
  readonly #readers: PromiseWithResolvers<IteratorResult<WatchEvent, undefined>>[] = [];
  #failure: MetaStoreError | undefined;
  #isEnded = false;
  #isFull = false;

  /** @internal Creates a watcher with an empty event buffer. Applications use `client.watch()`. */
  constructor(feed: WatcherFeed) {
    super();
    this.#feed = feed;
    this.created = this.#created.promise;
    // Callers need not await this promise, because the watcher also reports a failure to its iterators and
    // listeners.
    this.created.catch(() => undefined);
    const listeners: EventEmitter = this as unknown as EventEmitter;
    listeners.on("newListener", (name) => {
      if (name === "event") process.nextTick(() => this.#onListenerAdded());
    });
  }

  /** Ends the watch. Events that were already received can still be consumed by iterating. */
  cancel(): void {
    if (this.#isEnded) return;
    this.#feed.cancel();
    this.finish(undefined);
  }

  /** Cancels the watch at the end of an `await using` block. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.cancel();
  }

  /**
   * Requests a `progress` event with the current revision, even if the watched keys have not changed. It is
   * emitted only while the watcher is being iterated or has an `event` listener.
   *
   * etcd before 3.4.31 and 3.5.13 and etcd's gRPC proxy do not respond reliably. The client then finds out with reads,
   * whose cost grows with the number of revisions since the last event.
   */
  requestProgress(): void {
    this.#feed.requestProgress({});
  }

  /** @internal Requests a `progress` event for at least the goal's revision. */
  requestProgressTo(goal: ProgressGoal): void {
    this.#feed.requestProgress(goal);
  }

  /**
   * Iterates over the events. Leaving a `for await` loop cancels the watch.
   *
   * @returns An iterator that finishes when the watch is cancelled.
   * @throws {@link MetaStoreError} from the iterator if the watch fails, after the events that were already received.
   */
  [Symbol.asyncIterator](): AsyncIterator<WatchEvent, undefined, undefined> {
    return {
      next: () => {
        const reader = Promise.withResolvers<IteratorResult<WatchEvent, undefined>>();
        this.#readers.push(reader);
        this.#dispatch();
        return reader.promise;
      },
      return: () => {
        this.cancel();
        return Promise.resolve({ done: true, value: undefined });
      },
    };
  }

  /** @internal Iterates over the events, grouped by revision. */
  async *revisions(): AsyncGenerator<WatchEvent[], void, undefined> {
    // A revision is queued as a whole, so the events that follow its first one are already in the queue.
    for await (const first of this) yield [first, ...this.#queue.shiftThrough(first.revision)];
  }

  /** @internal Iterates over the events, grouped into all whole revisions that have arrived so far. */
  async *batches(): AsyncGenerator<WatchEvent[], void, undefined> {
    for await (const first of this) yield [first, ...this.#queue.shiftThrough(Number.POSITIVE_INFINITY)];
  }

  /** @internal True while the watch is paused because too many events are buffered. */
  get isFull(): boolean {
    return this.#isFull;
  }

  /**
   * @internal Queues watch events from the server and passes them on to the application. All events of one
   *   revision arrive in a single call to this method.
   */
  deliver(events: readonly Event[]): void {
    if (this.#isEnded) return;
    for (const event of events) this.#queue.push(toWatchEvent(event));
    this.#dispatch();
    if (this.#isEnded || this.#isFull || this.#queue.bytes <= queueBytesMax) return;
    this.#isFull = true;
    this.#feed.pause();
  }

  /**
   * @internal Queues a watch progress notification for the application. It means that the server has sent all
   *   events up to `revision`.
   */
  progressed(revision: number): void {
    if (this.#isEnded) return;
    this.#queue.pushProgress(revision);
    this.#dispatch();
  }

  /** @internal Emits the `created` event. Called when the server confirms that it has created the watch. */
  opened(revision: number): void {
    this.#created.resolve(revision);
    this.emitSafely("created", revision);
  }

  /** @internal Emits the `disconnected` event. Called when the gRPC stream that carries this watch breaks. */
  interrupted(error: MetaStoreError): void {
    this.emitSafely("disconnected", error);
  }

  /** @internal Emits the `unconfirmed` event. */
  unconfirmed(error: MetaStoreError): void {
    this.emitSafely("unconfirmed", error);
  }

  /** @internal Ends the watch, with an error unless it was cancelled. */
  finish(error: MetaStoreError | undefined): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.#failure = error;
    this.#created.reject(error ?? canceledEarly());
    if (error && this.listenerCount("error") + this.listenerCount("event") > 0)
      this.emitSafely("error", error);
    this.emitSafely("end");
    this.#dispatch();
  }

  /**
   * Called when the application adds an `event` listener. Emits the buffered events, and then the error if
   * the watch has already failed.
   */
  #onListenerAdded(): void {
    this.#dispatch();
    if (this.#failure) this.emitSafely("error", this.#failure);
  }

  /**
   * Passes buffered watch events to the application. An `event` listener receives all of them, unless the
   * watch was cancelled. Otherwise, each pending `next()` call of an iterator receives one.
   */
  #dispatch(): void {
    while (!this.#queue.isEmpty) {
      const isCanceled = this.#isEnded && this.#failure === undefined;
      const isListenedTo = this.listenerCount("event") > 0 && !isCanceled;
      if (!isListenedTo && this.#readers.length === 0) break;
      const entry = this.#queue.shift()!;
      if (entry.type === "progress") this.emitSafely("progress", entry.revision);
      else if (isListenedTo) this.emitSafely("event", entry);
      else this.#readers.shift()!.resolve({ value: entry, done: false });
    }
    if (this.#isFull && !this.#isEnded && this.#queue.bytes <= queueBytesMax / 2) {
      this.#isFull = false;
      this.#feed.resume();
    }
    if (!this.#isEnded || !this.#queue.isEmpty) return;
    for (const reader of this.#readers.splice(0)) {
      if (this.#failure) reader.reject(this.#failure);
      else reader.resolve({ value: undefined, done: true });
    }
  }
}

function canceledEarly(): MetaStoreError {
  return new MetaStoreError({
    grpc: grpcCode.canceled,
    message: "the watch was cancelled before the server created it",
    endpoint: "",
  });
}

/**
 * A progress notification in a watcher's event queue. All events up to `revision` come before it in the
 * queue.
 */
interface ProgressEntry {
  readonly type: "progress";
  readonly revision: number;
}

/** Approximate memory that one buffered watch event uses besides its keys and values, in bytes. */
const eventBytes = 400;

/** A FIFO queue of watch events and progress notifications that tracks its size. */
class EventQueue {
  /** Approximate memory used by the queued events, in bytes. */
  bytes = 0;
  #entries: (WatchEvent | ProgressEntry)[] = [];
  #start = 0;

  get isEmpty(): boolean {
    return this.#start === this.#entries.length;
  }

  push(event: WatchEvent): void {
    this.#entries.push(event);
    this.bytes += bytesOf(event);
  }

  /**
   * Adds a watch progress notification to the watcher's event queue. It replaces a progress notification at
   * the end of the queue, so that they do not accumulate while nothing reads it.
   */
  pushProgress(revision: number): void {
    const isAfterProgress = !this.isEmpty && this.#entries.at(-1)!.type === "progress";
    if (isAfterProgress) this.#entries.pop();
    this.#entries.push({ type: "progress", revision });
  }

  /** Removes and returns the events up to `revision` that are at the front of the queue. */
  shiftThrough(revision: number): WatchEvent[] {
    const events: WatchEvent[] = [];
    for (;;) {
      const entry = this.#entries[this.#start];
      if (entry === undefined || entry.type === "progress" || entry.revision > revision) return events;
      events.push(entry);
      this.shift();
    }
  }

  shift(): WatchEvent | ProgressEntry | undefined {
    if (this.isEmpty) return undefined;
    const entry = this.#entries[this.#start]!;
    this.#start += 1;
    if (entry.type !== "progress") this.bytes -= bytesOf(entry);
    // Release the consumed entries once they make up half of the array.
    if (this.#start * 2 >= this.#entries.length) {
      this.#entries = this.#entries.slice(this.#start);
      this.#start = 0;
    }
    return entry;
  }
}

function bytesOf({ kv, previous }: WatchEvent): number {
  return eventBytes + contentBytes(kv) + (previous === undefined ? 0 : contentBytes(previous));
}

function contentBytes({ message }: KeyValue): number {
  return message.key.length + message.value.length;
}
