/** The faults of the suite. They follow each other in a seeded order, in which each occurs once before any is repeated. */

import { setTimeout as sleep } from "node:timers/promises";
import type { Prng } from "../../../src/lib/prng.ts";
import type { Cluster, Member } from "../cluster/harness/index.ts";
import { Nemesis } from "../cluster/nemesis/nemesis.ts";
import { between, pickLinkCut, pickVictim, shuffled } from "../cluster/nemesis/targets.ts";
import { OUTAGE_MS_MAX } from "./availability.ts";
import type { ClientHost } from "./client-host.ts";

export interface FaultContext {
  readonly cluster: Cluster;
  readonly hosts: readonly ClientHost[];
  readonly prng: Prng;
  /** Returns the latest revision of the recorded history. Compacting up to it loses nothing that the checks need. */
  readonly loggedRevision: () => number;
  /** Returns false if the request failed. */
  readonly compact: (revision: number) => Promise<boolean>;
  readonly log: (text: string) => void;
}

/** Injects a fault, and resolves when the fault should end. The caller then ends it. */
export type Fault = (context: FaultContext) => Promise<void>;

/** Waits for longer than the longest allowed outage, so that a client fails if it only waits for the end of a fault. */
function outlastLimit({ prng }: FaultContext): Promise<void> {
  return sleep(OUTAGE_MS_MAX + between(prng, 2_000, 4_000));
}

async function disturbMember(context: FaultContext, disturb: (member: Member) => unknown): Promise<void> {
  const victim = (await pickVictim(context.cluster, context.prng))!;
  context.log(victim.name);
  await disturb(victim);
  await outlastLimit(context);
}

async function isolate(context: FaultContext, role: "leader" | "follower"): Promise<void> {
  const { cluster, prng, log } = context;
  const leader = await cluster.waitForLeader(60_000);
  const victim = shuffled(cluster.members, prng).find(
    (member) => (member === leader) === (role === "leader"),
  )!;
  const cut = pickLinkCut(prng);
  log(`${victim.name}, ${cut.kind}`);
  cluster.links.split([victim.name], cluster.names, cut);
  await outlastLimit(context);
}

export const faults: Record<string, Fault> = {
  "member killed": (context) => disturbMember(context, (member) => member.kill()),
  "member paused": (context) => disturbMember(context, (member) => member.pause()),
  "leader isolated": (context) => isolate(context, "leader"),
  "follower isolated": (context) => isolate(context, "follower"),
  "client link to one member cut"(context) {
    const { cluster, hosts, prng, log } = context;
    const cut = pickLinkCut(prng);
    for (const host of hosts) {
      const [pick, used] = [prng.below(1_000), host.connectedMembers];
      const member = used[pick % used.length] ?? cluster.members[0]!;
      log(`${host.kind} to ${member.name}, ${cut.kind}`);
      host.disturb([member], cut);
    }
    return outlastLimit(context);
  },
  "client connections silently dropped"(context) {
    for (const host of context.hosts) host.forgetConnections();
    return outlastLimit(context);
  },
  "client links slow"(context) {
    const { cluster, hosts, prng, log } = context;
    const [delayMs, bytesPerSecond] = [between(prng, 50, 250), between(prng, 20_000, 100_000)];
    log(`${delayMs} ms, ${bytesPerSecond} bytes/s`);
    for (const host of hosts)
      host.disturb(cluster.members, { kind: "slow", delayMs, jitterMs: 50, bytesPerSecond });
    return outlastLimit(context);
  },
  async "client connections reset"({ hosts, prng }) {
    for (let count = 0; count < 8; count++) {
      for (const host of hosts) host.resetConnections();
      await sleep(between(prng, 50, 1_000));
    }
  },
  async "clients cut off during a compaction"({ cluster, hosts, prng, loggedRevision, compact, log }) {
    for (const host of shuffled(hosts, prng).slice(0, 2)) {
      const cut = pickLinkCut(prng);
      log(`${host.kind}, ${cut.kind}`);
      host.disturb(cluster.members, cut);
    }
    await sleep(between(prng, 6_000, 9_000));
    await compact(loggedRevision());
  },
  "short overlapping faults of members"({ cluster, prng, loggedRevision, compact, log }) {
    return new Nemesis({
      cluster,
      seed: prng.below(2 ** 31),
      only: ["kill -9", "SIGTERM", "SIGSTOP", "partition", "leadership transfer", "compaction"],
      loggedRevision,
      compact: (_, revision) => compact(revision),
      log,
    }).run(15_000);
  },
};
