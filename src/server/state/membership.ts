/** The replicated list of cluster members, and the rules for changing it. */

import type { Member } from "../../codec/index.ts";
import { unreachable } from "../../lib/assert.ts";
import { RequestError } from "../../lib/errors.ts";
import { type ConfChange, type ConfState, confChangeType, emptyConfState } from "../raft/index.ts";
import { decodeMemberChange, type MemberChange } from "./member-change.ts";

/**
 * The membership as it is stored in a snapshot: the members, the ids of removed members, and the ids of
 * learners that await automatic promotion.
 */
export interface MembershipState {
  readonly members: readonly Member[];
  readonly removed: readonly bigint[];
  readonly pendingVoters: readonly bigint[];
}

/**
 * Returns whether the member has ever started serving clients, which is when it publishes its name and client
 * URLs.
 */
export function hasStarted({ name, clientUrls }: Member): boolean {
  return name !== "" || clientUrls.length > 0;
}

/** The members and their attributes according to the applied log. */
export class Membership {
  readonly #members = new Map<bigint, Member>();
  /**
   * Ids of removed members. An id is never reused, because the old member's messages may still be in flight.
   */
  readonly #removed = new Set<bigint>();
  /**
   * Pending voters: learners that were added as voters, and that the leader promotes once they have caught
   * up.
   */
  readonly #pendingVoters = new Set<bigint>();

  get size(): number {
    return this.#members.size;
  }

  /** Returns the members in order of id. */
  list(): Member[] {
    return [...this.#members.values()].sort((left, right) => (left.id < right.id ? -1 : 1));
  }

  /** Returns the voters and learners as a Raft configuration. */
  confState(): ConfState {
    const members = this.list();
    const idsOf = (isLearner: boolean): bigint[] =>
      members.filter((member) => member.isLearner === isLearner).map(({ id }) => id);
    return { ...emptyConfState, voters: idsOf(false), learners: idsOf(true) };
  }

  get(id: bigint): Member | undefined {
    return this.#members.get(id);
  }

  /** The ids of the learners that await automatic promotion, in ascending order. */
  get pendingVoters(): bigint[] {
    return ascending(this.#pendingVoters);
  }

  isPendingVoter(id: bigint): boolean {
    return this.#pendingVoters.has(id);
  }

  isRemoved(id: bigint): boolean {
    return this.#removed.has(id);
  }

  /**
   * Applies a membership change. The outcome is the same on every member. If it throws, the caller must make
   * Raft ignore the change.
   * @throws RequestError `memberNotFound`, `memberExists`, `memberNotLearner`, `peerUrlExists`,
   *   `learnerTooMany`, or `memberNotEnoughStarted` for the removal of the last voter.
   * @throws DecodeError if the change's context cannot be decoded.
   */
  applyConfChange(change: ConfChange): void {
    const { nodeId } = change;
    const details = decodeMemberChange(change.context);
    this.check(change.type, nodeId, details);
    const known = this.#members.get(nodeId);
    if (change.type !== confChangeType.updateNode) this.#pendingVoters.delete(nodeId);
    switch (change.type) {
      case confChangeType.removeNode:
        this.#members.delete(nodeId);
        this.#removed.add(nodeId);
        return;
      case confChangeType.updateNode:
        this.#members.set(nodeId, { ...known!, peerUrls: [...details.peerUrls] });
        return;
      case confChangeType.addNode:
      case confChangeType.addLearnerNode:
        this.#members.set(nodeId, {
          id: nodeId,
          name: known?.name ?? "",
          clientUrls: known?.clientUrls ?? [],
          peerUrls: known?.peerUrls ?? [...details.peerUrls],
          isLearner: change.type === confChangeType.addLearnerNode,
        });
        if (details.isPendingVoter) this.#pendingVoters.add(nodeId);
        return;
      default:
        unreachable(change.type);
    }
  }

  /**
   * Validates a membership change without applying it. Throws the RequestError that applying it now would
   * throw.
   */
  check(type: ConfChange["type"], id: bigint, { peerUrls, isPromotion, learnersMax }: MemberChange): void {
    const known = this.#members.get(id);
    if (this.#removed.has(id)) throw new RequestError("memberNotFound");
    if (type === confChangeType.removeNode || type === confChangeType.updateNode || isPromotion) {
      if (known === undefined) throw new RequestError("memberNotFound");
    } else if (known !== undefined) {
      throw new RequestError("memberExists");
    }
    if (isPromotion) {
      if (!known!.isLearner) throw new RequestError("memberNotLearner");
      return;
    }
    if (type === confChangeType.removeNode) {
      // Raft needs at least one voter, so this change would crash every member that applies it.
      if (this.#isLastVoter(known!)) throw new RequestError("memberNotEnoughStarted");
      return;
    }
    const given = new Set(peerUrls);
    for (const other of this.#members.values()) {
      if (other.id !== id && other.peerUrls.some((url) => given.has(url))) {
        throw new RequestError("peerUrlExists");
      }
    }
    if (type === confChangeType.addLearnerNode && learnersMax > 0) {
      const isCounted = (member: Member): boolean => member.isLearner && !this.#pendingVoters.has(member.id);
      const learners = [...this.#members.values()].filter(isCounted).length;
      if (learners >= learnersMax) throw new RequestError("learnerTooMany");
    }
  }

  #isLastVoter({ id, isLearner }: Member): boolean {
    return !isLearner && ![...this.#members.values()].some((other) => other.id !== id && !other.isLearner);
  }

  /**
   * Sets the name and client URLs that a member has published. Does nothing if the member has been removed.
   */
  setAttributes(id: bigint, name: string, clientUrls: readonly string[]): void {
    const member = this.#members.get(id);
    if (member !== undefined) this.#members.set(id, { ...member, name, clientUrls: [...clientUrls] });
  }

  state(): MembershipState {
    return {
      members: this.list(),
      removed: ascending(this.#removed),
      pendingVoters: this.pendingVoters,
    };
  }

  restore({ members, removed, pendingVoters }: MembershipState): void {
    this.#members.clear();
    this.#removed.clear();
    this.#pendingVoters.clear();
    for (const member of members) this.#members.set(member.id, member);
    for (const id of removed) this.#removed.add(id);
    for (const id of pendingVoters) this.#pendingVoters.add(id);
  }
}

function ascending(ids: ReadonlySet<bigint>): bigint[] {
  return [...ids].sort((left, right) => (left < right ? -1 : 1));
}
