/** The fault injector of the simulation. The name "nemesis" comes from Jepsen. */

import { LATE_MS_MAX } from "../environment/latency.ts";
import { drawPartition } from "../environment/partitions.ts";
import { flagsOf, peerUrlOf } from "../flags.ts";
import type { FullMember } from "../members/full-member.ts";
import type { Random } from "../random.ts";
import type { FaultKind } from "../settings.ts";
import type { Simulation } from "../simulation.ts";
import { mistakes } from "../workload/operator.ts";
import { malformedEntry } from "./malformed-entry.ts";
import { discardedProposals } from "./memory-revert.ts";

const CHANGE_TIMEOUT_MS = 9_000;
const CHANGE_MS = 3_000;
const REPLACEMENT_STEP_MS = 1_000;
const GROWTH_STEP_MS = 300;
const MISTAKE_MS = 1_500;
const MEMBERS_MAX = 7;
/**
 * Number of writes in a burst. It exceeds the number of log entries retained for slow followers, which forces
 * a snapshot.
 */
const BURST_WRITES = 1_500;
const BURSTS_MAX = 2;
const HELD_SHARE = 0.4;
const HELD_MS = 1_000;
/** Number of connections in a flood. It exceeds the file descriptor limit of a simulated process. */
const FLOOD_CONNECTIONS = 300;
/** Maximum free space left on a disk that fills up. This is enough for a few WAL segments at most. */
const FREE_BYTES_MAX = 100_000;

/** Injects random faults, one after another, until the simulation heals. */
export class Nemesis {
  readonly #simulation: Simulation;
  readonly #random: Random;
  #bursts = 0;
  /** While this is set, no new fault begins. */
  isSuspended = false;

  constructor(simulation: Simulation, random: Random) {
    this.#simulation = simulation;
    this.#random = random;
  }

  start(): void {
    const { faults, faultMs, latencySpikes } = this.#simulation.settings;
    const next = (): void => {
      this.#simulation.time.after(this.#random.around(faultMs), "fault", () => {
        if (this.#simulation.isHealed) return;
        this.#inject(this.#random.pick(faults));
        next();
      });
    };
    next();
    if (faults.includes("membership")) this.#injectPeriodically("membership", CHANGE_MS);
    if (faults.includes("rolling replacement"))
      this.#injectPeriodically("rolling replacement", REPLACEMENT_STEP_MS);
    if (faults.includes("operator mistake")) this.#injectPeriodically("operator mistake", MISTAKE_MS);
    if (latencySpikes !== undefined) this.#holdMessagesPeriodically(latencySpikes.holdMs);
    // Bootstrap is a special case, because members know nothing but what they have just written.
    if (faults.includes("power loss") && this.#random.chance(0.5)) {
      this.#later(this.#random.fraction() * 500, "early fault", () => this.#inject("power loss"));
    }
  }

  #injectPeriodically(kind: FaultKind, meanMs: number): void {
    this.#later(this.#random.around(meanMs), kind, () => {
      this.#inject(kind);
      this.#injectPeriodically(kind, meanMs);
    });
  }

  #inject(kind: FaultKind): void {
    if (this.isSuspended) return;
    const running = this.#simulation.cluster.members().filter((member) => !member.process.isPaused);
    // Prefer the leader, where a fault has the largest effect.
    const leaders = running.filter((member) => member.node?.leaderId === member.id);
    const member =
      leaders.length > 0 && this.#random.chance(0.4)
        ? this.#random.pick(leaders)
        : running.length > 0
          ? this.#random.pick(running)
          : undefined;
    if (member === undefined) return;
    const random = this.#random;
    switch (kind) {
      case "crash":
        this.#count("crashes");
        this.#simulation.cluster.crash(
          member,
          random.pick(["clean", "dropped", "torn"]),
          random.around(1_500),
        );
        return;
      case "power loss":
        this.#count("power losses");
        for (const one of running) {
          if (random.chance(0.8))
            this.#simulation.cluster.crash(one, random.pick(["dropped", "torn"]), random.around(1_000));
        }
        return;
      case "restart":
        this.#count("restarts");
        this.#simulation.cluster.restart(member, random.around(500));
        return;
      case "partition":
        this.#partition();
        return;
      case "pause":
        this.#count("pauses");
        member.process.pause();
        this.#later(random.around(2_500), "resume", () => member.process.resume());
        return;
      case "clock drift":
        this.#count("clock drifts");
        member.process.setRate(1 + this.#simulation.settings.driftMax * (2 * random.fraction() - 1));
        return;
      case "slow disk":
        this.#count("slow disks");
        this.#simulation.cluster.slowDisk(member, random.pick([20, 100]));
        this.#later(random.around(3_000), "fast disk", () => this.#simulation.cluster.slowDisk(member, 1));
        return;
      case "failing disk":
        this.#failDisk(member, random.pick(["EIO", "ENOSPC", "full", "no descriptors"]));
        return;
      case "membership":
        this.#changeMembership(member);
        return;
      case "rolling replacement":
        this.#continueReplacement(member);
        return;
      case "left behind": {
        if (this.#bursts >= BURSTS_MAX || running.length < 3) return;
        this.#bursts++;
        this.#count("members left behind");
        const follower = running.find((one) => one.node?.leaderId !== one.id) ?? member;
        this.#simulation.cluster.crash(follower, "clean", 2_000 + random.around(1_000));
        this.#simulation.burst(BURST_WRITES);
        return;
      }
      case "operator mistake":
        this.#simulation.operator.makeMistake(random.pick(mistakes));
        return;
      case "malformed entry":
        this.#count("malformed entries");
        this.#simulation.network.injectProposal(member.id, malformedEntry(random));
        return;
      case "greedy client":
        this.#count("greedy requests");
        this.#simulation.sendGreedyRequest();
        return;
      case "connection flood":
        this.#floodConnections(member);
        return;
      case "memory revert":
        this.#revertWithMemory(running, leaders[0]);
        return;
      case "forced recovery":
        // It happens once per run. See forced-recovery.ts.
        return;
      case "leader move": {
        const others = running.filter((other) => other !== member);
        if (others.length === 0) return;
        const target = random.pick(others).id;
        void this.#request(member, "leader moves", (node) => node.leaderTransfer.transferTo(target));
        return;
      }
    }
  }

  /** Reverts a follower to a snapshot of its memory and disk. See test/simulation/faults/memory-revert.ts for the model. */
  #revertWithMemory(running: readonly FullMember[], leader: FullMember | undefined): void {
    const followers = running.filter((member) => member !== leader && member.client !== undefined);
    if (leader === undefined || followers.length === 0) return;
    const member = this.#random.pick(followers);
    this.#count("memory reverts");
    member.process.pause();
    for (const entry of discardedProposals(member.id, member.state!, this.#random.between(1, 5)))
      this.#simulation.network.injectProposal(leader.id, entry);
    this.#later(this.#random.around(500), "memory restored", () => member.process.resume());
  }

  /**
   * Opens more idle client connections than the member can hold, and checks that it still accepts a new one.
   */
  #floodConnections(member: FullMember): void {
    this.#count("connection floods");
    const { connections } = member;
    const sockets = Array.from({ length: FLOOD_CONNECTIONS }, () => connections.connect());
    const last = connections.connect();
    if (!last.isOpen) {
      const detail = `member ${member.id} rejected a new connection while ${FLOOD_CONNECTIONS} idle ones were open`;
      this.#simulation.violationRecorder.guard(() =>
        this.#simulation.violationRecorder.fail("idle connections are evicted for new ones", detail),
      );
    }
    this.#later(this.#random.around(3_000), "end of connection flood", () => {
      for (const socket of [...sockets, last]) socket.destroy();
    });
  }

  /** Makes one disk operation fail, or temporarily exhausts the disk space or the file descriptors. */
  #failDisk(member: FullMember, how: "EIO" | "ENOSPC" | "full" | "no descriptors"): void {
    const { cluster } = this.#simulation;
    if (how === "EIO" || how === "ENOSPC") {
      this.#count("failing disks");
      cluster.failDisk(member, how);
      return;
    }
    if (how === "full") {
      this.#count("full disks");
      cluster.fillDisk(member, this.#random.below(FREE_BYTES_MAX));
    } else {
      this.#count("file descriptor shortages");
      cluster.takeDescriptors(member);
      void member.connections.requestHttp();
    }
    this.#later(this.#random.around(3_000), "end of shortage", () => cluster.endShortage(member.id));
  }

  #partition(): void {
    const { network } = this.#simulation;
    this.#count("partitions");
    network.setBlocked(drawPartition(this.#random, this.#simulation.cluster.ids()));
    const isFlapping = this.#random.chance(0.2);
    this.#later(this.#random.around(isFlapping ? 300 : 4_000), "end of partition", () => {
      if (isFlapping && this.#random.chance(0.8)) this.#partition();
      else network.setBlocked(() => false);
    });
  }

  /** Periodically holds back the messages on some links and releases them together later. */
  #holdMessagesPeriodically(meanMs: number): void {
    this.#later(this.#random.around(meanMs), "messages held", () => {
      const { network, cluster, time } = this.#simulation;
      this.#count("messages held");
      const ids = cluster.ids();
      for (const from of ids) {
        for (const to of ids) {
          if (from === to || !this.#random.chance(HELD_SHARE)) continue;
          network.link(from, to).heldUntilMs =
            time.nowMs + Math.min(this.#random.around(HELD_MS), LATE_MS_MAX);
        }
      }
      this.#holdMessagesPeriodically(meanMs);
    });
  }

  #changeMembership(member: FullMember): void {
    // Removing a member while another one is out of service could cost the cluster its quorum.
    if (this.#simulation.operator.isBusy) return;
    const members = member.node?.state.membership.list() ?? [];
    const learners = members.filter(({ isLearner }) => isLearner);
    const voters = members.filter(({ isLearner }) => !isLearner);
    const random = this.#random;
    const draw = learners.length > 0 ? random.pick([0, 1, 1, 1, 2, 3]) : random.pick([0, 0, 2]);
    if (draw === 0 && members.length < MEMBERS_MAX) {
      const id = this.#simulation.cluster.takeId();
      const isLearner = random.chance(0.6);
      void this.#request(member, "members added", async (node) => {
        const added = await node.members.add([peerUrlOf(id)], isLearner);
        if (this.#simulation.isHealed) return;
        // Simulate a mistyped peer URL. A single-member cluster must stay available although the new member
        // never starts.
        const isLone = added.members.filter((other) => !other.isLearner).length === 1;
        if (isLone && random.chance(0.3)) {
          this.#count("added members never started");
          return;
        }
        const ids = added.members.map((other) => other.id);
        this.#simulation.cluster.add(flagsOf(id, ids, "existing"));
        if (!random.chance(0.3)) return;
        this.#later(random.around(300), "early crash", () => {
          const newcomer = this.#simulation.cluster.members().find((one) => one.id === id);
          if (newcomer !== undefined) this.#simulation.cluster.crash(newcomer, "torn", random.around(500));
        });
      });
    } else if (draw === 1 && learners.length > 0) {
      const { id } = random.pick(learners);
      void this.#request(member, "learners promoted", (node) => node.members.promote(id));
    } else if (draw === 2 && voters.length > 0) {
      // This may pick the last voter, whose removal must be rejected.
      const { id } = random.pick(voters);
      void this.#request(member, "members removed", (node) => node.members.remove(id));
    } else if (draw === 3 && learners.length > 0) {
      const { id } = random.pick(learners);
      void this.#request(member, "members removed", (node) => node.members.remove(id));
    }
  }

  /** Takes the next step of a rolling replacement: the newest member takes over leadership, the oldest leaves, one joins. */
  #continueReplacement(member: FullMember): void {
    const { operator, cluster, settings } = this.#simulation;
    const members = member.node?.state.membership.list() ?? [];
    const isServing = (id: bigint): boolean => cluster.host(id)?.member?.client !== undefined;
    const [oldest, newest] = [members[0], members.at(-1)];
    if (operator.isBusy || operator.changesInFlight > 0 || oldest === undefined || newest === undefined)
      return;
    if (!members.every(({ id }) => isServing(id))) return;
    if (newest.isLearner) {
      void this.#request(member, "learners promoted", (node) => node.members.promote(newest.id));
    } else if (member.node?.leaderId !== newest.id) {
      const leader = cluster.host(member.node?.leaderId ?? 0n)?.member ?? member;
      void this.#request(leader, "leader moves", (node) => node.leaderTransfer.transferTo(newest.id));
    } else if (members.length > settings.members) {
      void this.#request(member, "members removed", (node) => node.members.remove(oldest.id));
    } else {
      void this.#request(member, "members added", async (node) => {
        const id = cluster.takeId();
        const added = await node.members.add([peerUrlOf(id)], true);
        const ids = added.members.map((each) => each.id);
        if (!this.#simulation.isHealed) cluster.add(flagsOf(id, ids, "existing"));
      });
    }
  }

  /** Adds and promotes learners, one at a time, until the cluster has `voters` voters. */
  growTo(voters: number): void {
    const { operator, cluster, transport } = this.#simulation;
    const member = transport.pick(this.#random);
    if (member !== undefined && !operator.isBusy && operator.changesInFlight === 0) {
      const members = member.state!.membership.list();
      const learner = members.find(({ isLearner }) => isLearner);
      if (learner !== undefined) {
        cluster.startNamed();
        void this.#request(member, "learners promoted", (node) => node.members.promote(learner.id));
      } else if (members.length < voters) {
        const urls = [peerUrlOf(cluster.takeId())];
        void this.#request(member, "members added after a recovery", (node) => node.members.add(urls, true));
      } else return;
    }
    this.#later(this.#random.around(GROWTH_STEP_MS), "growth", () => this.growTo(voters));
  }

  async #request(
    member: FullMember,
    what: string,
    work: (node: NonNullable<FullMember["client"]>) => Promise<unknown>,
  ): Promise<void> {
    const { operator, transport } = this.#simulation;
    operator.changesInFlight++;
    const outcome = await transport.call(member, work, CHANGE_TIMEOUT_MS);
    operator.changesInFlight--;
    if (outcome.kind === "completed") this.#count(what);
  }

  #later(delayMs: number, label: string, fn: () => void): void {
    this.#simulation.time.after(delayMs, label, () => {
      if (!this.#simulation.isHealed) fn();
    });
  }

  #count(kind: string): void {
    this.#simulation.counts.add(kind);
  }
}
