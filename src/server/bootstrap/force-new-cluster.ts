/**
 * Implements --force-new-cluster, which recovers from a permanent loss of quorum by making one member a
 * single-member cluster.
 */

import type { Member } from "../../codec/index.ts";
import type { Clock } from "../../lib/clock.ts";
import { UsageError } from "../../lib/errors.ts";
import type { Logger } from "../../lib/logger.ts";
import type { Prng } from "../../lib/prng.ts";
import { commandText } from "../../lib/text/command-text.ts";
import { newTimelineId, type TimelineRecord, termFloorAt, timelineReason } from "../../lib/timeline.ts";
import { replayLog, warnIfClockIsUnusable } from "../node/index.ts";
import { type ConfChange, confChangeType, type Entry, encodeConfChange, entryType } from "../raft/index.ts";
import {
  encodeCommand,
  encodeProposedChange,
  type Membership,
  membershipInLog,
  noCommandId,
} from "../state/index.ts";
import type { MemberIdentity, OpenedWal } from "../storage/index.ts";
import type { FetchMembers } from "./cluster-bootstrap.ts";
import type { InspectedMember, MemberStorage } from "./open-storage.ts";

/** The Raft hard state and log entries that a member has recovered from its write-ahead log at startup. */
export type RecoveredLog = Pick<OpenedWal, "hardState" | "entries">;

/**
 * Throws UsageError if --force-new-cluster cannot be used, because another member of the cluster is running or this
 * member is no longer in the cluster. Changes nothing.
 */
export async function assertForceable(
  { identity, opened, state }: Pick<InspectedMember, "identity" | "opened" | "state">,
  fetchMembers: FetchMembers,
): Promise<void> {
  const members = membershipInLog(state, opened.entries);
  await assertNoPeerRunning(members.list(), identity, fetchMembers);
  changesToSingleMember(members, identity.memberId);
}

/**
 * Removes all other members from the cluster. Returns the Raft log that this
 * member starts with. Entries that are not known to be committed are kept, because clients may have been told
 * that they succeeded.
 *
 * The recovery begins a new timeline, because clients may have seen revisions that this member lacks. That is also true of a single
 * member, whose directory may be an old copy.
 *
 * The timeline and the removal are a single write to the WAL, so a crash leaves either the old cluster or the new one.
 * Removed members are rejected if they come back.
 * The caller must have checked that no other member is running.
 */
export async function forceNewCluster(options: {
  readonly storage: Pick<MemberStorage, "identity" | "opened" | "state" | "durable">;
  /**
   * Resolves with the error if the disk fails. Startup uses this promise to stop waiting for a WAL write that
   * will never complete.
   */
  readonly failure: Promise<Error>;
  readonly clock: Clock;
  readonly prng: Prng;
  readonly log: Logger;
}): Promise<RecoveredLog> {
  const { storage, log, clock, prng } = options;
  const { opened, state, durable } = storage;
  const members = membershipInLog(state, opened.entries);
  const changes = changesToSingleMember(members, storage.identity.memberId);
  const { entries, hardState } = opened;
  await replayLog({ state, entries: entries.filter(({ index }) => index <= hardState.commit), clock, log });
  const { timelines, store } = state;
  // Repeating the recovery of a member that is still alone must not compact its history. A pending timeline begins as usual.
  const isRecovered = timelines.isPending || timelines.records[0]?.reason === timelineReason.forced;
  let record: TimelineRecord | undefined;
  if (changes.length > 0 || !isRecovered) {
    const timeMs = clock.wallMs();
    // An entry creates at most one revision.
    const revisionKnown = store.currentRevision + entries.length;
    record = timelines.forcedRecord(newTimelineId(prng), timeMs, store.currentRevision, revisionKnown);
    warnIfClockIsUnusable(log, record, timeMs);
  }
  const recovered = await Promise.race([writeChanges(storage, changes, record), options.failure]);
  if (recovered instanceof Error) throw recovered;
  await replayLog({ state, entries: recovered.entries, clock, log });
  await durable?.sync();
  return recovered;
}

/**
 * Throws UsageError if another member of this cluster is still running, because --force-new-cluster would
 * then create a second cluster with the same id. A peer URL that now belongs to a different cluster is
 * ignored.
 */
async function assertNoPeerRunning(
  members: readonly Member[],
  { memberId, clusterId }: MemberIdentity,
  fetchMembers: FetchMembers,
): Promise<void> {
  const others = members.filter(({ id, peerUrls }) => id !== memberId && peerUrls.length > 0);
  const isOfCluster = (url: string): Promise<boolean> =>
    fetchMembers([url]).then(
      (found) => found.clusterId === clusterId,
      () => false,
    );
  const responses = others.map(({ peerUrls }) => Promise.all(peerUrls.map(isOfCluster)));
  const running = (await Promise.all(responses)).findIndex((each) => each.includes(true));
  const other = others[running];
  if (other === undefined) return;
  throw new UsageError(
    `cannot use --force-new-cluster: member ${other.name || other.id.toString(16)} at ` +
      `${other.peerUrls.join(",")} is still running`,
    "If a majority of the members is available, start without --force-new-cluster. If the majority is permanently lost, stop all other members first. Writes that this member has not received will be lost.",
  );
}

function changesToSingleMember(members: Membership, memberId: bigint): ConfChange[] {
  const self = members.get(memberId);
  if (self === undefined) {
    throw new UsageError(
      "cannot use --force-new-cluster: according to its log, this member is not part of the cluster",
      `Use --force-new-cluster on another member, or restore a backup with "${commandText("snapshot restore")}".`,
    );
  }
  const bare = { peerUrls: [], learnersMax: 0, isPendingVoter: false };
  const promotion: ConfChange = {
    type: confChangeType.addNode,
    nodeId: memberId,
    context: encodeProposedChange({ ...bare, isPromotion: true }),
  };
  const removals = members.list().flatMap(({ id }): ConfChange[] => {
    const context = encodeProposedChange({ ...bare, isPromotion: false });
    return id === memberId ? [] : [{ type: confChangeType.removeNode, nodeId: id, context }];
  });
  // A learner is promoted first, because the last voter cannot be removed.
  return self.isLearner ? [promotion, ...removals] : removals;
}

/** Writes the new timeline and the membership changes to the WAL in a new term, and marks them and all earlier entries as committed. */
async function writeChanges(
  { opened, identity }: Pick<MemberStorage, "opened" | "identity">,
  changes: readonly ConfChange[],
  record: TimelineRecord | undefined,
): Promise<RecoveredLog> {
  const { wal, hardState, entries, snapshotRecord } = opened;
  const last = entries.at(-1)?.index ?? snapshotRecord?.index ?? 0;
  const term = Math.max(hardState.term + 1, record ? termFloorAt(record.timeMs) : 0);
  const begin = record && encodeCommand(noCommandId, { kind: "beginTimeline", record });
  const added = [
    ...(begin ? [{ type: entryType.normal, data: begin }] : []),
    ...changes.map((change) => ({ type: entryType.confChange, data: encodeConfChange(change) })),
  ].map((content, i): Entry => ({ term, index: last + 1 + i, ...content }));
  const next = { term, vote: identity.memberId, commit: last + added.length };
  await new Promise<void>((resolve) => {
    wal.append({ hardState: next, entries: added, isCommitAwaited: true }, resolve);
  });
  return { hardState: next, entries: [...entries, ...added] };
}
