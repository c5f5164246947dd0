/**
 * The server side of etcd's Lease API. A lease has a time to live (TTL), and the keys attached to it are
 * deleted when it expires or is revoked.
 */

import {
  encodeLeaseGrantResponse,
  encodeLeaseRevokeResponse,
  encodeLeaseTimeToLiveResponse,
} from "../../../../codec/index.ts";
import type { Handlers } from "../../dispatch/rpc-table.ts";
import { mapResult } from "../../operations.ts";
import { completeHeader, headerAt } from "../../response-header.ts";
import { areLongKeys, partsOfTimeToLive } from "../shared/chunked-encoder.ts";
import { LargeResponseQueue } from "../shared/large-response-queue.ts";
import type { ServiceContext } from "../shared/service-context.ts";
import { KeepAliveCall } from "./keep-alive.ts";
import { LeaseListEncoder } from "./lease-list.ts";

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
