/**
 * Draws the configuration of a simulation from its seed. Changing the order of the draws changes what every
 * seed means.
 */

import type { CatchUpLimits } from "../../src/server/watch/index.ts";
import type { NetworkSettings } from "./environment/endpoint.ts";
import { drawLatencySpikes, type LatencySpikes } from "./environment/latency.ts";
import type { Random } from "./random.ts";

export const faultKinds = [
  "crash",
  "power loss",
  "restart",
  "partition",
  "pause",
  "clock drift",
  "slow disk",
  "failing disk",
  "membership",
  "left behind",
  "leader move",
  "operator mistake",
  "malformed entry",
  "greedy client",
  "connection flood",
  "memory revert",
  "rolling replacement",
  "forced recovery",
] as const;
export type FaultKind = (typeof faultKinds)[number];

/** The settings that are drawn once per run. Randomizing them puts the configuration itself under test. */
export interface SimulationSettings {
  readonly members: number;
  readonly heartbeatMs: number;
  readonly electionMs: number;
  readonly isPreVote: boolean;
  readonly isElectionTickAdvanced: boolean;
  readonly isStrictReconfiguration: boolean;
  readonly learnersMax: number;
  readonly catchUpEntries: number;
  /** A small value makes a new member replay the log in many pieces, and so pass through past memberships. */
  readonly appendBytesMax: number;
  readonly snapshotEntriesMin: number;
  readonly snapshotLogBytesMin: number;
  readonly segmentBytes: number;
  readonly watchProgressMs: number;
  readonly watchCatchUp: Partial<CatchUpLimits>;
  readonly network: NetworkSettings;
  /** Mean latency of a disk operation, in milliseconds. */
  readonly diskMs: number;
  /** Maximum clock drift. With 0.05, clocks run between 0.95 and 1.05 times as fast as virtual time. */
  readonly driftMax: number;
  readonly faults: readonly FaultKind[];
  /** Mean interval between faults, in milliseconds. */
  readonly faultMs: number;
  readonly clients: number;
  readonly watchers: number;
  readonly leaseholders: number;
  /** Mean pause between two operations of a client, in milliseconds. */
  readonly thinkMs: number;
  readonly keys: number;
  /** Members start with a build that supports only the baseline cluster version, and are upgraded later. */
  readonly isUpgraded: boolean;
  /** Whether leaders run the periodic corruption check, at short intervals. */
  readonly isCompared: boolean;
  /** The latency spikes of a harsh simulation. Undefined in other simulations, which run faster. */
  readonly latencySpikes: LatencySpikes | undefined;
}

const HARSH_SHARE = 0.3;
const MALFORMED_ENTRY_SHARE = 0.2;
const GREEDY_SHARE = 0.2;
const FLOOD_SHARE = 0.2;
const MEMORY_REVERT_SHARE = 0.2;
const REPLACEMENT_SHARE = 0.2;
const FORCED_RECOVERY_SHARE = 0.3;
const COMPARED_SHARE = 0.4;

export function drawSimulationSettings(
  random: Random,
  members: number | undefined,
  faults: readonly FaultKind[] | undefined,
  isHarsh: boolean | undefined,
  leaseholders: number | undefined,
): SimulationSettings {
  const heartbeatMs = random.pick([50, 100]);
  // These faults and the corruption check are drawn last, so that the seeds cited in documents keep their
  // meaning.
  const late: readonly FaultKind[] = [
    "malformed entry",
    "greedy client",
    "connection flood",
    "memory revert",
    "rolling replacement",
    "forced recovery",
  ];
  const others = faultKinds.filter((kind) => !late.includes(kind));
  const enabled = random.shuffled(others).slice(0, random.between(2, others.length));
  const settings = {
    members: members ?? random.pick([1, 3, 3, 3, 3, 5]),
    heartbeatMs,
    electionMs: heartbeatMs * 10,
    isPreVote: random.chance(0.8),
    isElectionTickAdvanced: random.chance(0.5),
    isStrictReconfiguration: random.chance(0.7),
    learnersMax: random.pick([1, 2]),
    catchUpEntries: random.pick([5, 100, 5_000]),
    snapshotEntriesMin: random.pick([20, 100, 1_000]),
    snapshotLogBytesMin: random.pick([10_000, 100_000]),
    segmentBytes: random.pick([4_096, 16_384, 65_536]),
    watchProgressMs: random.pick([500, 3_000]),
    watchCatchUp: {
      intervalMs: random.pick([10, 100]),
      timeSliceMs: random.pick([0, 5]),
      batchRevisionsMax: random.pick([1, 5, 1_000]),
      scanRecordsMax: random.pick([3, 20_000]),
      dispatchRecordsMax: random.pick([5, 10_000]),
      stepsPerTimeCheck: random.pick([1, 256]),
    },
    network: {
      latencyMs: random.pick([0.2, 1, 10]),
      jitterMs: random.pick([0.1, 1, 20]),
      lossRate: random.pick([0, 0.005, 0.05]),
      duplicateRate: random.pick([0, 0.01, 0.05]),
      isOrdered: random.chance(0.6),
      bytesPerMs: random.pick([1_000, 100_000]),
      queueBytesMax: random.pick([50_000, 10_000_000]),
      snapshotFailureRate: random.pick([0, 0.3]),
    },
    diskMs: random.pick([0.2, 2, 10]),
    driftMax: random.pick([0, 0.01, 0.05]),
    faults: faults ?? enabled,
    faultMs: random.pick([700, 2_000, 6_000]),
    clients: random.pick([3, 5, 8]),
    watchers: random.pick([1, 3]),
    leaseholders: leaseholders ?? random.pick([0, 2, 6]),
    thinkMs: random.pick([30, 80, 250]),
    keys: random.pick([2, 5, 12]),
    isUpgraded: random.chance(0.5),
  };
  const isHarshBySeed = random.chance(HARSH_SHARE);
  const latencySpikes = (isHarsh ?? isHarshBySeed) ? drawLatencySpikes(random) : undefined;
  const network = { ...settings.network, lateRate: latencySpikes?.messageRate ?? 0 };
  const hasMalformedEntries = faults === undefined && random.chance(MALFORMED_ENTRY_SHARE);
  const isCompared = faults === undefined && random.chance(COMPARED_SHARE);
  const hasGreedyClient = faults === undefined && random.chance(GREEDY_SHARE);
  const hasFlood = faults === undefined && random.chance(FLOOD_SHARE);
  const more: FaultKind[] = [];
  if (hasMalformedEntries) more.push("malformed entry");
  if (hasGreedyClient) more.push("greedy client");
  if (hasFlood) more.push("connection flood");
  if (faults === undefined && random.chance(MEMORY_REVERT_SHARE)) more.push("memory revert");
  if (faults === undefined && random.chance(REPLACEMENT_SHARE)) more.push("rolling replacement");
  if (faults === undefined && random.chance(FORCED_RECOVERY_SHARE)) more.push("forced recovery");
  const all = [...settings.faults, ...more];
  const drawn = {
    ...settings,
    network,
    latencySpikes,
    isCompared,
    faults: all,
    appendBytesMax: 1_048_576,
  };
  // New members then catch up from the log. A snapshot would skip the past memberships.
  return all.includes("rolling replacement")
    ? { ...drawn, appendBytesMax: 4_096, catchUpEntries: 5_000 }
    : drawn;
}
