/**
 * Handles membership requests such as `metastore member add`. Each request is checked and then passed to the
 * leader, which proposes it as a Raft configuration change.
 */

import type { Member } from "../../../codec/index.ts";
import { RequestError } from "../../../lib/errors.ts";
import type { Series } from "../../../lib/metrics/metrics.ts";
import { type ConfChangeType, confChangeType } from "../../raft/index.ts";
import { encodeProposedChange, type MemberChange } from "../../state/index.ts";
import type { MemberNode } from "../node.ts";
import type { ClientCall } from "../types.ts";

/**
 * Time for which a peer must have been continuously connected to count as healthy, in milliseconds (etcd's
 * `HealthInterval`).
 */
const HEALTHY_MS = 5_000;
/**
 * Fraction of the leader's Raft log that a learner must have replicated before it can be promoted to a voter.
 */
const LEARNER_READY_SHARE = 0.9;

export interface MemberAdded {
  readonly member: Member;
  readonly members: Member[];
}

/**
 * Adds, removes, updates and promotes cluster members, one change at a time (Raft dissertation, section 4.1).
 * Each change is one log entry, and must be applied before Raft accepts the next.
 *
 * With `--strict-reconfig-check`, adding a member, promoting a learner and removing a voter must first pass
 * quorum and health checks like etcd's. Every change is also validated when it is applied.
 */
export class MemberChanges {
  readonly #node: MemberNode;
  readonly promotedTotal: Series;

  constructor(node: MemberNode) {
    this.#node = node;
    const { metrics } = node;
    this.promotedTotal = metrics.counter(
      "etcd_server_learner_promote_successes",
      "Number of learners that this member promoted while it was the leader.",
    );
    metrics.gaugeFrom("etcd_server_is_learner", "1 if this member is a learner, otherwise 0.", () =>
      Number(node.isLearner),
    );
    metrics.gaugeFrom(
      "etcd_server_id",
      "Always 1. The label is this member's id in hexadecimal.",
      () => [{ labels: { server_id: node.memberId.toString(16) }, value: 1 }],
      ["server_id"],
    );
  }

  /**
   * Adds a voter or a learner.
   * @throws RequestError `memberNotEnoughStarted`, `unhealthy`, or an error of `Membership.check` or of the
   *   proposal.
   */
  async add(peerUrls: readonly string[], isLearner: boolean, call?: ClientCall): Promise<MemberAdded> {
    const { learnersMax } = this.#node.settings;
    // In the log, a maximum of 0 stands for no limit, so --max-learners=0 is enforced here.
    if (isLearner && learnersMax === 0) throw new RequestError("learnerTooMany");
    return await this.#add(peerUrls, isLearner, { learnersMax, isPendingVoter: false }, call);
  }

  /** Adds a learner that the leader promotes once it has caught up. It does not count against --max-learners. */
  addPendingVoter(peerUrls: readonly string[]): Promise<MemberAdded> {
    return this.#add(peerUrls, true, { learnersMax: 0, isPendingVoter: true });
  }

  async #add(
    peerUrls: readonly string[],
    isLearner: boolean,
    details: Pick<MemberChange, "learnersMax" | "isPendingVoter">,
    call?: ClientCall,
  ): Promise<MemberAdded> {
    if (this.#node.settings.isStrictReconfig) this.#assertSafeToAdd(isLearner);
    const sorted = [...peerUrls].sort();
    const id = this.#node.newMemberId(sorted);
    const type = isLearner ? confChangeType.addLearnerNode : confChangeType.addNode;
    const members = await this.#change(type, id, { ...emptyChange, ...details, peerUrls: sorted }, call);
    const member = members.find((each) => each.id === id) ?? this.#node.state.membership.get(id);
    return { member: member ?? { id, name: "", peerUrls: sorted, clientUrls: [], isLearner }, members };
  }

  /**
   * Validates a membership change on the leader and proposes it. The member that forwarded the change may have
   * checked it against an outdated member list.
   *
   * If the cluster has only one voter, a new voter is added as a learner first and is promoted automatically
   * later.
   */
  proposeAsLeader(type: ConfChangeType, id: bigint, change: Omit<MemberChange, "id">): Promise<Member[]> {
    const { raft, proposer, leaderTransfer, memberId } = this.#node;
    // A new leader does not know the current membership yet. LeaderForwarding retries on this error.
    if (raft.isApplyingEarlierTerms) return Promise.reject(new RequestError("leaderChanged"));
    if (type === confChangeType.removeNode) this.#assertRemovable(id);
    // This member was elected after `remove` had looked for the leader. The retry goes to its successor.
    if (type === confChangeType.removeNode && id === memberId)
      return leaderTransfer.transferAway().then(() => Promise.reject(new RequestError("leaderChanged")));
    const isAdded = type !== confChangeType.removeNode && type !== confChangeType.updateNode;
    if (isAdded && !change.isPromotion && this.#node.settings.isStrictReconfig) {
      this.#assertSafeToAdd(type === confChangeType.addLearnerNode);
    }
    const isVoter = type === confChangeType.addNode && !change.isPromotion;
    if (!isVoter || this.#voters().length !== 1) return proposer.proposeChange(type, id, change);
    const pendingVoter = { ...change, isPendingVoter: true, learnersMax: 0 };
    return proposer.proposeChange(confChangeType.addLearnerNode, id, pendingVoter);
  }

  /**
   * Throws RequestError if the member is unknown or is the last voter. With `--strict-reconfig-check`, also
   * throws if removing the member could cost the cluster its quorum.
   */
  #assertRemovable(id: bigint): void {
    const { membership } = this.#node.state;
    const member = membership.get(id);
    if (this.#node.settings.isStrictReconfig && member?.isLearner === false) this.#assertSafeToRemove(member);
    membership.check(confChangeType.removeNode, id, { ...emptyChange, id: noCommandId });
  }

  /**
   * Removes a member. If that member is the leader, it first tries to transfer leadership. Otherwise it might
   * exit before the others learn that its removal is committed, and in a cluster of two the remaining member
   * could not elect itself.
   */
  async remove(id: bigint, call?: ClientCall): Promise<Member[]> {
    const { raft, forwarding, leaderTransfer, peerRpc } = this.#node;
    this.#assertRemovable(id);
    if (id === raft.leader) {
      await forwarding.run(
        () => leaderTransfer.transferAway(),
        (leader) => peerRpc.leaderResign(leader),
        call,
      );
      this.#assertRemovable(id);
    }
    return await this.#change(confChangeType.removeNode, id, emptyChange, call);
  }

  async update(id: bigint, peerUrls: readonly string[], call?: ClientCall): Promise<Member[]> {
    return await this.#change(
      confChangeType.updateNode,
      id,
      { ...emptyChange, peerUrls: [...peerUrls] },
      call,
    );
  }

  /** Has the leader promote a learner to a voter. Only the leader knows the learner's progress. */
  promote(id: bigint, call?: ClientCall): Promise<Member[]> {
    return this.#node.forwarding.runAtMostOnce(
      () => this.promoteAsLeader(id, call),
      (leader) => this.#node.peerRpc.memberPromote(leader, id),
      call,
    );
  }

  async promoteAsLeader(id: bigint, call?: ClientCall): Promise<Member[]> {
    const { state, raft, settings } = this.#node;
    const change = { ...emptyChange, isPromotion: true };
    state.membership.check(confChangeType.addNode, id, { ...change, id: noCommandId });
    const { peers } = raft.status();
    const leader = peers.find((peer) => peer.id === this.#node.memberId);
    const learner = peers.find((peer) => peer.id === id);
    if (leader === undefined) throw new RequestError("notLeader");
    if (learner === undefined) throw new RequestError("memberNotFound");
    if (learner.match < leader.match * LEARNER_READY_SHARE) throw new RequestError("learnerNotReady");
    if (settings.isStrictReconfig) {
      const voters = this.#voters();
      const started = voters.filter(isStarted).length + 1;
      if (started < quorum(voters.length + 1)) throw new RequestError("memberNotEnoughStarted");
      // A learner that was in sync but is now disconnected would raise the quorum without helping to reach
      // it.
      const connected = [...voters.map((voter) => voter.id), id].filter((each) =>
        this.#isConnected(each),
      ).length;
      if (connected < quorum(voters.length + 1)) throw new RequestError("learnerNotReady");
    }
    const members = await this.#change(confChangeType.addNode, id, change, call);
    this.promotedTotal.value++;
    return members;
  }

  /**
   * Validates a membership change against the current member list and then passes it to the leader. Only the
   * leader knows whether another change is in progress.
   */
  async #change(
    type: ConfChangeType,
    id: bigint,
    change: Omit<MemberChange, "id">,
    call?: ClientCall,
  ): Promise<Member[]> {
    this.#node.state.membership.check(type, id, { ...change, id: noCommandId });
    return await this.#node.forwarding.runAtMostOnce(
      () => this.proposeAsLeader(type, id, change),
      (leader) =>
        this.#node.peerRpc.memberChange(leader, { type, nodeId: id, context: encodeProposedChange(change) }),
      call,
    );
  }

  /**
   * Throws if adding a member could cause a loss of quorum. A new voter raises the quorum before it can help
   * to reach it. For a new voter, the learners that await automatic promotion count as voters. For a new learner they
   * do not, so that one that has died does not keep others from joining. Each promotion is checked on its own.
   */
  #assertSafeToAdd(isLearner: boolean): void {
    const { membership } = this.#node.state;
    const pending = isLearner ? [] : membership.list().filter(({ id }) => membership.isPendingVoter(id));
    const voters = [...this.#voters(), ...pending];
    const started = voters.filter(isStarted).length;
    const isFirstPair = started === 1 && voters.length === 1;
    if (!isLearner && !isFirstPair && started < quorum(voters.length + 1)) {
      throw new RequestError("memberNotEnoughStarted");
    }
    if (voters.length > 1 && this.#countHealthy(voters) < quorum(voters.length + 1)) {
      throw new RequestError("unhealthy");
    }
  }

  /**
   * Throws unless the voters that remain after removing `member` include a quorum of started and connected
   * members.
   */
  #assertSafeToRemove(member: Member): void {
    const voters = this.#voters();
    const left = voters.filter(({ id }) => id !== member.id);
    if (left.filter(isStarted).length < quorum(left.length)) throw new RequestError("memberNotEnoughStarted");
    if (!this.#isConnected(member.id)) {
      // The member to be removed may reconnect at any moment, and its acknowledgement would then commit its
      // own removal.
      const connected = left.filter(({ id }) => this.#isConnected(id)).length;
      if (connected < quorum(left.length)) throw new RequestError("unhealthy");
      return;
    }
    if (this.#countHealthy(voters) - 1 < quorum(left.length)) throw new RequestError("unhealthy");
  }

  #voters(): Member[] {
    return this.#node.state.membership.list().filter(({ isLearner }) => !isLearner);
  }

  #isConnected(id: bigint): boolean {
    return id === this.#node.memberId || this.#node.network.connectedSinceMs(id) !== undefined;
  }

  #countHealthy(voters: readonly Member[]): number {
    const { memberId, network, clock } = this.#node;
    const nowMs = clock.nowMs();
    const isHealthy = (id: bigint): boolean => nowMs - (network.connectedSinceMs(id) ?? nowMs) >= HEALTHY_MS;
    return voters.filter(({ id }) => id === memberId || isHealthy(id)).length;
  }
}

const noCommandId = { proposer: 0n, incarnationId: 0, sequence: 0 };
const emptyChange: Omit<MemberChange, "id"> = {
  peerUrls: [],
  isPromotion: false,
  learnersMax: 0,
  isPendingVoter: false,
};

function quorum(voters: number): number {
  return Math.floor(voters / 2) + 1;
}

/**
 * Returns whether the member has ever started serving clients. A member's name in the member list is empty
 * until then.
 */
function isStarted({ name }: Member): boolean {
  return name !== "";
}
