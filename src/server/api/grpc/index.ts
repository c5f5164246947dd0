import type { TransportFactory } from "../transport/transport.ts";
import { WireTransport } from "./grpc-server.ts";

export { timeoutMsOf } from "./grpc-timeout.ts";

/** HTTP/2 and gRPC by our own hand, the default transport (DESIGN.md). */
export const createWireTransport: TransportFactory = (methods, options) =>
  new WireTransport(methods, options);
