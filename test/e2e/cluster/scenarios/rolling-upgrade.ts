/** Scenario: a rolling upgrade from an earlier build to the working tree under load. `upgrade.ts` prepares the earlier build. */

import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { pathToFileURL } from "node:url";
import { createPrng } from "../../../../src/lib/prng.ts";
import { clusterVersionKnown } from "../../../../src/server/state/index.ts";
import { filesIn, sha256 } from "../../../support/fixtures/release/fixtures.ts";
import { repositoryRoot } from "../../../support/harness/index.ts";
import { until, untilSucceeds } from "../../../support/harness/polling.ts";
import { verifyRun } from "../checks/verdict.ts";
import { Cluster, type Member } from "../harness/index.ts";
import { type Deletion, OperatorCommands } from "../workload/operator-commands.ts";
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
  /** Path of the old build's `bin/run.js`. */
  readonly before: string;
  /** Approximate duration of the workload, in seconds. */
  readonly seconds: number;
}

const after = join(repositoryRoot, "bin", "run.js");
const SNAPSHOT_COUNT = 400;
/**
 * Snapshot often and retain few entries, so that a member that was down briefly needs a snapshot from a
 * leader of either build.
 */
const SNAPSHOT_FLAGS = ["--snapshot-count", `${SNAPSHOT_COUNT}`, "--snapshot-catchup-entries", "50"];
const COMPACT_EVERY_MS = 1_000;
const KEPT_REVISIONS = 200;
const READY_LIMIT_MS = 60_000;
/**
 * Number of phases between which the duration of the run is divided. A phase follows each restart and
 * leadership transfer.
 */
const PHASES = 10;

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
            "imports undone": upgrade.commands.imports,
            acknowledged: recorder.acknowledged,
            "retryable errors": [...recorder.errors.values()].reduce((sum, count) => sum + count, 0),
            "operations checked": verdict.operationsChecked,
            "snapshots between members": snapshotsIn(cluster),
            "cluster version": clusterVersionKnown,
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
  readonly commands: OperatorCommands;
  /** The members that run the new build. */
  readonly #upgraded = new Set<Member>();
  readonly #cluster: Cluster;
  readonly #workload: Workload;
  readonly #options: RollingUpgradeOptions;

  constructor(cluster: Cluster, workload: Workload, options: RollingUpgradeOptions) {
    this.#cluster = cluster;
    this.#workload = workload;
    this.#options = options;
    const programOf = (member: Member) => (this.#upgraded.has(member) ? after : options.before);
    this.commands = new OperatorCommands(workload, options.folder, programOf);
  }

  async run(): Promise<void> {
    const { before, log } = this.#options;
    const [first, second, third] = this.#cluster.members as [Member, Member, Member];
    const compacting = setInterval(() => this.#compact(), COMPACT_EVERY_MS);
    try {
      const deletions = await this.#deleteAndCompact(first);
      const oldFormat = formatOf(first);
      await this.#restartWith(first, after, "upgraded");
      await this.#transferLeadershipTo(first);
      await this.#restartWith(second, before, "restarted on the old build under an upgraded leader");
      const rolledBack = await this.#rollBack(first, formatOf(first) !== oldFormat);
      await this.#restartWith(rolledBack, after, "upgraded");
      await this.#transferLeadershipTo(second);
      await this.#restartWith(second, after, "upgraded while it was the leader");
      await this.#transferLeadershipTo(third);
      const changes = [rolledBack, second].map((member) => ({ member, count: versionChangesOf(member) }));
      await this.#restartWith(third, after, "upgraded while it was the leader");
      const oldVersion = await clusterVersionOf(before);
      if (oldVersion === clusterVersionKnown) log("both builds have the same cluster version");
      else {
        const hasRisen = () => changes.every(({ member, count }) => versionChangesOf(member) > count);
        await until(hasRisen, "the cluster version rises", READY_LIMIT_MS);
        log(`the cluster version has risen from ${oldVersion}`);
      }
      await this.#runPhase([third]);
      for (const member of this.#cluster.members) await this.commands.undoDeletion(member, deletions.pop()!);
      log("each member has undone a compacted deletion from before the upgrade");
      if (oldVersion < clusterVersionKnown) await this.#checkOldBuildCannotJoin();
      this.#assertRunning();
    } finally {
      clearInterval(compacting);
    }
  }

  /** Returns a deletion for each member, once only the change logs have them, and neither the stores nor the Raft logs. */
  async #deleteAndCompact(through: Member): Promise<Deletion[]> {
    const deletions: Deletion[] = [];
    for (const name of this.#cluster.names)
      deletions.push(await this.commands.writeAndDelete(through, `deleted-${name}/`));
    const { revision } = deletions.at(-1)!;
    await until(() => this.#workload.loggedRevision > revision + 2 * SNAPSHOT_COUNT, undefined, 300_000);
    for (const { admin } of this.#cluster.members)
      await untilSucceeds(() => assert.rejects(admin.client.kv.range("any", { revision }), /compacted/));
    return deletions;
  }

  /** Returns to the old build, which must reject a migrated directory unchanged. Such a member is replaced. */
  async #rollBack(member: Member, isMigrated: boolean): Promise<Member> {
    const { before, log } = this.#options;
    if (!isMigrated) {
      await this.#restartWith(member, before, "rolled back, because both builds have the same format");
      return member;
    }
    await this.#stop(member);
    const files = filesIn(join(member.folder, "data"), sha256);
    const logged = logOf(member).length;
    this.#start(member, before);
    await until(() => !member.process.isRunning, "the old build rejects a migrated directory");
    await member.kill();
    assert.match(logOf(member).slice(logged), /newer (version of )?MetaStore|reads only formats up to/);
    assert.deepEqual(
      filesIn(join(member.folder, "data"), sha256),
      files,
      "the old build changed the directory",
    );
    await this.#cluster.remove(member, READY_LIMIT_MS);
    const replacement = await this.#cluster.add(true, READY_LIMIT_MS);
    await this.#cluster.promote(replacement, READY_LIMIT_MS);
    await replacement.ready(READY_LIMIT_MS);
    log(`${member.name} is rejected by the old build, and ${replacement.name} replaces it on that build`);
    await this.#runPhase([replacement]);
    return replacement;
  }

  /** Checks that a new learner on the old build logs the version conflict, and joins on the new build. */
  async #checkOldBuildCannotJoin(): Promise<void> {
    const late = await this.#cluster.add(true, READY_LIMIT_MS);
    const incompatible = /incompatible version: the cluster is at [\d.]+, which/;
    await until(
      () => incompatible.test(logOf(late)),
      "the old build logs its incompatible version",
      READY_LIMIT_MS,
    );
    await late.stop();
    this.#start(late, after);
    await this.#cluster.promote(late, READY_LIMIT_MS);
    await late.ready(READY_LIMIT_MS);
    this.#options.log(`${late.name} is rejected on the old build, and has joined on the new one`);
  }

  /** Restarts a member during an import through another one. */
  async #restartWith(member: Member, program: string, what: string): Promise<void> {
    const restart = async (): Promise<void> => {
      await this.#stop(member);
      this.#start(member, program);
      await member.ready(READY_LIMIT_MS);
      this.#options.log(`${member.name} ${what}`);
    };
    const other = this.#cluster.members.find((each) => each !== member)!;
    await Promise.all([this.commands.importAndUndo(other), restart()]);
    await this.#runPhase();
  }

  async #stop(member: Member): Promise<void> {
    this.#assertRunning();
    const { exitCode } = await member.stop();
    if (exitCode !== 0) this.violations.push(`${member.name} stopped with exit code ${exitCode}`);
  }

  #start(member: Member, program: string): void {
    if (program === after) this.#upgraded.add(member);
    else this.#upgraded.delete(member);
    member.setProgram(program);
    member.spawn();
    this.starts++;
  }

  #assertRunning(): void {
    for (const { name, process } of this.#cluster.upMembers)
      assert.ok(process.isRunning, `${name} has exited:\n${process.logTail()}`);
  }

  /** Moves the leadership, and imports through the leader and through a follower that runs the other build. */
  async #transferLeadershipTo(member: Member): Promise<void> {
    await untilSucceeds(async () => {
      const leader = await this.#cluster.waitForLeader();
      if (leader !== member) await leader.admin.moveLeader(member.id!);
    }, READY_LIMIT_MS);
    this.transfers++;
    this.#options.log(`${member.name} is the leader`);
    const other = this.#cluster.members.find(
      (each) => this.#upgraded.has(each) !== this.#upgraded.has(member),
    )!;
    await this.#runPhase([member, other]);
  }

  /** Lets the workload run, with an import and its undo through each of the members. */
  async #runPhase(members: readonly Member[] = []): Promise<void> {
    const elapsed = sleep((this.#options.seconds * 1_000) / PHASES);
    try {
      for (const member of members) await this.commands.importAndUndo(member);
      await elapsed;
    } finally {
      this.#assertRunning();
    }
  }

  #compact(): void {
    const [member] = this.#cluster.upMembers;
    const revision = this.#workload.loggedRevision - KEPT_REVISIONS;
    if (member !== undefined && revision > 1) void this.#workload.compact(member, revision);
  }
}

/** Reads the newest cluster version of a build from its sources, because a member reports several versions under one name. */
async function clusterVersionOf(program: string): Promise<number> {
  const module = pathToFileURL(join(program, "../../src/server/storage/cluster-version.ts"));
  return (await import(module.href)).clusterVersionKnown;
}

function versionChangesOf(member: Member): number {
  return logOf(member).split("cluster version is set").length - 1;
}

function formatOf({ folder }: Member): number {
  return JSON.parse(readFileSync(join(folder, "data/member/metadata"), "utf8")).format;
}

/** Empty while the process has not opened it. */
function logOf({ folder }: Member): string {
  const path = join(folder, "server.log");
  return existsSync(path) ? readFileSync(path, "utf8") : "";
}

function snapshotsIn(cluster: Cluster): number {
  return cluster.members.reduce((sum, member) => sum + logOf(member).split(/applied snapshot/).length - 1, 0);
}
