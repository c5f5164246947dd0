import type { Member } from "../../codec/index.ts";
import type { Clock } from "../../lib/clock.ts";
import { UsageError } from "../../lib/errors.ts";
import type { Log } from "../../lib/logger.ts";
import { replayLog } from "../node/index.ts";
import { type ConfChange, confChangeType, type Entry, encodeConfChange, entryType } from "../raft/index.ts";
import { encodeProposedChange, type Membership, membershipInLog } from "../state/index.ts";
import type { MemberIdentity, OpenedWal } from "../storage/index.ts";
import type { FetchMembers } from "./cluster-bootstrap.ts";
import type { MemberStorage } from "./open-storage.ts";

/** What the log of a member holds when it starts. */
export type RecoveredLog = Pick<OpenedWal, "hardState" | "entries">;

/**
 * --force-new-cluster: a member whose cluster has lost its quorum for good goes on alone, with all that its log holds. What
 * was not known to be committed is kept: it may have been acknowledged. The other members are removed, so that their data,
 * should they come back, is refused.
 *
 * All of that is one write to the log: a crash leaves the old cluster or the new one. As in etcd, every start
 * with the flag does this. The start is rejected if another member of the cluster is running.
 */
export async function forceNewCluster(options: {
  /** Flag --force-new-cluster. */
  readonly isForced: boolean;
  readonly storage: Pick<MemberStorage, "identity" | "opened" | "state" | "durable">;
  readonly fetchMembers: FetchMembers;
  /** Resolves when the disk has failed: what is written then is never done. */
  readonly failure: Promise<Error>;
  readonly clock: Clock;
  readonly log: Log;
}): Promise<RecoveredLog> {
  const { isForced, storage, log, clock } = options;
  const { opened, state, durable } = storage;
  if (!isForced) return opened;
  const members = membershipInLog(state, opened.entries);
  await refuseBesideOthers(members.list(), storage.identity, options.fetchMembers);
  const changes = changesToAlone(members, storage.identity.memberId);
  const recovered = await Promise.race([writeChanges(storage, changes), options.failure]);
  if (recovered instanceof Error) throw recovered;
  await replayLog({ state, entries: recovered.entries, clock, log });
  await durable?.sync();
  log.warn("--force-new-cluster removed all other members; remove the flag before adding new members", {
    index: state.appliedIndex,
    revision: state.store.currentRevision,
  });
  return recovered;
}

/** Two that both go on alone would be two clusters with the same ids. An address may be another cluster's by now. */
async function refuseBesideOthers(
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
  const answers = others.map(({ peerUrls }) => Promise.all(peerUrls.map(isOfCluster)));
  const running = (await Promise.all(answers)).findIndex((each) => each.includes(true));
  const other = others[running];
  if (other === undefined) return;
  throw new UsageError(
    `--force-new-cluster: the member ${other.name || other.id.toString(16)} at ${other.peerUrls.join(",")} runs`,
    "With a majority of the members no force is needed: start without the flag. Where the majority is lost, stop all " +
      "other members first; what they alone have is lost then.",
  );
}

function changesToAlone(members: Membership, memberId: bigint): ConfChange[] {
  const self = members.get(memberId);
  if (self === undefined) {
    throw new UsageError(
      "--force-new-cluster: by its log this member is not, or no longer, one of the cluster",
      "Start the flag on another member, or restore a backup: metastore snapshot restore.",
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
  // First the vote: the last voter cannot be removed.
  return self.isLearner ? [promotion, ...removals] : removals;
}

/** As a leader of a new term would have written them, committed with all that is before them. */
async function writeChanges(
  { opened, identity }: Pick<MemberStorage, "opened" | "identity">,
  changes: readonly ConfChange[],
): Promise<RecoveredLog> {
  const { wal, hardState, entries, snapshotRecord } = opened;
  const last = entries.at(-1)?.index ?? snapshotRecord?.index ?? 0;
  const term = hardState.term + 1;
  const added = changes.map(
    (change, i): Entry => ({
      term,
      index: last + 1 + i,
      type: entryType.confChange,
      data: encodeConfChange(change),
    }),
  );
  const next = { term, vote: identity.memberId, commit: last + added.length };
  await new Promise<void>((resolve) => {
    wal.append({ hardState: next, entries: added, isCommitAwaited: true }, resolve);
  });
  return { hardState: next, entries: [...entries, ...added] };
}
