/** Paths and codecs of the gRPC methods that the client calls. Those of unary methods are generated from proto/. */

import type { Metadata } from "@grpc/grpc-js";
import { unaryMethods as methods, type RangeRequest, type TxnRequest } from "../../codec/index.ts";

export { methods };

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
export const followPath = "/metastorepb.Archive/Follow";
export const keepAlivePath = "/etcdserverpb.Lease/LeaseKeepAlive";

const always = (): boolean => true;

/** For each method that a member without a leader may serve, a function that returns whether a request qualifies. */
const leaderlessRequests = new Map<object, (request: never) => boolean>([
  [methods.range, ({ serializable }: RangeRequest) => serializable],
  [methods.txn, isSerializable],
  [methods.memberList, ({ linearizable }: { readonly linearizable: boolean }) => !linearizable],
  [methods.stamps, always],
  [methods.timelines, always],
  [methods.leaseLeases, always],
  [methods.status, always],
  [methods.hashKv, always],
  [methods.defragment, always],
  [methods.backupSaved, always],
  // The member's own rejection explains that the cluster has too few running members.
  [methods.memberAdd, always],
  // etcd can also report "no leader" after it has forwarded a promotion, so that error would prove nothing.
  [methods.memberPromote, always],
]);

function isSerializable({ success, failure }: TxnRequest): boolean {
  const operations = [...success, ...failure];
  return (
    operations.length > 0 && operations.every((each) => each.case === "range" && each.request.serializable)
  );
}

/**
 * Returns true if only a member that has a leader should accept the request. For such a request, MetaStore and
 * etcd report "no leader" only before they propose anything.
 */
export function needsLeader<Request>(method: UnaryMethod<Request, unknown>, request: Request): boolean {
  return leaderlessRequests.get(method)?.(request as never) !== true;
}

/** Returns true if a member without a leader serves the request to a client that has only a password. */
export function acceptsLocalLogin<Request>(method: UnaryMethod<Request, unknown>, request: Request): boolean {
  const isListed = [methods.status, methods.memberList, methods.timelines].some(
    ({ path }) => path === method.path,
  );
  return isListed && !needsLeader(method, request);
}

/** The copies that {@link withLeaderRequired} has made. Nearly every call needs one, and the token rarely changes. */
const leaderRequiredCopies = new WeakMap<Metadata, Metadata>();

const leaderHeader = "hasleader";

export function isLeaderRequiredBy(metadata: Metadata): boolean {
  return metadata.get(leaderHeader).length > 0;
}

/**
 * Returns `metadata` with the header that makes a member without a leader reject a call or end a stream, instead
 * of leaving it pending.
 */
export function withLeaderRequired(metadata: Metadata): Metadata {
  let copy = leaderRequiredCopies.get(metadata);
  if (copy === undefined) {
    copy = metadata.clone();
    copy.set(leaderHeader, "true");
    leaderRequiredCopies.set(metadata, copy);
  }
  return copy;
}
