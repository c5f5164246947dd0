/**
 * Log entries have kept their encoding, with two exceptions. Cluster version 0 had other rules, and the command that now begins a
 * timeline was a bump of the revision in a forced recovery.
 */

import { decodeAuthRecords, encodeAuthRecords, proposedCommandTags, Reader } from "../../codec/index.ts";
import { EMPTY, fromBytes, toBytes } from "../../lib/bytes.ts";
import { type Entry, encodeConfChange, entryType } from "../../server/raft/index.ts";
import {
  type Command,
  type CommandId,
  decodeCommandEntry,
  decodeConfChangeEntry,
  decodeMemberChange,
  encodeMemberChange,
  encodeProposed,
  hasCommandKind,
  noCommandId,
  type StateMachine,
} from "../../server/state/index.ts";
import { fingerprintOf } from "../fingerprint.ts";

/** The tag of the amount that a bump had in place of the timeline's ID. */
const AMOUNT_TAG = 0x08;

export function hasTimelineEntry(entries: readonly Entry[]): boolean {
  return entries.some((entry) => isCommand(entry, "beginTimeline") && bumpOf(entry) === undefined);
}

/** Returns the fingerprint that the first command of a log has set, or undefined if the entries have no command. */
export function fingerprintInLog(entries: readonly Entry[]): string | undefined {
  for (const entry of entries) {
    const id = idOf(entry);
    if (id !== undefined && id.proposer !== 0n) return fingerprintOf(id.proposer, id.incarnationId);
  }
  return undefined;
}

/** Rewrites entries that begin under cluster version 0, so that today's rules give the state that its rules gave. */
export function upgradeEntries(entries: readonly Entry[]): Entry[] {
  let isUnversioned = true;
  return entries.map((entry) => {
    if (!isUnversioned) return entry;
    isUnversioned = !isCommand(entry, "clusterVersion");
    return { ...entry, data: unversionedData(entry) ?? entry.data };
  });
}

/**
 * Applies entries that may include a bump of the revision.
 *
 * @param target - Has the state machine, which `apply` may replace, and applies entries of today's format to it.
 */
export async function applyEarlierEntries(
  target: { readonly state: StateMachine; apply(entries: readonly Entry[]): Promise<void> },
  entries: readonly Entry[],
): Promise<void> {
  let start = 0;
  for (const [at, entry] of entries.entries()) {
    const amount = bumpOf(entry);
    if (amount === undefined) continue;
    await target.apply(entries.slice(start, at));
    if (entry.index > target.state.appliedIndex) bump(target.state, entry, amount);
    start = at + 1;
  }
  await target.apply(entries.slice(start));
}

function bump(state: StateMachine, entry: Entry, amount: number): void {
  const { store, commitTimes, authorizer } = state;
  state.beginEntry(entry);
  store.bumpRevision(amount);
  commitTimes.compact();
  const encoded = authorizer.users.encoded();
  if (encoded === EMPTY) return;
  const records = decodeAuthRecords(toBytes(encoded));
  authorizer.users.restore(fromBytes(encodeAuthRecords({ ...records, revision: records.revision + amount })));
}

/** Returns the number of revisions that an entry skips, or undefined if it is not a bump. */
function bumpOf(entry: Entry): number | undefined {
  if (!isCommand(entry, "beginTimeline")) return undefined;
  const command = new Reader(entry.data);
  for (let tag = command.tag(); tag !== proposedCommandTags.beginTimeline; tag = command.tag())
    command.skip(tag);
  const fields = new Reader(command.view());
  return fields.tag() === AMOUNT_TAG ? fields.int64() : undefined;
}

/**
 * The processes of version 0 had random IDs, which today's detection of duplicates would take for outdated ones. That version also
 * had no limit on the previous values of a deletion, and nobody waits for those any more.
 */
function unversionedData({ type, index, data }: Entry): Uint8Array | undefined {
  if (type === entryType.confChange) {
    const change = decodeConfChangeEntry(data);
    const context = change && encodeMemberChange({ ...decodeMemberChange(change.context), id: noCommandId });
    return context && encodeConfChange({ ...change, context });
  }
  const proposed = data.length === 0 ? undefined : decodeCommandEntry(data);
  if (proposed === undefined) return undefined;
  const { command } = proposed;
  return encodeProposed({
    id: { ...noCommandId, sequence: index },
    command:
      command.kind === "deleteRange"
        ? { ...command, request: { ...command.request, prevKv: false } }
        : command,
  });
}

function idOf(entry: Entry): CommandId | undefined {
  const { type, data } = entry;
  if (type === entryType.confChange) {
    const change = decodeConfChangeEntry(data);
    return change && decodeMemberChange(change.context).id;
  }
  if (data.length === 0 || isCommand(entry, "beginTimeline")) return undefined;
  return decodeCommandEntry(data)?.id;
}

function isCommand({ type, data }: Entry, kind: Command["kind"]): boolean {
  return type === entryType.normal && hasCommandKind(data, kind);
}
