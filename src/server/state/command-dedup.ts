/**
 * Detects commands that appear in the Raft log more than once, so that a member can safely retry a proposal
 * without it being applied twice.
 */

import type { AppliedSequences } from "../../codec/index.ts";
import type { CommandId } from "./command.ts";

export type { AppliedSequences };

/**
 * Approximate limit on the number of gaps that duplicate detection remembers per member. Each member numbers
 * its proposals, and a gap is a run of numbers that were skipped because a later proposal was applied first.
 * Beyond this limit the oldest gap is forgotten, and proposals from that gap are treated as duplicates.
 */
const MISSING_RANGES_MAX = 1_000;

/**
 * The result of checking a committed command for duplicates. Only `first` means that the command is applied.
 *
 * - `first`: the command has not been applied before.
 * - `repeated`: the command was already applied, or is too old to tell.
 * - `outdated`: the member that proposed the command has been removed, or has restarted and had a newer
 *   command applied since.
 */
export type DedupVerdict = "first" | "repeated" | "outdated";

interface MutableSequences {
  incarnationId: number;
  last: number;
  missing: number[];
}

/**
 * Tracks which commands of each member have been applied, so that a command that enters the log twice is
 * applied once.
 *
 * Duplicates arise because members propose pending commands again after a leader change, and the original may
 * still arrive later. The technique is that of client sessions in the Raft dissertation, section 6.3, with
 * members as the clients.
 */
export class CommandDedup {
  readonly #byMember = new Map<bigint, MutableSequences>();

  /**
   * Checks whether a committed command is a duplicate or outdated. If it is neither, records it as applied
   * and returns "first".
   */
  record(proposer: bigint, incarnationId: number, sequence: number): DedupVerdict {
    const applied = this.#byMember.get(proposer);
    if (applied === undefined || incarnationId > applied.incarnationId) {
      const missing = sequence > 1 ? [1, sequence - 1] : [];
      this.#byMember.set(proposer, { incarnationId, last: sequence, missing });
      return "first";
    }
    if (incarnationId < applied.incarnationId) return "outdated";
    if (sequence === applied.last + 1) {
      applied.last = sequence;
      return "first";
    }
    if (sequence > applied.last) {
      applied.missing.push(applied.last + 1, sequence - 1);
      if (applied.missing.length > 2 * MISSING_RANGES_MAX) applied.missing.splice(0, 2);
      applied.last = sequence;
      return "first";
    }
    return removeMissing(applied.missing, sequence) ? "first" : "repeated";
  }

  /**
   * Returns the highest incarnation id among the given member's applied commands, or 0 if there are none or
   * the member was removed. An incarnation id is a number that increases each time a member restarts.
   */
  incarnationOf(proposer: bigint): number {
    return this.#byMember.get(proposer)?.incarnationId ?? 0;
  }

  /**
   * Returns the highest sequence number among the applied commands that a member proposed in one run of its
   * process. Returns 0 if no command from that run has been applied, or if a command from a later run has.
   */
  lastSequenceOf({ proposer, incarnationId }: Omit<CommandId, "sequence">): number {
    const applied = this.#byMember.get(proposer);
    return applied?.incarnationId === incarnationId ? applied.last : 0;
  }

  /** Drops the deduplication state of a removed member. Its id is never reused. */
  removeMember(proposer: bigint): void {
    this.#byMember.delete(proposer);
  }

  /**
   * Returns the duplicate-detection state to store in a snapshot: for each member, which of its commands have
   * been applied. The list is ordered by member id.
   *
   * @param inProgress - A command that is still being applied. It is listed as not applied, because the
   *   snapshot lacks its changes.
   */
  list(inProgress?: CommandId): AppliedSequences[] {
    return [...this.#byMember]
      .map(([proposer, { incarnationId, last, missing }]) => ({
        proposer,
        incarnationId,
        last,
        missing: proposer === inProgress?.proposer ? withMissing(missing, inProgress.sequence) : [...missing],
      }))
      .sort((left, right) => (left.proposer < right.proposer ? -1 : 1));
  }

  restore(all: readonly AppliedSequences[]): void {
    this.#byMember.clear();
    for (const { proposer, incarnationId, last, missing } of all)
      this.#byMember.set(proposer, { incarnationId, last, missing: [...missing] });
  }
}

function withMissing(missing: readonly number[], sequence: number): number[] {
  const at = missing.findIndex((edge, i) => i % 2 === 0 && edge > sequence);
  return missing.toSpliced(at < 0 ? missing.length : at, 0, sequence, sequence);
}

/**
 * Removes a command's sequence number from `missing`, the ranges of numbers that have not been applied.
 * Returns false if no range contains it.
 */
function removeMissing(missing: number[], sequence: number): boolean {
  for (let at = missing.length - 2; at >= 0; at -= 2) {
    const from = missing[at] as number;
    const to = missing[at + 1] as number;
    if (sequence > to) return false;
    if (sequence < from) continue;
    const left = sequence > from ? [from, sequence - 1] : [];
    const right = sequence < to ? [sequence + 1, to] : [];
    missing.splice(at, 2, ...left, ...right);
    return true;
  }
  return false;
}
