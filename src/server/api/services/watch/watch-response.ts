import { type Event, encodeEvent, encodeWatchResponse, type WatchResponse } from "../../../../codec/index.ts";
import type { WatchDelivery, WatchEvent } from "../../../mvcc/index.ts";
import { type HeaderSource, headerAt } from "../../response-header.ts";
import { type AnswerParts, joined } from "../shared/chunked-encoder.ts";

const noEvents: Event[] = [];
/** So much is encoded at once: some ten milliseconds where it is events of a few bytes. */
const WHOLE_BYTES = 4 << 20;
/** In one bite of a longer response. */
const BITE_BYTES = 1 << 20;
/** What an event costs beside its bytes, and more than it has beside them when it is encoded. */
const EVENT_OVERHEAD_BYTES = 256;
const NOTHING: WatchResponse = {
  header: undefined,
  watchId: 0,
  created: false,
  canceled: false,
  compactRevision: 0,
  cancelReason: "",
  fragment: false,
  events: noEvents,
};

interface LastDelivery {
  readonly delivery: WatchDelivery;
  readonly encodedEvents: readonly Uint8Array[];
  readonly messages: readonly Buffer[];
}

/**
 * Watch deliveries as WatchResponse messages: each event encoded once for all its watchers, large responses split.
 *
 * The hub hands the same list of events to all watchers that see the same, one after the other, and most watchers
 * are the first of their stream: their whole message is then the same, and made once.
 */
export class WatchResponseEncoder {
  readonly #member: HeaderSource;
  readonly #fragmentBytesMax: number;
  #last: LastDelivery | undefined;

  /** `fragmentBytesMax`: a response of at least this size is split when its watcher asked for that (A5). */
  constructor(member: HeaderSource, fragmentBytesMax: number) {
    this.#member = member;
    this.#fragmentBytesMax = fragmentBytesMax;
  }

  /** One message, or the chain of fragments. Undefined: it is long, and to be encoded in bites. */
  encode(delivery: WatchDelivery): readonly Buffer[] | undefined {
    if (delivery.events.length === 0) return this.#messagesOf(delivery, []);
    const last = this.#last;
    if (last === undefined || last.delivery.events !== delivery.events) {
      if (biteEnd(delivery.events, 0, WHOLE_BYTES) < delivery.events.length) return undefined;
      return this.#remember(delivery, delivery.events.map(encodedEvent));
    }
    if (isSameMessage(last.delivery, delivery)) return last.messages;
    return this.#remember(delivery, last.encodedEvents);
  }

  /** The messages of a long delivery, each as soon as it is whole; undefined where only a turn is to end. */
  *encodeInBites(delivery: WatchDelivery): Generator<Buffer | undefined, void, void> {
    const response = this.#responseOf(delivery);
    if (!delivery.fragment) {
      yield yield* joined(partsOf(response, delivery.events));
      return;
    }
    const biteBytes = Math.min(BITE_BYTES, this.#fragmentBytesMax);
    for (const { events, isLast } of inBites(delivery.events, biteBytes))
      yield encodeWatchResponse({ ...response, fragment: !isLast }, events);
  }

  #remember(delivery: WatchDelivery, encodedEvents: readonly Uint8Array[]): readonly Buffer[] {
    const messages = this.#messagesOf(delivery, encodedEvents);
    this.#last = { delivery, encodedEvents, messages };
    return messages;
  }

  #responseOf(delivery: WatchDelivery): WatchResponse {
    return {
      header: headerAt(delivery.revision, this.#member),
      watchId: delivery.watchId,
      created: delivery.created,
      canceled: delivery.canceled,
      compactRevision: delivery.compactRevision,
      cancelReason: delivery.cancelReason,
      fragment: false,
      events: noEvents,
    };
  }

  #messagesOf(delivery: WatchDelivery, events: readonly Uint8Array[]): Buffer[] {
    const response = this.#responseOf(delivery);
    const whole = encodeWatchResponse(response, events);
    if (!delivery.fragment || events.length < 2 || whole.length < this.#fragmentBytesMax) return [whole];
    return this.#split(response, events);
  }

  /** Greedy: at least one event each, below the limit when there are more; all but the last say `fragment`. */
  #split(response: WatchResponse, events: readonly Uint8Array[]): Buffer[] {
    const fragment = { ...response, fragment: true };
    const emptyBytes = encodeWatchResponse(fragment, []).length;
    const messages: Buffer[] = [];
    let start = 0;
    while (start < events.length) {
      let end = start;
      let bytes = emptyBytes;
      for (; end < events.length; end++) {
        bytes += fieldBytes(events[end]?.length ?? 0);
        if (end > start && bytes >= this.#fragmentBytesMax) break;
      }
      messages.push(
        encodeWatchResponse(end === events.length ? response : fragment, events.slice(start, end)),
      );
      start = end;
    }
    return messages;
  }
}

function isSameMessage(a: WatchDelivery, b: WatchDelivery): boolean {
  return a.watchId === b.watchId && a.revision === b.revision && a.fragment === b.fragment;
}

/** Protobuf lets a message be the encodings of its parts, one after the other. */
function* partsOf(response: WatchResponse, events: readonly WatchEvent[]): AnswerParts {
  const parts = [encodeWatchResponse(response, [])];
  for (const bite of inBites(events, BITE_BYTES)) {
    parts.push(encodeWatchResponse(NOTHING, bite.events));
    yield;
  }
  return parts;
}

function* inBites(events: readonly WatchEvent[], biteBytes: number) {
  for (let from = 0; from < events.length; ) {
    const end = biteEnd(events, from, biteBytes);
    yield { events: events.slice(from, end).map(encodedEvent), isLast: end === events.length };
    from = end;
  }
}

/** The end of the bite that begins with the event at `from`: one event at least. */
function biteEnd(events: readonly WatchEvent[], from: number, biteBytes: number): number {
  let bytes = 0;
  for (let i = from; i < events.length; i++) {
    bytes += bytesOf(events[i] as WatchEvent);
    if (bytes > biteBytes && i > from) return i;
  }
  return events.length;
}

/** What the events take until they are sent, about; of a long delivery WHOLE_BYTES or little more. */
export function sizeOf(events: readonly WatchEvent[]): number {
  let bytes = 0;
  for (const event of events) {
    if (bytes >= WHOLE_BYTES) break;
    bytes += bytesOf(event);
  }
  return bytes;
}

function bytesOf({ event: { kv, prevKv } }: WatchEvent): number {
  const previousBytes = prevKv === undefined ? 0 : prevKv.key.length + prevKv.value.length;
  return EVENT_OVERHEAD_BYTES + kv.key.length + kv.value.length + previousBytes;
}

function encodedEvent(event: WatchEvent): Uint8Array {
  event.encoded ??= encodeEvent(event.event);
  return event.encoded;
}

/** Bytes of an embedded message of `length` bytes under a field number below 16. */
function fieldBytes(length: number): number {
  let lengthBytes = 1;
  for (let rest = length; rest >= 0x80; rest = Math.floor(rest / 0x80)) lengthBytes++;
  return 1 + lengthBytes + length;
}
