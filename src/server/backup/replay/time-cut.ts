/** Decides which archived entries were committed by a given time. ../DESIGN.md defines the rule. */

import type { ArchivedEntry } from "../../../codec/index.ts";
import { entryType } from "../../raft/index.ts";
import { commitTimeId, decodeCommandEntry, hasCommandKind, specOf } from "../../state/index.ts";

/** Returns the time that a `commitTime` entry records, or undefined for any other entry. */
export function commitTimeOf({ type, data }: ArchivedEntry): number | undefined {
  if (type !== entryType.normal || !hasCommandKind(data, "commitTime")) return undefined;
  const command = decodeCommandEntry(data)?.command;
  return command?.kind === "commitTime" ? command.timeMs : undefined;
}

/** Returns whether an entry may skip revisions. It records no commit time. */
export function mayJump({ type, data }: ArchivedEntry): boolean {
  return type === entryType.normal && hasCommandKind(data, "beginTimeline");
}

/** Selects the longest prefix of a log that is known to have been committed by `targetMs`. */
export class TimeCut {
  /** The latest time up to the target that the log or a checkpoint has shown. */
  reachedMs: number;
  /** The first time after the target that the log has shown. No further entry is selected once it is set. */
  passedMs: number | undefined;
  readonly #targetMs: number;
  #commitMs: number | undefined;
  /** The last term whose leader is known to record a time before commands that create no revision. */
  #fullyTimedTerm: number | undefined;
  /** Entries that may be too late. They are selected if a following entry is not. */
  #undecided: ArchivedEntry[] = [];

  /** @param commitMs - The last commit time that the base contains. */
  constructor(targetMs: number, baseMs: number, commitMs: number | undefined) {
    this.#targetMs = targetMs;
    this.reachedMs = baseMs;
    this.#commitMs = commitMs;
  }

  /** Takes the next entries of the log, and returns those that can now be applied. */
  select(entries: readonly ArchivedEntry[]): ArchivedEntry[] {
    const selected: ArchivedEntry[] = [];
    for (const entry of entries) {
      const commitMs = commitTimeOf(entry);
      if (commitMs !== undefined && commitMs > this.#targetMs) {
        this.passedMs = commitMs;
        break;
      }
      if (commitMs !== undefined && decodeCommandEntry(entry.data)?.id.sequence === commitTimeId.sequence)
        this.#fullyTimedTerm = entry.term;
      this.#commitMs = commitMs ?? this.#commitMs;
      this.#undecided.push(entry);
      const timeMs = commitMs ?? this.#latestTimeOf(entry);
      if (timeMs > this.#targetMs) continue;
      this.reachedMs = Math.max(this.reachedMs, timeMs);
      for (const each of this.#undecided) selected.push(each);
      this.#undecided = [];
    }
    return selected;
  }

  onCheckpoint(timeMs: number): void {
    if (timeMs >= this.#targetMs) this.passedMs = timeMs;
    else this.reachedMs = Math.max(this.reachedMs, timeMs);
  }

  /** Returns a time by which the leader had accepted the entry. */
  #latestTimeOf(entry: ArchivedEntry): number {
    const { term, type, data, timeMs } = entry;
    if (this.#commitMs === undefined) return timeMs;
    // The leader records a new commit time before the first write of each second.
    const secondEndMs = this.#commitMs - (this.#commitMs % 1_000) + 999;
    // The member's clock is behind the leader's.
    if (timeMs < this.#commitMs) return secondEndMs;
    if (timeMs <= this.#targetMs || type !== entryType.normal || data.length === 0 || mayJump(entry))
      return timeMs;
    const command = decodeCommandEntry(data)?.command;
    if (command === undefined) return timeMs;
    const spec = specOf(command);
    const isTimed = term === this.#fullyTimedTerm ? spec.needsCommitTime : spec.mayCreateRevision;
    return isTimed ? Math.min(timeMs, secondEndMs) : timeMs;
  }
}
