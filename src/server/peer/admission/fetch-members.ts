/**
 * Client for `GET /members` on a peer URL. A starting member uses it, for example, to join a cluster, to
 * check its bootstrap flags, and to detect that it is already running elsewhere.
 */

import type { IncomingMessage } from "node:http";
import type { Member } from "../../../codec/index.ts";
import type { Clock } from "../../../lib/clock.ts";
import { DecodeError, UsageError } from "../../../lib/errors.ts";
import type { TlsSource } from "../../../tls/index.ts";
import { Dialer } from "../http/dialer.ts";
import { decodeHandshake } from "../http/headers.ts";
import { peerLimits } from "../limits.ts";
import type { PeerIdentity } from "../types.ts";
import { decodeMembers } from "./members-json.ts";

export interface ClusterMembers {
  readonly clusterId: bigint;
  readonly members: readonly Member[];
  /** The id of the member that returned the member list. */
  readonly memberId: bigint;
  readonly clusterFingerprint: string;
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
function fetchFrom(dialer: Dialer, url: string, timeoutMs: number, clock: Clock): Promise<ClusterMembers> {
  return new Promise((resolve, reject) => {
    const request = dialer.request({ url, method: "GET", path: "/members", headers: {} });
    const timer = clock.after(timeoutMs, () =>
      request.destroy(new Error(`no response within ${timeoutMs} ms`)),
    );
    request.on("error", reject);
    request.on("close", () => {
      timer.cancel();
      reject(new Error("the connection was closed"));
    });
    request.on("response", (response) => {
      response.on("error", reject);
      readMembersResponse(response).then(resolve, (error: Error) => {
        reject(error);
        request.destroy();
      });
    });
    request.end();
  });
}

async function readMembersResponse(response: IncomingMessage): Promise<ClusterMembers> {
  const { clusterId, from, fingerprint } = decodeHandshake(response.headers);
  const parts: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of response as AsyncIterable<Buffer>) {
    bytes += chunk.length;
    if (bytes > peerLimits.membersBytesMax)
      throw new DecodeError(
        `the peer's member list is too large: the limit is ${peerLimits.membersBytesMax} bytes`,
      );
    parts.push(chunk);
  }
  if (response.statusCode !== 200) throw new DecodeError(`unexpected HTTP status ${response.statusCode}`);
  if (clusterId === 0n) throw new DecodeError("the peer's response to GET /members has no cluster ID header");
  const members = decodeMembers(Buffer.concat(parts).toString("utf8"));
  return { clusterId, members, memberId: from, clusterFingerprint: fingerprint };
}
