/** Draws the command and the faults of a seed. Each fault is tied to a request of the command, not to a time. */

import { createPrng, type Prng } from "../../../src/lib/prng.ts";

/** What happens while the command waits. All but `write` affect the whole cluster. */
export type Action = "write" | "compaction" | "leader transfer" | "leader kill";

/** The faults around one transaction that the command sends to change keys. */
export interface WriteFaults {
  /** Runs while the proxy holds the request. */
  readonly before: Action[];
  /** Runs while the request is on its way to the cluster. */
  readonly during: Action[];
  /** Runs after the cluster has responded, or instead of the delivery. */
  readonly after: Action[];
  /**
   * A late request is delivered after its connection was closed, just before the command's next write or after
   * its exit. A withheld response leaves the connection open.
   */
  delivery: "normal" | "lost request" | "late request" | "lost response" | "withheld response";
  /** Is sent before the command learns the outcome. */
  signal?: "SIGINT" | "SIGKILL";
}

export interface Scenario {
  readonly seed: number;
  readonly command: (typeof commands)[number];
  readonly keyCount: number;
  readonly prunes: boolean;
  /** Runs after the export or the reverted revisions, before the command starts. */
  readonly beforeStart: Action[];
  /** Runs while the proxy holds the read with this number, if the command is still planning. */
  readonly planning: {
    readonly readIndex: number;
    readonly actions: Action[];
    readonly isInterrupted: boolean;
  };
  /** The faults of the first transactions, counted across the command and its resumptions. */
  readonly writes: readonly WriteFaults[];
  readonly beforeResume: Action[];
  /** True if an action affects the whole cluster, so that no other seed may run at the same time. */
  readonly isExclusive: boolean;
}

const commands = [
  "import of a jsonl export",
  "import of a yaml export",
  "import of plain values",
  "rollback",
  "undo",
] as const;

export function pick<T>(prng: Prng, items: readonly T[]): T {
  return items[prng.below(items.length)]!;
}

export function drawScenario(seed: number): Scenario {
  const prng = createPrng(seed);
  const chance = (percent: number): boolean => prng.below(100) < percent;
  const maybeWrite = (percent: number): Action[] => (chance(percent) ? ["write"] : []);
  const command = pick(prng, [...commands, "rollback", "undo"] as const);
  const isLarge = chance(50);
  const writes = Array.from({ length: 4 }, (): WriteFaults => {
    const delivery = chance(25)
      ? pick(prng, ["lost request", "late request", "lost response", "lost response"] as const)
      : "normal";
    return {
      before: maybeWrite(35),
      during: [],
      after: maybeWrite(delivery === "normal" ? 15 : 60),
      delivery,
    };
  });
  const early = (): WriteFaults => writes[prng.below(isLarge ? 2 : 1)]!;
  if (chance(30)) {
    const stopped = early();
    stopped.signal = chance(80) ? "SIGINT" : "SIGKILL";
    if (chance(15)) stopped.delivery = "withheld response";
  }
  const beforeStart = [...maybeWrite(60), ...maybeWrite(30)];
  const planning = { readIndex: prng.below(4), actions: maybeWrite(20), isInterrupted: chance(3) };
  const beforeResume = maybeWrite(60);
  const hasCompaction = chance(20);
  if (hasCompaction) {
    const places = [
      beforeStart,
      planning.actions,
      early().before,
      early().before,
      early().after,
      early().after,
    ];
    pick(prng, places).push("compaction");
    beforeResume.push("compaction");
  }
  const hasLeaderChange = chance(12);
  if (hasLeaderChange) {
    const place = early()[pick(prng, ["before", "during", "after"] as const)];
    place.push(chance(10) ? "leader kill" : "leader transfer");
  }
  const keyCount = isLarge ? 200 + prng.below(120) : 3 + prng.below(10);
  const isExclusive = hasCompaction || hasLeaderChange;
  return {
    seed,
    command,
    keyCount,
    prunes: chance(50),
    beforeStart,
    planning,
    writes,
    beforeResume,
    isExclusive,
  };
}
