import type { EventEmitter } from "node:events";
import type { Event } from "../../codec/index.ts";
import { createDeferred, type Deferred } from "../../lib/async/deferred.ts";
import { grpcCode } from "../../lib/errors.ts";
import { Emitter } from "../emitter.ts";
import { MetaStoreError } from "../errors.ts";
import { EventQueue } from "./event-queue.ts";
import { toWatchEvent, type WatchEvent } from "./watch-event.ts";

export interface WatchOptions {
  /** First revision to report; absent: what comes after the watch is created. */
  readonly startRevision?: number;
  readonly previous?: boolean;
  /** The server leaves out the other kind. */
  readonly only?: "put" | "delete";
  /** Aborting it ends the watch. */
  readonly signal?: AbortSignal;
}

interface WatcherEvents {
  /** Taking events this way, in place of iteration. Those that came before the first listener wait for it. */
  event: [event: WatchEvent];
  /** The server has the watch; again each time it had to be made anew. */
  created: [revision: number];
  /** Every event up to this revision has been delivered: to the listeners, or taken out of the iteration. */
  progress: [revision: number];
  /** The connection broke; the watch resumes by itself where it was. */
  disconnected: [error: MetaStoreError];
  /** Why the watch ended, unless it was cancelled. Who listens to `event` and not to this gets an uncaught exception. */
  error: [error: MetaStoreError];
  end: [];
}

/** What events that nobody has taken may occupy in memory before the server keeps the rest. */
const queueBytesMax = 16 * 1024 * 1024;

/** What a watcher asks of the stream that feeds it. */
export interface WatcherFeed {
  cancel(): void;
  requestProgress(): void;
  /** Too many events wait: the server shall keep the rest, until resume(). */
  pause(): void;
  resume(): void;
}

/**
 * A watch. Iterate it for the events, or listen to `event`; either survives lost connections without gap or
 * repetition. Several iterations share the events. It ends by cancel(), by leaving the iteration, or by an error:
 * CompactedError when the revisions it needs are gone, MetaStoreError when the server refuses, with the code DATA_LOSS
 * when the store was replaced by another one.
 */
export class Watcher extends Emitter<WatcherEvents> implements AsyncIterable<WatchEvent> {
  /** Resolves with the store's revision once the server has the watch; rejects if it never gets there. */
  readonly created: Promise<number>;
  readonly #created = createDeferred<number>();
  readonly #feed: WatcherFeed;
  readonly #queue = new EventQueue();
  /** Iterations that wait for an event. */
  readonly #readers: Deferred<IteratorResult<WatchEvent, undefined>>[] = [];
  #failure: MetaStoreError | undefined;
  #isEnded = false;
  #isFull = false;

  /** @internal */
  constructor(feed: WatcherFeed) {
    super();
    this.#feed = feed;
    this.created = this.#created.promise;
    // Not awaiting `created` is fine: the same error ends the iteration.
    this.created.catch(() => undefined);
    const listeners: EventEmitter = this as unknown as EventEmitter;
    listeners.on("newListener", (name) => {
      if (name === "event") process.nextTick(() => this.#welcome());
    });
  }

  /** Ends the watch; events already received can still be iterated. */
  cancel(): void {
    if (this.#isEnded) return;
    this.#feed.cancel();
    this.finish(undefined);
  }

  /** Asks for a `progress` event with the current revision. */
  requestProgress(): void {
    this.#feed.requestProgress();
  }

  [Symbol.asyncIterator](): AsyncIterator<WatchEvent, undefined, undefined> {
    return {
      next: () => {
        const reader = createDeferred<IteratorResult<WatchEvent, undefined>>();
        this.#readers.push(reader);
        this.#handOut();
        return reader.promise;
      },
      return: () => {
        this.cancel();
        return Promise.resolve({ done: true, value: undefined });
      },
    };
  }

  /** @internal Whether the server keeps its events for now. */
  get isFull(): boolean {
    return this.#isFull;
  }

  /** @internal Called by the stream. */
  deliver(events: readonly Event[]): void {
    if (this.#isEnded) return;
    for (const event of events) this.#queue.push(toWatchEvent(event));
    this.#handOut();
    if (this.#isEnded || this.#isFull || this.#queue.bytes <= queueBytesMax) return;
    this.#isFull = true;
    this.#feed.pause();
  }

  /** @internal Called by the stream: nothing is missing up to `revision`. */
  progressed(revision: number): void {
    if (this.#isEnded) return;
    this.#queue.pushProgress(revision);
    this.#handOut();
  }

  /** @internal Called by the stream. */
  opened(revision: number): void {
    this.#created.resolve(revision);
    this.tell("created", revision);
  }

  /** @internal Called by the stream when its call breaks. */
  interrupted(error: MetaStoreError): void {
    this.tell("disconnected", error);
  }

  /** @internal Called by the stream: the end, with its error if it was not asked for. */
  finish(error: MetaStoreError | undefined): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.#failure = error;
    this.#created.reject(error ?? canceledEarly());
    if (error && this.listenerCount("error") + this.listenerCount("event") > 0) this.tell("error", error);
    this.tell("end");
    this.#handOut();
  }

  /** A listener has come, perhaps after events, or after the end. */
  #welcome(): void {
    this.#handOut();
    if (this.#failure) this.tell("error", this.#failure);
  }

  /** Gives what waits to who takes it: to listeners all of it, to iterations one event each time they ask. */
  #handOut(): void {
    while (!this.#queue.isEmpty) {
      const isCanceled = this.#isEnded && this.#failure === undefined;
      const isListenedTo = this.listenerCount("event") > 0 && !isCanceled;
      if (!isListenedTo && this.#readers.length === 0) break;
      const entry = this.#queue.shift()!;
      if (entry.type === "progress") this.tell("progress", entry.revision);
      else if (isListenedTo) this.tell("event", entry);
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
    message: "the watch was cancelled before a server had it",
    endpoint: "",
  });
}
