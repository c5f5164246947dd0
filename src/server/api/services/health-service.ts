/** Implements the standard gRPC health checking protocol (`grpc.health.v1.Health`). */

import {
  decodeHealthCheckRequest,
  encodeHealthCheckResponse,
  encodeHealthListResponse,
  servingStatus,
} from "../../../codec/index.ts";
import { grpcCode, StatusError } from "../../../lib/errors.ts";
import type { MethodHandler } from "../transport/transport.ts";

/** In a gRPC health check, the empty service name asks for the health of the whole server. */
const WHOLE_SERVER = "";

const serving = encodeHealthCheckResponse({ status: servingStatus.serving });
const serviceUnknown = encodeHealthCheckResponse({ status: servingStatus.serviceUnknown });
const list = encodeHealthListResponse({
  statuses: new Map([[WHOLE_SERVER, { status: servingStatus.serving }]]),
});

/**
 * Creates the handlers of the gRPC Health service. They always report the server as SERVING, because it only
 * accepts calls while it is serving.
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
