/** Recognises the deletion of a Job whose time to live has ended. See https://kubernetes.io/docs/concepts/workloads/controllers/ttlafterfinished/. */

import { type ObjectChange, textAt, valuesAt } from "./object-state.ts";

/** How far the time of a change can precede the clock of the controller manager. */
const CLOCK_SKEW_MS = 5_000;

/** Returns whether a deletion is that of an expired Job. A Job that was deleted before its time does not count. */
export function isJobExpiry({ location, before, stamp }: ObjectChange): boolean {
  const ttlSeconds = textAt(before, "spec.ttlSecondsAfterFinished");
  if (location.resource !== "jobs" || ttlSeconds === "") return false;
  // A Job that has failed has no completion time.
  const hasFailed = valuesAt(before, "status.conditions.type").includes("Failed");
  const endTimes = valuesAt(
    before,
    hasFailed ? "status.conditions.lastTransitionTime" : "status.completionTime",
  );
  const expiryMs = Date.parse(String(endTimes.at(-1))) + 1_000 * Number(ttlSeconds);
  return Date.parse(stamp.time ?? "") + CLOCK_SKEW_MS >= expiryMs;
}
