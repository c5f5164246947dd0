/** Implements the standard gRPC health checking protocol (`grpc.health.v1.Health`). */

import { encodeHealthCheckResponse, encodeHealthListResponse, servingStatus } from "../../../codec/index.ts";
import { grpcCode, StatusError } from "../../../lib/errors.ts";
import type { Handlers } from "../dispatch/rpc-table.ts";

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
export function createHealthService(): Handlers<"grpc.health.v1.Health"> {
  return {
    Check: ({ service }) => {
      if (service === WHOLE_SERVER) return serving;
      throw new StatusError(grpcCode.notFound, "unknown service");
    },
    List: () => list,
    Watch: ({ service }, stream) => {
      stream.send(service === WHOLE_SERVER ? serving : serviceUnknown);
    },
  };
}
