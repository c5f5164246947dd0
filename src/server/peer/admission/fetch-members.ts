/**
 * Client for `GET /members` on a peer URL. A starting member uses it, for example, to join a cluster, to
 * check its bootstrap flags, and to detect that it is already running elsewhere.
 */

import type { Member } from "../../../codec/index.ts";
import type { Clock } from "../../../lib/clock.ts";
import { DecodeError, UsageError } from "../../../lib/errors.ts";
import type { TlsSource } from "../../../tls/index.ts";
import { Dialer, fetchText } from "../http/dialer.ts";
import { decodeHandshake, STANDING_HEADER } from "../http/headers.ts";
import type { PeerIdentity, PeerStatus } from "../types.ts";
import { decodeMembers } from "./members-json.ts";

const standings = ["empty", "hasLeader", "hasNoLeader"] as const;

/** What a member reports about itself: that it has no data, or else whether it is in contact with a leader. */
export type Standing = (typeof standings)[number];

/**
 * Returns this member's standing. A cluster begins its timeline before it serves a client, so a log without that entry
 * holds no client's write.
 */
export function standingOf({ identityInfo: info, hasLeaderContact }: PeerStatus): Standing {
  if (info.clusterFingerprint === "" && info.fingerprintOnDisk === undefined && !info.isRestored)
    return "empty";
  return hasLeaderContact ? "hasLeader" : "hasNoLeader";
}

export interface ClusterMembers {
  readonly clusterId: bigint;
  readonly members: readonly Member[];
  /** The id of the member that returned the member list. */
  readonly memberId: bigint;
  readonly clusterFingerprint: string;
  /** Undefined if the member's release does not report it. */
  readonly standing?: Standing | undefined;
}

/**
 * Fetches the member list of a running cluster, trying each peer URL in turn with a timeout of `timeoutMs`
 * each.
 * @throws UsageError if no URL returns a member list. The message gives the reason for each URL.
 */
export async function fetchMembers(
  peerUrls: readonly string[],
  tls: TlsSource | undefined,
  timeoutMs: number,
  clock: Clock,
): Promise<ClusterMembers> {
  const dialer = new Dialer(tls);
  const failures: string[] = [];
  for (const url of peerUrls) {
    try {
      return await fetchFrom(dialer, url, timeoutMs, clock);
    } catch (error) {
      failures.push(`${url}: ${error instanceof Error ? error.message : String(error)}`);
    }
  }
  throw new UsageError(
    `could not fetch the member list from any member of the cluster (${failures.join("; ")})`,
    "Check that the cluster's peer URLs are correct and that its members are running.",
  );
}

/** Fetches the member list from the first of the peer URLs that returns one. Rejects if none does. */
export type FetchMembers = (peerUrls: readonly string[]) => Promise<ClusterMembers>;

/**
 * Checks whether another process is already running as this member, by querying this member's own peer URLs.
 * Returns the URL at which such a process responds, or undefined. Call this before opening the peer
 * listeners, or the member would find itself.
 */
export async function findDuplicateProcess(
  { memberId, clusterId }: PeerIdentity,
  clusterFingerprint: string,
  ownUrls: readonly string[],
  fetch: FetchMembers,
): Promise<string | undefined> {
  const isDuplicateAt = async (url: string): Promise<boolean> => {
    try {
      const found = await fetch([url]);
      return (
        found.clusterId === clusterId &&
        found.memberId === memberId &&
        found.clusterFingerprint === clusterFingerprint
      );
    } catch {
      return false;
    }
  };
  const results = await Promise.all(ownUrls.map(isDuplicateAt));
  return ownUrls[results.indexOf(true)];
}

/**
 * Fetches the member list from one peer URL. Rejects on a timeout, a connection error or an invalid response.
 */
async function fetchFrom(
  dialer: Dialer,
  url: string,
  timeoutMs: number,
  clock: Clock,
): Promise<ClusterMembers> {
  const request = { url, method: "GET", path: "/members", headers: {} } as const;
  const { status, headers, body } = await fetchText(dialer, request, timeoutMs, clock);
  const { clusterId, from, fingerprint } = decodeHandshake(headers);
  if (status !== 200) throw new DecodeError(`unexpected HTTP status ${status}`);
  if (clusterId === 0n) throw new DecodeError("the peer's response to GET /members has no cluster ID header");
  const standing = standings.find((each) => each === headers[STANDING_HEADER]);
  return {
    clusterId,
    members: decodeMembers(body),
    memberId: from,
    clusterFingerprint: fingerprint,
    standing,
  };
}
