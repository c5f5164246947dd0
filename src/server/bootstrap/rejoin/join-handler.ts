/** The part of --rejoin that runs in a member with data: reports its status and, on the leader, adds empty members. */

import type { Member } from "../../../codec/index.ts";
import { hexId } from "../../../lib/text/format.ts";
import type { Config } from "../../config/index.ts";
import type { MemberNode } from "../../node/index.ts";
import type { JoinRequest, JoinResult, RejoinClient, RejoinHandler, RejoinStatus } from "../../peer/index.ts";
import { haveSameUrls } from "../cluster-bootstrap.ts";

/** Returns the part of a process's status that comes from its flags. */
export function urlsInFlags({ peers }: Config): Pick<RejoinStatus, "peerUrls" | "listedUrls"> {
  return { peerUrls: peers.self.peerUrls, listedUrls: peers.members.flatMap(({ peerUrls }) => peerUrls) };
}

export class JoinHandler implements RejoinHandler {
  readonly #config: Config;
  readonly #clusterId: bigint;
  readonly #node: () => MemberNode | undefined;
  readonly #client: RejoinClient;
  #isChanging = false;

  /** @param node - Returns this member's node, or undefined if the node has not been created yet. */
  constructor(config: Config, clusterId: bigint, node: () => MemberNode | undefined, client: RejoinClient) {
    this.#config = config;
    this.#clusterId = clusterId;
    this.#node = node;
    this.#client = client;
  }

  status(): RejoinStatus {
    const node = this.#node();
    const leader = node?.hasLeaderContact ? node.state.membership.get(node.leaderId) : undefined;
    const leaderUrls = leader?.peerUrls ?? [];
    return { ...urlsInFlags(this.#config), clusterId: this.#clusterId, leaderUrls, attempt: "" };
  }

  async join(request: JoinRequest): Promise<JoinResult> {
    try {
      return { members: await this.#join(request) };
    } catch (error) {
      return { reason: error instanceof Error ? error.message : String(error) };
    }
  }

  async #join(request: JoinRequest): Promise<Member[]> {
    const node = this.#node();
    if (!this.#config.peers.isRejoining) throw new Error("the leader was started without --rejoin");
    if (node?.raft.isLeader !== true || request.clusterId !== this.#clusterId)
      throw new Error(`this member is not the leader of cluster ${hexId(request.clusterId)}`);
    if (node.state.timelines.isPending) throw new Error("the leader is still starting");
    // This confirms that the leader has a quorum, and that its member list is current.
    await node.reads.waitForReadIndex();
    // The old member is chosen before the sender is checked, so that a delayed request cannot remove its successor.
    const old = replacedMember(node, request);
    await this.#assertWaiting(request);
    if (this.#isChanging) throw new Error("another member is being added");
    this.#isChanging = true;
    try {
      if (old !== undefined) {
        assertGone(node, old);
        await node.members.remove(old.id);
      }
      const { member, members } = await node.members.addPendingVoter(request.peerUrls);
      node.log.info("added a member that has no data; it will vote once it has caught up", {
        name: request.name,
        peer: hexId(member.id),
        replaces: old && hexId(old.id),
      });
      return members;
    } finally {
      this.#isChanging = false;
    }
  }

  /** Throws unless the sender is the process that the leader reaches at the peer URLs, and is still waiting. */
  async #assertWaiting({ peerUrls, attempt }: JoinRequest): Promise<void> {
    for (const url of peerUrls) {
      const status = await this.#client.statusAt(url).catch((error: Error) => {
        throw new Error(`the leader cannot reach this member at ${url}: ${error.message}`);
      });
      if (status.attempt !== attempt || status.clusterId !== 0n)
        throw new Error(`the leader reaches another process at ${url}`);
    }
  }
}

/** Returns the member that has the sender's peer URLs, if any. Throws if another member has the sender's name. */
function replacedMember(node: MemberNode, request: JoinRequest): Member | undefined {
  const members = node.state.membership.list();
  const old = members.find((member) => haveSameUrls(member, request));
  const namesake = members.find((member) => member !== old && member.name === request.name);
  if (namesake === undefined) return old;
  throw new Error(
    `member ${hexId(namesake.id)} at ${namesake.peerUrls.join(",")} already has the name ${request.name}; ` +
      `use another --name, or run "metastore member remove ${hexId(namesake.id)}" if that member is lost`,
  );
}

/** Throws unless this member still leads and has no connection to `old`. */
function assertGone({ raft, memberId, network }: MemberNode, old: Member): void {
  if (!raft.isLeader) throw new Error("the leader has changed");
  if (old.id === memberId || network.connectedSinceMs(old.id) !== undefined)
    throw new Error(`member ${hexId(old.id)} has the same peer URLs and is still running`);
}
