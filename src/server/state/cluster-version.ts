/**
 * The cluster versions that this build supports. They let members with different builds apply the same log
 * identically during a rolling upgrade.
 */

import { UsageError } from "../../lib/errors.ts";

/**
 * The oldest cluster version that this build supports, and the version of a state before its log sets one.
 *
 * A cluster version defines which commands the log may contain and which rules apply to them. Versions 0 to 2 belonged to
 * unreleased builds and are not reused, so that members and data directories of those builds are recognized and rejected.
 */
export const clusterVersionBaseline = 3;

/**
 * The name that clients see for each cluster version, starting with the baseline. The names are those of etcd's releases,
 * so several versions may share one. DESIGN.md explains how to add a version.
 */
export const clusterVersions: readonly string[] = ["3.7.0"];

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
    `the cluster version is ${clusterVersionText(version)}, which is the newest version that this MetaStore build supports`,
    "Start the MetaStore release that wrote this data, or a later one. To downgrade, restore a backup from before the upgrade.",
  );
}
