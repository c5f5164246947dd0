import type { Member } from "../../codec/index.ts";
import { RequestError } from "../../lib/errors.ts";
import { confChangeType, type Entry, entryType } from "../raft/index.ts";
import { clusterFingerprintOf } from "./cluster-fingerprint.ts";
import { type CommandId, isMemberAttributes } from "./command-codec.ts";
import { decodeCommandEntry, decodeConfChangeEntry } from "./decode-entry.ts";
import { decodeMemberChange } from "./member-change.ts";
import { Membership } from "./membership.ts";
import type { StateMachine } from "./state-machine.ts";

/** What a member that starts knows of its cluster before its log is applied, and whatever of it turns out to be committed. */
export interface RecoveredMembership {
  /**
   * With the names that the log's end tells: whoever has told one has served, though nobody may know that it is committed. Who is
   * removed there may stay, and is named.
   */
  readonly members: readonly Member[];
  /** "": none that is sure. */
  readonly clusterFingerprint: string;
}

/** `entries`: the log behind the snapshot, as it was found; committed up to `commit`, as far as is known. */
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

/** The mark of a cluster whose log begins with these entries; undefined: they hold no command. */
export function firstFingerprintIn(entries: readonly Entry[]): string | undefined {
  for (const entry of entries) {
    const id = commandIdOf(entry);
    if (id !== undefined) return clusterFingerprintOf(id);
  }
  return undefined;
}

/** The members as they will be when all of the log is applied. */
export function membershipInLog(
  state: Pick<StateMachine, "membership" | "appliedIndex">,
  entries: readonly Entry[],
): Membership {
  const membership = new Membership();
  membership.restore(state.membership.state());
  for (const entry of entries) {
    if (entry.index <= state.appliedIndex) continue;
    if (entry.type === entryType.confChange) applyChange(membership, entry);
    else if (isMemberAttributes(entry.data)) applyAttributes(membership, entry);
  }
  return membership;
}

/** Whose command the entry is; undefined for what no member has proposed. */
function commandIdOf({ type, data }: Entry): CommandId | undefined {
  if (data.length === 0) return undefined;
  if (type === entryType.normal) return decodeCommandEntry(data)?.id;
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
