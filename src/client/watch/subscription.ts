import type { Event, ResponseHeader, WatchCreateRequest, WatchId, WatchResponse } from "../../codec/index.ts";
import type { Watcher } from "./watcher.ts";

/**
 * The protocol state of one watcher: its create request, and the revision from which it resumes after a
 * reconnection.
 */
export class Subscription {
  readonly watcher: Watcher;
  /** The server's id for the watch, or undefined if the watch does not exist on the current call. */
  watchId: WatchId | undefined;
  /**
   * True if the auth token was already renewed after the server rejected this watch. A second rejection ends
   * the watch.
   */
  isTokenRenewed = false;
  readonly #request: WatchCreateRequest;
  /**
   * The first revision that has not been delivered. It is 0 until the server has reported where the watch
   * starts.
   */
  #nextRevision: number;
  /**
   * Events of a revision whose remaining fragments have not arrived. They are held back because a watch can
   * resume only at a whole revision.
   */
  #partial: Event[] = [];
  /** The latest revision that this watcher has seen, and the id of the cluster that it came from. */
  #seenRevision = 0;
  #clusterId: bigint | undefined;

  constructor(watcher: Watcher, request: WatchCreateRequest) {
    this.watcher = watcher;
    this.#request = request;
    this.#nextRevision = request.startRevision;
  }

  /** The request that creates the watch, or recreates it at its resume revision. */
  get request(): WatchCreateRequest {
    return { ...this.#request, startRevision: this.#nextRevision };
  }

  get seenRevision(): number {
    return this.#seenRevision;
  }

  /** Resets the per-call state after the call has ended or the watch was cancelled on it. */
  detach(): void {
    this.watchId = undefined;
    this.#partial = [];
  }

  /** Returns true if the header of a "created" response comes from a different cluster than before. */
  isOfOtherCluster(header: ResponseHeader | undefined): boolean {
    return this.#clusterId !== undefined && header !== undefined && header.clusterId !== this.#clusterId;
  }

  created(watchId: WatchId, header: ResponseHeader | undefined): void {
    const revision = header?.revision ?? 0;
    this.watchId = watchId;
    this.isTokenRenewed = false;
    this.#clusterId ??= header?.clusterId;
    this.#seenRevision = Math.max(this.#seenRevision, revision);
    if (this.#nextRevision === 0) this.#nextRevision = revision + 1;
    this.watcher.opened(revision);
  }

  receive(response: WatchResponse): void {
    if (response.events.length === 0) {
      const revision = response.header?.revision ?? 0;
      if (this.#partial.length === 0) this.#reached(revision);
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
    this.#reached(events.at(-1)!.kv.modRevision);
    this.watcher.deliver(events);
  }

  #reached(revision: number): void {
    this.#nextRevision = Math.max(this.#nextRevision, revision + 1);
    this.#seenRevision = Math.max(this.#seenRevision, revision);
  }
}
