/** The server side of etcd's Cluster API, which `metastore member` and `etcdctl member` call. */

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

/** Creates the handlers of etcd's Cluster service, which lists, adds, updates, promotes and removes members. */
export function createClusterService(context: ServiceContext): Record<string, MethodHandler> {
  // As in etcd, the response headers carry no revision. ServerNode checks whether a change is safe.
  const { node, operations } = context;

  const header = () => headerAt(0, node);
  const encodeMembers = (members: readonly Member[]): Buffer =>
    encodeMemberListResponse({ header: header(), members: byId(members) });

  const memberList: UnaryHandler = (bytes, call) =>
    operations.members(decodeMemberListRequest(bytes).linearizable, call).then(encodeMembers);

  /** Handles the MemberAdd RPC, which adds a member to the cluster. */
  const memberAdd: UnaryHandler = (bytes, call) => {
    // A requested voter may first be added as a learner, which the cluster promotes automatically. The
    // response's `member` still shows a voter, so that the client does not try to promote it. `members` shows
    // the actual roles.
    const request = decodeMemberAddRequest(bytes);
    return operations.memberAdd(request, call).then((added) => {
      const member = { ...added.member, isLearner: request.isLearner };
      return encodeMemberAddResponse({ header: header(), member, members: byId(added.members) });
    });
  };

  const memberRemove: UnaryHandler = (bytes, call) =>
    operations.memberRemove(decodeMemberRemoveRequest(bytes).id, call).then(encodeMembers);

  const memberUpdate: UnaryHandler = (bytes, call) =>
    operations.memberUpdate(decodeMemberUpdateRequest(bytes), call).then(encodeMembers);

  const memberPromote: UnaryHandler = (bytes, call) =>
    operations.memberPromote(decodeMemberPromoteRequest(bytes).id, call).then(encodeMembers);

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
