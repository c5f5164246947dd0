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
  /** The member that responded, and its cluster fingerprint ("" if it has none yet). */
  readonly memberId: bigint;
  readonly clusterFingerprint: string;
}

/**
 * Asks the members of an existing cluster who they are (GET /members), one URL after the other; `timeoutMs` is for
 * each. Throws UsageError, with what each URL answered, when none tells.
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
    `no member of the cluster could be asked for its members (${failures.join("; ")})`,
    "Check that the peer URLs of the cluster are right and that its members run.",
  );
}

/** Asks the members at these URLs, one after the other. Rejects when none tells. */
export type AskMembers = (peerUrls: readonly string[]) => Promise<ClusterMembers>;

/**
 * Where another process runs as the same member, on a copy of its data: it answers at one of the member's own URLs. To be
 * asked before this one listens.
 */
export async function findTwin(
  { memberId, clusterId }: PeerIdentity,
  clusterFingerprint: string,
  ownUrls: readonly string[],
  ask: AskMembers,
): Promise<string | undefined> {
  const isTwinAt = async (url: string): Promise<boolean> => {
    try {
      const found = await ask([url]);
      return (
        found.clusterId === clusterId &&
        found.memberId === memberId &&
        found.clusterFingerprint === clusterFingerprint
      );
    } catch {
      return false;
    }
  };
  const answers = await Promise.all(ownUrls.map(isTwinAt));
  return ownUrls[answers.indexOf(true)];
}

/** What the member at one URL says. Rejects when it does not. */
function fetchFrom(dialer: Dialer, url: string, timeoutMs: number, clock: Clock): Promise<ClusterMembers> {
  return new Promise((resolve, reject) => {
    const request = dialer.request({ url, method: "GET", path: "/members", headers: {} });
    const timer = clock.after(timeoutMs, () =>
      request.destroy(new Error(`no answer within ${timeoutMs} ms`)),
    );
    request.on("error", reject);
    request.on("close", () => {
      timer.cancel();
      reject(new Error("the connection was closed"));
    });
    request.on("response", (response) => {
      response.on("error", reject);
      readAnswer(response).then(resolve, (error: Error) => {
        reject(error);
        request.destroy();
      });
    });
    request.end();
  });
}

async function readAnswer(response: IncomingMessage): Promise<ClusterMembers> {
  const { clusterId, from, fingerprint } = decodeHandshake(response.headers);
  const parts: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of response as AsyncIterable<Buffer>) {
    bytes += chunk.length;
    if (bytes > peerLimits.membersBytesMax) throw new DecodeError("the list of members is too long");
    parts.push(chunk);
  }
  if (response.statusCode !== 200) throw new DecodeError(`answered ${response.statusCode}`);
  if (clusterId === 0n) throw new DecodeError("the answer names no cluster");
  const members = decodeMembers(Buffer.concat(parts).toString("utf8"));
  return { clusterId, members, memberId: from, clusterFingerprint: fingerprint };
}
