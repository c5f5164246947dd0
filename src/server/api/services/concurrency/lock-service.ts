/** The server side of etcd's Lock API, with its Lock and Unlock methods. */

import {
  decodeLockRequest,
  decodeUnlockRequest,
  encodeHeaderOnlyResponse,
  encodeLockResponse,
} from "../../../../codec/index.ts";
import { EMPTY } from "../../../../lib/bytes.ts";
import { recorded } from "../../dispatch/audit.ts";
import { completeHeader } from "../../response-header.ts";
import type { MethodHandler, UnaryHandler } from "../../transport/transport.ts";
import type { ServiceContext } from "../shared/service-context.ts";
import { WaitQueue } from "./wait-queue.ts";

/**
 * Creates the handlers of etcd's `v3lockpb.Lock` gRPC service, which provides distributed locks. Clients get
 * a lock in the order in which they joined its queue (see wait-queue.ts).
 */
export function createLockService(context: ServiceContext): Record<string, MethodHandler> {
  const { node, operations } = context;
  const queue = new WaitQueue(context);

  const lock: UnaryHandler = async (bytes, call) => {
    const { name, lease } = recorded(decodeLockRequest(bytes), call);
    const request = { name, lease, value: undefined, expiredMessage: "mutex: session is expired" };
    const { header, key } = await queue.acquire(request, call);
    return encodeLockResponse({ header, key });
  };

  const unlock: UnaryHandler = async (bytes, call) => {
    const { key } = recorded(decodeUnlockRequest(bytes), call);
    const response = await operations.deleteRange({ key, rangeEnd: EMPTY, prevKv: false }, call);
    return encodeHeaderOnlyResponse({ header: completeHeader(response, node).header });
  };

  return { Lock: { kind: "unary", handle: lock }, Unlock: { kind: "unary", handle: unlock } };
}
