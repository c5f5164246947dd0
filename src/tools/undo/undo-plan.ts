/** Turns the steps that the planner has chosen for `revert` or `rollback` into a plan that can be shown and written. */

import type { MetaStoreClient } from "../../client/index.ts";
import type { JsonStamp } from "../../lib/api/stamp.ts";
import type { ByteString } from "../../lib/bytes.ts";
import { hasLease, isWrite, NO_LEASE, type UndoStep, type Version, writeRankOf } from "../../undo/index.ts";
import { parseLeaseId } from "../cli/input/lease-id.ts";
import { authorText } from "../cli/output/stamp-text.ts";
import { Plan, type PlanBase, SortedList, type SpillFile, type Step } from "../plan/index.ts";

export interface UndoPlan {
  readonly plan: Plan;
  /** The number of keys to write for each author. */
  readonly authors: ReadonlyMap<string, number>;
}

/** Returns the author of a stamp as the CLI prints it, or undefined if the author is unknown. */
export function authorOf(stamp: JsonStamp | undefined): string | undefined {
  return stamp?.authorKind === undefined ? undefined : authorText(stamp);
}

/** Collects steps in any order, and returns a plan that has them in the order of `writeRankOf`. */
export class UndoPlanBuilder {
  readonly #plan: Plan;
  readonly #authors = new Map<string, number>();
  readonly #ranked: SortedList<{ readonly key: ByteString; readonly step: Step }>;

  constructor(spillFile: SpillFile, base: PlanBase) {
    this.#plan = new Plan(spillFile, base);
    this.#ranked = new SortedList(spillFile);
  }

  add(undoStep: UndoStep): void {
    const { action, authors } = undoStep;
    if (action === "unchanged") {
      this.#plan.counts.unchanged++;
      return;
    }
    const step = toStep(undoStep);
    const key = String(writeRankOf(undoStep)).padStart(16, "0") as ByteString;
    this.#ranked.push(
      { key, step },
      step.key.length + (step.before?.length ?? 0) + (step.after?.length ?? 0),
    );
    if (isWrite(action))
      for (const author of authors) this.#authors.set(author, (this.#authors.get(author) ?? 0) + 1);
  }

  finish(): UndoPlan {
    for (const { step } of this.#ranked) this.#plan.addStep(step);
    return { plan: this.#plan, authors: this.#authors };
  }
}

function toStep({ key, action, wanted, current, laterAuthor, isWantedSelected }: UndoStep): Step {
  return {
    action,
    key: key as ByteString,
    modRevision: current?.modRevision ?? 0,
    before: current?.value as ByteString | undefined,
    after: wanted?.value as ByteString | undefined,
    lease: hasLease(wanted) || hasLease(current) ? wanted?.lease : undefined,
    laterAuthor,
    ...(isWantedSelected && { isWantedSelected }),
  };
}

/** Finds out which leases are alive, with one request for each lease. */
export class LeaseReader {
  readonly #client: MetaStoreClient;
  readonly #isAlive = new Map<string, boolean>();

  constructor(client: MetaStoreClient) {
    this.#client = client;
  }

  /** Looks up the lease of a version, if it has one. */
  async read(version: Version | undefined): Promise<void> {
    const lease = version?.lease ?? NO_LEASE;
    if (lease === NO_LEASE || this.#isAlive.has(lease)) return;
    this.#isAlive.set(lease, (await this.#client.leases.timeToLive(parseLeaseId(lease))) !== undefined);
  }

  readonly isAlive = (lease: string): boolean => this.#isAlive.get(lease) === true;
}
