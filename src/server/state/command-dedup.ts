import type { CommandId } from "./command-codec.ts";

/** Stretches of a run that are kept as not applied; what is older counts as applied, and is not done any more. */
const MISSING_RANGES_MAX = 1_000;

/** What one member has proposed in its present run: all up to `last` is applied but what is missing. */
export interface AppliedSequences {
  readonly proposer: bigint;
  readonly incarnationId: number;
  readonly last: number;
  /** First and last numbers of each stretch that did not come yet, ascending. */
  readonly missing: readonly number[];
}

/** first: to be applied. repeated: it was. outdated: of an earlier run, whose process is gone and waits for nothing. */
export type DedupVerdict = "first" | "repeated" | "outdated";

interface MutableSequences {
  incarnationId: number;
  last: number;
  missing: number[];
}

/**
 * What was applied of each member's commands, so that one that comes into the log twice is applied once: members pass on
 * what waits when the leader changes, and what the old leader held may turn up behind it.
 */
export class CommandDedup {
  readonly #byMember = new Map<bigint, MutableSequences>();

  /** Takes note of a command that is about to be applied. */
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

  /** Of the newest run of the member that has had a command applied; 0: none. */
  incarnationOf(proposer: bigint): number {
    return this.#byMember.get(proposer)?.incarnationId ?? 0;
  }

  /** Returns the highest sequence number of the run that has been applied, or 0 if it is not the member's newest run. */
  lastSequenceOf({ proposer, incarnationId }: Omit<CommandId, "sequence">): number {
    const applied = this.#byMember.get(proposer);
    return applied?.incarnationId === incarnationId ? applied.last : 0;
  }

  /** The member was removed, and its id does not come back. */
  removeMember(proposer: bigint): void {
    this.#byMember.delete(proposer);
  }

  /** `inProgress`: a command that was admitted, and of whose changes nothing counts yet. */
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

/** False: the number is in none of the stretches. */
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
