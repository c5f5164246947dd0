/** The rows of the command table that concern the cluster as a whole. */

import { type AlarmMember, alarmAction, encodeAlarmRequest, toJson } from "../../../codec/index.ts";
import { limits } from "../../../lib/limits.ts";
import { isTimelineId, timelineReason } from "../../../lib/timeline.ts";
import { clusterVersionGrantRevisions, clusterVersionKnown } from "../../storage/cluster-version.ts";
import type { CommandSpec } from "./command-spec.ts";

/** Its result is the alarms that it raised or cleared, or the active alarms that match a request to list them. */
export const alarm: CommandSpec<"alarm", AlarmMember[]> = {
  isWellFormed: () => true,
  validateForwarded: () => undefined,
  authorize: ({ request }, authorizer, caller) =>
    request.action === alarmAction.get ? authorizer.assertKnown(caller) : authorizer.assertRoot(caller),
  hasId: true,
  needsCommitTime: false,
  mayCreateRevision: false,
  keyOperations: () => [],
  isCachedByProposer: false,
  forNextLeader: () => undefined,
  readSet: () => [],
  isAppliedAlone: () => false,
  isWithinKeyLimit: () => true,
  isRejectedIfCorrupt: false,
  needsSpace: () => false,
  apply: ({ request }, { alarms }) => alarms.apply(request),
  describe: ({ request }) => toJson("etcdserverpb.AlarmRequest", encodeAlarmRequest(request)),
};

export const memberAttributes: CommandSpec<"memberAttributes", undefined> = {
  isWellFormed: () => true,
  validateForwarded: () => undefined,
  authorize: "membersOnly",
  hasId: true,
  needsCommitTime: false,
  mayCreateRevision: false,
  keyOperations: () => [],
  isCachedByProposer: false,
  forNextLeader: () => undefined,
  readSet: () => [],
  isAppliedAlone: () => false,
  isWithinKeyLimit: () => true,
  isRejectedIfCorrupt: false,
  needsSpace: () => false,
  apply: ({ memberId, name, clientUrls }, { membership }) =>
    void membership.setAttributes(memberId, name, clientUrls),
  describe: ({ memberId, name, clientUrls }) => ({ member: memberId.toString(16), name, clientUrls }),
};

export const clusterVersion: CommandSpec<"clusterVersion", undefined> = {
  isWellFormed: () => true,
  validateForwarded: ({ version }) =>
    version > clusterVersionKnown ? "this member does not support the proposed cluster version" : undefined,
  authorize: "membersOnly",
  hasId: true,
  needsCommitTime: false,
  mayCreateRevision: false,
  keyOperations: () => [],
  isCachedByProposer: false,
  forNextLeader: () => undefined,
  readSet: () => [],
  // A new cluster version can change which keys the following commands access.
  isAppliedAlone: () => true,
  isWithinKeyLimit: () => true,
  isRejectedIfCorrupt: false,
  needsSpace: () => false,
  apply: ({ version }, state) => void state.raiseClusterVersion(version),
  describe: ({ version }) => ({ version }),
};

export const commitTime: CommandSpec<"commitTime", undefined> = {
  isWellFormed: () => true,
  validateForwarded: () =>
    "only the leader may propose the command that records when revisions were committed",
  authorize: "membersOnly",
  hasId: false,
  needsCommitTime: false,
  mayCreateRevision: false,
  keyOperations: () => [],
  isCachedByProposer: false,
  forNextLeader: () => undefined,
  readSet: () => [],
  isAppliedAlone: () => false,
  isWithinKeyLimit: () => true,
  isRejectedIfCorrupt: false,
  needsSpace: () => false,
  apply: ({ timeMs }, { commitTimes }) => void commitTimes.record(timeMs),
  describe: ({ timeMs }) => ({ timeMs }),
};

/** Begins a timeline. If its first revision is ahead, the revisions in between are skipped and all earlier ones are compacted. */
export const beginTimeline: CommandSpec<"beginTimeline", undefined> = {
  isWellFormed: ({ record }) => isTimelineId(record.id) && record.firstRevision <= limits.restoredRevisionMax,
  validateForwarded: () => "only the leader or a forced recovery may begin a timeline",
  authorize: "membersOnly",
  hasId: false,
  // The new revision has no records to stamp. It has the keys and the commit time that precede it.
  needsCommitTime: false,
  mayCreateRevision: false,
  keyOperations: () => [],
  isCachedByProposer: false,
  forNextLeader: () => undefined,
  readSet: () => [],
  isAppliedAlone: () => true,
  isWithinKeyLimit: () => true,
  isRejectedIfCorrupt: false,
  needsSpace: () => false,
  apply: ({ record }, state) => {
    const { timelines, store, commitTimes } = state;
    const hasHistory = timelines.stored.pending?.hasHistory === true;
    if (!timelines.begin(record)) return undefined;
    if (record.firstRevision > store.currentRevision) {
      store.bumpRevision(record.firstRevision - store.currentRevision);
      commitTimes.compact();
    }
    if (record.reason !== timelineReason.restore || hasHistory) return undefined;
    // The restore of a backup without history starts an empty change log.
    state.forget(store.compactRevision, record.timeMs);
    // Such a backup has no grant revisions, and the old versions that it does contain reach the change log with the next compaction.
    if (state.clusterVersion >= clusterVersionGrantRevisions)
      state.authorizer.users.regrantRoles(store.currentRevision);
    return undefined;
  },
  describe: ({ record: { secret: _, ...record } }) => record,
};
