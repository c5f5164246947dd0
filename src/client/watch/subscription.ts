/**
 * Tracks the progress of one watch in the client library, so that the watch can resume after its connection
 * is lost.
 */

import {
  type Event,
  eventType,
  type WatchCreateRequest,
  type WatchId,
  type WatchResponse,
} from "../../codec/index.ts";
import { type CompactedError, discontinuityError } from "../errors.ts";
import type { KeyPrefix } from "../kv/key-prefix.ts";
import { type Header, toHeader } from "../kv/key-value.ts";
import type { ProgressGoal, Watcher, WatchOptions } from "./watcher.ts";

/** A check of a watch's progress with reads. */
export interface ProgressCheck {
  /** Called when the watch has reached a later revision, or no longer exists on the server. */
  interrupt(): void;
}

/**
 * The state that the client needs to recreate one watch after a reconnection: the original request, and the
 * revision to resume from.
 */
export class Subscription {
  readonly watcher: Watcher;
  /**
   * The id that the server assigned to the watch. Undefined until the server has created the watch on the
   * current gRPC call.
   */
  watchId: WatchId | undefined;
  /** How often the server has rejected this watch's auth token since the watch was last created. */
  tokenRenewals = 0;
  /** The watcher's latest progress request, until a check with reads takes it over. */
  goal: ProgressGoal | undefined;
  /** The check of the watch's progress with reads, while one is running. */
  check: ProgressCheck | undefined;
  readonly #request: WatchCreateRequest;
  /**
   * The only type of event that the watcher gets, if it has a filter. The server sends both types, because the number of events in a
   * response shows whether etcd has more history to send, and a check of the progress waits for every event that it finds.
   */
  readonly #only: Event["type"] | undefined;
  readonly #prefix: KeyPrefix;
  /**
   * The first revision whose events the watcher has not received yet. For a watch without a start revision,
   * it is 0 until the server has created the watch.
   */
  #nextRevision: number;
  /**
   * Events of a revision that the server has split across several responses, while the rest has not arrived.
   * They are not delivered yet, because a watch cannot resume in the middle of a revision.
   */
  #partial: Event[] = [];
  /**
   * The highest revision that this watch has seen in an event, in a confirmation of its creation, or in a
   * progress notification addressed to it.
   */
  #seenRevision = 0;
  /** The timeline that the application has named for the start revision, if any. */
  readonly #timelineId: string | undefined;

  constructor(
    watcher: Watcher,
    request: WatchCreateRequest,
    prefix: KeyPrefix,
    { timelineId, only }: Pick<WatchOptions, "timelineId" | "only"> = {},
  ) {
    this.#timelineId = timelineId;
    this.#only = only && eventType[only];
    this.#prefix = prefix;
    this.watcher = watcher;
    this.#request = request;
    this.#nextRevision = request.startRevision;
  }

  /** The request that creates the watch, or recreates it at its resume revision. */
  get request(): WatchCreateRequest {
    return { ...this.#request, startRevision: this.#nextRevision };
  }

  /** The revision up to which the watcher has received all events. */
  get reachedRevision(): number {
    return this.#nextRevision - 1;
  }

  get seenRevision(): number {
    return this.#seenRevision;
  }

  /**
   * Forgets the server's watch id and any partly received revision. Call this when the watch no longer exists
   * on the server, such as after a disconnection.
   */
  detach(): void {
    this.watchId = undefined;
    this.#partial = [];
    this.check?.interrupt();
  }

  /** Returns the error for a confirmation from another cluster or timeline than that of the resume revision, if it is one. */
  discontinuityAt(header: Header | undefined, endpoint: string): CompactedError | undefined {
    if (isMadeUp(header)) return undefined;
    const start = this.watcher.header ?? (header && { ...header, timelineId: this.#timelineId });
    return discontinuityError(start, header, endpoint);
  }

  created(watchId: WatchId, header: Header | undefined): void {
    const revision = header?.revision ?? 0;
    this.watchId = watchId;
    this.tokenRenewals = 0;
    if (!isMadeUp(header)) {
      this.watcher.header ??= header && toHeader(header);
      this.#seenRevision = Math.max(this.#seenRevision, revision);
    }
    if (this.#nextRevision === 0) this.#nextRevision = revision + 1;
    this.watcher.opened(revision);
  }

  receive(response: WatchResponse): void {
    this.watcher.responseCount++;
    if (response.events.length === 0) {
      const revision = response.header?.revision ?? 0;
      if (this.#partial.length === 0) this.reach(revision);
      this.watcher.progressed(revision);
      return;
    }
    let events = this.#partial.length === 0 ? response.events : [...this.#partial, ...response.events];
    const last = events.at(-1)!.kv.modRevision;
    const wholeCount = response.fragment
      ? events.findIndex(({ kv }) => kv.modRevision === last)
      : events.length;
    this.#partial = events.slice(wholeCount);
    events = events.slice(0, wholeCount);
    if (events.length === 0) return;
    this.reach(events.at(-1)!.kv.modRevision);
    if (this.#only !== undefined) events = events.filter(({ type }) => type === this.#only);
    for (const event of events) this.#prefix.removeFrom(event);
    this.watcher.deliver(events);
  }

  /** Records that the watch has no further events up to `revision`. */
  reach(revision: number): void {
    this.#nextRevision = Math.max(this.#nextRevision, revision + 1);
    this.#seenRevision = Math.max(this.#seenRevision, revision);
    this.check?.interrupt();
  }
}

/**
 * Returns true for the header with which etcd's gRPC proxy confirms a watch that joins another one. It has no cluster ID, and
 * repeats the start revision.
 */
function isMadeUp(header: Header | undefined): boolean {
  return header?.clusterId === 0n;
}
