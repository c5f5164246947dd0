/**
 * Before timelines, a cluster was identified by its fingerprint: the proposer of its first command, and the time at which that
 * process started. The timeline of such a cluster is derived from it, so that members and archives agree without a log entry.
 */

import { createHash } from "node:crypto";
import { type TimelineRecord, timelineReason } from "../lib/timeline.ts";

export function fingerprintOf(proposer: bigint, startMs: number): string {
  return `${proposer.toString(16)}-${startMs.toString(36)}`;
}

export const isFingerprint = (text: string): boolean => /^[\da-f]{1,16}-[\da-z]{1,11}$/.test(text);

/** Returns the time at which the cluster began, in milliseconds since the Unix epoch. */
export function startMsOf(fingerprint: string): number {
  return Number.parseInt(fingerprint.slice(fingerprint.indexOf("-") + 1), 36);
}

/** Returns the 12 digits by which the folders of an archive named a cluster. */
export function digestOf(fingerprint: string): string {
  return createHash("sha256").update(fingerprint).digest("hex").slice(0, 12);
}

/** Returns the timeline of the cluster whose fingerprint has this digest. */
export function earlierTimeline(digest: string, timeMs: number): TimelineRecord {
  const id = digest.padEnd(16, "0");
  return { id, reason: timelineReason.bootstrap, timeMs, firstRevision: 1, parentId: "", forkRevision: 0 };
}
