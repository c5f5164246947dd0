import type { Member } from "../../../codec/index.ts";
import { RequestError } from "../../../lib/errors.ts";
import { type ConfChangeType, confChangeType, type RaftStatus } from "../../raft/index.ts";
import type { MemberChange, Membership } from "../../state/index.ts";
import type { ClientCall } from "../types.ts";

/** How long a connection must have lasted to count as healthy (etcd, HealthInterval). */
const HEALTHY_MS = 5_000;
/** A learner is in sync when it has this share of the leader's log. */
const LEARNER_READY_SHARE = 0.9;

export interface MemberChangesOptions {
  readonly memberId: bigint;
  readonly membership: Membership;
  /** Refuse what would cost the quorum (flag --strict-reconfig-check). */
  readonly isStrict: boolean;
  readonly learnersMax: number;
  /** The id of a member that is added now. */
  readonly newMemberId: (peerUrls: readonly string[]) => bigint;
  /** How long this member has been connected to the other without a break, in milliseconds; undefined: it is not. */
  readonly connectedForMs: (member: bigint) => number | undefined;
  readonly raftStatus: () => RaftStatus;
  /** Puts the change through the log; resolves with the members once it is applied here, rejects as the state refuses. */
  readonly propose: (
    type: ConfChangeType,
    id: bigint,
    change: Omit<MemberChange, "id">,
    call?: ClientCall,
  ) => Promise<Member[]>;
}

/**
 * Changes of the cluster's members, with etcd's checks before the log and the state's checks behind it
 * (semantics-cluster A3 to A6). One change is one entry of the log; raft takes the next when it is applied.
 */
export class MemberChanges {
  readonly #options: MemberChangesOptions;
  /** For metrics. */
  promotedTotal = 0;

  constructor(options: MemberChangesOptions) {
    this.#options = options;
  }

  /** Throws what Membership.check throws, memberNotEnoughStarted, unhealthy, and as the log does. */
  async add(
    peerUrls: readonly string[],
    isLearner: boolean,
    call?: ClientCall,
  ): Promise<{ member: Member; members: Member[] }> {
    const { newMemberId, learnersMax, membership } = this.#options;
    if (this.#options.isStrict) this.#assertSafeToAdd(isLearner);
    const sorted = [...peerUrls].sort();
    const id = newMemberId(sorted);
    const type = isLearner ? confChangeType.addLearnerNode : confChangeType.addNode;
    const members = await this.#change(type, id, { ...emptyChange, peerUrls: sorted, learnersMax }, call);
    const member = members.find((each) => each.id === id) ?? membership.get(id);
    return { member: member ?? { id, name: "", peerUrls: sorted, clientUrls: [], isLearner }, members };
  }

  /**
   * The change as the leader puts it into the log, which alone knows all those before it: a second voter comes as a learner
   * (membership/learner-auto-promotion.ts). Throws what add and remove throw, who may have asked a member that has not heard of them yet.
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

  /** Throws what remove would throw before the log. */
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

  /** On the leader, which alone knows how far the learner is. */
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
      // One that was in sync and is away now would raise the quorum, and not help to reach it.
      const isConnected = (member: bigint): boolean =>
        member === memberId || connectedForMs(member) !== undefined;
      const connected = [...voters.map((voter) => voter.id), id].filter(isConnected).length;
      if (connected < quorum(voters.length + 1)) throw new RequestError("learnerNotReady");
    }
    const members = await this.#change(confChangeType.addNode, id, change, call);
    this.promotedTotal++;
    return members;
  }

  /** Asks the state first: what it refuses now need not go through the log. */
  async #change(
    type: ConfChangeType,
    id: bigint,
    change: Omit<MemberChange, "id">,
    call?: ClientCall,
  ): Promise<Member[]> {
    this.#options.membership.check(type, id, { ...change, id: noCommandId });
    return await this.#options.propose(type, id, change, call);
  }

  /** A new voter raises the quorum before it can help to reach it; one that is to vote will have done so. */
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

  /** A voter that is down may go; one that is up leaves a quorum of connected ones behind. */
  #assertSafeToRemove(member: Member): void {
    const voters = this.#voters();
    const left = voters.filter(({ id }) => id !== member.id);
    if (left.filter(isStarted).length < quorum(left.length)) throw new RequestError("memberNotEnoughStarted");
    const { memberId, connectedForMs } = this.#options;
    if (member.id !== memberId && connectedForMs(member.id) === undefined) {
      // It may be back in a moment, and its vote then commits its own removal.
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

/** A member tells its name when it serves for the first time. */
function isStarted({ name }: Member): boolean {
  return name !== "";
}
