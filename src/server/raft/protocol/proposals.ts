/** Validates proposals on the leader and appends them to its log. */

import { assert } from "../../../lib/assert.ts";
import { DecodeError } from "../../../lib/errors.ts";
import { asV2, type ConfChange, type ConfChangeV2, confChangeOf } from "../confchange/conf-change.ts";
import { payloadBytes } from "../log/entry-buffer.ts";
import type { RaftState } from "../state.ts";
import { isJoint } from "../tracker/tracker.ts";
import { type Entry, entryType, NONE } from "../types.ts";
import { acknowledgeSelf, increaseUncommittedSize, pushEntry } from "./append.ts";
import { broadcastAppend } from "./replication.ts";

/** A proposed entry, which has not been assigned a term and an index yet. */
export type ProposedEntry = Pick<Entry, "type" | "data">;

const emptyEntry: ProposedEntry = { type: entryType.normal, data: new Uint8Array(0) };

/**
 * Appends the proposed entries to the leader's log and replicates them. Returns false if the proposal was
 * dropped.
 */
export function propose(raft: RaftState, entries: readonly ProposedEntry[]): boolean {
  assert(entries.length > 0, () => `member ${raft.id.toString(16)} received a proposal without entries`);
  if (!acceptsProposals(raft)) return false;
  let accepted: readonly ProposedEntry[] = entries;
  if (entries.some((entry) => entry.type !== entryType.normal)) {
    const checked = checkConfChanges(raft, entries);
    if (checked === undefined) return false;
    accepted = checked;
  }
  if (!increaseUncommittedSize(raft, payloadBytes(accepted))) return false;
  for (const { type, data } of accepted) pushEntry(raft, type, data);
  acknowledgeSelf(raft);
  broadcastAppend(raft);
  return true;
}

/**
 * Appends a single normal entry to the leader's log and replicates it. This is the fast path of `propose`.
 */
export function proposeData(raft: RaftState, data: Uint8Array): boolean {
  if (!acceptsProposals(raft) || !increaseUncommittedSize(raft, data.length)) return false;
  pushEntry(raft, entryType.normal, data);
  acknowledgeSelf(raft);
  broadcastAppend(raft);
  return true;
}

function acceptsProposals(raft: RaftState): boolean {
  // A leader that was removed from the cluster may still commit its existing entries, but it accepts no new
  // proposals.
  if (raft.tracker.get(raft.id) === undefined) return false;
  // New entries would keep the target of a leadership transfer from catching up.
  return raft.leadTransferee === NONE;
}

/**
 * Returns the entries to append, with each configuration change that is not allowed right now replaced by an
 * empty entry. The rejected change thus still occupies a log index but has no effect. Returns undefined if a
 * change is malformed.
 */
function checkConfChanges(
  raft: RaftState,
  entries: readonly ProposedEntry[],
): readonly ProposedEntry[] | undefined {
  const accepted: ProposedEntry[] = [];
  for (const entry of entries) {
    if (entry.type === entryType.normal) {
      accepted.push(entry);
      continue;
    }
    const change = tryDecodeConfChange(raft, entry);
    if (change === undefined) return undefined;
    const reason = raft.settings.disableConfChangeValidation ? undefined : validateConfChange(raft, change);
    if (reason !== undefined) {
      raft.logger.info("ignored a proposed membership change", {
        members: asV2(change).changes.map(({ nodeId }) => nodeId),
        reason,
      });
      accepted.push(emptyEntry);
      continue;
    }
    accepted.push(entry);
    raft.pendingConfIndex = raft.log.lastIndex() + accepted.length;
  }
  return accepted;
}

/**
 * Returns true if the leader's log may contain an unapplied configuration change. Until that is applied,
 * further changes are ignored.
 */
export function hasPendingConfChange({ pendingConfIndex, log }: RaftState): boolean {
  return pendingConfIndex > log.applied;
}

/**
 * Returns the reason why the configuration change is not allowed right now, or undefined if it is allowed.
 */
function validateConfChange(raft: RaftState, change: ConfChange | ConfChangeV2): string | undefined {
  if (hasPendingConfChange(raft)) return "an earlier change may not be applied yet";
  const wantsLeave = asV2(change).changes.length === 0;
  if (isJoint(raft.tracker.config))
    return wantsLeave ? undefined : "the cluster is still in a joint configuration";
  return wantsLeave ? "there is no joint configuration to leave" : undefined;
}

function tryDecodeConfChange(raft: RaftState, entry: ProposedEntry): ConfChange | ConfChangeV2 | undefined {
  try {
    return confChangeOf(entry);
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    // The proposal may have been forwarded by a peer, and a peer's malformed data must not crash the leader.
    raft.logger.warn("dropped a proposal with a malformed membership change", { reason: error.message });
    return undefined;
  }
}
