/** Scenario: membership changes under load. */

import { setTimeout as sleep } from "node:timers/promises";
import { createPrng } from "../../../../src/lib/prng.ts";
import { verifyRun } from "../checks/verdict.ts";
import { Cluster } from "../harness/index.ts";
import { Workload } from "../workload/workload.ts";
import {
  clusterOptions,
  describeViolations,
  type ScenarioOptions,
  type ScenarioResult,
  withCluster,
  withWorkload,
} from "./scenario.ts";

export interface GrowAndShrinkOptions extends ScenarioOptions {
  readonly clients?: number;
  /** Number of times to grow from three members to five and shrink back. */
  readonly cycles?: number;
}

/**
 * Grows a cluster from one member to three and five, then shrinks it to three. Clients may see only retryable
 * errors.
 */
export async function growAndShrink(options: GrowAndShrinkOptions): Promise<ScenarioResult> {
  const prng = createPrng(options.seed);
  const { clients = 16, cycles = 1 } = options;
  return withCluster(await Cluster.start(clusterOptions(options, 1)), (cluster) =>
    withWorkload(
      Workload.start(cluster, { clients, seed: prng.below(2 ** 31), pauseMs: 20 }),
      async (workload) => {
        let changes = 0;
        const grow = async (size: number): Promise<void> => {
          while (cluster.members.length < size) {
            // The second and fourth members are added as learners, and the others directly as voters.
            const isLearner = cluster.members.length % 2 === 1;
            const member = await cluster.add(isLearner, 30_000);
            // A learner serves no linearizable reads, so promote it before waiting for it to be ready.
            if (isLearner) await cluster.promote(member, 30_000);
            await member.ready();
            changes += isLearner ? 2 : 1;
            options.log(`${cluster.members.length} members`);
            await sleep(300);
          }
        };
        await grow(3);
        for (let cycle = 0; cycle < cycles; cycle++) {
          await grow(5);
          // Remove a follower first, then the leader.
          const leader = await cluster.waitForLeader();
          await cluster.remove(cluster.members.find((member) => member !== leader)!, 30_000);
          await sleep(300);
          await cluster.remove(await cluster.waitForLeader(), 30_000);
          changes += 2;
          options.log(`${cluster.members.length} members`);
          await sleep(1_000);
        }
        const healedMs = performance.now();
        const verdict = await verifyRun(cluster, workload, { healedMs, quietFromMs: healedMs });
        const { recorder } = workload;
        return {
          violations: describeViolations(verdict, recorder),
          stats: {
            "membership changes": changes,
            clients,
            acknowledged: recorder.acknowledged,
            "retryable errors": [...recorder.errors.values()].reduce((sum, count) => sum + count, 0),
            "operations checked": verdict.operationsChecked,
          },
        };
      },
    ),
  );
}
