/** Converts the snapshots and the log entries of the releases that had no timelines. See ../DESIGN.md. */

export { applyEarlierEntries, fingerprintInLog, hasTimelineEntry, upgradeEntries } from "./entries.ts";
export { fingerprintIn, upgradeChunk } from "./snapshot.ts";
