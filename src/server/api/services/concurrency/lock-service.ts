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
import { Claims } from "./wait-queue.ts";

/** v3lockpb.Lock: locks for callers that have nothing but requests and answers. */
export function createLockService(context: ServiceContext): Record<string, MethodHandler> {
  const { node, operations } = context;
  const claims = new Claims(context);

  const lock: UnaryHandler = async (bytes, call) => {
    const { name, lease } = recorded(decodeLockRequest(bytes), call);
    const request = { name, lease, value: undefined, expiredMessage: "mutex: session is expired" };
    const { header, key } = await claims.acquire(request, call);
    return encodeLockResponse({ header, key });
  };

  const unlock: UnaryHandler = async (bytes, call) => {
    const { key } = recorded(decodeUnlockRequest(bytes), call);
    const response = await operations.deleteRange({ key, rangeEnd: EMPTY, prevKv: false }, call);
    return encodeHeaderOnlyResponse({ header: completeHeader(response, node).header });
  };

  return { Lock: { kind: "unary", handle: lock }, Unlock: { kind: "unary", handle: unlock } };
}
