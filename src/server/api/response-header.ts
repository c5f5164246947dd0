/** Builds the `ResponseHeader` that most etcd responses carry. */

import type { ResponseHeader } from "../../codec/index.ts";
import type { MemberNode } from "../node/index.ts";

/** The cluster id, member id and Raft term, which appear in the header of an etcd response. */
export type HeaderSource = Pick<MemberNode, "clusterId" | "memberId" | "term">;

/**
 * Builds an etcd response header from the cluster id, the member id, the Raft term and the given revision.
 */
export function headerAt(revision: number, node: HeaderSource): ResponseHeader {
  return { clusterId: node.clusterId, memberId: node.memberId, revision, raftTerm: node.term };
}

/**
 * Adds the cluster id, member id and term to a response's top-level header, and returns the response. A
 * missing header is created with the current revision. The headers nested in a transaction's response are
 * left unchanged, as in etcd.
 */
export function completeHeader<T extends { header: ResponseHeader | undefined }>(
  response: T,
  node: MemberNode,
): T {
  const { header } = response;
  if (header === undefined) {
    response.header = headerAt(node.kv.currentRevision, node);
    return response;
  }
  header.clusterId = node.clusterId;
  header.memberId = node.memberId;
  header.raftTerm = node.term;
  return response;
}
