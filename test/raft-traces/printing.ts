/** Formats Readys, messages, entries and state exactly as the traces of etcd-io/raft show them. */

import {
  asV2,
  type ConfChange,
  type ConfChangeV2,
  confChangeOf,
  confChangeType,
} from "../../src/server/raft/confchange/conf-change.ts";
import {
  type ConfState,
  type Entry,
  entryType,
  type HardState,
  LOCAL_APPEND,
  LOCAL_APPLY,
  type Message,
  NONE,
  type Ready,
  type Role,
  role,
  type Snapshot,
} from "../../src/server/raft/index.ts";
import { messageTypeName } from "../../src/server/raft/messages.ts";
import type { StepError } from "../../src/server/raft/raw-node.ts";
import { type ProgressView, progressState } from "../../src/server/raft/tracker/progress.ts";
import { isJoint, type TrackerConfig } from "../../src/server/raft/tracker/tracker.ts";

/** The texts that the traces expect for a message that is not processed. */
export const stepErrorTexts: Readonly<Record<StepError, string>> = {
  localMessage: "raft: cannot step raft local message",
  peerNotFound: "raft: cannot step as peer not found",
  proposalDropped: "raft proposal dropped",
};

const roleNames: Readonly<Record<Role, string>> = {
  [role.follower]: "StateFollower",
  [role.preCandidate]: "StatePreCandidate",
  [role.candidate]: "StateCandidate",
  [role.leader]: "StateLeader",
};

export function printRole(value: Role): string {
  return roleNames[value];
}

const progressStateNames = {
  [progressState.probe]: "StateProbe",
  [progressState.replicate]: "StateReplicate",
  [progressState.snapshot]: "StateSnapshot",
};

export function printProgress(progress: ProgressView): string {
  let text = `${progressStateNames[progress.state]} match=${progress.match} next=${progress.next}`;
  if (progress.isLearner) text += " learner";
  if (progress.isPaused) text += " paused";
  if (progress.pendingSnapshot > 0) text += ` pendingSnap=${progress.pendingSnapshot}`;
  if (!progress.isRecentlyActive) text += " inactive";
  if (progress.inflightCount > 0)
    text += ` inflight=${progress.inflightCount}${progress.isInflightFull ? "[full]" : ""}`;
  return text;
}

function printIds(ids: readonly bigint[]): string {
  return `(${ids.map((id) => id.toString(16)).join(" ")})`;
}

export function printConfig(config: TrackerConfig): string {
  let text = `voters=${printIds(config.incoming)}`;
  if (isJoint(config)) text += `&&${printIds(config.outgoing)}`;
  if (config.learners.length > 0) text += ` learners=${printIds(config.learners)}`;
  if (config.learnersNext.length > 0) text += ` learners_next=${printIds(config.learnersNext)}`;
  return config.autoLeave ? `${text} autoleave` : text;
}

/** Formats a ConfState. Member ids are decimal here. */
function printConfState(state: ConfState): string {
  const { voters, votersOutgoing, learners, learnersNext, autoLeave } = state;
  return `Voters:[${voters.join(" ")}] VotersOutgoing:[${votersOutgoing.join(" ")}] Learners:[${learners.join(" ")}] LearnersNext:[${learnersNext.join(" ")}] AutoLeave:${autoLeave}`;
}

const entryNames = {
  [entryType.normal]: "EntryNormal",
  [entryType.confChange]: "EntryConfChange",
  [entryType.confChangeV2]: "EntryConfChangeV2",
};

const changeLetters = {
  [confChangeType.addNode]: "v",
  [confChangeType.addLearnerNode]: "l",
  [confChangeType.removeNode]: "r",
  [confChangeType.updateNode]: "u",
};

function printChange(change: ConfChange | ConfChangeV2): string {
  return asV2(change)
    .changes.map(({ type, nodeId }) => `${changeLetters[type]}${nodeId}`)
    .join(" ");
}

export function printEntry(entry: Entry): string {
  const text = entry.type === entryType.normal ? quote(entry.data) : printChange(confChangeOf(entry));
  return `${entry.term}/${entry.index} ${entryNames[entry.type]}${text === "" ? "" : ` ${text}`}`;
}

const escapes = new Map([
  ['"', '\\"'],
  ["\\", "\\\\"],
  ["\x07", "\\a"],
  ["\b", "\\b"],
  ["\f", "\\f"],
  ["\n", "\\n"],
  ["\r", "\\r"],
  ["\t", "\\t"],
  ["\v", "\\v"],
]);

/** Quotes bytes like Go's %q verb. */
export function quote(data: Uint8Array): string {
  let text = "";
  for (let at = 0; at < data.length;) {
    const [rune, length] = runeAt(data, at);
    text += rune === undefined ? `\\x${byteHex(data[at]!)}` : quoteRune(rune);
    at += length;
  }
  return `"${text}"`;
}

function byteHex(byte: number): string {
  return byte.toString(16).padStart(2, "0");
}

/**
 * Decodes the UTF-8 character at `at` and returns it with its length in bytes. The character is undefined if
 * the bytes are invalid.
 */
function runeAt(data: Uint8Array, at: number): [string | undefined, number] {
  for (let length = 1; length <= 4 && at + length <= data.length; length++) {
    try {
      return [
        new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(data.subarray(at, at + length)),
        length,
      ];
    } catch {
      // The bytes so far are not a complete character, so try one more byte.
    }
  }
  return [undefined, 1];
}

function quoteRune(rune: string): string {
  const escaped = escapes.get(rune);
  if (escaped !== undefined) return escaped;
  if (rune === " " || /^[\p{L}\p{M}\p{N}\p{P}\p{S}]$/u.test(rune)) return rune;
  const code = rune.codePointAt(0)!;
  if (code < 0x80) return `\\x${byteHex(code)}`;
  const digits = code.toString(16);
  return code < 0x1_0000 ? `\\u${digits.padStart(4, "0")}` : `\\U${digits.padStart(8, "0")}`;
}

function printTarget(id: bigint): string {
  if (id === NONE) return "None";
  if (id === LOCAL_APPEND) return "AppendThread";
  if (id === LOCAL_APPLY) return "ApplyThread";
  return id.toString(16);
}

/** Formats a message. `indent` is prepended to every line except the first. */
export function printMessage(message: Message, indent = ""): string {
  const { type, from, to, entries, hardState, snapshot, responses } = message;
  const name = messageTypeName(type);
  const term = hardState?.term ?? message.term;
  const commit = hardState?.commit ?? message.commit;
  let text = `${printTarget(from)}->${printTarget(to)} Msg${name[0]!.toUpperCase()}${name.slice(1)} Term:${term} Log:${message.logTerm}/${message.index}`;
  if (message.reject) text += ` Rejected (Hint: ${message.rejectHint})`;
  if (commit !== 0) text += ` Commit:${commit}`;
  if (hardState !== undefined && hardState.vote !== NONE) text += ` Vote:${hardState.vote}`;
  if (entries.length === 1) {
    text += ` Entries:[${printEntry(entries[0]!)}]`;
  } else if (entries.length > 1) {
    const lines = entries.map((entry) => `\n${indent}  ${printEntry(entry)}`);
    text += ` Entries:[${lines.join("")}\n${indent}]`;
  }
  if (snapshot !== undefined) text += `\n${indent}  Snapshot: ${printSnapshot(snapshot)}`;
  if (responses.length > 0) {
    const inner = `${indent}  `;
    const lines = responses.map((response) => `\n${inner}${printMessage(response, inner)}`);
    text += ` Responses:[${lines.join("")}\n${indent}]`;
  }
  return text;
}

function printSnapshot({ metadata }: Snapshot): string {
  const { index, term, confState } = metadata;
  return `Index:${index} Term:${term} ConfState:${printConfState(confState)}`;
}

function printHardState({ term, vote, commit }: HardState): string {
  return `HardState Term:${term}${vote === NONE ? "" : ` Vote:${vote}`} Commit:${commit}`;
}

/** Formats a Ready. The text ends with a newline unless the Ready is empty. */
export function printReady(ready: Ready): string {
  const { softState, hardState, readStates, entries, snapshot, committedEntries, messages } = ready;
  const lines: string[] = [];
  if (softState !== undefined) {
    lines.push(`Lead:${softState.leader} State:${printRole(softState.role)}`);
  }
  if (hardState !== undefined) lines.push(printHardState(hardState));
  if (readStates.length > 0) {
    const states = readStates.map(({ index, context }) => `{${index} [${context.join(" ")}]}`);
    lines.push(`ReadStates [${states.join(" ")}]`);
  }
  if (entries.length > 0) lines.push("Entries:", ...entries.map(printEntry));
  if (snapshot !== undefined) lines.push(`Snapshot ${printSnapshot(snapshot)}`);
  if (committedEntries.length > 0) lines.push("CommittedEntries:", ...committedEntries.map(printEntry));
  if (messages.length > 0) lines.push("Messages:", ...messages.map((message) => printMessage(message)));
  if (lines.length === 0) return "<empty Ready>";
  return `Ready MustSync=${ready.mustSync}:\n${lines.join("\n")}\n`;
}
