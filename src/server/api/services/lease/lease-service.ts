/**
 * The server side of etcd's Lease API. A lease has a time to live (TTL), and the keys attached to it are
 * deleted when it expires or is revoked.
 */

import {
  decodeLeaseGrantRequest,
  decodeLeaseRevokeRequest,
  decodeLeaseTimeToLiveRequest,
  encodeLeaseGrantResponse,
  encodeLeaseRevokeResponse,
  encodeLeaseTimeToLiveResponse,
} from "../../../../codec/index.ts";
import { mapResult } from "../../operations.ts";
import { completeHeader, headerAt } from "../../response-header.ts";
import type { MethodHandler, UnaryHandler } from "../../transport/transport.ts";
import { areLongKeys, partsOfTimeToLive } from "../shared/chunked-encoder.ts";
import { LargeResponseQueue } from "../shared/large-response-queue.ts";
import type { ServiceContext } from "../shared/service-context.ts";
import { KeepAliveCall } from "./keep-alive.ts";
import { LeaseListEncoder } from "./lease-list.ts";

/**
 * Creates the handlers of the `etcdserverpb.Lease` gRPC service, which grants, renews, revokes and lists
 * leases.
 */
export function createLeaseService(context: ServiceContext): Record<string, MethodHandler> {
  const { node, operations } = context;
  const largeResponses = new LargeResponseQueue(context.clock);
  const listEncoder = new LeaseListEncoder(context.clock, largeResponses);
  const keepAlives = { pendingCount: 0 };

  const grant: UnaryHandler = (bytes, call) => {
    const request = decodeLeaseGrantRequest(bytes);
    return operations
      .leaseGrant(request, call)
      .then((response) => encodeLeaseGrantResponse(completeHeader(response, node)));
  };

  const revoke: UnaryHandler = (bytes, call) =>
    mapResult(operations.leaseRevoke(decodeLeaseRevokeRequest(bytes), call), (response) =>
      encodeLeaseRevokeResponse(completeHeader(response, node)),
    );

  const timeToLive: UnaryHandler = (bytes, call) =>
    operations.leaseTimeToLive(decodeLeaseTimeToLiveRequest(bytes), call).then(async (response) => {
      completeHeader(response, node);
      if (!areLongKeys(response.keys)) return encodeLeaseTimeToLiveResponse(response);
      return largeResponses.enqueue(() => partsOfTimeToLive(response), call);
    });

  const leases: UnaryHandler = (_bytes, call) =>
    operations
      .leases(call)
      .then(async (ids) => listEncoder.encode(headerAt(node.kv.currentRevision, node), ids, call));

  return {
    LeaseGrant: { kind: "unary", handle: grant },
    LeaseRevoke: { kind: "unary", handle: revoke },
    LeaseKeepAlive: {
      kind: "duplex",
      handle: (stream) => {
        new KeepAliveCall(stream, context, keepAlives).open();
      },
    },
    LeaseTimeToLive: { kind: "unary", handle: timeToLive },
    LeaseLeases: { kind: "unary", handle: leases },
  };
}
