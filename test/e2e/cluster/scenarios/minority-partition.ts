/** Scenario: the leader is on the minority side of a network partition. */

import { setTimeout as sleep } from "node:timers/promises";
import { createPrng } from "../../../../src/lib/prng.ts";
import { verifyRun } from "../checks/verdict.ts";
import { Cluster, type LinkFault } from "../harness/index.ts";
import { Prober } from "../workload/prober.ts";
import { Workload } from "../workload/workload.ts";
import {
  clusterOptions,
  describeViolations,
  quantile,
  type ScenarioOptions,
  type ScenarioResult,
  withCluster,
  withWorkload,
} from "./scenario.ts";

export interface MinorityPartitionOptions extends ScenarioOptions {
  readonly rounds: number;
  readonly size: 3 | 5;
  readonly holdMs?: number;
}

const faults: readonly LinkFault[] = [{ kind: "stall" }, { kind: "drop" }, { kind: "reset" }];

/**
 * Partitions the cluster repeatedly. The minority must acknowledge no write and serve no linearizable read
 * sent after the cut. The majority must keep serving, and all members must end up with equal hashes.
 */
export async function minorityPartition(options: MinorityPartitionOptions): Promise<ScenarioResult> {
  const prng = createPrng(options.seed);
  const { holdMs = 4_000 } = options;
  return withCluster(await Cluster.start(clusterOptions(options, options.size)), (cluster) =>
    withWorkload(
      Workload.start(cluster, { clients: 6, seed: prng.below(2 ** 31), pauseMs: 20 }),
      async (workload) => {
        const { recorder } = workload;
        const prober = new Prober(cluster, recorder);
        const violations: string[] = [];
        const outagesMs: number[] = [];
        let requestCount = 0;
        let healedMs = 0;
        for (let round = 0; round < options.rounds; round++) {
          await sleep(500);
          const leader = await cluster.waitForLeader();
          const others = cluster.members.filter((member) => member !== leader);
          const minority = [leader, ...others.slice(0, (options.size - 3) / 2)];
          const majority = cluster.members.filter((member) => !minority.includes(member));
          const fault = faults[round % faults.length]!;
          cluster.links.split(
            minority.map(({ name }) => name),
            majority.map(({ name }) => name),
            fault,
          );
          const endMs = performance.now() + holdMs;
          // Only a response during the partition is a violation. After it, the members reconnect and may
          // complete pending requests.
          let isCut = true;
          const check = (what: string) => (result: unknown) => {
            if (isCut && result !== undefined && result !== false) {
              violations.push(`round ${round}: a minority (${fault.kind}) ${what} after it was cut off`);
            }
          };
          const majorityServes = prober
            .firstAcknowledged({ members: () => majority, limitMs: holdMs })
            .then((tookMs) => {
              if (tookMs !== undefined) outagesMs.push(tookMs);
              else violations.push(`round ${round}: the majority acknowledged no write within ${holdMs} ms`);
            });
          while (performance.now() < endMs) {
            for (const member of minority) {
              requestCount += 2;
              void prober.put(member).then(check("acknowledged a write"));
              void prober.read(member).then(check("served a linearizable read"));
            }
            await sleep(50);
          }
          await majorityServes;
          isCut = false;
          cluster.links.heal();
          healedMs = performance.now();
        }
        await prober.close();
        const verdict = await verifyRun(cluster, workload, { healedMs, quietFromMs: healedMs });
        violations.push(...describeViolations(verdict, recorder));
        return {
          violations,
          stats: {
            rounds: options.rounds,
            members: options.size,
            "requests to the minority": requestCount,
            "majority's first write p50 ms": Math.round(quantile(outagesMs, 0.5)),
            "majority's first write max ms": Math.round(quantile(outagesMs, 1)),
            "equal hashes after ms": Math.round(verdict.convergedMs),
            "operations checked": verdict.operationsChecked,
          },
        };
      },
    ),
  );
}
