/**
 * The explanations that the CLI prints for errors that concern cluster members, such as a rejected membership
 * change or leadership transfer.
 */

import type { ErrorName } from "../../lib/errors.ts";

/** Messages and hints for etcd errors that concern cluster members, by error name. */
export const memberErrorTexts: Partial<Readonly<Record<ErrorName, { message: string; hint: string }>>> = {
  memberNotFound: {
    message: "no such member",
    hint: "metastore member list shows the current members; the id of a removed member is never reused",
  },
  memberExists: {
    message: "a member with that id already exists",
    hint: 'check "metastore member list", and retry in a second',
  },
  peerUrlExists: {
    message: "another member already uses one of these peer URLs",
    hint: "metastore member list shows each member's peer URLs",
  },
  memberUrlsInvalid: {
    message: "invalid peer URLs",
    hint: "use http://HOST:PORT, without a path",
  },
  memberNotLearner: {
    message: "only a learner can be promoted",
    hint: "metastore member list shows which members are learners",
  },
  learnerNotReady: {
    message: "the learner has not caught up with the leader yet, or too few members are connected",
    hint: "metastore cluster status --once shows the learner's lag; retry when it is small",
  },
  learnerTooMany: {
    message: "the cluster already has the maximum number of learners",
    hint: "promote or remove a learner first, or start the servers with a larger --max-learners",
  },
  learner: {
    message: "a learner cannot serve this request",
    hint: 'use a voting member in --endpoints; see "metastore member list"',
  },
  memberNotEnoughStarted: {
    message: "the change would leave too few started members for a quorum",
    hint: 'start or remove the members that "metastore member list" shows as unstarted',
  },
  unhealthy: {
    message: "the cluster is not healthy enough for this change",
    hint: 'find the unreachable member with "metastore cluster health --cluster", then start it, or remove it with "metastore member remove" before adding another. A member counts as healthy after it has been connected for 5 seconds',
  },
  notLeader: {
    message: "the request must be sent to the leader, but the contacted member is not the leader",
    hint: "metastore leader show",
  },
  badLeaderTransferee: {
    message: "leadership can only be transferred to a voting member",
    hint: "metastore member list",
  },
  leaderTransferTimeout: {
    message: "the leadership transfer failed or timed out",
    hint: "metastore cluster status --once shows whether the target member is lagging",
  },
};
