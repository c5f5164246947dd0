/** The table that assigns the suites of `suites.ts` to the tiers. `test/README.md` says when to run each tier. */
import { type Suite, suites } from "./suites.ts";

/**
 * One step: its duration on two cores in minutes, and the arguments of `npm test --` that run it. SEED stands for the seed of the
 * run, and SHARD for a number from 1 to 8 that follows from the seed.
 *
 * Most durations were measured while other work shared the host, so they are upper bounds. Some of the nightly ones are estimates.
 *
 * A background step runs at the lowest priority, concurrently with the other steps of its tier, so it must have no timeouts.
 */
type Row = readonly [minutes: number, line: string, priority?: "background"];

const table = {
  default: [
    [0.2, "simulation --seeds 3 --seed 3 --time 5s --storage mixed", "background"],
    [0.5, "smoke"],
    [1.5, "unit"],
  ],
  // The steps that mostly wait come first, because they leave the most CPU time to the background steps.
  ci: [
    [1, "static", "background"],
    [2, "simulation --seeds 6 --time 30s --storage mixed --jobs 2", "background"],
    [0.3, "conformance --only etcd3"],
    [0.6, "disk --sample"],
    [0.6, "robustness --sample --jobs 2"],
    [0.2, "kill --kills 5 --keys 20000 --seed 1 --ready-limit-ms none"],
    [0.8, "undo-model --seed 2 --rounds 2"],
    [0.6, "undo-intent --seed 1 --storage memory"],
    [1.5, "procedures --seed 201 --steps 3"],
    [5.5, "commands"],
    [6, "unit-slow"],
    [1.5, "tools"],
  ],
  // The gate stops at the first failure, so the steps that find most for their time come first.
  release: [
    [0.1, "audit"],
    [1, "package"],
    [2, "upgrade --minutes 0.3 --storage mixed --seed SEED"],
    [3, "matrix"],
    [1, "kill --kills 20 --keys 20000 --seed SEED --ready-limit-ms none"],
    [4, "conformance"],
    [5.5, "simulation --seeds 100 --seed SEED --time 30s --harsh --storage mixed"],
    [3.3, "chaos --minutes 3 --storage mixed --quiet --seed SEED"],
    [2.4, "cluster --short --seed SEED"],
    [12, "disk --shard SHARD/8 --seed SEED"],
    [5, "commands-slow"],
    [6, "rejoin"],
    [9, "archive --minutes 2 --parallel --seed SEED"],
    [1.5, "s3"],
    [2.4, "undo --seeds 100 --seed SEED"],
    [1.6, "undo-intent --seeds 3 --seed SEED"],
    [1.5, "migration"],
    [0.6, "stamps"],
    [1.7, "quotas"],
    [3.7, "client-faults --minutes 3 --seed SEED"],
    [1.8, "locks --minutes 1 --seed SEED"],
    [1, "rotation"],
    [3.7, "robustness --runs 20 --jobs 2 --seed SEED"],
    [3.5, "etcd-suites --minutes 3 --seed SEED"],
    [0.4, "h2spec"],
    [0.7, "differential --calls 3000 --seed SEED"],
    [2, "fuzz-frames --frames 200000 --seed SEED"],
    [2, "openapi --minutes 2 --seed SEED"],
    [3.7, "attack --minutes 2 --seed SEED"],
    [1.8, "hostile"],
    [1.2, "memory --limit 256 --size 1000"],
    [3, "runtimes"],
    [5, "deploy"],
  ],
  nightly: [
    [140, "simulation --seeds 1000 --seed SEED --storage mixed"],
    [13, "cluster --seed SEED"],
    [9, "cluster-tests"],
    [8, "upgrade --from 3ab0233c --seed SEED"],
    [20, "chaos --minutes 20 --storage mixed --quiet --seed SEED"],
    [45, "disk --seed SEED"],
    [7, "operator-tests"],
    [4, "operator"],
    [19, "archive --parallel --seed SEED"],
    [10, "undo --seeds 500 --seed SEED"],
    [21, "undo-model --minutes 20 --seed SEED"],
    [21, "undo-intent --minutes 20 --members 3 --seed SEED"],
    [22, "record-model --minutes 20 --seed SEED"],
    [22, "undo-model --minutes 20 --thinning --seed SEED"],
    [22, "record-model --minutes 20 --thinning --seed SEED"],
    [30, "looping-job"],
    [1, "client"],
    [6, "cancellation"],
    [11, "client-faults --minutes 10 --seed SEED"],
    [6, "locks --minutes 5 --seed SEED"],
    [9, "robustness --runs 100 --jobs 2 --seed SEED"],
    [12, "attack --minutes 10 --seed SEED"],
    [11, "client-memory"],
    [1, "request-sizes --rounds 5 --seed SEED"],
    [15, "memory"],
    [12, "memory --engine rocksdb --quota 300 --size 1000,100000,1000000 --scenario restart,backup,delete"],
    [2, "capacity --quota 1024 --minutes 1 --restore"],
    [53, "deploy-kubernetes --engine memory"],
    [53, "deploy-kubernetes --engine rocksdb"],
    [45, "undo-kubernetes"],
    [10, "undo-kubernetes --store metastore --grep core"],
    [61, "procedures --minutes 60 --seed SEED"],
  ],
  // These steps check code that rarely changes, other projects' programs, or the tests themselves.
  weekly: [
    [5, "coverage"],
    [20, "simulation --seeds 1000 --seed SEED --storage memory"],
    [25, "simulation --regressions"],
    [1, "simulation --injected-bugs --time 15s"],
    [3, "undo-model --injected-bugs"],
    [3, "undo-intent --injected-bugs"],
    [70, "model-check"],
    [5, "model-check --injected-bugs --states 30000"],
    [42, "full-storage"],
    [44, "full-raft"],
    [4, "full-client"],
    [8, "full-scale"],
    [1, "client-faults --control --server metastore --seed SEED"],
    [1, "locks --minutes 15 --seed SEED --control"],
    [3, "cron"],
    [44, "etcd-suites"],
    [2, "robustness --controls"],
    [2, "conformance-3.6"],
    [8, "etcd-versions"],
    [7, "flags"],
    [7, "grpc-clients"],
    [10, "vitess"],
    [2, "patroni"],
    [12, "kubernetes"],
    [1, "kubernetes-scale --nodes 20 --pods 500"],
    [3, "kubernetes-controllers"],
    [6, "prometheus"],
    [14, "etcd-alerts"],
    [4, "hostile-frames"],
    [120, "soak --seed SEED"],
  ],
} satisfies Record<string, readonly Row[]>;

export type Tier = keyof typeof table;

/** The rows of the table that each tier runs. */
const parts: Record<Tier, readonly Tier[]> = {
  default: ["default"],
  ci: ["default", "ci"],
  release: ["default", "ci", "release"],
  nightly: ["nightly"],
  weekly: ["weekly"],
};

export const tiers = Object.keys(table) as Tier[];

export interface Step extends Suite {
  /** The arguments of `npm test --` that repeat the step. */
  readonly name: string;
  readonly minutes: number;
  readonly isBackground: boolean;
}

/** Returns the steps of a tier in stages. A stage starts when every step of the previous one has ended. */
export function stagesOf(tier: Tier, seed: number): Step[][] {
  return parts[tier].map((part) => table[part].map((row: Row) => stepOf(row, seed)));
}

/** Returns the duration of a tier. Background steps count in full, so this is an upper bound. */
export const minutesOf = (tier: Tier): number =>
  stagesOf(tier, 1)
    .flat()
    .reduce((sum, { minutes }) => sum + minutes, 0);

function stepOf([minutes, line, priority]: Row, seed: number): Step {
  const name = line.replace("SEED", String(seed)).replace("SHARD", String((seed % 8) + 1));
  const [suiteName, ...args] = name.split(" ");
  const suite: Suite = suites[suiteName as keyof typeof suites];
  return {
    ...suite,
    command: [...suite.command, ...args],
    name,
    minutes,
    isBackground: priority !== undefined,
  };
}
