/**
 * Lets the Lock and Election services wait for changes to keys, such as the deletion of the key that holds a
 * lock.
 */

import type { Event, WatchCreateRequest } from "../../../../codec/index.ts";
import { EMPTY } from "../../../../lib/bytes.ts";
import { grpcCode, StatusError } from "../../../../lib/errors.ts";
import type { WatchDelivery, WatchStream } from "../../../mvcc/index.ts";
import type { WatchHub } from "../../../watch/index.ts";
import type { CallContext } from "../../transport/transport.ts";

type WatchRange = Pick<WatchCreateRequest, "key" | "startRevision"> &
  Partial<Pick<WatchCreateRequest, "rangeEnd">>;

/**
 * Watches a key range inside the server and returns its events one at a time. The Lock and Election services
 * use it to wait for key changes.
 */
export class EventReader {
  // The watch is paused until more events are requested, so unread events stay in the store's history.

  readonly #call: CallContext;
  readonly #stream: WatchStream;
  #events: Event[] = [];
  #isCompacted = false;
  #wake: (() => void) | undefined;

  constructor(hub: WatchHub, { key, rangeEnd = EMPTY, startRevision }: WatchRange, call: CallContext) {
    this.#call = call;
    this.#stream = hub.openStream({ send: (delivery) => this.#receive(delivery), isInternal: true });
    this.#stream.create({
      key,
      rangeEnd,
      startRevision,
      watchId: 0,
      progressNotify: false,
      prevKv: false,
      fragment: false,
      filters: [],
    });
  }

  /**
   * Wakes the code that is waiting for the next watch event, so that it notices that the gRPC call was
   * cancelled.
   */
  readonly notifyCancelled = (): void => this.#wake?.();

  /**
   * Returns the next watch event, or undefined if compaction has removed the revisions that the watch needs.
   * Throws StatusError if the client's gRPC call has been cancelled.
   */
  async next(): Promise<Event | undefined> {
    while (this.#events.length === 0) {
      if (this.#call.isCancelled) throw new StatusError(grpcCode.canceled, "context canceled");
      if (this.#isCompacted) return undefined;
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
        this.#stream.resume();
      });
    }
    return this.#events.shift();
  }

  close(): void {
    this.#stream.close();
  }

  #receive({ events, canceled }: WatchDelivery): boolean {
    for (const { event } of events) this.#events.push(event);
    this.#isCompacted ||= canceled;
    if (events.length === 0 && !canceled) return true;
    this.#wake?.();
    return false;
  }
}
