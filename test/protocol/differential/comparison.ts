/** Runs the same random calls against two transports and collects the differences in their outcomes. */

import type { TransportFactory } from "../../../src/server/api/index.ts";
import { Random } from "../random.ts";
import type { CallPlan } from "./call-plan.ts";
import { makeClientPlan } from "./client-plans.ts";
import { TransportFixture } from "./fixture.ts";
import { findKnownDifference, type KnownDifference } from "./known-differences.ts";
import { type Difference, differencesOf, type Outcome } from "./outcome.ts";
import { makeStorePlan } from "./store-plans.ts";
import { makeSyntheticPlan } from "./synthetic-plans.ts";

/** Number of concurrent calls. */
const CONCURRENCY = 48;

export interface UnequalCall {
  readonly number: number;
  readonly plan: CallPlan;
  readonly differences: readonly Difference[];
  readonly left: Outcome;
  readonly right: Outcome;
}

export interface ComparisonReport {
  readonly calls: number;
  readonly unequal: readonly UnequalCall[];
  readonly unequalCount: number;
  /**
   * Number of calls that timed out on the reference transport. This indicates a faulty plan or a bug in both
   * transports.
   */
  readonly timedOut: number;
  /** Number of calls by plan name. */
  readonly names: ReadonlyMap<string, number>;
  readonly covered: ReadonlyMap<KnownDifference, number>;
}

export interface ComparisonOptions {
  readonly seed: number;
  readonly calls: number;
  readonly unequalKept: number;
  /** The comparison stops after this many calls have differed. */
  readonly unequalMax: number;
}

/** Returns the plan of a call. It depends only on the seed and the call's number. */
export function planOf(seed: number, number: number): CallPlan {
  const draw = new Random(seed, number);
  const kind = draw.below(20);
  if (kind < 4) return makeClientPlan(draw);
  return kind < 10 ? makeStorePlan(draw) : makeSyntheticPlan(draw);
}

/** Makes the same calls on both transports and compares the outcomes. */
export async function compareTransports(
  reference: TransportFactory,
  underTest: TransportFactory,
  options: ComparisonOptions,
): Promise<ComparisonReport> {
  const comparison = new Comparison(
    options,
    await TransportFixture.start(reference),
    await TransportFixture.start(underTest),
  );
  try {
    await Promise.all(Array.from({ length: CONCURRENCY }, () => comparison.work()));
  } finally {
    await comparison.close();
  }
  return comparison;
}

class Comparison implements ComparisonReport {
  readonly unequal: UnequalCall[] = [];
  readonly names = new Map<string, number>();
  readonly covered = new Map<KnownDifference, number>();
  calls = 0;
  unequalCount = 0;
  timedOut = 0;
  readonly #options: ComparisonOptions;
  readonly #left: TransportFixture;
  readonly #right: TransportFixture;
  #next = 0;
  #lastStoreCall: Promise<unknown> = Promise.resolve();

  constructor(options: ComparisonOptions, left: TransportFixture, right: TransportFixture) {
    this.#options = options;
    this.#left = left;
    this.#right = right;
  }

  async close(): Promise<void> {
    await this.#left.close();
    await this.#right.close();
  }

  async work(): Promise<void> {
    while (this.#next < this.#options.calls && this.unequalCount < this.#options.unequalMax) {
      const number = this.#next++;
      const plan = planOf(this.#options.seed, number);
      const run = (): Promise<[Outcome, Outcome]> =>
        Promise.all([this.#left.run(plan, String(number)), this.#right.run(plan, String(number))]);
      const outcomes = plan.usesStore ? this.#lastStoreCall.then(run) : run();
      if (plan.usesStore) this.#lastStoreCall = outcomes;
      this.#compare(number, plan, ...(await outcomes));
    }
  }

  #compare(number: number, plan: CallPlan, left: Outcome, right: Outcome): void {
    this.calls++;
    this.names.set(plan.name, (this.names.get(plan.name) ?? 0) + 1);
    if (hasTimedOut(left)) this.timedOut++;
    const differences = differencesOf(left, right).filter((difference) => {
      const known = findKnownDifference(plan, difference);
      if (known !== undefined) this.covered.set(known, (this.covered.get(known) ?? 0) + 1);
      return known === undefined;
    });
    if (differences.length === 0) return;
    this.unequalCount++;
    if (this.unequal.length < this.#options.unequalKept) {
      this.unequal.push({ number, plan, differences, left, right });
    }
  }
}

function hasTimedOut({ caller, handler }: Outcome): boolean {
  const waits = caller["timedOut"];
  if (Array.isArray(waits) && waits.length > 0) return true;
  return typeof handler === "object" && handler.events.includes("never ended");
}
