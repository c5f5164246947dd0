import {
  decodeMemberAddRequest,
  decodeMemberListRequest,
  decodeMemberPromoteRequest,
  decodeMemberRemoveRequest,
  decodeMemberUpdateRequest,
  encodeMemberAddResponse,
  encodeMemberListResponse,
  type Member,
} from "../../../codec/index.ts";
import { headerAt } from "../response-header.ts";
import type { MethodHandler, UnaryHandler } from "../transport/transport.ts";
import type { ServiceContext } from "./shared/service-context.ts";

/**
 * etcdserverpb.Cluster (semantics-cluster, part A). The headers of this service carry no revision. What the cluster
 * itself must allow is checked by the member (node.memberAdd and the rest).
 */
export function createClusterService(context: ServiceContext): Record<string, MethodHandler> {
  const { node, operations } = context;

  const header = () => headerAt(0, node);
  const answer = (members: readonly Member[]): Buffer =>
    encodeMemberListResponse({ header: header(), members: byId(members) });

  const memberList: UnaryHandler = (bytes, call) =>
    operations.members(decodeMemberListRequest(bytes).linearizable, call).then(answer);

  /**
   * `member` is what was asked for and will be, `members` what is now: a voter may learn first (node/membership/learner-auto-promotion.ts), and who
   * is told of a learner takes it that it must be promoted.
   */
  const memberAdd: UnaryHandler = (bytes, call) => {
    const request = decodeMemberAddRequest(bytes);
    return operations.memberAdd(request, call).then((added) => {
      const member = { ...added.member, isLearner: request.isLearner };
      return encodeMemberAddResponse({ header: header(), member, members: byId(added.members) });
    });
  };

  const memberRemove: UnaryHandler = (bytes, call) =>
    operations.memberRemove(decodeMemberRemoveRequest(bytes).id, call).then(answer);

  const memberUpdate: UnaryHandler = (bytes, call) =>
    operations.memberUpdate(decodeMemberUpdateRequest(bytes), call).then(answer);

  const memberPromote: UnaryHandler = (bytes, call) =>
    operations.memberPromote(decodeMemberPromoteRequest(bytes).id, call).then(answer);

  return {
    MemberAdd: { kind: "unary", handle: memberAdd },
    MemberRemove: { kind: "unary", handle: memberRemove },
    MemberUpdate: { kind: "unary", handle: memberUpdate },
    MemberList: { kind: "unary", handle: memberList },
    MemberPromote: { kind: "unary", handle: memberPromote },
  };
}

function byId(members: readonly Member[]): Member[] {
  return members.toSorted((left, right) => (left.id < right.id ? -1 : 1));
}
