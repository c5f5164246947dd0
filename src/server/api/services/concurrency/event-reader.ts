import type { Event, WatchCreateRequest } from "../../../../codec/index.ts";
import { EMPTY } from "../../../../lib/bytes.ts";
import { grpcCode, StatusError } from "../../../../lib/errors.ts";
import type { WatchDelivery, WatchHubContract, WatchStream } from "../../../mvcc/index.ts";
import type { CallContext } from "../../transport/transport.ts";

type Place = Pick<WatchCreateRequest, "key" | "startRevision"> &
  Partial<Pick<WatchCreateRequest, "rangeEnd">>;

/** The events of some keys, one after the other, for a call that waits for them in the server. What is not asked for yet stays in history. */
export class EventReader {
  readonly #call: CallContext;
  readonly #stream: WatchStream;
  #events: Event[] = [];
  #isCompacted = false;
  #wake: (() => void) | undefined;

  constructor(hub: WatchHubContract, { key, rangeEnd = EMPTY, startRevision }: Place, call: CallContext) {
    this.#call = call;
    this.#stream = hub.openStream({ send: (delivery) => this.#take(delivery), isInternal: true });
    this.#stream.create({
      ...{ key, rangeEnd, startRevision, watchId: 0 },
      ...{ progressNotify: false, prevKv: false, fragment: false, filters: [] },
    });
  }

  /** The caller has gone: whoever waits for the next event is told. */
  readonly callerLeft = (): void => this.#wake?.();

  /** Undefined: the history behind the last one is compacted. Throws StatusError once the caller has gone. */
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

  #take({ events, canceled }: WatchDelivery): boolean {
    for (const { event } of events) this.#events.push(event);
    this.#isCompacted ||= canceled;
    if (events.length === 0 && !canceled) return true;
    this.#wake?.();
    return false;
  }
}
