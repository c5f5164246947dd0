/**
 * The faults that `Nemesis` chooses from: killed and paused processes, network partitions, slow links and
 * administrative operations.
 */

import { setTimeout as sleep } from "node:timers/promises";
import type { Prng } from "../../../../src/lib/prng.ts";
import type { Cluster, Member } from "../harness/index.ts";
import { between, pickLinkCut, pickMinority, pickVictim, shuffled } from "./targets.ts";

export interface FaultContext {
  readonly cluster: Cluster;
  readonly prng: Prng;
  /**
   * Returns the highest revision in the run's event log. Compacting up to this revision loses no event that
   * the checks need.
   */
  readonly loggedRevision: () => number;
  /**
   * Compacts through `member` and records the operation in the history. Returns false if the request failed.
   */
  readonly compact: (member: Member, revision: number) => Promise<boolean>;
  /** Logs why a fault could not be injected. */
  readonly log: (text: string) => void;
  /** Returns true once the run is over, in which case the fault must end early. */
  readonly isStopped: () => boolean;
}

export interface Fault {
  readonly name: string;
  readonly weight: number;
  /**
   * What the fault affects. One "members" fault and one "links" fault can be active at the same time. An
   * "alone" fault excludes all others.
   */
  readonly touches: "members" | "links" | "alone";
  /**
   * Injects the fault, waits, and undoes it. Returns false if the fault had no target or its request failed.
   */
  apply(context: FaultContext): Promise<boolean>;
}

/** Waits for `holdMs` or until the run ends. */
async function hold({ isStopped }: FaultContext, holdMs: number): Promise<void> {
  const endMs = performance.now() + holdMs;
  while (!isStopped() && performance.now() < endMs) await sleep(Math.min(50, holdMs));
}

async function killAndRestart(
  context: FaultContext,
  victims: readonly Member[],
  downMs: number,
): Promise<boolean> {
  const up = victims.filter((member) => member.isUp);
  await Promise.all(up.map((member) => member.kill()));
  await hold(context, downMs);
  for (const member of up) member.spawn();
  return up.length > 0;
}

/** Calls `cut` to set link faults, waits for `holdMs`, and restores all links. */
async function withLinkFault(context: FaultContext, holdMs: number, cut: () => void): Promise<boolean> {
  cut();
  await hold(context, holdMs);
  context.cluster.links.heal();
  return true;
}

export const faults: readonly Fault[] = [
  {
    name: "kill -9, one member",
    weight: 8,
    touches: "members",
    async apply(context) {
      const { cluster, prng } = context;
      const [downMs, victim] = [between(prng, 100, 3_000), await pickVictim(cluster, prng)];
      return victim !== undefined && killAndRestart(context, [victim], downMs);
    },
  },
  {
    name: "kill -9, a majority",
    weight: 2,
    touches: "members",
    apply(context) {
      const { cluster, prng } = context;
      const count = Math.floor(cluster.members.length / 2) + 1;
      const victims = shuffled(cluster.members, prng).slice(0, count);
      return killAndRestart(context, victims, between(prng, 100, 1_500));
    },
  },
  {
    name: "kill -9, all members",
    weight: 2,
    touches: "members",
    apply(context) {
      const { cluster, prng } = context;
      return killAndRestart(context, [...cluster.members], between(prng, 50, 1_000));
    },
  },
  {
    name: "SIGTERM and restart",
    weight: 3,
    touches: "members",
    async apply(context) {
      const { cluster, prng } = context;
      const [downMs, victim] = [between(prng, 50, 1_500), await pickVictim(cluster, prng)];
      if (victim === undefined) return false;
      await victim.stop();
      await hold(context, downMs);
      victim.spawn();
      return true;
    },
  },
  {
    name: "SIGSTOP and SIGCONT",
    weight: 8,
    touches: "members",
    async apply(context) {
      const { cluster, prng } = context;
      const [pausedMs, victim] = [between(prng, 300, 5_000), await pickVictim(cluster, prng)];
      if (victim === undefined) return false;
      victim.pause();
      await hold(context, pausedMs);
      victim.resume();
      return true;
    },
  },
  {
    name: "partition, minority from majority",
    weight: 6,
    touches: "links",
    apply(context) {
      const { cluster, prng } = context;
      const { minority, majority } = pickMinority(cluster, prng);
      const [fault, holdMs] = [pickLinkCut(prng), between(prng, 500, 6_000)];
      return withLinkFault(context, holdMs, () => cluster.links.split(minority, majority, fault));
    },
  },
  {
    name: "partition, leader isolated",
    weight: 6,
    touches: "links",
    async apply(context) {
      const { cluster, prng } = context;
      const [fault, holdMs, leader] = [pickLinkCut(prng), between(prng, 500, 6_000), await cluster.leader()];
      if (leader === undefined) return false;
      return withLinkFault(context, holdMs, () => cluster.links.split([leader.name], cluster.names, fault));
    },
  },
  {
    name: "one-way cut",
    weight: 6,
    touches: "links",
    async apply(context) {
      const { cluster, prng } = context;
      const [fault, holdMs] = [pickLinkCut(prng), between(prng, 500, 6_000)];
      const [shape, scope] = [prng.below(3), prng.below(2) === 0 ? "all" : "messages"] as const;
      const [one, other] = shuffled(cluster.names, prng);
      const victim = (await pickVictim(cluster, prng))?.name ?? one;
      if (victim === undefined || one === undefined || other === undefined) return false;
      return withLinkFault(context, holdMs, () => {
        const { links, names } = cluster;
        if (shape === 0) links.set([victim], names, fault, scope);
        else if (shape === 1) links.set(names, [victim], fault, scope);
        else links.set([one], [other], fault, scope);
      });
    },
  },
  {
    name: "bridge: two halves connected only through one member",
    weight: 4,
    touches: "links",
    apply(context) {
      const { cluster, prng } = context;
      const [, ...rest] = shuffled(cluster.names, prng);
      const half = Math.ceil(rest.length / 2);
      const [fault, holdMs] = [pickLinkCut(prng), between(prng, 500, 6_000)];
      return withLinkFault(context, holdMs, () =>
        cluster.links.split(rest.slice(0, half), rest.slice(half), fault),
      );
    },
  },
  {
    name: "swizzle: members isolated one by one, reconnected in another order",
    weight: 3,
    touches: "links",
    async apply(context) {
      const { cluster, prng } = context;
      const fault = pickLinkCut(prng);
      const [away, back] = [shuffled(cluster.names, prng), shuffled(cluster.names, prng)];
      for (const name of away) {
        cluster.links.split([name], cluster.names, fault);
        await hold(context, between(prng, 50, 800));
      }
      for (const name of back) {
        cluster.links.set([name], cluster.names, undefined);
        cluster.links.set(cluster.names, [name], undefined);
        await hold(context, between(prng, 50, 800));
      }
      cluster.links.heal();
      return true;
    },
  },
  {
    name: "slow links",
    weight: 5,
    touches: "links",
    async apply(context) {
      const { cluster, prng } = context;
      const slow = {
        kind: "slow",
        delayMs: between(prng, 5, 150),
        jitterMs: between(prng, 1, 150),
        bytesPerSecond: between(prng, 20_000, 1_000_000),
      } as const;
      const [isAll, holdMs] = [prng.below(2) === 0, between(prng, 1_000, 6_000)];
      const victim = (await pickVictim(cluster, prng))?.name;
      const from = isAll || victim === undefined ? cluster.names : [victim];
      return withLinkFault(context, holdMs, () => cluster.links.split(from, cluster.names, slow));
    },
  },
  {
    name: "leadership transfer",
    weight: 4,
    touches: "members",
    async apply({ cluster, prng, log }) {
      const pick = prng.below(1_000);
      const leader = await cluster.leader();
      const others = cluster.upMembers.filter((member) => member !== leader && member.id !== undefined);
      const target = others[pick % Math.max(1, others.length)]?.id;
      if (leader === undefined || target === undefined) return false;
      return didSucceed(leader.admin.moveLeader(target), log);
    },
  },
  {
    name: "compaction",
    weight: 5,
    touches: "members",
    async apply({ cluster, prng, loggedRevision, compact }) {
      const [keep, pick] = [prng.below(60), prng.below(1_000)];
      const revision = loggedRevision() - keep;
      const member = cluster.upMembers[pick % Math.max(1, cluster.upMembers.length)];
      if (member === undefined || revision < 2) return false;
      return compact(member, revision);
    },
  },
  {
    name: "defragment",
    weight: 1,
    touches: "members",
    async apply({ cluster, prng, log }) {
      const member = await pickVictim(cluster, prng);
      if (member === undefined) return false;
      const options = { endpointIndex: 0, timeoutMs: 5_000 };
      return didSucceed(member.admin.client.maintenance.defragment(options), log);
    },
  },
  {
    name: "member replaced: learner added, promoted, another removed",
    weight: 2,
    touches: "alone",
    apply(context) {
      return replaceMember(context);
    },
  },
];

async function replaceMember({ cluster, prng, log }: FaultContext): Promise<boolean> {
  const replaced = await pickVictim(cluster, prng);
  let added: Member | undefined;
  try {
    added = await cluster.add(true, 15_000);
    await cluster.promote(added, 20_000);
    if (replaced !== undefined) await cluster.remove(replaced, 20_000);
    return true;
  } catch (error) {
    log(String(error));
    // Remove the new member, because the rest of the run assumes the original cluster size.
    if (added !== undefined && cluster.members.length > 1) await cluster.remove(added, 20_000);
    return false;
  }
}

/**
 * Returns whether an administrative request succeeded. Requests may fail during faults, so an error is only
 * logged.
 */
async function didSucceed(request: Promise<unknown>, log: (text: string) => void): Promise<boolean> {
  try {
    await request;
    return true;
  } catch (error) {
    log(String(error));
    return false;
  }
}
