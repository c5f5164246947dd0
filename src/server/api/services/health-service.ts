/** Implements the standard gRPC health checking protocol (`grpc.health.v1.Health`). */

import {
  decodeHealthCheckRequest,
  encodeHealthCheckResponse,
  encodeHealthListResponse,
  servingStatus,
} from "../../../codec/index.ts";
import { grpcCode, StatusError } from "../../../lib/errors.ts";
import type { MethodHandler } from "../transport/transport.ts";

/** The empty service name stands for the whole server. It is the only name that etcd registers. */
const WHOLE_SERVER = "";

const serving = encodeHealthCheckResponse({ status: servingStatus.serving });
const serviceUnknown = encodeHealthCheckResponse({ status: servingStatus.serviceUnknown });
const list = encodeHealthListResponse({
  statuses: new Map([[WHOLE_SERVER, { status: servingStatus.serving }]]),
});

/**
 * Creates the handlers of the Health service. They are only reachable while the member is serving, so the
 * status of the server as a whole is always SERVING. Watch sends the status once and stays open until the
 * client or the server ends the call.
 */
export function createHealthService(): Record<string, MethodHandler> {
  return {
    Check: {
      kind: "unary",
      handle: (bytes) => {
        if (decodeHealthCheckRequest(bytes).service === WHOLE_SERVER) return serving;
        throw new StatusError(grpcCode.notFound, "unknown service");
      },
    },
    List: { kind: "unary", handle: () => list },
    Watch: {
      kind: "serverStream",
      handle: (bytes, stream) => {
        const isKnown = decodeHealthCheckRequest(bytes).service === WHOLE_SERVER;
        stream.send(isKnown ? serving : serviceUnknown);
      },
    },
  };
}
