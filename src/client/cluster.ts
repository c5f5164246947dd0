import type { Member } from "../codec/index.ts";
import { type Header, jsonable, toHeader } from "./kv/key-value.ts";
import { type CallOptions, callOptionKinds } from "./options.ts";
import { methods } from "./transport/methods.ts";
import type { UnaryCaller } from "./transport/unary-caller.ts";
import { checkArgument, checkOptions, kinds } from "./validate.ts";

/** All members as they are after a call. */
export interface MemberList {
  readonly header: Header;
  /** In order of id. */
  readonly members: readonly Member[];
}

export interface AddedMember extends MemberList {
  /** The new one: without a name and client URLs until it is started. */
  readonly member: Member;
}

/** Membership. Every method throws MetaStoreError. */
export class ClusterClient {
  readonly #caller: UnaryCaller;

  /** @internal */
  constructor(caller: UnaryCaller) {
    this.#caller = caller;
  }

  /** @param options.serializable answers from the asked member's own state, which needs no leader */
  async memberList(
    options: CallOptions & { readonly serializable?: boolean } = {},
  ): Promise<{ readonly header: Header; readonly members: readonly Member[] }> {
    checkOptions("cluster.memberList", options, { ...callOptionKinds, serializable: kinds.flag });
    const request = { linearizable: options.serializable !== true };
    return toMemberList(await this.#caller.call(methods.memberList, request, options));
  }

  /**
   * Lets a member in, which is then to be started with --join or --initial-cluster-state=existing. A voter counts
   * for the quorum from now on, started or not; a learner does not, nor does the second voter of a cluster, which MetaStore
   * lets learn first.
   *
   * @param peerUrls where the other members will find it, such as http://10.0.0.4:2380
   */
  async memberAdd(
    peerUrls: readonly string[],
    options: CallOptions & { readonly learner?: boolean } = {},
  ): Promise<AddedMember> {
    checkArgument("cluster.memberAdd", "the peer URLs", peerUrls, kinds.textList);
    checkOptions("cluster.memberAdd", options, { ...callOptionKinds, learner: kinds.flag });
    const request = { peerUrls: [...peerUrls], isLearner: options.learner === true };
    const response = await this.#caller.call(methods.memberAdd, request, options);
    const member = response.member ?? {
      id: 0n,
      name: "",
      peerUrls: request.peerUrls,
      clientUrls: [],
      isLearner: request.isLearner,
    };
    return { ...toMemberList(response), member: jsonable(member) };
  }

  /** Removes a member for good: it stops, and its id never comes back. */
  async memberRemove(id: bigint, options: CallOptions = {}): Promise<MemberList> {
    checkArgument("cluster.memberRemove", "the id", id, kinds.memberId);
    checkOptions("cluster.memberRemove", options, callOptionKinds);
    return toMemberList(await this.#caller.call(methods.memberRemove, { id }, options));
  }

  /** Gives a member other peer URLs in place of those it has. */
  async memberUpdate(
    id: bigint,
    peerUrls: readonly string[],
    options: CallOptions = {},
  ): Promise<MemberList> {
    checkArgument("cluster.memberUpdate", "the id", id, kinds.memberId);
    checkArgument("cluster.memberUpdate", "the peer URLs", peerUrls, kinds.textList);
    checkOptions("cluster.memberUpdate", options, callOptionKinds);
    const request = { id, peerUrls: [...peerUrls] };
    return toMemberList(await this.#caller.call(methods.memberUpdate, request, options));
  }

  /** Makes a learner that has caught up a voter. */
  async memberPromote(id: bigint, options: CallOptions = {}): Promise<MemberList> {
    checkArgument("cluster.memberPromote", "the id", id, kinds.memberId);
    checkOptions("cluster.memberPromote", options, callOptionKinds);
    return toMemberList(await this.#caller.call(methods.memberPromote, { id }, options));
  }
}

function toMemberList(response: {
  readonly header: Parameters<typeof toHeader>[0];
  readonly members: readonly Member[];
}): MemberList {
  return { header: toHeader(response.header), members: response.members.map((member) => jsonable(member)) };
}
