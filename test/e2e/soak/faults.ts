/** The faults of the soak test. They repeat in a fixed order, so that every part of a run has the same mix. */

import { setTimeout as sleep } from "node:timers/promises";
import type { Prng } from "../../../src/lib/prng.ts";
import { type FaultContext, faults } from "../cluster/nemesis/faults.ts";
import { type Deployment, LIMIT_MS } from "./deployment.ts";

/** An outage after which the member needs a snapshot, at the workload's rate and with its --snapshot-catchup-entries. */
const LONG_OUTAGE_MS = 30_000;

/** The faults of the chaos test that end no process. Defragmentation is left out, because it would hide the growth of a file. */
const borrowed = [
  "SIGSTOP and SIGCONT",
  "partition, leader isolated",
  "leadership transfer",
  "one-way cut",
  "slow links",
  "partition, minority from majority",
];

export interface SoakFault {
  readonly name: string;
  /** Injects the fault, and waits until all members serve again. Returns false if the fault did not take place. */
  apply(): Promise<boolean>;
}

export function faultsOf({ cluster, restarted }: Deployment, prng: Prng): SoakFault[] {
  const context: FaultContext = {
    cluster,
    prng,
    log: console.log,
    isStopped: () => false,
    loggedRevision: () => 0,
    compact: async () => false,
  };
  const healed = (name: string, inject: () => Promise<boolean>): SoakFault => ({
    name,
    apply: () => inject().finally(() => cluster.heal(LIMIT_MS)),
  });
  const outage = (name: string, end: () => Promise<unknown>, downMs: number) =>
    healed(`${name} of ${restarted.name} for ${downMs / 1_000} s`, () =>
      end().then(() => sleep(downMs, true)),
    );
  const all = borrowed.map((name) =>
    healed(name, () => faults.find((each) => each.name === name)!.apply(context)),
  );
  all.splice(
    2,
    0,
    outage("kill -9", () => restarted.kill(), LONG_OUTAGE_MS),
  );
  return [...all, outage("SIGTERM", () => restarted.stop(), 1_000)];
}
