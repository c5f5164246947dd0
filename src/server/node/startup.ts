/**
 * The steps that bring a member from a recovered log to serving clients: replay the log, find or become the leader, enable
 * authentication and begin the timeline of a new cluster, and publish the member's name and client URLs.
 */

import { RequestError } from "../../lib/errors.ts";
import { limits } from "../../lib/limits.ts";
import type { Logger } from "../../lib/logger.ts";
import { newTimelineId, revisionFloorAt, type TimelineRecord, timelineReason } from "../../lib/timeline.ts";
import { authChange, memberItself, ROOT } from "../auth/index.ts";
import { type HardState, RawNode, role } from "../raft/index.ts";
import { encodeCommand, noCommandId } from "../state/index.ts";
import type { MemberNode } from "./node.ts";

const APPLY_BYTES_MAX = 1_048_576;
const APPEND_BYTES_MAX = 1_048_576;
const INFLIGHT_BYTES_MAX = 64 * 1_048_576;
/** Term of the entries that bootstrap a cluster. Every election has a later term. */
const BOOTSTRAP_TERM = 1;
/**
 * The election timeout, in Raft ticks, for a member's first election after startup, if the timer is
 * fast-forwarded (--initial-election-tick-advance). The usual random delay is added. This short wait gives an
 * existing leader time to contact the member.
 */
const TICKS_LEFT_AT_START = 2;
const TIMELINE_POLL_MS = 2;

/**
 * Returns whether a member has no snapshot and is still in the initial Raft term, before any election.
 * Deleting such a member's data directory loses nothing.
 */
export function isPristineRaftState(hasSnapshot: boolean, term: number): boolean {
  return !hasSnapshot && term <= BOOTSTRAP_TERM;
}

/** Creates Raft at the position that the member has recovered. */
export function createRaft(node: MemberNode, hardState: HardState, log: Logger): RawNode {
  const { index: appliedIndex, confState } = node.state.position;
  return new RawNode({
    id: node.memberId,
    electionTicks: node.electionTicks,
    stableLog: node.stableLog,
    // The disk engine may have applied entries beyond the last commit index that reached the WAL.
    hardState: { ...hardState, commit: Math.max(hardState.commit, appliedIndex) },
    confState,
    applied: appliedIndex,
    applyBytesMax: APPLY_BYTES_MAX,
    uncommittedBytesMax: limits.proposalBytesInFlightMax,
    maxSizePerMessage: node.settings.appendBytesMax ?? APPEND_BYTES_MAX,
    inflightBytesMax: INFLIGHT_BYTES_MAX,
    preVote: node.settings.isPreVote,
    checkQuorum: true,
    prng: node.prng,
    log,
  });
}

/** Resolves once there is a leader, and this member has applied everything that is committed and knows its timeline. */
export async function catchUp(node: MemberNode): Promise<void> {
  const { raft, raftLoop, state } = node;
  // A single voter need not wait for an election timeout. It applies its log before it campaigns, because the log may
  // contain a membership change that adds other voters.
  raftLoop.runCycle();
  while (isOnlyVoter(node) && raft.leader === 0n && !node.isEnded) {
    if (raft.role === role.follower && state.appliedIndex >= raft.committed) raft.campaign();
    raftLoop.wake();
    await delay(node, 1);
  }
  if (raft.leader === 0n && node.settings.isElectionTickAdvanced) {
    for (let i = TICKS_LEFT_AT_START; i < node.electionTicks; i++) raft.tick();
  }
  await retryWhileUnavailable(node, () => node.reads.waitForReadIndex());
  await awaitTimeline(node);
  node.snapshotter.started();
}

/**
 * Waits until the timeline is no longer pending. Every member of a new cluster waits here, so the one that leads proposes the
 * record. With --initial-admin or a password for root, the leader enables authentication first, so that no member ever serves a
 * client without it.
 */
async function awaitTimeline(node: MemberNode): Promise<void> {
  const { raft, raftLoop, state, prng, log } = node;
  const needsAuthentication = (node.settings.initialAdmin ?? node.settings.rootPassword) !== undefined;
  let proposedTerm = 0;
  while (state.timelines.isPending) {
    if (node.isEnded) throw new RequestError("stopped");
    const isNew = state.timelines.stored.pending?.reason === timelineReason.bootstrap;
    if (raft.isLeader && isNew && needsAuthentication && !node.authorizer.users.isEnabled) {
      await tryEnablingAuthentication(node);
    } else if (raft.isLeader && raft.term !== proposedTerm) {
      const timeMs = node.commitTimeProposer.clusterTimeMs();
      const record = state.timelines.pendingRecord(newTimelineId(prng), timeMs, state.store.currentRevision);
      const secret = node.timelineSecret;
      if (raft.propose(encodeCommand(noCommandId, { kind: "beginTimeline", record: { ...record, secret } })))
        proposedTerm = raft.term;
      raftLoop.wake();
      if (state.timelines.stored.pending?.revisionKnown) warnIfClockIsUnusable(log, record, timeMs);
    }
    await delay(node, TIMELINE_POLL_MS);
  }
}

/**
 * Adds root and the user of --initial-admin with the root role, and enables authentication. Only root can have a password.
 * If a change is rejected or lost, this or the next leader repeats the call. The first login with a password adds the key
 * that signs tokens.
 */
async function tryEnablingAuthentication({ proposer, settings, log }: MemberNode): Promise<void> {
  const { initialAdmin: admin = ROOT, rootPassword } = settings;
  const passwordHash = rootPassword && (await rootPassword.hash());
  const changes = [...new Set([ROOT, admin])].flatMap((name) => [
    authChange(
      "userAdd",
      name === ROOT && passwordHash ? { name, passwordHash } : { name, hasNoPassword: true },
    ),
    authChange("userGrantRole", { name, role: ROOT }),
  ]);
  for (const change of [...changes, authChange("enable")]) {
    try {
      await proposer.propose<"auth">({ kind: "auth", change }, memberItself);
    } catch (error) {
      if (!(error instanceof RequestError)) throw error;
      if (error.code !== "userExists") return;
    }
  }
  log.info("enabled authentication in the new cluster", { admin });
}

/** Warns if the first revision of a recovered cluster could not be derived from the clock. */
export function warnIfClockIsUnusable(log: Logger, { firstRevision }: TimelineRecord, timeMs: number): void {
  if (firstRevision === revisionFloorAt(timeMs)) return;
  log.warn(
    "the revision is ahead of the clock, so this or the next recovery may reuse revisions that clients have seen; check the clock and --bump-revision, and restart the clients",
    { firstRevision, time: new Date(timeMs).toISOString() },
  );
}

/** Publishes this member's name and client URLs through the log (see `MemberNode.publish`). */
export async function publishAttributes(node: MemberNode, clientUrls: readonly string[]): Promise<void> {
  const { memberId, name, clock, state, proposer } = node;
  await retryWhileUnavailable(node, () =>
    proposer.propose({ kind: "memberAttributes", memberId, name, clientUrls }),
  );
  const endMs = clock.nowMs() + node.requestTimeoutMs;
  while (state.membership.isPendingVoter(memberId) && !node.isEnded && clock.nowMs() < endMs) {
    await delay(node, node.settings.heartbeatIntervalMs);
  }
}

/** Retries `work` while it fails with a temporary error, such as a timeout or a missing leader, until the member stops. */
async function retryWhileUnavailable(node: MemberNode, work: () => Promise<unknown>): Promise<void> {
  for (;;) {
    try {
      await work();
      return;
    } catch (error) {
      if (!(error instanceof RequestError) || error.kind !== "unavailable" || node.isEnded) throw error;
      await delay(node, node.settings.heartbeatIntervalMs);
    }
  }
}

function isOnlyVoter({ raft, memberId }: MemberNode): boolean {
  const { voters, votersOutgoing } = raft.confState;
  return voters.length === 1 && votersOutgoing.length === 0 && voters[0] === memberId;
}

function delay({ clock }: MemberNode, delayMs: number): Promise<void> {
  return new Promise((resolve) => clock.after(delayMs, resolve));
}
