import { createGrpcServer, type TransportFactory } from "../../src/server/api/index.ts";
import { createGrpcTransport } from "./grpc-js/index.ts";

/**
 * The transports that the protocol tools can test, by their `--transport` name. `wire` is this project's gRPC
 * server.
 */
export const transports: Readonly<Record<string, TransportFactory>> = {
  "grpc-js": createGrpcTransport,
  wire: createGrpcServer,
};

export function transportNamed(name: string): TransportFactory {
  const factory = transports[name];
  if (factory === undefined) {
    throw new Error(`unknown transport "${name}"; use one of: ${Object.keys(transports).join(", ")}`);
  }
  return factory;
}
