/** Scenario: a leader that receives SIGTERM transfers leadership before it exits. */

import { setTimeout as sleep } from "node:timers/promises";
import { createPrng } from "../../../../src/lib/prng.ts";
import { until } from "../../../support/harness/polling.ts";
import { verifyRun } from "../checks/verdict.ts";
import { Cluster } from "../harness/index.ts";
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

export interface GracefulStopOptions extends ScenarioOptions {
  readonly rounds: number;
}

const NEW_LEADER_LIMIT_MS = 500;
const EXIT_LIMIT_MS = 1_500;

/**
 * Stops and restarts the leader repeatedly. Checks how quickly a new leader takes over and the old leader
 * exits.
 */
export async function gracefulStop(options: GracefulStopOptions): Promise<ScenarioResult> {
  const prng = createPrng(options.seed);
  return withCluster(await Cluster.start(clusterOptions(options, 3)), (cluster) =>
    withWorkload(
      Workload.start(cluster, { clients: 4, seed: prng.below(2 ** 31), pauseMs: 20 }),
      async (workload) => {
        const prober = new Prober(cluster, workload.recorder);
        const violations: string[] = [];
        const [electedMs, exitedMs, outagesMs]: number[][] = [[], [], []];
        for (let round = 0; round < options.rounds; round++) {
          await sleep(500);
          const leader = await cluster.waitForLeader();
          const beganMs = performance.now();
          const stopping = leader.stop();
          const elected = until(() => cluster.leader(), "another member is the leader", 15_000).then(
            () => performance.now() - beganMs,
          );
          const probing = prober.firstAcknowledged({ members: () => cluster.upMembers, limitMs: 15_000 });
          const [{ exitCode, tookMs }, newLeaderMs, outageMs] = await Promise.all([
            stopping,
            elected,
            probing,
          ]);
          electedMs!.push(newLeaderMs);
          exitedMs!.push(tookMs);
          outagesMs!.push(outageMs ?? Number.POSITIVE_INFINITY);
          // etcd exits by re-raising the signal, so only MetaStore's exit code is checked.
          if (cluster.kind === "metastore" && exitCode !== 0)
            violations.push(`the leader exited with code ${exitCode}`);
          leader.spawn();
          await leader.ready();
        }
        const healedMs = performance.now();
        await prober.close();
        const verdict = await verifyRun(cluster, workload, { healedMs, quietFromMs: healedMs });
        violations.push(...describeViolations(verdict, workload.recorder));
        const [elected, exited] = [quantile(electedMs!, 1), quantile(exitedMs!, 1)];
        if (elected > NEW_LEADER_LIMIT_MS)
          violations.push(
            `a new leader took over after ${elected.toFixed(0)} ms, limit ${NEW_LEADER_LIMIT_MS} ms`,
          );
        if (exited > EXIT_LIMIT_MS)
          violations.push(`the process exited after ${exited.toFixed(0)} ms, limit ${EXIT_LIMIT_MS} ms`);
        return {
          violations,
          stats: {
            stops: options.rounds,
            "new leader p50 ms": Math.round(quantile(electedMs!, 0.5)),
            "new leader max ms": Math.round(elected),
            "exit max ms": Math.round(exited),
            "first write max ms": Math.round(quantile(outagesMs!, 1)),
            "operations checked": verdict.operationsChecked,
          },
        };
      },
    ),
  );
}
