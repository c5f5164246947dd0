/**
 * Handles membership requests such as `metastore member add`. Each request is checked and then passed to the
 * leader, which proposes it as a Raft configuration change.
 */

import type { Member } from "../../../codec/index.ts";
import { RequestError } from "../../../lib/errors.ts";
import { type ConfChangeType, confChangeType, type RaftStatus } from "../../raft/index.ts";
import type { MemberChange, Membership } from "../../state/index.ts";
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

export interface MemberChangesOptions {
  readonly memberId: bigint;
  readonly membership: Membership;
  /** Whether to reject changes that would cause a loss of quorum (`--strict-reconfig-check`). */
  readonly isStrict: boolean;
  readonly learnersMax: number;
  /** Generates the id for a new member. */
  readonly newMemberId: (peerUrls: readonly string[]) => bigint;
  /**
   * Returns how long this member has been continuously connected to another, in milliseconds, or undefined if
   * it is not connected.
   */
  readonly connectedForMs: (member: bigint) => number | undefined;
  readonly raftStatus: () => RaftStatus;
  /**
   * Proposes a membership change and resolves with the member list once the leader has applied it. Rejects if
   * the state machine rejects the change.
   */
  readonly propose: (
    type: ConfChangeType,
    id: bigint,
    change: Omit<MemberChange, "id">,
    call?: ClientCall,
  ) => Promise<Member[]>;
}

/**
 * Adds, removes, updates and promotes cluster members, one change at a time (Raft dissertation, section 4.1).
 * Each change is one log entry, and must be applied before Raft accepts the next.
 *
 * With `--strict-reconfig-check`, adding a member, promoting a learner and removing a voter must first pass
 * quorum and health checks like etcd's. Every change is also validated when it is applied.
 */
export class MemberChanges {
  readonly #options: MemberChangesOptions;
  /** Number of learners that this member has promoted, for metrics. */
  promotedTotal = 0;

  constructor(options: MemberChangesOptions) {
    this.#options = options;
  }

  /**
   * Adds a voter or a learner.
   * @throws RequestError `memberNotEnoughStarted`, `unhealthy`, or an error of `Membership.check` or of the
   *   proposal.
   */
  async add(
    peerUrls: readonly string[],
    isLearner: boolean,
    call?: ClientCall,
  ): Promise<{ member: Member; members: Member[] }> {
    const { newMemberId, learnersMax, membership } = this.#options;
    // In the log, a maximum of 0 stands for no limit, so --max-learners=0 is enforced here.
    if (isLearner && learnersMax === 0) throw new RequestError("learnerTooMany");
    if (this.#options.isStrict) this.#assertSafeToAdd(isLearner);
    const sorted = [...peerUrls].sort();
    const id = newMemberId(sorted);
    const type = isLearner ? confChangeType.addLearnerNode : confChangeType.addNode;
    const members = await this.#change(type, id, { ...emptyChange, peerUrls: sorted, learnersMax }, call);
    const member = members.find((each) => each.id === id) ?? membership.get(id);
    return { member: member ?? { id, name: "", peerUrls: sorted, clientUrls: [], isLearner }, members };
  }

  /**
   * Validates a membership change on the leader and returns the change to propose to Raft. The member that
   * forwarded the change may have checked it against an outdated member list.
   *
   * If the cluster has only one voter, a new voter is added as a learner first and is promoted automatically
   * later.
   */
  prepareOnLeader<Change extends Omit<MemberChange, "id">>(
    type: ConfChangeType,
    id: bigint,
    change: Change,
  ): { readonly type: ConfChangeType; readonly change: Change } {
    if (type === confChangeType.removeNode) this.assertRemovable(id);
    const isAdded = type !== confChangeType.removeNode && type !== confChangeType.updateNode;
    if (isAdded && !change.isPromotion && this.#options.isStrict) {
      this.#assertSafeToAdd(type === confChangeType.addLearnerNode);
    }
    const isVoter = type === confChangeType.addNode && !change.isPromotion;
    if (!isVoter || this.#voters().length !== 1) return { type, change };
    return {
      type: confChangeType.addLearnerNode,
      change: { ...change, isPendingVoter: true, learnersMax: 0 },
    };
  }

  /**
   * Throws RequestError if the member is unknown or is the last voter. With `--strict-reconfig-check`, also
   * throws if removing the member could cost the cluster its quorum.
   */
  assertRemovable(id: bigint): void {
    const { membership, isStrict } = this.#options;
    const member = membership.get(id);
    if (isStrict && member?.isLearner === false) this.#assertSafeToRemove(member);
    membership.check(confChangeType.removeNode, id, { ...emptyChange, id: noCommandId });
  }

  async remove(id: bigint, call?: ClientCall): Promise<Member[]> {
    this.assertRemovable(id);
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

  /**
   * Promotes a learner to a voter. Must run on the leader, because only the leader knows the learner's
   * progress.
   */
  async promote(id: bigint, call?: ClientCall): Promise<Member[]> {
    const { membership, isStrict, raftStatus, memberId, connectedForMs } = this.#options;
    const change = { ...emptyChange, isPromotion: true };
    membership.check(confChangeType.addNode, id, { ...change, id: noCommandId });
    const { peers } = raftStatus();
    const leader = peers.find((peer) => peer.id === memberId);
    const learner = peers.find((peer) => peer.id === id);
    if (leader === undefined) throw new RequestError("notLeader");
    if (learner === undefined) throw new RequestError("memberNotFound");
    if (learner.match < leader.match * LEARNER_READY_SHARE) throw new RequestError("learnerNotReady");
    if (isStrict) {
      const voters = this.#voters();
      const started = voters.filter(isStarted).length + 1;
      if (started < quorum(voters.length + 1)) throw new RequestError("memberNotEnoughStarted");
      // A learner that was in sync but is now disconnected would raise the quorum without helping to reach
      // it.
      const isConnected = (member: bigint): boolean =>
        member === memberId || connectedForMs(member) !== undefined;
      const connected = [...voters.map((voter) => voter.id), id].filter(isConnected).length;
      if (connected < quorum(voters.length + 1)) throw new RequestError("learnerNotReady");
    }
    const members = await this.#change(confChangeType.addNode, id, change, call);
    this.promotedTotal++;
    return members;
  }

  /**
   * Validates a membership change against the current member list and then proposes it to Raft. A change that
   * fails this check never enters the log.
   */
  async #change(
    type: ConfChangeType,
    id: bigint,
    change: Omit<MemberChange, "id">,
    call?: ClientCall,
  ): Promise<Member[]> {
    this.#options.membership.check(type, id, { ...change, id: noCommandId });
    return await this.#options.propose(type, id, change, call);
  }

  /**
   * Throws if adding a member could cause a loss of quorum. A new voter raises the quorum before it can help
   * to reach it. Learners that await automatic promotion count as voters.
   */
  #assertSafeToAdd(isLearner: boolean): void {
    const { membership } = this.#options;
    const voters = membership
      .list()
      .filter(({ id, isLearner }) => !isLearner || membership.isPendingVoter(id));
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
    const { memberId, connectedForMs } = this.#options;
    if (member.id !== memberId && connectedForMs(member.id) === undefined) {
      // The member to be removed may reconnect at any moment, and its acknowledgement would then commit its
      // own removal.
      const connected = left.filter(({ id }) => id === memberId || connectedForMs(id) !== undefined).length;
      if (connected < quorum(left.length)) throw new RequestError("unhealthy");
      return;
    }
    if (this.#countHealthy(voters) - 1 < quorum(left.length)) throw new RequestError("unhealthy");
  }

  #voters(): Member[] {
    return this.#options.membership.list().filter(({ isLearner }) => !isLearner);
  }

  #countHealthy(voters: readonly Member[]): number {
    const { memberId, connectedForMs } = this.#options;
    return voters.filter(({ id }) => id === memberId || (connectedForMs(id) ?? 0) >= HEALTHY_MS).length;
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
