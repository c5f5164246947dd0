/**
 * The server side of etcd's Lease API. A lease has a time to live (TTL), and the keys attached to it are
 * deleted when it expires or is revoked.
 */

import {
  encodeLeaseGrantResponse,
  encodeLeaseLeasesResponse,
  encodeLeaseRevokeResponse,
  encodeLeaseTimeToLiveResponse,
  type ResponseHeader,
} from "../../../../codec/index.ts";
import type { Clock } from "../../../../lib/clock.ts";
import type { Handlers } from "../../dispatch/rpc-table.ts";
import { mapResult } from "../../operations.ts";
import { completeHeader, headerAt } from "../../response-header.ts";
import { areLongKeys, partsOfTimeToLive, type ResponseParts } from "../shared/chunked-encoder.ts";
import { type Call, LargeResponseQueue } from "../shared/large-response-queue.ts";
import type { ServiceContext } from "../shared/service-context.ts";
import { KeepAliveCall } from "./keep-alive.ts";

/**
 * Creates the handlers of the `etcdserverpb.Lease` gRPC service, which grants, renews, revokes and lists
 * leases.
 */
export function createLeaseService(context: ServiceContext): Handlers<"etcdserverpb.Lease"> {
  const { node, operations } = context;
  const largeResponses = new LargeResponseQueue(context.memory);
  const listEncoder = new LeaseListEncoder(context.clock, largeResponses);
  const keepAlives = { pendingCount: 0 };

  return {
    LeaseGrant: async (request, call) =>
      encodeLeaseGrantResponse(completeHeader(await operations.leaseGrant(request, call), node)),
    LeaseRevoke: (request, call) =>
      mapResult(operations.leaseRevoke(request, call), (response) =>
        encodeLeaseRevokeResponse(completeHeader(response, node)),
      ),
    LeaseKeepAlive: (stream, decode) => new KeepAliveCall(stream, context, keepAlives).open(decode),
    LeaseTimeToLive: (request, call) =>
      operations.leaseTimeToLive(request, call).then(async (response) => {
        completeHeader(response, node);
        if (!areLongKeys(response.keys)) return encodeLeaseTimeToLiveResponse(response);
        return largeResponses.enqueue(() => partsOfTimeToLive(response), call);
      }),
    LeaseLeases: (_request, call) =>
      operations
        .leases(call)
        .then(async (ids) => listEncoder.encode(headerAt(node.kv.currentRevision, node), ids, call)),
  };
}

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
      if (from > 0) await this.#clock.timeSlices.next();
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
