/**
 * Simulates the loss of a cluster under load, and its recovery with --force-new-cluster. The member runs the production
 * code; this module plays the outage and the operator.
 */

import type { CrashMode } from "../environment/disk.ts";
import { checkRecord } from "../invariants/forked-timeline.ts";
import type { GoldenHistory } from "../invariants/golden-history.ts";
import type { Host } from "../members/cluster.ts";
import type { Random } from "../random.ts";
import type { Simulation } from "../simulation.ts";
import type { Nemesis } from "./nemesis.ts";

/** Maximum time for which the survivor is cut off before the outage. It is long enough for an election. */
const ISOLATION_MS_MAX = 4_000;
/** Number of additional writes, which give both sides of the partition entries that the other lacks. */
const WRITES = 6;
/** Maximum time to wait for the operator to repair a mistake, before the run continues without a recovery. */
const REPAIR_MS_MAX = 5_000;
/** Time from the outage to the recovery, in which all calls of clients end. */
const OUTAGE_MS = 100;
/** Time for which faults continue during a recovery. Without a limit, they could keep it from finishing. */
const FAULTS_MS = 5_000;
const RECOVER_MS = 120_000;
/** Mean time until a lost member starts again. */
const RETURN_MS = 3_000;
/** Share of the fault phase that the new timeline gets at least. */
const NEW_TIMELINE_SHARE = 0.4;

/** One forced recovery, at a random time of the fault phase. */
export class ForcedRecovery {
  readonly #simulation: Simulation;
  readonly #nemesis: Nemesis;
  readonly #random: Random;

  constructor(simulation: Simulation, nemesis: Nemesis, random: Random) {
    this.#simulation = simulation;
    this.#nemesis = nemesis;
    this.#random = random;
  }

  /** @param safetyMs - The duration of the fault phase. */
  async run(safetyMs: number): Promise<void> {
    const simulation = this.#simulation;
    const { cluster, time, settings } = simulation;
    const random = this.#random;
    await simulation.runUntil(safetyMs * (0.1 + 0.4 * random.fraction()));
    const survivor = await this.#chooseSurvivor(safetyMs);
    if (survivor === undefined) return;
    const hosts = cluster.hosts();
    const others = hosts.filter((host) => host !== survivor);
    for (const host of hosts) cluster.hold(host);
    await simulation.runUntil(time.nowMs + OUTAGE_MS);
    if (!(await this.#force(survivor))) {
      simulation.counts.add("rejected: a forced recovery of a removed member");
      for (const host of hosts) this.#powerOn(host);
      return;
    }
    // A copy from before the recovery would not be a member of the new cluster.
    survivor.backup = undefined;
    for (const host of others) {
      host.isLost = true;
      if (random.chance(0.3)) continue;
      time.after(random.around(RETURN_MS), "return of a lost member", () => {
        simulation.counts.add("lost members started again");
        this.#powerOn(host);
      });
    }
    this.#nemesis.growTo(Math.max(2, settings.members));
    await simulation.runUntil(time.nowMs + safetyMs * NEW_TIMELINE_SHARE);
  }

  /** Picks any member that serves clients, and usually lets it fall behind. Returns undefined if the time is not right. */
  async #chooseSurvivor(untilMs: number): Promise<Host | undefined> {
    const simulation = this.#simulation;
    const { cluster, time, network, operator } = simulation;
    const random = this.#random;
    const isRepaired = (): boolean =>
      !operator.isBusy && cluster.hosts().every(({ isHeld, isStray }) => !isHeld && !isStray);
    const serving = () => cluster.members().filter(({ client }) => client !== undefined);
    await simulation.runUntil(untilMs, () => isRepaired() && serving().length > 0);
    if (serving().length === 0) return undefined;
    const leaders = serving().filter(({ id, client }) => client?.leaderId === id);
    const learners = serving().filter(({ id, state }) => state?.membership.get(id)?.isLearner);
    const { id } = random.pick(
      random.pick([leaders, learners, serving()].filter(({ length }) => length > 0)),
    );
    if (random.chance(0.8)) {
      network.setBlocked((from, to) => from === id || to === id);
      for (const durationMs of [random.fraction() * ISOLATION_MS_MAX, random.around(100)]) {
        simulation.burst(WRITES, WRITES);
        await simulation.runUntil(time.nowMs + durationMs);
      }
      network.setBlocked(() => false);
    }
    await simulation.runUntil(time.nowMs + REPAIR_MS_MAX, isRepaired);
    const host = cluster.host(id)!;
    return isRepaired() && !host.isRemoved ? host : undefined;
  }

  /** Starts the survivor with the flag until it serves clients. Returns false if it rejects the flag. */
  async #force(host: Host): Promise<boolean> {
    const simulation = this.#simulation;
    const { cluster, time, counts, settings, violationRecorder } = simulation;
    const parent = cluster.observers.golden;
    let golden: GoldenHistory | undefined;
    let isRejected = false;
    if (host.member?.state?.membership.get(host.id)?.isLearner) counts.add("forced recoveries of a learner");
    host.forced = {
      accepted: (revision) => {
        if (golden !== undefined) counts.add("forced recoveries repeated");
        golden ??= parent.fork(revision);
        host.observers = { ...host.observers, golden };
        if (this.#random.chance(0.4)) {
          const member = host.member!;
          time.after(this.#random.around(3 * settings.diskMs), "crash during a recovery", () =>
            cluster.crash(member, this.#crashMode(), OUTAGE_MS),
          );
        }
        return golden;
      },
      written: ({ entries, snapshot }) => {
        const invariants = host.observers.invariants.fork(host.id, entries, snapshot);
        host.observers = { ...host.observers, invariants };
        return invariants;
      },
      rejected: () => {
        isRejected = true;
        cluster.hold(host);
      },
    };
    this.#powerOn(host);
    const isOver = (): boolean => isRejected || host.member?.client !== undefined;
    await simulation.runUntil(time.nowMs + FAULTS_MS, isOver);
    this.#nemesis.isSuspended = true;
    await simulation.runUntil(time.nowMs + RECOVER_MS, isOver);
    this.#nemesis.isSuspended = false;
    host.forced = undefined;
    if (!isOver())
      violationRecorder.fail(
        "a forced recovery finishes",
        `not within ${RECOVER_MS} ms\n${cluster.describe()}`,
      );
    if (isRejected) return false;
    const record = host.member!.state!.timelines.records[0]!;
    checkRecord(record, parent, golden!, violationRecorder);
    counts.add("forced recoveries");
    if (parent.firstDifferenceFrom(golden!) !== undefined) counts.add("forced recoveries that lost writes");
    if (golden!.jump!.from > record.forkRevision)
      counts.add("forced recoveries that kept uncommitted writes");
    simulation.beginTimeline(host.observers, record.forkRevision);
    return true;
  }

  #powerOn(host: Host): void {
    const { cluster } = this.#simulation;
    cluster.startOn(host, cluster.hold(host), host.flags, this.#crashMode());
  }

  #crashMode(): CrashMode {
    return this.#random.pick(["clean", "dropped", "torn"]);
  }
}
