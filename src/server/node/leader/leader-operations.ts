/**
 * Ties together the components of a member that handle leases, membership changes and leadership transfer,
 * and routes requests to them.
 */

import type { LeaseTimeToLiveResponse, Member } from "../../../codec/index.ts";
import type { Clock } from "../../../lib/clock.ts";
import { RequestError } from "../../../lib/errors.ts";
import type { Logger } from "../../../lib/logger.ts";
import { minTtlSeconds } from "../../lease/index.ts";
import type { ConfChangeType, RawNode } from "../../raft/index.ts";
import {
  decodeForwardedChange,
  encodeProposedChange,
  type MemberChange,
  type StateMachine,
} from "../../state/index.ts";
import { LearnerAutoPromotion } from "../membership/learner-auto-promotion.ts";
import { MemberChanges, type MemberChangesOptions } from "../membership/member-changes.ts";
import type { PeerNetwork } from "../peer-network.ts";
import type { Proposer } from "../proposals/proposer.ts";
import type { ClientCall, MemberAdded, ServerNode } from "../types.ts";
import { LeaderForwarding } from "./leader-forwarding.ts";
import { LeaderTransfer } from "./leader-transfer.ts";
import { LeaseManager } from "./lease-manager.ts";
import { type LeaderRpcHandlers, RemoteLeader } from "./peer-rpc.ts";

export interface LeaderOperationsOptions {
  readonly memberId: bigint;
  readonly raw: RawNode;
  readonly state: StateMachine;
  readonly network: PeerNetwork;
  readonly proposer: Proposer;
  readonly reconfiguration: Pick<MemberChangesOptions, "isStrict" | "learnersMax">;
  readonly newMemberId: MemberChangesOptions["newMemberId"];
  readonly clock: Clock;
  readonly log: Logger;
  readonly heartbeatMs: number;
  readonly electionTicks: number;
  /**
   * Timeout in milliseconds for an operation that only the Raft leader can perform, such as a lease renewal.
   */
  readonly timeoutMs: number;
  readonly requestSizeBytesMax: number;
  readonly propose: ServerNode["propose"];
  readonly proposeAsLeader: ServerNode["propose"];
  readonly readBarrier: () => Promise<void>;
  readonly wake: () => void;
  readonly isEnded: () => boolean;
  readonly isDiskBlocked: () => boolean;
  /** Test hook (a failpoint) that runs during the renewal of an existing lease and can delay the response. */
  readonly beforeRenewal: (() => Promise<void>) | undefined;
}

/**
 * Entry point for the operations that only the leader can perform: lease renewals, queries for a lease's
 * remaining time, membership changes and leadership transfer. A follower forwards these lease requests and
 * membership changes to the leader.
 */
export class LeaderOperations {
  readonly leases: LeaseManager;
  readonly #options: LeaderOperationsOptions;
  readonly #changes: MemberChanges;
  readonly #autoPromotion: LearnerAutoPromotion;
  readonly #transfer: LeaderTransfer;
  readonly #forwarding: LeaderForwarding;
  readonly #remote: RemoteLeader;

  constructor(options: LeaderOperationsOptions) {
    const { memberId, raw, state, network, clock, log, timeoutMs, heartbeatMs, wake, isEnded } = options;
    const { membership } = state;
    const connectedSinceMs = (member: bigint): number | undefined => network.connectedSinceMs(member);
    this.#options = options;
    this.leases = newLeaseManager(options);
    this.#changes = new MemberChanges({
      memberId,
      membership,
      newMemberId: options.newMemberId,
      ...options.reconfiguration,
      connectedForMs: (member) => {
        const sinceMs = connectedSinceMs(member);
        return sinceMs === undefined ? undefined : clock.nowMs() - sinceMs;
      },
      raftStatus: () => raw.status(),
      propose: (type, id, change, call) => this.#requestChange(type, id, change, call),
    });
    this.#autoPromotion = new LearnerAutoPromotion({
      raw,
      membership,
      log,
      isConnected: (member) => connectedSinceMs(member) !== undefined,
      promote: (member) => this.#changes.promote(member),
    });
    const pollMs = Math.max(1, Math.floor(heartbeatMs / 10));
    this.#transfer = new LeaderTransfer({ memberId, raw, membership, clock, wake, connectedSinceMs, pollMs });
    this.#forwarding = new LeaderForwarding({ raw, clock, timeoutMs, retryMs: heartbeatMs, isEnded });
    this.#remote = new RemoteLeader(network, timeoutMs);
  }

  get promotedTotal(): number {
    return this.#changes.promotedTotal;
  }

  /**
   * Makes forwarded lease requests retry on the new leader. Call this whenever the leader changes or is lost.
   */
  leaderChanged(): void {
    this.#forwarding.leaderChanged();
  }

  /**
   * On the leader, tries to promote a learner that awaits automatic promotion and has caught up. Call this
   * once per heartbeat interval.
   */
  tick(): void {
    this.#autoPromotion.promoteCaughtUp();
  }

  /**
   * Tries to give up leadership, and resolves once any other member leads. Does nothing if this member is not
   * the leader or no other voter is connected.
   * @throws RequestError if the attempt ends and no other member is known to lead.
   */
  transferAway(timeoutMs: number): Promise<void> {
    return this.#transfer.transferAway(timeoutMs);
  }

  moveTo(target: bigint): Promise<void> {
    return this.#transfer.transferTo(target, this.#options.timeoutMs);
  }

  add(peerUrls: readonly string[], isLearner: boolean, call?: ClientCall): Promise<MemberAdded> {
    return this.#changes.add(peerUrls, isLearner, call);
  }

  /**
   * Removes a member. If that member is the leader, it first tries to transfer leadership. Otherwise it might
   * exit before the others learn that its removal is committed, and in a cluster of two the remaining member
   * could not elect itself.
   */
  async remove(id: bigint, call?: ClientCall): Promise<Member[]> {
    this.#changes.assertRemovable(id);
    if (id === this.#options.raw.leader) {
      await this.#forwarding.run(
        () => this.#transfer.transferAway(this.#options.timeoutMs),
        (leader) => this.#remote.leaderResign(leader),
        call,
      );
    }
    return await this.#changes.remove(id, call);
  }

  update(id: bigint, peerUrls: readonly string[], call?: ClientCall): Promise<Member[]> {
    return this.#changes.update(id, peerUrls, call);
  }

  promote(id: bigint, call?: ClientCall): Promise<Member[]> {
    return this.#forwarding.runAtMostOnce(
      () => this.#changes.promote(id, call),
      (leader) => this.#remote.memberPromote(leader, id),
      call,
    );
  }

  renewLease(id: bigint): Promise<number> {
    return this.#forwarding.runIdempotent(
      () => this.leases.renew(id),
      (leader) => this.#remote.leaseRenew(leader, id),
    );
  }

  leaseTimeToLive(id: bigint, keys: boolean): Promise<LeaseTimeToLiveResponse> {
    return this.#forwarding.runIdempotent(
      () => this.leases.timeToLive(id, keys),
      (leader) => this.#remote.leaseTimeToLive(leader, id, keys),
    );
  }

  /** Handlers for the calls that followers forward to this member as their leader. */
  get rpcHandlers(): LeaderRpcHandlers {
    const forwarding = this.#forwarding;
    return {
      leaseRenew: (id) => forwarding.runLocally(() => this.leases.renew(id)),
      leaseTimeToLive: (id, keys) => forwarding.runLocally(() => this.leases.timeToLive(id, keys)),
      memberPromote: (id) => forwarding.runLocally(() => this.#changes.promote(id)),
      memberChange: (change) =>
        forwarding.runLocally(() =>
          this.#proposeChange(change.type, change.nodeId, decodeForwardedChange(change)),
        ),
      leaderResign: () => forwarding.runLocally(() => this.#transfer.transferAway(this.#options.timeoutMs)),
    };
  }

  /**
   * Has the leader propose a membership change, forwarding the change if this member is not the leader. Only
   * the leader knows whether another change is in progress.
   */
  async #requestChange(
    type: ConfChangeType,
    nodeId: bigint,
    change: Omit<MemberChange, "id">,
    call: ClientCall | undefined,
  ): Promise<Member[]> {
    const local = (): Promise<Member[]> => this.#proposeChange(type, nodeId, change);
    const context = encodeProposedChange(change);
    return await this.#forwarding.runAtMostOnce(
      local,
      (leader) => this.#remote.memberChange(leader, { type, nodeId, context }),
      call,
    );
  }

  #proposeChange(
    requestedType: ConfChangeType,
    nodeId: bigint,
    requested: Omit<MemberChange, "id">,
  ): Promise<Member[]> {
    // A new leader does not know the current membership yet. LeaderForwarding retries on this error.
    if (this.#options.raw.isApplyingEarlierTerms) return Promise.reject(new RequestError("leaderChanged"));
    const { type, change } = this.#changes.prepareOnLeader(requestedType, nodeId, requested);
    return this.#options.proposer.proposeChange(type, nodeId, change);
  }
}

function newLeaseManager(options: LeaderOperationsOptions): LeaseManager {
  const { memberId, raw, state, clock, log, timeoutMs, requestSizeBytesMax } = options;
  const { propose, proposeAsLeader, readBarrier, beforeRenewal, electionTicks, heartbeatMs } = options;
  return new LeaseManager({
    lessor: state.lessor,
    clock,
    log,
    memberId,
    timeoutMs,
    requestSizeBytesMax,
    propose,
    proposeAsLeader,
    readBarrier,
    beforeRenewal,
    isDiskBlocked: options.isDiskBlocked,
    isLeaderOf: (term) => raw.isLeader && raw.term === term,
    unappliedLog: {
      appliedIndex: () => state.appliedIndex,
      entriesAfter: (index) => raw.entriesAfter(index),
    },
    minTtlSeconds: minTtlSeconds({ electionTicks, heartbeatIntervalMs: heartbeatMs }),
  });
}
