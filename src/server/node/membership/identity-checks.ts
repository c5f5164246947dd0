/**
 * Supports the handshake in which members verify each other when they connect. Raft is only safe if no member
 * has forgotten its log or its votes.
 */

import type { Member, TimelineRecord } from "../../../codec/index.ts";
import {
  hasStarted,
  type Membership,
  membershipInLog,
  recoverMembership,
  timelinesIn,
} from "../../state/index.ts";
import type { MemberNode } from "../node.ts";
import type { IdentityInfo } from "../peer-network.ts";
import type { RecoveredState } from "../types.ts";

/**
 * Provides facts about this member's log and state for the handshake with a peer
 * (`peer/admission/admission.ts`).
 *
 * The handshake uses them to detect a member that has lost its data directory or has another cluster's data.
 * Such a member must be stopped before it votes or accepts log entries.
 */
export class IdentityChecks implements IdentityInfo {
  readonly #node: MemberNode;
  readonly #snapshotIndex: number;
  /** The fingerprint according to the committed log at startup. It is used until the state machine has applied that entry. */
  readonly #recoveredFingerprint: string;
  readonly #startedInLog: ReadonlySet<bigint>;
  readonly #committedAtStart: Membership;
  readonly #timelinesAtStart: readonly TimelineRecord[];
  /**
   * The Raft commit index found on disk at startup. Until this member has replayed its log up to this index,
   * its member list may contain outdated peer URLs.
   */
  readonly #recoveredCommit: number;

  constructor(node: MemberNode, { hardState, entries, snapshot }: RecoveredState) {
    this.#node = node;
    const { members, clusterFingerprint } = recoverMembership(node.state, entries, hardState.commit);
    this.#snapshotIndex = snapshot?.index ?? 0;
    this.#recoveredFingerprint = clusterFingerprint;
    this.#recoveredCommit = hardState.commit;
    this.#startedInLog = new Set(members.filter(hasStarted).map(({ id }) => id));
    const committed = entries.filter(({ index }) => index <= hardState.commit);
    this.#committedAtStart = membershipInLog(node.state, committed);
    this.#timelinesAtStart = timelinesIn(committed);
  }

  /**
   * Returns whether `peer` has been removed, even if this member has not replayed the removal yet. The members that a
   * forced recovery has removed can have other entries with the same indexes and terms, so Raft must never hear from them.
   */
  isRemoved(peer: bigint): boolean {
    return this.#committedAtStart.isRemoved(peer) || this.#node.state.membership.isRemoved(peer);
  }

  get clusterFingerprint(): string {
    const { state } = this.#node;
    return state.timelines.isPending ? this.#recoveredFingerprint : state.timelines.fingerprint;
  }

  get fingerprintOnDisk(): string | undefined {
    const { state, stableLog } = this.#node;
    if (!state.timelines.isPending) return state.timelines.fingerprint;
    return timelinesIn(
      stableLog.entries(stableLog.firstIndex(), stableLog.lastIndex() + 1, Number.POSITIVE_INFINITY),
    )[0]?.id;
  }

  get timelineId(): string {
    return this.#node.state.timelines.id;
  }

  isAncestor(timelineId: string): boolean {
    const records = [...this.#timelinesAtStart, ...this.#node.state.timelines.records];
    return timelineId !== "" && records.some(({ parentId }) => parentId === timelineId);
  }

  get lastIndex(): number {
    return this.#node.stableLog.lastIndex();
  }

  get isRestored(): boolean {
    return this.#node.state.timelines.isPending && this.#snapshotIndex > 0;
  }

  /**
   * Returns whether `peer` has run as a member of this cluster before. If so, and the peer now has no data,
   * it must have lost its data. Uncommitted log entries received since startup are also searched, because the
   * peer may have sent them as leader.
   */
  hasStarted(peer: bigint): boolean {
    const { state, stableLog } = this.#node;
    const isNamed = (member: Member | undefined): boolean => member !== undefined && hasStarted(member);
    // This runs on every call to a peer, so the log is scanned only if the peer is not yet known to have run
    // as a member.
    if (this.#startedInLog.has(peer) || isNamed(state.membership.get(peer))) return true;
    const from = Math.max(state.appliedIndex, this.#recoveredCommit) + 1;
    const last = stableLog.lastIndex();
    if (from > last) return false;
    return isNamed(
      membershipInLog(state, stableLog.entries(from, last + 1, Number.POSITIVE_INFINITY)).get(peer),
    );
  }

  get isReplayed(): boolean {
    return this.#node.state.appliedIndex >= this.#recoveredCommit;
  }

  get hasRemovedMembers(): boolean {
    return this.#membershipInLog().state().removed.length > 0;
  }

  get isEmpty(): boolean {
    const { state, stableLog } = this.#node;
    return state.appliedIndex >= stableLog.lastIndex() && state.store.currentRevision <= 1;
  }

  isOnlyVoterWithout(peer: bigint): boolean {
    const { state, stableLog, memberId } = this.#node;
    // While a snapshot is being installed, the state machine's applied index is below the first index of the
    // log.
    if (state.appliedIndex + 1 < stableLog.firstIndex()) return false;
    const membership = this.#membershipInLog();
    const { voters } = membership.confState();
    const isOnlyVoter = voters.length === 1 && voters[0] === memberId;
    return isOnlyVoter && membership.get(peer) === undefined && !membership.isRemoved(peer);
  }

  /**
   * Returns the cluster's membership as it will be once all entries in this member's Raft log are applied.
   */
  #membershipInLog(): Membership {
    const { state, stableLog } = this.#node;
    const [from, last] = [state.appliedIndex + 1, stableLog.lastIndex()];
    return membershipInLog(
      state,
      from > last ? [] : stableLog.entries(from, last + 1, Number.POSITIVE_INFINITY),
    );
  }
}
