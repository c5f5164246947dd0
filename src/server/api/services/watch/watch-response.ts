/** Encodes watch events, acknowledgements and progress notifications as WatchResponse messages. */

import {
  type Event,
  encodeEvent,
  encodeWatchResponse,
  spliceWatchEvents,
  type WatchResponse,
} from "../../../../codec/index.ts";
import type { WatchDelivery, WatchEvent } from "../../../mvcc/index.ts";
import { type HeaderSource, headerAt } from "../../response-header.ts";
import { joinParts, type ResponseParts } from "../shared/chunked-encoder.ts";

const noEvents: Event[] = [];
/**
 * Size above which a watch response with several events is encoded in small steps, so that it does not block
 * the event loop. In bytes.
 */
export const SYNC_BYTES_MAX = 4 << 20;
/** Approximate number of bytes of a large watch response that are encoded before yielding to the event loop. */
const BATCH_BYTES = 1 << 20;
/** Generous estimate of the bytes that a watch event takes in addition to its keys and values. */
const EVENT_OVERHEAD_BYTES = 256;
/**
 * Average estimated event size, in bytes, from which several events are encoded directly into their response.
 * Encoding them separately, so that other watchers can share the result, would cost more than it can save.
 */
const DIRECT_EVENT_BYTES_MIN = 2_048;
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
  /**
   * Each event in encoded form, for reuse by other watchers. Undefined if the events were encoded directly into the
   * response.
   */
  readonly encodedEvents: readonly Uint8Array[] | undefined;
  readonly messages: readonly Buffer[];
}

/** Encodes watch responses, and splits large ones into fragments if the watcher asked for that. */
export class WatchResponseEncoder {
  // An event object that goes to several watchers is usually encoded only once. If consecutive responses share
  // the same array of events, watch id, revision and `fragment` option, `encode` reuses the encoded messages.

  readonly #member: HeaderSource;
  readonly #fragmentBytesMax: number;
  #last: LastDelivery | undefined;

  /**
   * Creates an encoder for watch responses. If a watcher has enabled etcd's `fragment` option, a response
   * with several events is split once its size reaches `fragmentBytesMax`.
   */
  constructor(member: HeaderSource, fragmentBytesMax: number) {
    this.#member = member;
    this.#fragmentBytesMax = fragmentBytesMax;
  }

  /**
   * Encodes a watch response as one message or a sequence of fragments. Returns undefined if the response is
   * too large to encode synchronously; use `encodeInBatches` then.
   */
  encode(delivery: WatchDelivery): readonly Buffer[] | undefined {
    if (delivery.events.length === 0) return this.#messagesOf(delivery, []);
    const last = this.#last;
    if (last === undefined || last.delivery.events !== delivery.events) {
      if (batchEnd(delivery.events, 0, SYNC_BYTES_MAX) < delivery.events.length) return undefined;
      return this.#remember(
        delivery,
        isEncodedDirectly(delivery) ? undefined : delivery.events.map(encodedEvent),
      );
    }
    if (isSameMessage(last.delivery, delivery)) return last.messages;
    return this.#remember(delivery, last.encodedEvents ?? delivery.events.map(encodedEvent));
  }

  /**
   * Encodes a large watch response incrementally. Yields each finished message. In between, it yields
   * undefined so that the caller can let the event loop run.
   */
  *encodeInBatches(delivery: WatchDelivery): Generator<Buffer | undefined, void, void> {
    const response = this.#responseOf(delivery);
    if (!delivery.fragment) {
      yield yield* joinParts(partsOf(response, delivery.events));
      return;
    }
    const batchBytes = Math.min(BATCH_BYTES, this.#fragmentBytesMax);
    for (const { events, isLast } of inBatches(delivery.events, batchBytes))
      yield spliceWatchEvents({ ...response, fragment: !isLast }, events);
  }

  #remember(delivery: WatchDelivery, encodedEvents: readonly Uint8Array[] | undefined): readonly Buffer[] {
    const messages =
      encodedEvents === undefined
        ? [
            encodeWatchResponse({
              ...this.#responseOf(delivery),
              events: delivery.events.map(({ event }) => event),
            }),
          ]
        : this.#messagesOf(delivery, encodedEvents);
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
    const whole = spliceWatchEvents(response, events);
    if (!delivery.fragment || events.length < 2 || whole.length < this.#fragmentBytesMax) return [whole];
    return this.#split(response, events);
  }

  /**
   * Splits a watch response into fragments that each hold as many events as fit in the size limit. An event
   * above the limit gets a fragment of its own. All messages but the last have the `fragment` flag set.
   */
  #split(response: WatchResponse, events: readonly Uint8Array[]): Buffer[] {
    const fragment = { ...response, fragment: true };
    const emptyBytes = encodeWatchResponse(fragment).length;
    const messages: Buffer[] = [];
    let start = 0;
    while (start < events.length) {
      let end = start;
      let bytes = emptyBytes;
      for (; end < events.length; end++) {
        bytes += fieldBytes(events[end]?.length ?? 0);
        if (end > start && bytes >= this.#fragmentBytesMax) break;
      }
      messages.push(spliceWatchEvents(end === events.length ? response : fragment, events.slice(start, end)));
      start = end;
    }
    return messages;
  }
}

function isEncodedDirectly({ events, fragment }: WatchDelivery): boolean {
  return !fragment && events.length > 1 && sizeOf(events) >= events.length * DIRECT_EVENT_BYTES_MIN;
}

function isSameMessage(a: WatchDelivery, b: WatchDelivery): boolean {
  return a.watchId === b.watchId && a.revision === b.revision && a.fragment === b.fragment;
}

/**
 * Encodes a watch response as several buffers, yielding after each batch of events. The concatenated buffers
 * form one valid protobuf message.
 */
function* partsOf(response: WatchResponse, events: readonly WatchEvent[]): ResponseParts {
  const parts = [encodeWatchResponse(response)];
  for (const batch of inBatches(events, BATCH_BYTES)) {
    parts.push(spliceWatchEvents(NOTHING, batch.events));
    yield;
  }
  return parts;
}

function* inBatches(events: readonly WatchEvent[], batchBytes: number) {
  for (let from = 0; from < events.length;) {
    const end = batchEnd(events, from, batchBytes);
    yield { events: events.slice(from, end).map(encodedEvent), isLast: end === events.length };
    from = end;
  }
}

/**
 * Returns the end index (exclusive) of the watch events, starting at `from`, that fit in `batchBytes`. At
 * least one event is always included.
 */
export function batchEnd(events: readonly WatchEvent[], from: number, batchBytes = BATCH_BYTES): number {
  let bytes = 0;
  for (let i = from; i < events.length; i++) {
    bytes += bytesOf(events[i] as WatchEvent);
    if (bytes > batchBytes && i > from) return i;
  }
  return events.length;
}

/**
 * Estimates the memory that watch events occupy until they are sent, in bytes. Stops counting once the total
 * reaches `bytesMax`.
 */
export function sizeOf(events: readonly WatchEvent[], bytesMax = SYNC_BYTES_MAX): number {
  let bytes = 0;
  for (const event of events) {
    if (bytes >= bytesMax) break;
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

/** Returns the size of a protobuf field that holds `length` bytes, including its one-byte tag and its length prefix. */
function fieldBytes(length: number): number {
  let lengthBytes = 1;
  for (let rest = length; rest >= 0x80; rest = Math.floor(rest / 0x80)) lengthBytes++;
  return 1 + lengthBytes + length;
}
