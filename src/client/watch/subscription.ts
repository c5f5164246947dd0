import type { Event, ResponseHeader, WatchCreateRequest, WatchId, WatchResponse } from "../../codec/index.ts";
import type { Watcher } from "./watcher.ts";

/** What one watcher wants of the server, and how far it has come. */
export class Subscription {
  readonly watcher: Watcher;
  /** undefined while the server does not have the watch on the current call. */
  watchId: WatchId | undefined;
  /** Whether the server refused the token and another was asked for; refused again, it is the answer. */
  isTokenRenewed = false;
  readonly #request: WatchCreateRequest;
  /** First revision not delivered yet; 0 until the server has said where the watch begins. */
  #nextRevision: number;
  /** The beginning of a revision whose rest is still to come: resuming starts at whole revisions only. */
  #partial: Event[] = [];
  /** The latest revision of the store that the watcher knows of, and whose it was. */
  #seenRevision = 0;
  #clusterId: bigint | undefined;

  constructor(watcher: Watcher, request: WatchCreateRequest) {
    this.watcher = watcher;
    this.#request = request;
    this.#nextRevision = request.startRevision;
  }

  /** What creates the watch, or makes it again where it was. */
  get request(): WatchCreateRequest {
    return { ...this.#request, startRevision: this.#nextRevision };
  }

  get seenRevision(): number {
    return this.#seenRevision;
  }

  /** The call is over, or the watch on it. */
  leaveCall(): void {
    this.watchId = undefined;
    this.#partial = [];
  }

  /** Whether `header`, of a server that has just taken the watch, is of another cluster than before. */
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
