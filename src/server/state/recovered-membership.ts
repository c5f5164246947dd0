/**
 * Works out from the Raft log, without applying it, which cluster a starting member belongs to and who the
 * members are. The member needs this to check its identity before it replays the log.
 */

import type { Member, TimelineRecord } from "../../codec/index.ts";
import { RequestError } from "../../lib/errors.ts";
import { confChangeType, type Entry, entryType } from "../raft/index.ts";
import { hasCommandKind } from "./command-codec.ts";
import { decodeCommandEntry, decodeConfChangeEntry } from "./decode-entry.ts";
import { Membership } from "./membership.ts";
import type { StateMachine } from "./state-machine.ts";

/** What a starting member knows about its cluster before it applies its log. */
export interface RecoveredMembership {
  /**
   * The member list that results from the whole log, including entries that may be uncommitted. Removals are
   * the exception: they count only if they are known to be committed.
   */
  readonly members: readonly Member[];
  /** See `Timelines.fingerprint`. It is empty unless the first timeline of the log is known to be committed. */
  readonly clusterFingerprint: string;
}

/**
 * Derives the member list and the cluster fingerprint from the log that was read at startup.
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
  if (!state.timelines.isPending) return { members, clusterFingerprint: state.timelines.fingerprint };
  const committed = entries.filter(({ index }) => index > state.appliedIndex && index <= commit);
  return { members, clusterFingerprint: timelinesIn(committed)[0]?.id ?? "" };
}

/** Returns the records with which these log entries begin timelines, in log order. */
export function timelinesIn(entries: readonly Entry[]): TimelineRecord[] {
  return entries.flatMap(({ type, data }) => {
    if (type !== entryType.normal || !hasCommandKind(data, "beginTimeline")) return [];
    const command = decodeCommandEntry(data)?.command;
    return command?.kind === "beginTimeline" ? [command.record] : [];
  });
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
