/** Chooses the engine, traffic, fault and cluster settings for each run of the robustness suite. */

import { createPrng } from "../../../src/lib/prng.ts";

export const engines = ["memory", "rocksdb"] as const;
export const traffics = ["etcd-put", "etcd-lease", "kubernetes-high", "kubernetes-low"] as const;

/** Faults that also apply to a single-member cluster. */
const localFaults = [
  "kill",
  "crash-before-save",
  "crash-after-save",
  "crash-in-apply",
  "crash-in-defrag",
  "crash-in-compaction",
  "sleep-before-save",
  "sleep-after-save",
] as const;
const otherFaults = [
  "pause-leader",
  "kill-all",
  "move-leader",
  "crash-in-snapshot",
  "replace-member",
  "sleep-in-restart",
  "blackhole-peer",
  "delay-peer",
  "drop-peer",
  ...localFaults,
] as const;
/** The names of the faults in faults_test.go. */
export const faults = ["isolate-leader", "isolate-leader-snapshot", ...otherFaults] as const;

/** The settings of one run. */
export interface Run {
  readonly engine: (typeof engines)[number];
  readonly traffic: (typeof traffics)[number];
  readonly fault: (typeof faults)[number];
  readonly members: number;
  readonly electionMs: number;
  readonly seed: number;
}

/** Settings that all runs of a plan share. The plan varies those that are undefined. */
export type Fixed = { readonly [Name in "engine" | "traffic" | "fault"]?: Run[Name] | undefined };

/**
 * Returns `count` runs with consecutive seeds. Each fault runs on one engine and then on the other, and two of five faults isolate
 * the leader. Sixty runs cover every fault on both engines. All other settings follow from a run's own seed.
 */
export function planRuns(count: number, firstSeed: number, fixed: Fixed = {}): Run[] {
  let isolations = 0;
  let others = firstSeed;
  const nextFault = (position: number): Run["fault"] => {
    if (position % 5 !== 0 && position % 5 !== 3) return otherFaults[others++ % otherFaults.length]!;
    return isolations++ % 3 === 2 ? "isolate-leader-snapshot" : "isolate-leader";
  };
  const runs: Run[] = [];
  for (let position = 0; runs.length < count; position++) {
    const fault = fixed.fault ?? nextFault(position);
    for (const engine of fixed.engine === undefined ? engines : [fixed.engine]) {
      const seed = firstSeed + runs.length;
      const prng = createPrng(seed);
      const drawnTraffic = traffics[prng.below(traffics.length)]!;
      const traffic = fixed.traffic ?? drawnTraffic;
      const electionMs = [300, 500, 1_000][prng.below(3)]!;
      const members = prng.below(4) === 0 && localFaults.some((each) => each === fault) ? 1 : 3;
      runs.push({ engine, traffic, fault, members, electionMs, seed });
    }
  }
  return runs.slice(0, count);
}

/** A cluster with the default election timeout, which keeps its leader on a loaded machine. */
export const steadyCluster = { members: 3, electionMs: 1_000 } as const;

/** The fixed runs that `--sample` selects. CI uses them. */
export const sample: readonly Run[] = [
  { ...steadyCluster, seed: 1, engine: "memory", traffic: "etcd-lease", fault: "isolate-leader" },
  {
    ...steadyCluster,
    seed: 2,
    engine: "rocksdb",
    traffic: "kubernetes-low",
    fault: "isolate-leader-snapshot",
  },
  { ...steadyCluster, seed: 3, engine: "rocksdb", traffic: "etcd-lease", fault: "kill-all" },
];
