/**
 * Entry point of the gRPC transport, which carries etcd API calls over HTTP/2. The API's handlers are defined
 * elsewhere and passed in.
 */

import type { TransportFactory } from "../transport/transport.ts";
import { GrpcServer } from "./grpc-server.ts";

export { timeoutMsOf } from "./grpc-timeout.ts";
export { ConnectionShare, FairScheduler } from "./http2/fair-scheduler.ts";

/** Creates the gRPC server, which runs on this project's own HTTP/2 implementation (see ../DESIGN.md). */
export const createGrpcServer: TransportFactory = (methods, options) => new GrpcServer(methods, options);
