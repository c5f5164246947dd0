/**
 * A simulation of the Raft core alone, without storage or a key-value store. It is much faster than the full
 * simulation, and also covers Raft settings that the server never uses.
 */

import { confChangeType } from "../../../src/server/raft/index.ts";
import type { NetworkSettings } from "../environment/endpoint.ts";
import { SimNetwork } from "../environment/network.ts";
import { drawPartition } from "../environment/partitions.ts";
import { SimProcess } from "../environment/process.ts";
import { VirtualTime } from "../environment/virtual-time.ts";
import { FaultCounts } from "../fault-counts.ts";
import { RaftInvariants } from "../invariants/raft-invariants.ts";
import { InvariantViolation } from "../invariants/violation.ts";
import { Random, TraceHash } from "../random.ts";
import { emptyDisk, type RaftDisk, RaftMember, type RaftMemberSettings } from "./raft-member.ts";

export interface RaftSimulationOptions {
  readonly seed: number;
  readonly safetyMs: number;
  readonly members?: number | undefined;
}

export interface RaftSimulationOutcome {
  readonly seed: number;
  readonly traceHash: string;
  readonly events: number;
  readonly acknowledged: number;
  readonly reads: number;
  readonly leaders: number;
  readonly counts: FaultCounts;
}

const HEAL_ELECTIONS = 20;

/**
 * Runs Raft under network faults, crashes and membership changes, then heals the cluster and checks that it
 * converges. The invariants are checked after every step. A run is a pure function of its seed.
 *
 * @throws InvariantViolation if an invariant is violated.
 */
export async function runRaftSimulation(run: RaftSimulationOptions): Promise<RaftSimulationOutcome> {
  return await new RaftSimulation(run).run();
}

class RaftSimulation {
  readonly #run: RaftSimulationOptions;
  readonly #trace = new TraceHash();
  readonly #time = new VirtualTime(this.#trace);
  readonly #counts = new FaultCounts();
  readonly #nemesis: Random;
  readonly #clients: Random;
  readonly #settings: RaftMemberSettings;
  readonly #network: SimNetwork;
  readonly #invariants: RaftInvariants;
  readonly #members = new Map<bigint, RaftMember>();
  readonly #disks = new Map<bigint, RaftDisk>();
  readonly #acknowledged = new Map<string, number>();
  /** For each read context, the lowest index that the read may return. */
  readonly #reads = new Map<string, number>();
  #readsCompleted = 0;
  #proposals = 0;
  #nextId: bigint;
  #incarnations = 0;
  #isHealed = false;

  constructor(run: RaftSimulationOptions) {
    this.#run = run;
    const { seed } = run;
    const random = new Random(seed, "settings");
    this.#nemesis = new Random(seed, "nemesis");
    this.#clients = new Random(seed, "clients");
    const count = run.members ?? random.pick([1, 2, 3, 3, 3, 4, 5, 5, 7]);
    const voters = Array.from({ length: count }, (_, i) => BigInt(i + 1));
    this.#nextId = BigInt(count + 1);
    this.#settings = drawSettings(random, voters, () => this.#isHealed);
    this.#network = new SimNetwork(
      this.#time,
      new Random(seed, "network"),
      drawNetwork(random),
      this.#counts,
    );
    this.#invariants = new RaftInvariants(count);
    for (const id of voters) this.#start(id);
  }

  async run(): Promise<RaftSimulationOutcome> {
    try {
      this.#scheduleClients();
      this.#scheduleFaults();
      await this.#runUntil(this.#run.safetyMs);
      this.#heal();
      // On a slow network, the messages that were queued before the healing can stay in flight for a minute.
      await this.#runUntil(this.#network.busyUntilMs);
      await this.#converge();
    } catch (error) {
      if (error instanceof InvariantViolation) throw error;
      const detail = error instanceof Error ? (error.stack ?? error.message) : String(error);
      throw new InvariantViolation("the core does not fail", detail);
    }
    return {
      seed: this.#run.seed,
      traceHash: this.#trace.hex,
      events: this.#time.eventsRun,
      acknowledged: this.#acknowledged.size,
      reads: this.#readsCompleted,
      leaders: this.#invariants.leadersSeen,
      counts: this.#counts,
    };
  }

  async #runUntil(untilMs: number): Promise<void> {
    while (this.#time.step(untilMs)) {
      // Only snapshot transfers use promises, so there is no need to yield before the first one.
      if (this.#counts.of("snapshots sent") > 0) await nextIteration();
    }
  }

  #start(id: bigint): void {
    const { seed } = this.#run;
    const incarnation = this.#incarnations++;
    const random = new Random(seed, `member ${id} ${incarnation}`);
    const drift = this.#isHealed ? 0 : 0.1;
    const process = new SimProcess(this.#time, `m${id}.${incarnation}`, {
      offsetMs: random.below(1_000_000),
      rate: 1 + drift * (random.fraction() - 0.5),
    });
    let disk = this.#disks.get(id);
    if (disk === undefined) {
      disk = emptyDisk();
      this.#disks.set(id, disk);
    }
    const member = new RaftMember({
      id,
      process,
      disk,
      random,
      settings: this.#settings,
      invariants: this.#invariants,
      network: this.#network.connect(id, process),
      events: {
        acknowledged: (_, data, index) => this.#acknowledged.set(data, index),
        read: (_, context, index) => this.#checkRead(context, index),
        removed: () => this.#retire(member),
      },
    });
    this.#members.set(id, member);
  }

  /** Stops a removed member after a delay, which lets other members learn of the change from it. */
  #retire(member: RaftMember): void {
    this.#time.after(1_000, "retire", () => {
      member.process.kill();
      if (this.#members.get(member.id) === member) this.#members.delete(member.id);
    });
  }

  #checkRead(context: string, index: number): void {
    const least = this.#reads.get(context);
    // Ignore a response to a read that is not being tracked.
    if (least === undefined) return;
    this.#readsCompleted++;
    if (index < least) {
      throw new InvariantViolation(
        "reads are not stale",
        `${context} got index ${index}, ${least} was committed before`,
      );
    }
  }

  #describe(): string {
    return [...this.#members.values()].map(describeMember).join("\n");
  }

  #running(): RaftMember[] {
    return [...this.#members.values()].filter((member) => !member.process.isKilled);
  }

  #scheduleClients(): void {
    const meanMs = this.#clients.pick([2, 10, 40]);
    const next = (): void => {
      this.#time.after(this.#clients.around(meanMs), "client", () => {
        if (this.#isHealed) return;
        const running = this.#running().filter((member) => !member.process.isPaused);
        if (running.length > 0) this.#act(this.#clients.pick(running));
        next();
      });
    };
    next();
  }

  #act(member: RaftMember): void {
    if (this.#clients.chance(0.3)) {
      const context = `read ${this.#reads.size} of ${member.process.name}`;
      this.#reads.set(context, this.#invariants.committedMax);
      member.read(context);
      return;
    }
    member.propose(`${this.#proposals++}`.padEnd(this.#clients.pick([1, 10, 300]), "."));
  }

  #scheduleFaults(): void {
    const meanMs = this.#nemesis.pick([300, 1000, 4000]);
    const kinds = this.#nemesis.shuffled(["crash", "partition", "pause", "drift", "membership", "transfer"]);
    const enabled = kinds.slice(0, this.#nemesis.between(1, kinds.length));
    const next = (): void => {
      this.#time.after(this.#nemesis.around(meanMs), "fault", () => {
        if (this.#isHealed) return;
        this.#fault(this.#nemesis.pick(enabled));
        next();
      });
    };
    next();
  }

  #fault(kind: string): void {
    const running = this.#running();
    const member = running.length > 0 ? this.#nemesis.pick(running) : undefined;
    switch (kind) {
      case "crash":
        if (member !== undefined) this.#crash(member);
        return;
      case "partition":
        this.#counts.add("partitions");
        this.#network.setBlocked(drawPartition(this.#nemesis, [...this.#members.keys()]));
        this.#time.after(this.#nemesis.around(3_000), "end of partition", () => {
          if (!this.#isHealed && this.#nemesis.chance(0.7)) this.#network.setBlocked(() => false);
        });
        return;
      case "pause":
        if (member === undefined || member.process.isPaused) return;
        this.#counts.add("pauses");
        member.process.pause();
        this.#time.after(this.#nemesis.around(2_000), "resume", () => member.process.resume());
        return;
      case "drift":
        this.#counts.add("clock drifts");
        member?.process.setRate(1 + (this.#nemesis.fraction() - 0.5) * 0.2);
        return;
      case "membership":
        if (member?.isLeader === true) this.#changeMembership(member);
        return;
      case "transfer":
        if (member === undefined || !member.isLeader) return;
        this.#counts.add("leader transfers");
        member.transferLeader(this.#nemesis.pick(member.confState.voters));
        return;
    }
  }

  #crash(member: RaftMember): void {
    this.#counts.add("crashes");
    member.crash();
    this.#time.after(this.#nemesis.around(1_500), "restart", () => this.#restart(member));
  }

  #restart(member: RaftMember): void {
    if (this.#members.get(member.id) === member && member.process.isKilled) this.#start(member.id);
  }

  #changeMembership(leader: RaftMember): void {
    const { voters, learners } = leader.confState;
    const choice = this.#nemesis.below(4);
    if (choice === 0 && voters.length + learners.length < 7) {
      const id = this.#nextId++;
      const type = this.#nemesis.chance(0.5) ? confChangeType.addLearnerNode : confChangeType.addNode;
      if (!leader.proposeChange(type, id)) return;
      this.#counts.add("members added");
      this.#start(id);
    } else if (choice === 1 && voters.length > 1) {
      const id = this.#nemesis.pick(voters);
      // The only other voter could not elect itself if it missed the commit. The server transfers leadership first.
      if (id === leader.id && voters.length === 2) return;
      if (leader.proposeChange(confChangeType.removeNode, id)) this.#counts.add("members removed");
    } else if (choice === 2 && learners.length > 0) {
      if (leader.proposeChange(confChangeType.addNode, this.#nemesis.pick(learners))) {
        this.#counts.add("learners promoted");
      }
    } else if (choice === 3 && learners.length > 0) {
      leader.proposeChange(confChangeType.removeNode, this.#nemesis.pick(learners));
    }
  }

  #heal(): void {
    this.#isHealed = true;
    this.#network.setBlocked(() => false);
    this.#network.isDisturbed = false;
    for (const member of this.#members.values()) {
      if (member.process.isPaused) member.process.resume();
      member.process.setRate(1);
      if (member.process.isKilled) this.#restart(member);
    }
  }

  /**
   * Checks liveness after healing: a leader is elected, a new proposal commits, and all members of the
   * configuration apply it.
   */
  async #converge(): Promise<void> {
    const { electionTicks } = this.#settings.raft;
    const electionMs = electionTicks * this.#settings.tickMs;
    const untilMs = this.#time.nowMs + HEAL_ELECTIONS * 2 * electionMs;
    let text: string | undefined;
    let reason = "no leader";
    while (this.#time.nowMs < untilMs) {
      await this.#runUntil(this.#time.nowMs + electionMs);
      const leader = this.#running()
        .filter((member) => member.isLeader)
        .sort((left, right) => right.raw.term - left.raw.term)[0];
      if (leader === undefined) continue;
      if (text === undefined || !this.#acknowledged.has(text)) {
        text = `last ${this.#proposals++}`;
        leader.propose(text);
        reason = "a proposal is not committed";
        continue;
      }
      const conf = leader.confState;
      const peers = [...conf.voters, ...conf.learners].flatMap((id) => this.#members.get(id) ?? []);
      const behind = peers.filter((member) => member.appliedIndex < this.#acknowledged.get(text!)!);
      if (behind.length > 0) {
        reason = `members ${behind.map((member) => member.id)} stay behind`;
        continue;
      }
      if (conf.votersOutgoing.length > 0) {
        reason = "the configuration stays joint";
        continue;
      }
      return;
    }
    const detail = `${reason} after ${HEAL_ELECTIONS * 2} election timeouts`;
    throw new InvariantViolation("liveness after healing", `${detail}\n${this.#describe()}`);
  }
}

function describeMember({ id, raw, appliedIndex, process }: RaftMember): string {
  const { voters, learners, votersOutgoing } = raw.confState;
  const state = `${raw.role} of ${raw.leader} in term ${raw.term}, last ${raw.lastIndex}`;
  const conf = `voters ${voters}, learners ${learners}, outgoing ${votersOutgoing}`;
  const up = process.isKilled ? "down" : process.isPaused ? "paused" : "up";
  return `  member ${id} ${up}: ${state}, committed ${raw.committed}, applied ${appliedIndex}, ${conf}`;
}

function nextIteration(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

function drawSettings(
  random: Random,
  voters: readonly bigint[],
  isHealed: () => boolean,
): RaftMemberSettings {
  const checkQuorum = random.chance(0.7);
  return {
    raft: {
      electionTicks: random.pick([5, 10]),
      preVote: random.chance(0.7),
      checkQuorum,
      maxSizePerMessage: random.pick([1, 500, 1_048_576]),
      inflightMessagesMax: random.pick([1, 4, 512]),
      coalesceAppends: random.chance(0.7),
      stepDownOnRemoval: random.chance(0.5),
      applyBytesMax: random.pick([1, 500, 1_048_576]),
      uncommittedBytesMax: random.pick([2_000, 268_435_456]),
    },
    tickMs: 100,
    writeMs: random.pick([0.5, 5, 50]),
    applyMs: random.pick([0.1, 1, 20]),
    snapshotEntries: random.pick([10, 50, 1_000_000]),
    keepEntries: random.pick([0, 5, 50]),
    isHealed,
    voters,
  };
}

function drawNetwork(random: Random): NetworkSettings {
  return {
    latencyMs: random.pick([0.1, 1, 20]),
    jitterMs: random.pick([0.1, 2, 50]),
    lossRate: random.pick([0, 0.01, 0.1]),
    duplicateRate: random.pick([0, 0.01, 0.1]),
    isOrdered: random.chance(0.5),
    bytesPerMs: random.pick([100, 100_000]),
    queueBytesMax: random.pick([5_000, 10_000_000]),
    snapshotFailureRate: random.pick([0, 0.3]),
  };
}
