import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { createPrng } from "../../../../src/lib/prng.ts";
import { judge } from "../checks/verdict.ts";
import { Cluster, type Member, patiently, until } from "../harness/index.ts";
import { Workload } from "../workload/workload.ts";
import {
  clusterOptions,
  type ScenarioOptions,
  type ScenarioResult,
  textsOf,
  withCluster,
  withWorkload,
} from "./scenario.ts";

export interface RollingUpgradeOptions extends ScenarioOptions {
  /** The bin/run.js of the build that the cluster begins with, and of the one that it is to run at the end. */
  readonly before: string;
  readonly after: string;
  /** The name of the newest cluster version that `after` supports. */
  readonly finalVersion: string;
  /** How long clients work, about. */
  readonly seconds: number;
}

/** Few entries make a snapshot, and few are kept: who was away a moment gets the state from a leader of either build. */
const SNAPSHOT_FLAGS = ["--snapshot-count", "400", "--snapshot-catchup-entries", "50"];
const COMPACT_EVERY_MS = 1_000;
const KEPT_REVISIONS = 200;
const READY_LIMIT_MS = 60_000;
/** Members ask each other ten times a second. */
const AGREED_LIMIT_MS = 10_000;
/** Upgrades, steps back and leaders moved in one run, which share its time. */
const PHASES = 10;

interface Versions {
  readonly etcdserver: string;
  readonly etcdcluster: string;
}

/** From one build to the next under its clients, member by member, with one step back while that is possible. */
export async function rollingUpgrade(options: RollingUpgradeOptions): Promise<ScenarioResult> {
  const more = { program: options.before, isProxied: false, flags: SNAPSHOT_FLAGS };
  const seed = createPrng(options.seed).below(2 ** 31);
  return withCluster(await Cluster.start(clusterOptions(options, 3, more)), (cluster) =>
    withWorkload(
      Workload.start(cluster, { clients: 8, leaseClients: 2, watchers: 4, seed, pauseMs: 10 }),
      async (workload) => {
        const roll = new Roll(cluster, workload, options);
        await roll.run();
        const healedMs = performance.now();
        const verdict = await judge(cluster, workload, { healedMs, quietFromMs: healedMs });
        const { recorder } = workload;
        return {
          violations: [...roll.violations, ...textsOf(verdict, recorder)],
          figures: {
            starts: roll.starts,
            "leaders moved": roll.moves,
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

/** The steps of the upgrade, and what was wrong on the way. */
class Roll {
  readonly violations: string[] = [];
  starts = 0;
  moves = 0;
  readonly #cluster: Cluster;
  readonly #workload: Workload;
  readonly #options: RollingUpgradeOptions;
  #before = "";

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
      this.#before = (await versionsOf(first)).etcdcluster;
      await this.#stay();
      await this.#change(first, after, "upgraded");
      await this.#lead(first);
      await this.#change(second, before, "restarted in the old build under a new leader");
      await this.#change(first, before, "gone back");
      await this.#change(first, after, "upgraded again");
      await this.#lead(second);
      await this.#change(second, after, "upgraded while it leads");
      await this.#lead(third);
      await this.#staysAt(this.#before);
      await this.#change(third, after, "upgraded while it leads");
      await this.#agrees(this.#cluster.members);
      await this.#keepsOldBuildsOut(third);
    } finally {
      clearInterval(compacting);
    }
  }

  /** A learner of the old build comes too late: it is told so by name, and serves once its build is the new one. */
  async #keepsOldBuildsOut(member: Member): Promise<void> {
    const { before, after, say } = this.#options;
    const late = await this.#cluster.add(true, READY_LIMIT_MS);
    const told = /incompatible version: the cluster is at [\d.]+, which/;
    await until(
      "the old build is told why it is kept out",
      READY_LIMIT_MS,
      () => told.test(logOf(late)) || undefined,
    );
    say(`${late.name} of the old build is kept out`);
    await this.#start(late, after);
    await this.#cluster.promote(late, READY_LIMIT_MS);
    await late.ready(READY_LIMIT_MS);
    say(`${late.name} of the new build takes part`);
    await member.stop();
    member.setProgram(before);
    member.spawn();
    await member.exited;
    if (!/written by a newer MetaStore/.test(logOf(member))) {
      this.violations.push(`the old build does not say that ${member.name}'s data is newer`);
    }
    say(`${member.name} cannot go back any more, and says so`);
    await member.kill();
    await this.#start(member, after);
    await member.ready(READY_LIMIT_MS);
  }

  async #change(member: Member, program: string, what: string): Promise<void> {
    const { exitCode } = await member.stop();
    if (exitCode !== 0) this.violations.push(`${member.name} stopped with exit code ${exitCode}`);
    await this.#start(member, program);
    await member.ready(READY_LIMIT_MS);
    this.#options.say(`${member.name} ${what}`);
    await this.#stay();
  }

  async #start(member: Member, program: string): Promise<void> {
    if (member.isUp) await member.stop();
    member.setProgram(program);
    member.spawn();
    this.starts++;
  }

  async #lead(member: Member): Promise<void> {
    await patiently(READY_LIMIT_MS, async () => {
      const leader = await this.#cluster.waitForLeader();
      if (leader !== member) await leader.admin.moveLeader(member.id!);
    });
    this.moves++;
    this.#options.say(`${member.name} leads`);
    await this.#stay();
  }

  async #staysAt(version: string): Promise<void> {
    for (const member of this.#cluster.members) {
      const { etcdcluster } = await versionsOf(member);
      if (etcdcluster !== version)
        this.violations.push(
          `${member.name} says ${etcdcluster} while a member of the old build is in the cluster`,
        );
    }
  }

  async #agrees(members: readonly Member[]): Promise<void> {
    const wanted = this.#options.finalVersion;
    await until(`all members are at ${wanted}`, AGREED_LIMIT_MS, async () => {
      const found = await Promise.all(members.map(versionsOf));
      return found.every(({ etcdcluster }) => etcdcluster === wanted) || undefined;
    }).catch((error: Error) => this.violations.push(error.message));
    this.#options.say(`the cluster version went from ${this.#before} to ${wanted}`);
  }

  #stay(): Promise<void> {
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
