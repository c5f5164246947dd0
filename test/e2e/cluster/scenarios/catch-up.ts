/**
 * Scenario: a follower that has missed more entries than the leader's log retains catches up from a snapshot.
 */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { prefixEnd, RawClient } from "../../../support/harness/index.ts";
import { until } from "../../../support/harness/polling.ts";
import { converge } from "../checks/convergence.ts";
import { Cluster, type Member } from "../harness/index.ts";
import { clusterOptions, type ScenarioOptions, type ScenarioResult, withCluster } from "./scenario.ts";

export interface CatchUpOptions extends ScenarioOptions {
  /** Number of entries to write while the follower is down. */
  readonly entries: number;
  readonly writers?: number;
  readonly snapshotCount?: number;
  /** Minimum write throughput during the catch-up, as a fraction of the throughput before it. */
  readonly keptMin?: number;
}

const BASELINE_MS = 5_000;
/** The follower counts as caught up once it is at most this many entries behind the leader. */
const CAUGHT_UP_LAG_MAX = 2_000;
const MEASUREMENT_MS_MIN = 2_000;
const CATCH_UP_LIMIT_MS = 300_000;
const VALUE_PADDING = "x".repeat(64);

/**
 * Runs the scenario. Checks that a snapshot is sent, that the other members keep serving, and that no write
 * is lost.
 */
export async function catchUp(options: CatchUpOptions): Promise<ScenarioResult> {
  const { entries, writers = 64, snapshotCount, keptMin = 0.5 } = options;
  const more = snapshotCount === undefined ? {} : { snapshotCount };
  return withCluster(await Cluster.start(clusterOptions(options, 3, more)), async (cluster) => {
    const leader = await cluster.waitForLeader();
    const follower = cluster.members.find((member) => member !== leader)!;
    await follower.kill();
    const load = new Load(leader, writers);
    try {
      await until(
        () => {
          load.throwIfFailed();
          return load.acknowledged >= entries ? true : undefined;
        },
        `${entries} entries are written`,
        entries * 10 + 60_000,
      );
      const baseline = await load.rate(() => sleep(BASELINE_MS));
      options.log(
        `${load.acknowledged} entries written, ${baseline.toFixed(0)}/s while the follower is down`,
      );
      const sentBefore = await snapshotsSent(cluster);
      const beganMs = performance.now();
      follower.spawn();
      let caughtUpMs = Number.NaN;
      const during = await load.rate(async () => {
        caughtUpMs = await until(
          async () => {
            load.throwIfFailed();
            const [behind, ahead] = await Promise.all(
              [follower, leader].map((member) => member.admin.status(2_000).catch(() => undefined)),
            );
            if (behind === undefined || ahead === undefined) return undefined;
            const lag = ahead.raftAppliedIndex - behind.raftAppliedIndex;
            return lag <= CAUGHT_UP_LAG_MAX ? performance.now() - beganMs : undefined;
          },
          "the follower has caught up",
          CATCH_UP_LIMIT_MS,
        );
        // Measure for a minimum time, because the rate over a shorter interval is too noisy.
        await sleep(Math.max(0, MEASUREMENT_MS_MIN - caughtUpMs));
      });
      const snapshots = (await snapshotsSent(cluster)) - sentBefore;
      await load.stop();
      const violations = await load.findLostWrites(cluster);
      const converged = await converge(cluster, 30_000).catch((error: Error) => {
        violations.push(error.message);
        return undefined;
      });
      const kept = during / baseline;
      if (kept < keptMin) {
        violations.push(
          `throughput during the catch-up was ${(100 * kept).toFixed(0)} % of the baseline, expected at least ${100 * keptMin} %`,
        );
      }
      if (snapshots === 0) violations.push("neither the metrics nor the logs show that a snapshot was sent");
      return {
        violations,
        stats: {
          entries: load.acknowledged,
          "writes/s before": Math.round(baseline),
          "writes/s during catch-up": Math.round(during),
          "throughput retained %": Math.round(100 * kept),
          "caught up after ms": Math.round(caughtUpMs),
          "snapshots sent": snapshots,
          "equal hashes after ms": Math.round(converged?.tookMs ?? Number.NaN),
        },
      };
    } finally {
      await load.stop();
    }
  });
}

/**
 * Concurrent writers, each with its own key and one put in flight. Tracks the last acknowledged value of each
 * key.
 */
class Load {
  readonly #client: RawClient;
  readonly #acknowledged: number[];
  readonly #sent: number[];
  readonly #running: Promise<void>[];
  #isStopped = false;
  #failure: unknown;
  acknowledged = 0;

  constructor(member: Member, writers: number) {
    this.#client = new RawClient(member.endpoint);
    this.#acknowledged = Array.from({ length: writers }, () => 0);
    this.#sent = [...this.#acknowledged];
    this.#running = this.#sent.map((_, writer) => this.#write(writer));
  }

  throwIfFailed(): void {
    if (this.#failure !== undefined) throw this.#failure;
  }

  /** Returns the number of acknowledged writes per second while `period` runs. */
  async rate(period: () => Promise<void>): Promise<number> {
    const [before, beganMs] = [this.acknowledged, performance.now()];
    await period();
    return ((this.acknowledged - before) * 1_000) / (performance.now() - beganMs);
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#running);
    this.#client.close();
  }

  /**
   * Returns a description of each key whose value on some member is older than the last acknowledged write or
   * was never sent.
   */
  async findLostWrites(cluster: Cluster): Promise<string[]> {
    const findLostWrites: string[] = [];
    for (const member of cluster.members) {
      const client = new RawClient(member.endpoint);
      try {
        const { kvs } = await client.range("load/", { rangeEnd: prefixEnd("load/"), timeoutMs: 20_000 });
        const values = new Map(kvs.map(({ key, value }) => [key, Number(value.split(":")[0])]));
        for (const [writer, serial] of this.#acknowledged.entries()) {
          const found = values.get(keyOf(writer)) ?? 0;
          if (found < serial || found > this.#sent[writer]!) {
            findLostWrites.push(`${member.name}: ${keyOf(writer)} is ${found}, acknowledged ${serial}`);
          }
        }
      } finally {
        client.close();
      }
    }
    return findLostWrites;
  }

  async #write(writer: number): Promise<void> {
    try {
      while (!this.#isStopped) {
        const serial = ++this.#sent[writer]!;
        await this.#client.put(keyOf(writer), `${serial}:${VALUE_PADDING}`);
        this.#acknowledged[writer] = serial;
        this.acknowledged += 1;
      }
    } catch (error) {
      // The leader stays up, so any failed write fails the scenario.
      this.#failure ??= error;
    }
  }
}

function keyOf(writer: number): string {
  return `load/${String(writer).padStart(4, "0")}`;
}

/**
 * Returns the number of snapshots sent so far, according to the members' metrics or MetaStore's log. etcd
 * exposes the counter only after the first snapshot.
 */
async function snapshotsSent(cluster: Cluster): Promise<number> {
  let [counted, logged] = [0, 0];
  for (const { folder, process } of cluster.upMembers) {
    const samples = /^\w*network_snapshot_send_success\w*(?:\{[^}]*\})? (\S+)$/gm;
    for (const match of (await process.metrics()).matchAll(samples)) counted += Number(match[1]);
    const log = readFileSync(join(folder, "server.log"), "utf8");
    logged += log.match(/"msg":"sent a snapshot to a peer"/g)?.length ?? 0;
  }
  return Math.max(counted, logged);
}
