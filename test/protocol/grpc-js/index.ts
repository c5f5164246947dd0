/** The reference gRPC transport, built on `@grpc/grpc-js`. */
import type { TransportFactory } from "../../../src/server/api/transport/transport.ts";
import { GrpcTransport } from "./grpc-transport.ts";

/**
 * Creates the reference transport. It does not throw; `listen` rejects with the system error if binding
 * fails.
 */
export const createGrpcTransport: TransportFactory = (methods, options) =>
  new GrpcTransport(methods, options);
