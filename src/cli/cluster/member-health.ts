/** Checks the health of every member in the member list, for `cluster resize` and `cluster health --members`. */

import type { EndpointHealth, Member } from "../../client/index.ts";
import { type Connected, withNewClient } from "../framework/connected.ts";

export interface MemberHealth {
  readonly member: Member;
  /** Why the member does not count toward a quorum. Undefined if it votes and serves linearizable reads. */
  readonly problem: string | undefined;
  /** The URL at which the member was checked, and the result. Undefined for a learner or a member without a URL. */
  readonly check?: { readonly url: string; readonly health: EndpointHealth; readonly isLeader: boolean };
}

/**
 * Reads the current member list and checks each member at its advertised addresses.
 * @throws MetaStoreError if the list cannot be read, which includes a cluster without a quorum.
 */
export async function checkMembers(connected: Connected): Promise<MemberHealth[]> {
  const { members } = await withNewClient(connected, ({ cluster }) => cluster.memberList());
  return await Promise.all(members.map((member) => checkMember(member, connected)));
}

async function checkMember(member: Member, connected: Connected): Promise<MemberHealth> {
  if (member.isLearner) return { member, problem: "is a learner" };
  let first: MemberHealth | undefined;
  for (const url of urlsOf(member, connected)) {
    const result = await checkAt(url, member, connected);
    if (result.problem === undefined) return result;
    first ??= result;
  }
  return first ?? { member, problem: "has never started" };
}

/**
 * Returns the member's addresses with the schemes of the user's endpoints, TLS first. The advertised scheme is ignored.
 * It changes while TLS is rolled out, and it must not cause a password to be sent in plain text.
 */
export function urlsOf({ clientUrls }: Member, { client, library, options }: Connected): string[] {
  const endpoints = library.parseEndpoints(options.endpoints ?? client.endpoints);
  const given = endpoints.map(({ secure }) => ((secure ?? options.tls !== undefined) ? "https:" : "http:"));
  const schemes = (["https:", "http:"] as const).filter((scheme) => given.includes(scheme));
  return [...new Set(schemes.flatMap((scheme) => clientUrls.map((url) => url.replace(/^https?:/, scheme))))];
}

async function checkAt(url: string, member: Member, connected: Connected): Promise<MemberHealth> {
  const [statuses, healths] = await withNewClient(
    connected,
    ({ maintenance }) => Promise.all([maintenance.endpointStatus(), maintenance.endpointHealth()]),
    [url],
  );
  const [{ status, error: statusError }, health] = [statuses[0]!, healths[0]!];
  const check = { url, health, isLeader: status?.leader === member.id };
  const error = health.error ?? statusError;
  if (error !== undefined) {
    const { causeText } = await import("../framework/errors/connection-diagnosis.ts");
    const cause = await causeText(error, { ...connected, options: { ...connected.options, endpoints: url } });
    return { member, check, problem: `is unhealthy at ${health.endpoint}: ${cause}` };
  }
  const isSame = status?.header?.memberId === member.id;
  return {
    member,
    check,
    problem: isSame ? undefined : `is not the member that responds at ${health.endpoint}`,
  };
}
