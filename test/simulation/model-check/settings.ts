/** The scenes of the model checker. A scene sets how often each kind of event may occur. */

import type { Bounds, ModelSettings } from "./cluster-model.ts";

const none: Bounds = {
  delays: 0,
  timeOuts: 0,
  crashes: 0,
  losses: 0,
  proposals: 0,
  removals: 0,
  snapshots: 0,
  reads: 0,
  transfers: 0,
  partitions: 0,
};

export interface Scene {
  readonly name: string;
  readonly settings: ModelSettings;
}

export const sceneOf = (name: string, bounds: Partial<Bounds>, rest: Partial<ModelSettings> = {}): Scene => ({
  name,
  settings: {
    isPreVote: false,
    isQuorumChecked: false,
    isApplySlow: false,
    voterCount: 3,
    learnerCount: 0,
    hasLeader: false,
    ...rest,
    bounds: { ...none, ...bounds },
  },
});

/** Enough for a read at a leader that the majority has replaced. */
const partitionedReads = { reads: 1, partitions: 1, timeOuts: 1 };

/**
 * Each scene combines a few kinds of events. All kinds together would give too many states, and most bugs
 * need only two or three.
 */
export const scenes: readonly Scene[] = [
  sceneOf("elections and crashes", { timeOuts: 2, crashes: 1, delays: 1 }),
  sceneOf("writes and elections", { timeOuts: 2, proposals: 1, delays: 1 }),
  sceneOf("writes and crashes", { timeOuts: 2, proposals: 1, crashes: 1 }),
  sceneOf("a member removed", { timeOuts: 2, removals: 1, crashes: 1 }),
  sceneOf(
    "snapshots",
    { timeOuts: 1, proposals: 2, losses: 1, snapshots: 1, delays: 1 },
    { isApplySlow: true },
  ),
  sceneOf(
    "production settings",
    { timeOuts: 3, proposals: 1, crashes: 1 },
    { isPreVote: true, isQuorumChecked: true },
  ),
  sceneOf("reads, delays and elections", { reads: 1, timeOuts: 2, delays: 2 }, { hasLeader: true }),
  sceneOf(
    "reads and a leader transfer",
    { reads: 1, transfers: 1, partitions: 1, delays: 1 },
    { hasLeader: true },
  ),
  sceneOf(
    "reads after a write and a leader transfer",
    { reads: 1, proposals: 1, transfers: 1 },
    { hasLeader: true },
  ),
  sceneOf("reads by a learner", partitionedReads, { hasLeader: true, learnerCount: 1 }),
  sceneOf("reads with five voters", partitionedReads, { hasLeader: true, voterCount: 5 }),
  sceneOf("reads while three voters become two", { ...partitionedReads, removals: 1 }, { hasLeader: true }),
  sceneOf(
    "reads while four voters become three",
    { ...partitionedReads, removals: 1 },
    { hasLeader: true, voterCount: 4 },
  ),
  sceneOf(
    "reads while five voters become four",
    { ...partitionedReads, removals: 1 },
    { hasLeader: true, voterCount: 5 },
  ),
];
