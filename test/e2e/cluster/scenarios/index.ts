/** The list of scenarios that `npm test -- cluster` and `scenarios.test.ts` run. */

import { catchUp } from "./catch-up.ts";
import { gracefulStop } from "./graceful-stop.ts";
import { growAndShrink } from "./grow-and-shrink.ts";
import { killLeader } from "./kill-leader.ts";
import { minorityPartition } from "./minority-partition.ts";
import { pausedLeader } from "./paused-leader.ts";
import type { ScenarioOptions, ScenarioResult } from "./scenario.ts";

export interface Scenario {
  readonly name: string;
  /** The guarantee that the scenario checks. Used as the test title. */
  readonly guarantee: string;
  /** Time limits of the full and the short variant, in minutes. The mocha tests run the short variant. */
  readonly minutes: readonly [full: number, short: number];
  run(options: ScenarioOptions, isShort: boolean): Promise<ScenarioResult>;
}

export const scenarios: readonly Scenario[] = [
  {
    name: "kill-leader",
    guarantee: "writes resume within two election timeouts after the leader is killed, and no write is lost",
    minutes: [15, 1],
    run: (options, isShort) => killLeader({ ...options, kills: isShort ? 3 : 50 }),
  },
  {
    name: "minority-3",
    guarantee: "an isolated leader acknowledges no write and serves no linearizable read",
    minutes: [5, 1],
    run: (options, isShort) => minorityPartition({ ...options, size: 3, rounds: isShort ? 2 : 12 }),
  },
  {
    name: "minority-5",
    guarantee:
      "a leader partitioned with one of its four followers acknowledges no write and serves no linearizable read",
    minutes: [5, 1],
    run: (options, isShort) => minorityPartition({ ...options, size: 5, rounds: isShort ? 1 : 12 }),
  },
  {
    name: "paused-leader",
    guarantee: "a leader that resumes after a pause serves no stale linearizable read",
    minutes: [10, 1],
    run: (options, isShort) => pausedLeader({ ...options, rounds: isShort ? 2 : 30 }),
  },
  {
    name: "grow-and-shrink",
    guarantee: "a cluster grows from one member to five and shrinks to three under load",
    minutes: [10, 2],
    run: (options, isShort) =>
      growAndShrink({ ...options, clients: isShort ? 6 : 16, cycles: isShort ? 1 : 3 }),
  },
  {
    name: "graceful-stop",
    guarantee: "a leader transfers leadership before it exits on SIGTERM",
    minutes: [5, 1],
    run: (options, isShort) => gracefulStop({ ...options, rounds: isShort ? 3 : 20 }),
  },
  {
    name: "catch-up",
    guarantee:
      "a member that is behind the retained log catches up from a snapshot while the others keep serving",
    minutes: [30, 2],
    run: (options, isShort) =>
      catchUp(
        isShort
          ? { ...options, entries: 20_000, writers: 32, snapshotCount: 2_000, keptMin: 0.2 }
          : { ...options, entries: Number(process.env["CATCH_UP_ENTRIES"] ?? 1_000_000) },
      ),
  },
];
