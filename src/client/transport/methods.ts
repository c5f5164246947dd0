/** Paths and codecs of the gRPC methods that the client calls. Those of unary methods are generated from proto/. */

export { unaryMethods as methods } from "../../codec/index.ts";

/**
 * Describes a unary gRPC method, including its URL path and the functions that encode its request and decode
 * its response.
 */
export interface UnaryMethod<Request, Response> {
  readonly path: string;
  /** True if the method changes nothing, so that it is safe to retry. */
  readonly isRead: boolean;
  readonly encode: (request: Request) => Buffer;
  readonly decode: (bytes: Buffer) => Response;
}

/** The standard gRPC health check. Every running member responds to it without authentication. */
export const healthPath = "/grpc.health.v1.Health/Check";
export const watchPath = "/etcdserverpb.Watch/Watch";
export const snapshotPath = "/etcdserverpb.Maintenance/Snapshot";
export const keepAlivePath = "/etcdserverpb.Lease/LeaseKeepAlive";
