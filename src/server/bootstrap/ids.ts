/**
 * Derives member and cluster ids deterministically, so that all founding members compute the same ids without
 * communicating. An id is the first 8 bytes of a SHA-1 hash, as in etcd. The hash has no security purpose.
 */

import { createHash } from "node:crypto";
import type { Clock } from "../../lib/clock.ts";

/** Computes the id of one of a new cluster's initial members from its peer URLs and the cluster token. */
export function memberIdOf(peerUrls: readonly string[], clusterToken: string): bigint {
  return digest([...peerUrls].sort().join("") + clusterToken);
}

/**
 * Returns a function that creates the id of a member that is added to a running cluster. The id includes the time
 * and a counter, so that it differs from the id of an earlier member with the same URLs.
 */
export function memberIdGenerator(clock: Clock): (peerUrls: readonly string[]) => bigint {
  let count = 0;
  return (peerUrls) => memberIdOf(peerUrls, `${clock.wallMs()} ${count++}`);
}

/** Returns the id of the cluster that has these founding members. */
export function clusterIdOf(memberIds: readonly bigint[]): bigint {
  const bytes = Buffer.alloc(8 * memberIds.length);
  const sorted = [...memberIds].sort((left, right) => (left < right ? -1 : 1));
  for (const [i, id] of sorted.entries()) bytes.writeBigUInt64BE(id, i * 8);
  return digest(bytes);
}

function digest(content: string | Buffer): bigint {
  return createHash("sha1").update(content).digest().readBigUInt64BE(0);
}
