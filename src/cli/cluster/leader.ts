/** Finds the current leader by querying the status of every endpoint. */

import type { EndpointStatus, Member } from "../../client/index.ts";
import type { Connected } from "../framework/connected.ts";
import { quorumHint } from "../framework/errors/error-report.ts";
import { CommandError, exitCode } from "../framework/errors/exit-codes.ts";

export interface FoundLeader {
  readonly leader: Member;
  readonly members: readonly Member[];
  readonly term: number;
  /** Index of the leader among the client's endpoints, or undefined if the leader is not one of them. */
  readonly endpointIndex: number | undefined;
}

/**
 * Returns the cluster's leader. If the endpoints report different leaders, the report with the highest Raft
 * term wins.
 * @throws CommandError if no endpoint knows a leader.
 * @throws MetaStoreError if no endpoint responds or the member list cannot be read.
 */
export async function findLeader({ client }: Connected): Promise<FoundLeader> {
  const statuses = await client.maintenance.endpointStatusUntil((results) => results.some(knowsLeader));
  const newest = statuses.filter(knowsLeader).sort((a, b) => b.status.raftTerm - a.status.raftTerm)[0];
  if (newest === undefined) {
    const failure = statuses.find(({ status }) => status === undefined)?.error;
    if (failure !== undefined && statuses.every(({ status }) => status === undefined)) throw failure;
    throw new CommandError("UNAVAILABLE", exitCode.unavailable, "the cluster has no leader", quorumHint());
  }
  const { leader: leaderId, raftTerm: term } = newest.status;
  const { members } = await client.cluster.memberList({ serializable: true });
  const leader = members.find(({ id }) => id === leaderId) ?? unknownMember(leaderId);
  const own = statuses.find(({ status }) => status?.header?.memberId === leaderId);
  return { leader, members, term, endpointIndex: own?.endpointIndex };
}

type SuccessfulStatus = EndpointStatus & { readonly status: NonNullable<EndpointStatus["status"]> };

function knowsLeader(result: EndpointStatus): result is SuccessfulStatus {
  return result.status !== undefined && result.status.leader !== 0n;
}

/**
 * Returns a placeholder for a leader that is not in the member list. This can happen if the member that
 * supplied the list is out of date.
 */
function unknownMember(id: bigint): Member {
  return { id, name: "", peerUrls: [], clientUrls: [], isLearner: false };
}
