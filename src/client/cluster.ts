/** The client for etcd's Cluster service. */

import { type Header, jsonable, toHeader } from "./kv/key-value.ts";
import { type CallOptions, callOptionKinds } from "./options.ts";
import { methods } from "./transport/methods.ts";
import type { UnaryCaller } from "./transport/unary-caller.ts";
import { checkArgument, checkOptions, kinds } from "./validate.ts";

/** The members of the cluster after a call. */
export interface MemberList {
  /** The response header. */
  readonly header: Header;
  /** All members, sorted by id. */
  readonly members: readonly Member[];
}

/** The result of {@link ClusterClient.memberAdd}. */
export interface AddedMember extends MemberList {
  /** The new member. Its name and client URLs are empty until it has started. */
  readonly member: Member;
}

/** A member of the cluster. */
export interface Member {
  /** The member's id, an unsigned 64-bit integer. Command-line tools print it in hexadecimal. */
  readonly id: bigint;
  /** The member's name. It is empty until the member has started. */
  readonly name: string;
  /** The URLs at which other members reach this member. */
  readonly peerUrls: string[];
  /** The URLs at which clients reach this member. The list is empty until the member has started. */
  readonly clientUrls: string[];
  /** True if the member replicates the log but does not vote. */
  readonly isLearner: boolean;
}

/** Options of {@link ClusterClient.memberList}. */
export interface MemberListOptions extends CallOptions {
  /**
   * Reads the contacted member's local state, which works without a leader but may be stale.
   *
   * @defaultValue `false`
   */
  readonly serializable?: boolean;
}

/** Options of {@link ClusterClient.memberAdd}. */
export interface MemberAddOptions extends CallOptions {
  /**
   * Adds the member as a learner, which does not vote until it is promoted.
   *
   * @defaultValue `false`
   */
  readonly learner?: boolean;
}

/**
 * Lists and changes the members of the cluster. Available as {@link MetaStoreClient.cluster}.
 *
 * Every method rejects with a `TypeError` if an argument has the wrong type or an option is unknown.
 *
 * @experimental
 */
export class ClusterClient {
  readonly #caller: UnaryCaller;

  /** @internal Creates the client for the Cluster service. Applications use `client.cluster` instead. */
  constructor(caller: UnaryCaller) {
    this.#caller = caller;
  }

  /**
   * Lists the members of the cluster.
   *
   * @param options - Consistency, timeout and cancellation.
   * @returns The members.
   * @throws {@link MetaStoreError} if the call fails.
   *
   * @example
   * ```ts
   * const { members } = await client.cluster.memberList();
   * for (const { id, name, clientUrls } of members) console.log(id.toString(16), name, clientUrls);
   * ```
   */
  async memberList(options: MemberListOptions = {}): Promise<MemberList> {
    checkOptions("cluster.memberList", options, { ...callOptionKinds, serializable: kinds.flag });
    const request = { linearizable: options.serializable !== true };
    return toMemberList(await this.#caller.callWithRetries(methods.memberList, request, options));
  }

  /**
   * Adds a member to the cluster. Start it afterwards with `--join` or `--initial-cluster-state=existing`.
   *
   * A voting member counts towards the quorum immediately, even before it has started. A learner does not.
   * MetaStore adds the second voting member of a cluster as a learner and promotes it automatically.
   *
   * @param peerUrls - The URLs at which other members will reach the new member, such as
   *   `http://10.0.0.4:2380`.
   * @param options - Whether to add a learner, timeout and cancellation.
   * @returns The new member and the updated member list.
   * @throws {@link MetaStoreError} if the call fails, for example with `etcdCode` `"peerUrlExists"` or
   *   `"unhealthy"`.
   */
  async memberAdd(peerUrls: readonly string[], options: MemberAddOptions = {}): Promise<AddedMember> {
    checkArgument("cluster.memberAdd", "the peer URLs", peerUrls, kinds.textList);
    checkOptions("cluster.memberAdd", options, { ...callOptionKinds, learner: kinds.flag });
    const request = { peerUrls: [...peerUrls], isLearner: options.learner === true };
    const response = await this.#caller.callWithRetries(methods.memberAdd, request, options);
    const member = response.member ?? {
      id: 0n,
      name: "",
      peerUrls: request.peerUrls,
      clientUrls: [],
      isLearner: request.isLearner,
    };
    return { ...toMemberList(response), member: jsonable(member) };
  }

  /**
   * Removes a member permanently. The member shuts down, and its id cannot be used again.
   *
   * @param id - The member's id.
   * @param options - Timeout and cancellation.
   * @returns The remaining members.
   * @throws {@link MetaStoreError} if the call fails, for example with `etcdCode` `"memberNotFound"`.
   */
  async memberRemove(id: bigint, options: CallOptions = {}): Promise<MemberList> {
    checkArgument("cluster.memberRemove", "the id", id, kinds.memberId);
    checkOptions("cluster.memberRemove", options, callOptionKinds);
    return toMemberList(await this.#caller.callWithRetries(methods.memberRemove, { id }, options));
  }

  /**
   * Replaces the peer URLs of a member.
   *
   * @param id - The member's id.
   * @param peerUrls - The new peer URLs.
   * @param options - Timeout and cancellation.
   * @returns The updated member list.
   * @throws {@link MetaStoreError} if the call fails, for example with `etcdCode` `"memberNotFound"` or
   *   `"peerUrlExists"`.
   */
  async memberUpdate(
    id: bigint,
    peerUrls: readonly string[],
    options: CallOptions = {},
  ): Promise<MemberList> {
    checkArgument("cluster.memberUpdate", "the id", id, kinds.memberId);
    checkArgument("cluster.memberUpdate", "the peer URLs", peerUrls, kinds.textList);
    checkOptions("cluster.memberUpdate", options, callOptionKinds);
    const request = { id, peerUrls: [...peerUrls] };
    return toMemberList(await this.#caller.callWithRetries(methods.memberUpdate, request, options));
  }

  /**
   * Promotes a learner to a voting member.
   *
   * @param id - The learner's id.
   * @param options - Timeout and cancellation.
   * @returns The updated member list.
   * @throws {@link MetaStoreError} if the call fails. `etcdCode` is `"learnerNotReady"` if the learner has
   *   not caught up with the leader, and `"memberNotLearner"` if the member already votes.
   */
  async memberPromote(id: bigint, options: CallOptions = {}): Promise<MemberList> {
    checkArgument("cluster.memberPromote", "the id", id, kinds.memberId);
    checkOptions("cluster.memberPromote", options, callOptionKinds);
    return toMemberList(await this.#caller.callWithRetries(methods.memberPromote, { id }, options));
  }
}

function toMemberList(response: {
  readonly header: Parameters<typeof toHeader>[0];
  readonly members: readonly Member[];
}): MemberList {
  return { header: toHeader(response.header), members: response.members.map((member) => jsonable(member)) };
}
