/**
 * Builds the bootstrap flags of simulated members, and runs the production code that decides how a member
 * starts.
 */

import {
  type ClusterStart,
  decideClusterStart,
  type RemoteCluster,
} from "../../src/server/bootstrap/cluster-bootstrap.ts";
import { clusterIdOf, memberIdOf } from "../../src/server/bootstrap/ids.ts";
import type { InitialMember, InitialMembers } from "../../src/server/config/sections/members.ts";

export const CLUSTER_ID = 0xc1n;
const TOKEN = "sim";

export function peerUrlOf(id: bigint): string {
  return `http://m${id}:2380`;
}

/** Returns the id of the host that the first URL names, or 0 if it names none. */
export function idAt([url = ""]: readonly string[]): bigint {
  return BigInt(/m(\d+):/.exec(url)?.[1] ?? 0);
}

function initialMember(id: bigint): InitialMember {
  return { name: `m${id}`, peerUrls: [peerUrlOf(id)] };
}

/** Returns the correct bootstrap flags for a member. */
export function flagsOf(
  id: bigint,
  members: readonly bigint[],
  state: InitialMembers["state"],
): InitialMembers {
  const named = [...new Set([...members, id])].map(initialMember);
  return { self: named.find(({ name }) => name === `m${id}`)!, members: named, state, token: TOKEN };
}

/**
 * Maps between the ids of the founding members and short ids. Production code derives long ids from the
 * flags; the simulation uses short ones to keep traces readable.
 */
export class FoundingMembers {
  readonly #short = new Map<bigint, bigint>();
  readonly #long = new Map<bigint, bigint>();
  readonly #clusterId: bigint;

  constructor(founders: readonly bigint[]) {
    for (const id of founders) {
      const long = memberIdOf([peerUrlOf(id)], TOKEN);
      this.#short.set(long, id);
      this.#long.set(id, long);
    }
    this.#clusterId = clusterIdOf([...this.#long.values()]);
  }

  /**
   * Decides how a member with an empty data directory starts. Throws `UsageError` in the same cases as the
   * server.
   */
  async decide(
    initial: InitialMembers,
    queryPeers: (peerUrls: readonly string[]) => Promise<RemoteCluster>,
  ): Promise<ClusterStart> {
    const fetchMembers = async (urls: readonly string[]): Promise<RemoteCluster> => {
      const { clusterId, members } = await queryPeers(urls);
      const long = members.map((member) => ({ ...member, id: this.#long.get(member.id) ?? member.id }));
      return { clusterId: clusterId === CLUSTER_ID ? this.#clusterId : clusterId, members: long };
    };
    const start = await decideClusterStart({ initial, onDisk: undefined, fetchMembers });
    return start.identity.clusterId === this.#clusterId ? this.#shortened(start) : start;
  }

  #shortened(start: ClusterStart): ClusterStart {
    const idOf = (long: bigint): bigint => this.#short.get(long) ?? long;
    const identity = { clusterId: CLUSTER_ID, memberId: idOf(start.identity.memberId) };
    if (start.kind === "restart") return { ...start, identity };
    const members = start.members.map((member) => ({ ...member, id: idOf(member.id) }));
    if (start.kind === "join") return { ...start, identity, members };
    const changes = start.changes.map((change) => ({ ...change, nodeId: idOf(change.nodeId) }));
    return { ...start, identity, members, changes };
  }
}
