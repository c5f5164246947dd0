/**
 * Builds the response of the Lease API's LeaseLeases method. The response lists every lease in the cluster,
 * so it can be very large.
 */

import { encodeLeaseLeasesResponse, type ResponseHeader } from "../../../../codec/index.ts";
import { type Clock, yieldToEventLoop } from "../../../../lib/clock.ts";
import type { ResponseParts } from "../shared/chunked-encoder.ts";
import type { Call, LargeResponseQueue } from "../shared/large-response-queue.ts";

/** Number of lease ids encoded per event-loop iteration, which takes a few milliseconds. */
const IDS_PER_BATCH = 2_000;

/**
 * Encodes the list of all leases (the LeaseLeases response) in small steps, so that it does not block the
 * event loop.
 */
export class LeaseListEncoder {
  // Requests that get the same array of lease ids share its encoded bytes. Only the header is encoded per
  // request.

  readonly #clock: Clock;
  readonly #queue: LargeResponseQueue;
  readonly #encoded = new WeakMap<readonly bigint[], Promise<Buffer>>();

  constructor(clock: Clock, queue: LargeResponseQueue) {
    this.#clock = clock;
    this.#queue = queue;
  }

  async encode(header: ResponseHeader, ids: readonly bigint[], call: Call): Promise<Buffer> {
    let leases = this.#encoded.get(ids);
    if (leases === undefined) {
      leases = this.#encodeInBatches(ids);
      this.#encoded.set(ids, leases);
    }
    const parts = [encodeLeaseLeasesResponse({ header, leases: [] }), await leases];
    return ids.length <= IDS_PER_BATCH
      ? Buffer.concat(parts)
      : this.#queue.enqueue(() => afterYield(parts), call);
  }

  async #encodeInBatches(ids: readonly bigint[]): Promise<Buffer> {
    const parts: Buffer[] = [];
    for (let from = 0; from < ids.length; from += IDS_PER_BATCH) {
      if (from > 0) await yieldToEventLoop(this.#clock);
      const leases = ids.slice(from, from + IDS_PER_BATCH).map((id) => ({ id }));
      parts.push(encodeLeaseLeasesResponse({ header: undefined, leases }));
    }
    return Buffer.concat(parts);
  }
}

/**
 * Returns a generator that yields once and then returns the buffers of an encoded response. The yield lets
 * the event loop run before the buffers are concatenated.
 */
function* afterYield(parts: Buffer[]): ResponseParts {
  yield;
  return parts;
}
