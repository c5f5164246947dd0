/**
 * The cluster versions that this build supports. They let members with different builds apply the same log
 * identically during a rolling upgrade. They are defined below the state machine because each also has its own
 * format of the data directory.
 */

import { UsageError } from "../../lib/errors.ts";

/**
 * The oldest cluster version that this build supports. It is also the default until an entry in the Raft log
 * sets a version.
 *
 * A cluster version is a number that defines which commands the log may contain and how they are applied.
 * A migration converts the data of lower versions.
 */
export const clusterVersionBaseline = 6;

/**
 * Maps the internal cluster version numbers, oldest first, to the etcd release that is reported to clients.
 * Several numbers may map to the same release. state/DESIGN.md explains how to add a version.
 */
export const clusterVersions: readonly string[] = ["3.7.0", "3.7.0", "3.7.0", "3.7.0", "3.7.0", "3.7.0"];

/** The first cluster version in which every member reads the operation of a write. */
export const clusterVersionOperations = 7;

/** The first cluster version in which a streak marks unchanged puts, and a deletion has its cause. */
export const clusterVersionUnchangedPuts = 8;

/** The first cluster version in which a grant of a role or a permission records its revision. */
export const clusterVersionGrantRevisions = 9;

/** The first cluster version whose log may revoke a token. */
export const clusterVersionTokenRevocation = 9;

/** The first cluster version in which every member also erases forgotten values from its WAL, snapshots and database. */
export const clusterVersionErasure = 9;

/** The first cluster version whose log may erase the old values of some keys only. */
export const clusterVersionKeyErasure = 10;

/** The first cluster version whose backups have authors, times and grant revisions, and whose restores keep the history. */
export const clusterVersionBackupHistory = 10;

/** The first cluster version whose log may expire the hashes of replaced passwords, and whose backups etcd 3.6 accepts. */
export const clusterVersionHashExpiry = 11;

/** The newest cluster version that this build supports. */
export const clusterVersionKnown = clusterVersionBaseline + clusterVersions.length - 1;

/**
 * Returns the name of a cluster version, in the form "X.Y.Z". For a version that is newer than this build
 * supports, returns "later than X.Y.Z".
 */
export function clusterVersionText(version: number): string {
  const index = Math.max(0, version - clusterVersionBaseline);
  return clusterVersions[index] ?? `later than ${clusterVersions.at(-1)}`;
}

/**
 * Throws UsageError if a cluster version is newer than this build supports, because the build would misread
 * the log and the state.
 */
export function assertClusterVersionKnown(version: number): void {
  if (version <= clusterVersionKnown) return;
  throw new UsageError(
    `the cluster version is too new: it is ${clusterVersionText(version)}, and this MetaStore build supports only versions up to ${clusterVersionText(clusterVersionKnown)}`,
    "Start the MetaStore release that wrote this data, or a later one. To downgrade, restore a backup from before the upgrade.",
  );
}
