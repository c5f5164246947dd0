/** Scenario: a deposed leader must not serve stale reads after a long pause. */

import { setTimeout as sleep } from "node:timers/promises";
import { createPrng } from "../../../../src/lib/prng.ts";
import { verifyRun } from "../checks/verdict.ts";
import { Cluster } from "../harness/index.ts";
import { Prober } from "../workload/prober.ts";
import { Workload } from "../workload/workload.ts";
import {
  clusterOptions,
  describeViolations,
  type ScenarioOptions,
  type ScenarioResult,
  withCluster,
  withWorkload,
} from "./scenario.ts";

export interface PausedLeaderOptions extends ScenarioOptions {
  readonly rounds: number;
}

const READS_WAITING = 16;
const READS_AFTER = 100;

/**
 * Pauses the leader with SIGSTOP while the others elect a new leader and accept writes. Linearizable reads
 * queue in the old leader's sockets, so that it handles them on resuming, while it still considers itself the
 * leader. No read may return the state from before the pause.
 */
export async function pausedLeader(options: PausedLeaderOptions): Promise<ScenarioResult> {
  const prng = createPrng(options.seed);
  return withCluster(await Cluster.start(clusterOptions(options, 3)), (cluster) =>
    withWorkload(
      Workload.start(cluster, { clients: 4, seed: prng.below(2 ** 31), pauseMs: 20 }),
      async (workload) => {
        const { recorder } = workload;
        const prober = new Prober(cluster, recorder);
        const violations: string[] = [];
        let [servedCount, sentCount] = [0, 0];
        for (let round = 0; round < options.rounds; round++) {
          await sleep(300);
          const leader = await cluster.waitForLeader();
          const others = cluster.members.filter((member) => member !== leader);
          // Open a connection on which the reads can queue.
          await prober.put(leader);
          await prober.read(leader);
          leader.pause();
          try {
            const tookMs = await prober.firstAcknowledged({ members: () => others, limitMs: 15_000 });
            if (tookMs === undefined) throw new Error("the other members acknowledged no write within 15 s");
            const writtenRevision = recorder.log.last;
            const check = (revision: number | undefined): void => {
              if (revision === undefined) return;
              servedCount += 1;
              if (revision >= writtenRevision) return;
              violations.push(
                `round ${round}: a read returned revision ${revision} after revision ${writtenRevision} was written`,
              );
            };
            const reads: Promise<void>[] = [];
            for (let i = 0; i < READS_WAITING; i++) reads.push(prober.read(leader, 8_000).then(check));
            await sleep(100 + prng.below(500));
            leader.resume();
            for (let i = 0; i < READS_AFTER; i++) {
              reads.push(prober.read(leader, 8_000).then(check));
              if (i % 10 === 9) await sleep(2);
            }
            sentCount += reads.length;
            await Promise.all(reads);
          } finally {
            if (leader.state === "paused") leader.resume();
          }
        }
        const healedMs = performance.now();
        await prober.close();
        const verdict = await verifyRun(cluster, workload, { healedMs, quietFromMs: healedMs });
        violations.push(...describeViolations(verdict, recorder));
        if (servedCount === 0) violations.push("inconclusive: no read sent to a resumed leader succeeded");
        return {
          violations,
          stats: {
            pauses: options.rounds,
            "reads sent to the resumed leader": sentCount,
            "reads served": servedCount,
            "operations checked": verdict.operationsChecked,
          },
        };
      },
    ),
  );
}
