/** The server side of etcd's Lock API, with its Lock and Unlock methods. */

import { encodeHeaderOnlyResponse, encodeLockResponse } from "../../../../codec/index.ts";
import { EMPTY } from "../../../../lib/bytes.ts";
import type { Handlers } from "../../dispatch/rpc-table.ts";
import { completeHeader } from "../../response-header.ts";
import type { ServiceContext } from "../shared/service-context.ts";
import { WaitQueue } from "./wait-queue.ts";

/**
 * Creates the handlers of etcd's `v3lockpb.Lock` gRPC service, which provides distributed locks. Clients get
 * a lock in the order in which they joined its queue (see wait-queue.ts).
 */
export function createLockService(context: ServiceContext): Handlers<"v3lockpb.Lock"> {
  const { node, operations } = context;
  const queue = new WaitQueue(context);

  return {
    Lock: async ({ name, lease }, call) => {
      const request = { name, lease, value: undefined, expiredMessage: "mutex: session is expired" };
      const { header, key } = await queue.acquire(request, call);
      return encodeLockResponse({ header, key });
    },
    Unlock: async ({ key }, call) => {
      const response = await operations.deleteRange({ key, rangeEnd: EMPTY, prevKv: false }, call);
      return encodeHeaderOnlyResponse({ header: completeHeader(response, node).header });
    },
  };
}
