/** The server side of etcd's Cluster API, which `metastore member` and `etcdctl member` call. */

import { encodeMemberAddResponse, encodeMemberListResponse, type Member } from "../../../codec/index.ts";
import type { Handlers } from "../dispatch/rpc-table.ts";
import { headerAt } from "../response-header.ts";
import type { ServiceContext } from "./shared/service-context.ts";

/** Creates the handlers of etcd's Cluster service, which lists, adds, updates, promotes and removes members. */
export function createClusterService(context: ServiceContext): Handlers<"etcdserverpb.Cluster"> {
  // As in etcd, the response headers carry no revision. MemberChanges checks whether a change is safe.
  const { node, operations } = context;

  const header = () => headerAt(0, node);
  const encodeMembers = (members: readonly Member[]): Buffer =>
    encodeMemberListResponse({ header: header(), members: byId(members) });

  return {
    MemberAdd: async (request, call) => {
      // A requested voter may first be added as a learner, which the cluster promotes automatically. The
      // response's `member` still shows a voter, so that the client does not try to promote it. `members` shows
      // the actual roles.
      const added = await operations.memberAdd(request, call);
      const member = { ...added.member, isLearner: request.isLearner };
      return encodeMemberAddResponse({ header: header(), member, members: byId(added.members) });
    },
    MemberRemove: ({ id }, call) => operations.memberRemove(id, call).then(encodeMembers),
    MemberUpdate: (request, call) => operations.memberUpdate(request, call).then(encodeMembers),
    MemberList: ({ linearizable }, call) => operations.members(linearizable, call).then(encodeMembers),
    MemberPromote: ({ id }, call) => operations.memberPromote(id, call).then(encodeMembers),
  };
}

function byId(members: readonly Member[]): Member[] {
  return members.toSorted((left, right) => (left.id < right.id ? -1 : 1));
}
