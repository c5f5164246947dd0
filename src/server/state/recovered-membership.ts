/**
 * Works out from the Raft log, without applying it, which cluster a starting member belongs to and who the
 * members are. The member needs this to check its identity before it replays the log.
 */

import type { Member } from "../../codec/index.ts";
import { RequestError } from "../../lib/errors.ts";
import { confChangeType, type Entry, entryType } from "../raft/index.ts";
import { clusterFingerprintOf } from "./cluster-fingerprint.ts";
import type { CommandId } from "./command.ts";
import { hasCommandKind } from "./command-codec.ts";
import { specOf } from "./commands/command-table.ts";
import { decodeCommandEntry, decodeConfChangeEntry } from "./decode-entry.ts";
import { decodeMemberChange } from "./member-change.ts";
import { Membership } from "./membership.ts";
import type { StateMachine } from "./state-machine.ts";

/** What a starting member knows about its cluster before it applies its log. */
export interface RecoveredMembership {
  /**
   * The member list that results from the whole log, including entries that may be uncommitted. Removals are
   * the exception: they count only if they are known to be committed.
   */
  readonly members: readonly Member[];
  /**
   * An identifier that distinguishes this cluster from others with the same cluster id. It is derived from the
   * first committed command in the Raft log, and is empty if there is none.
   */
  readonly clusterFingerprint: string;
}

/**
 * Derives the member list and the cluster fingerprint from the log that was read at startup. The fingerprint
 * is a value that distinguishes clusters with the same ids.
 * @param entries - The log entries after the snapshot.
 * @param commit - The highest index that is known to be committed.
 */
export function recoverMembership(
  state: StateMachine,
  entries: readonly Entry[],
  commit: number,
): RecoveredMembership {
  const isUncommittedRemoval = ({ type, data, index }: Entry): boolean =>
    index > commit &&
    type === entryType.confChange &&
    decodeConfChangeEntry(data)?.type === confChangeType.removeNode;
  const members = membershipInLog(
    state,
    entries.filter((entry) => !isUncommittedRemoval(entry)),
  ).list();
  if (!state.isBeforeFirstCommand) return { members, clusterFingerprint: state.clusterFingerprint };
  const committed = entries.filter(({ index }) => index > state.appliedIndex && index <= commit);
  return { members, clusterFingerprint: firstFingerprintIn(committed) ?? "" };
}

/**
 * Derives the cluster fingerprint (a value that distinguishes clusters with the same ids) from the first
 * command among these log entries. Returns undefined if they contain no command.
 */
export function firstFingerprintIn(entries: readonly Entry[]): string | undefined {
  for (const entry of entries) {
    const id = commandIdOf(entry);
    if (id !== undefined) return clusterFingerprintOf(id);
  }
  return undefined;
}

/** Returns the membership as it will be once all of `entries` are applied. */
export function membershipInLog(
  state: Pick<StateMachine, "membership" | "appliedIndex">,
  entries: readonly Entry[],
): Membership {
  const membership = new Membership();
  membership.restore(state.membership.state());
  for (const entry of entries) {
    if (entry.index <= state.appliedIndex) continue;
    if (entry.type === entryType.confChange) applyChange(membership, entry);
    else if (hasCommandKind(entry.data, "memberAttributes")) applyAttributes(membership, entry);
  }
  return membership;
}

/** Returns the command id of a log entry, or undefined if the entry has none or is malformed. */
function commandIdOf({ type, data }: Entry): CommandId | undefined {
  if (data.length === 0) return undefined;
  if (type === entryType.normal) {
    const proposed = decodeCommandEntry(data);
    return proposed !== undefined && specOf(proposed.command).hasId ? proposed.id : undefined;
  }
  const change = type === entryType.confChange ? decodeConfChangeEntry(data) : undefined;
  if (change === undefined) return undefined;
  const { id } = decodeMemberChange(change.context);
  return id.proposer === 0n ? undefined : id;
}

function applyChange(membership: Membership, { data }: Entry): void {
  const change = decodeConfChangeEntry(data);
  try {
    if (change !== undefined) membership.applyConfChange(change);
  } catch (error) {
    if (!(error instanceof RequestError)) throw error;
  }
}

function applyAttributes(membership: Membership, { data }: Entry): void {
  const command = decodeCommandEntry(data)?.command;
  if (command?.kind === "memberAttributes") {
    membership.setAttributes(command.memberId, command.name, command.clientUrls);
  }
}
