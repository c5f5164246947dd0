/**
 * Scenario: a rolling upgrade from one build of MetaStore to another under load. `upgrade.ts` prepares the
 * two builds.
 */

import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { createPrng } from "../../../../src/lib/prng.ts";
import { until, untilSucceeds } from "../../../support/harness/polling.ts";
import { verifyRun } from "../checks/verdict.ts";
import { Cluster, type Member } from "../harness/index.ts";
import { Workload } from "../workload/workload.ts";
import {
  clusterOptions,
  describeViolations,
  type ScenarioOptions,
  type ScenarioResult,
  withCluster,
  withWorkload,
} from "./scenario.ts";

export interface RollingUpgradeOptions extends ScenarioOptions {
  /** Path of the old build's `bin/run.js`. `after` is the same for the new build. */
  readonly before: string;
  readonly after: string;
  /** The highest cluster version that the new build supports. */
  readonly finalVersion: string;
  /** Approximate duration of the workload, in seconds. */
  readonly seconds: number;
}

/**
 * Snapshot often and retain few entries, so that a member that was down briefly needs a snapshot from a
 * leader of either build.
 */
const SNAPSHOT_FLAGS = ["--snapshot-count", "400", "--snapshot-catchup-entries", "50"];
const COMPACT_EVERY_MS = 1_000;
const KEPT_REVISIONS = 200;
const READY_LIMIT_MS = 60_000;
/**
 * Maximum time for the members to agree on the new cluster version. They poll each other ten times a second.
 */
const AGREED_LIMIT_MS = 10_000;
/**
 * Number of phases between which the duration of the run is divided. A phase follows each restart and
 * leadership transfer.
 */
const PHASES = 10;

interface Versions {
  readonly etcdserver: string;
  readonly etcdcluster: string;
}

/** Upgrades one member at a time, and rolls one member back while the cluster version still allows it. */
export async function rollingUpgrade(options: RollingUpgradeOptions): Promise<ScenarioResult> {
  const more = { program: options.before, isProxied: false, flags: SNAPSHOT_FLAGS };
  const seed = createPrng(options.seed).below(2 ** 31);
  return withCluster(await Cluster.start(clusterOptions(options, 3, more)), (cluster) =>
    withWorkload(
      Workload.start(cluster, { clients: 8, leaseClients: 2, watchers: 4, seed, pauseMs: 10 }),
      async (workload) => {
        const upgrade = new Upgrade(cluster, workload, options);
        await upgrade.run();
        const healedMs = performance.now();
        const verdict = await verifyRun(cluster, workload, { healedMs, quietFromMs: healedMs });
        const { recorder } = workload;
        return {
          violations: [...upgrade.violations, ...describeViolations(verdict, recorder)],
          stats: {
            starts: upgrade.starts,
            "leadership transfers": upgrade.transfers,
            acknowledged: recorder.acknowledged,
            "retryable errors": [...recorder.errors.values()].reduce((sum, count) => sum + count, 0),
            "operations checked": verdict.operationsChecked,
            "snapshots between members": snapshotsIn(cluster),
            "cluster version": options.finalVersion,
          },
        };
      },
    ),
  );
}

/** Performs the steps of the upgrade and collects the violations. */
class Upgrade {
  readonly violations: string[] = [];
  starts = 0;
  transfers = 0;
  readonly #cluster: Cluster;
  readonly #workload: Workload;
  readonly #options: RollingUpgradeOptions;
  #initialVersion = "";

  constructor(cluster: Cluster, workload: Workload, options: RollingUpgradeOptions) {
    this.#cluster = cluster;
    this.#workload = workload;
    this.#options = options;
  }

  async run(): Promise<void> {
    const { before, after } = this.#options;
    const [first, second, third] = this.#cluster.members as [Member, Member, Member];
    const compacting = setInterval(() => this.#compact(), COMPACT_EVERY_MS);
    try {
      this.#initialVersion = (await versionsOf(first)).etcdcluster;
      await this.#waitOnePhase();
      await this.#restartWith(first, after, "upgraded");
      await this.#transferLeadershipTo(first);
      await this.#restartWith(second, before, "restarted on the old build under an upgraded leader");
      await this.#restartWith(first, before, "rolled back");
      await this.#restartWith(first, after, "upgraded again");
      await this.#transferLeadershipTo(second);
      await this.#restartWith(second, after, "upgraded while it was the leader");
      await this.#transferLeadershipTo(third);
      await this.#checkClusterVersion(this.#initialVersion);
      await this.#restartWith(third, after, "upgraded while it was the leader");
      await this.#waitForFinalVersion(this.#cluster.members);
      await this.#checkOldBuildIsRejected(third);
    } finally {
      clearInterval(compacting);
    }
  }

  /**
   * Checks that the old build can no longer run once the cluster version has been raised. A new learner must
   * log the version conflict, and an existing member must exit. Both must work again on the new build.
   */
  async #checkOldBuildIsRejected(member: Member): Promise<void> {
    const { before, after, log } = this.#options;
    const late = await this.#cluster.add(true, READY_LIMIT_MS);
    const incompatible = /incompatible version: the cluster is at [\d.]+, which/;
    await until(
      () => incompatible.test(logOf(late)) || undefined,
      "the old build logs that its version is incompatible",
      READY_LIMIT_MS,
    );
    log(`${late.name} is rejected on the old build`);
    await this.#start(late, after);
    await this.#cluster.promote(late, READY_LIMIT_MS);
    await late.ready(READY_LIMIT_MS);
    log(`${late.name} has joined on the new build`);
    await member.stop();
    member.setProgram(before);
    member.spawn();
    await member.exited;
    if (!/written by a newer MetaStore/.test(logOf(member))) {
      this.violations.push(
        `the old build did not report that ${member.name}'s data was written by a newer version`,
      );
    }
    log(`${member.name} can no longer be rolled back`);
    await member.kill();
    await this.#start(member, after);
    await member.ready(READY_LIMIT_MS);
  }

  async #restartWith(member: Member, program: string, what: string): Promise<void> {
    const { exitCode } = await member.stop();
    if (exitCode !== 0) this.violations.push(`${member.name} stopped with exit code ${exitCode}`);
    await this.#start(member, program);
    await member.ready(READY_LIMIT_MS);
    this.#options.log(`${member.name} ${what}`);
    await this.#waitOnePhase();
  }

  async #start(member: Member, program: string): Promise<void> {
    if (member.isUp) await member.stop();
    member.setProgram(program);
    member.spawn();
    this.starts++;
  }

  async #transferLeadershipTo(member: Member): Promise<void> {
    await untilSucceeds(async () => {
      const leader = await this.#cluster.waitForLeader();
      if (leader !== member) await leader.admin.moveLeader(member.id!);
    }, READY_LIMIT_MS);
    this.transfers++;
    this.#options.log(`${member.name} is the leader`);
    await this.#waitOnePhase();
  }

  async #checkClusterVersion(version: string): Promise<void> {
    for (const member of this.#cluster.members) {
      const { etcdcluster } = await versionsOf(member);
      if (etcdcluster !== version)
        this.violations.push(
          `${member.name} reports cluster version ${etcdcluster} while a member still runs the old build`,
        );
    }
  }

  async #waitForFinalVersion(members: readonly Member[]): Promise<void> {
    const wanted = this.#options.finalVersion;
    await until(
      async () => {
        const found = await Promise.all(members.map(versionsOf));
        return found.every(({ etcdcluster }) => etcdcluster === wanted) || undefined;
      },
      `all members are at ${wanted}`,
      AGREED_LIMIT_MS,
    ).catch((error: Error) => this.violations.push(error.message));
    this.#options.log(`the cluster version went from ${this.#initialVersion} to ${wanted}`);
  }

  #waitOnePhase(): Promise<void> {
    return sleep((this.#options.seconds * 1_000) / PHASES);
  }

  #compact(): void {
    const [member] = this.#cluster.upMembers;
    const revision = this.#workload.loggedRevision - KEPT_REVISIONS;
    if (member !== undefined && revision > 1) void this.#workload.compact(member, revision);
  }
}

async function versionsOf({ endpoint }: Member): Promise<Versions> {
  return (await (await fetch(`http://${endpoint}/version`)).json()) as Versions;
}

/** Empty while the process has not opened it. */
function logOf({ folder }: Member): string {
  const path = join(folder, "server.log");
  return existsSync(path) ? readFileSync(path, "utf8") : "";
}

function snapshotsIn(cluster: Cluster): number {
  return cluster.members.reduce((sum, member) => sum + logOf(member).split(/applied snapshot/).length - 1, 0);
}
