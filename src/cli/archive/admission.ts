/** Decides whether a timeline may begin to use an archive that contains others. DESIGN.md explains the rules. */

import { commandText } from "../../lib/text/command-text.ts";
import { describeTimeline, type TimelineRecord, timelineReason } from "../../lib/timeline.ts";
import { CommandError, exitCode } from "../framework/errors/exit-codes.ts";
import type { ArchiverContext } from "./archiver-context.ts";
import { type Catalog, findTimeline, foldersOf, lastUseMs, readCatalog, type Timeline } from "./catalog.ts";
import { pointText, timeText } from "./choose-chain.ts";

/**
 * Bounds on the time without a new point after which a timeline counts as ended. The lower one covers two default
 * intervals, because the other archiver's is unknown. The upper one is below the time for which a member holds a base.
 */
const SILENCE_MS_MIN = 12_000;
const SILENCE_MS_MAX = 45_000;

/**
 * Returns the error that ends the archiver if `timeline` must not use the archive. If another timeline has a recent point,
 * this waits to see whether a further one follows.
 *
 * @param nowMs - The cluster's time.
 */
export async function findAdmissionError(
  context: ArchiverContext,
  timeline: TimelineRecord,
  nowMs: number,
  signal: AbortSignal,
): Promise<CommandError | undefined> {
  const { store, intervalMs, log } = context.options;
  const catalog = await readCatalog(store, { signal });
  const newest = catalog.timelines.at(-1);
  if (newest === undefined || findTimeline(catalog, timeline.id) !== undefined) return undefined;
  if (timeline.reason === timelineReason.bootstrap) return unrelatedError(catalog, newest, timeline);
  // A time in the future is from a clock that was ahead, so it does not show that the timeline was still in use.
  const known = catalog.timelines.find(
    (other) => lastUseMs(other) > timeline.timeMs && lastUseMs(other) <= nowMs,
  );
  if (known !== undefined) return copyError(catalog, known, timeline);
  const silenceMs = Math.min(Math.max(2 * intervalMs + 2_000, SILENCE_MS_MIN), SILENCE_MS_MAX);
  const waitMs = silenceMs - Math.max(0, nowMs - Math.max(...catalog.timelines.map(lastUseMs)));
  if (waitMs <= 0) return undefined;
  log.info("waiting to see whether the previous timeline has ended", { waitMs: Math.round(waitMs) });
  await context.until(() => false, signal, waitMs);
  const later = await readCatalog(store, { signal });
  const advancing = later.timelines.find((other) => {
    const { id } = other[0]!.timeline;
    const earlier = findTimeline(catalog, id);
    return (
      id !== timeline.id && lastUseMs(other) > Math.max(timeline.timeMs, earlier ? lastUseMs(earlier) : 0)
    );
  });
  return advancing && copyError(later, advancing, timeline);
}

function unrelatedError({ url }: Catalog, other: Timeline, own: TimelineRecord): CommandError {
  return new CommandError(
    "ARCHIVE_IN_USE",
    exitCode.conditionFailed,
    `cannot archive to ${url}: it contains the data of another cluster, up to ${pointText(other.at(-1)!.points.at(-1)!)}, and this cluster was created empty at ${timeText(own.timeMs)}`,
    `If this cluster should have that data, stop it and restore the archive with ${commandText("archive restore")}. If it is meant to be a new cluster, archive it to another path.`,
  );
}

function copyError(catalog: Catalog, other: Timeline, own: TimelineRecord): CommandError {
  return new CommandError(
    "ARCHIVE_IN_USE",
    exitCode.conditionFailed,
    `cannot archive to ${catalog.url}: another cluster, with timeline ${other[0]!.timeline.id}, wrote there at ${timeText(lastUseMs(other))}, after this cluster had begun timeline ${describeTimeline(own)}`,
    `If this cluster is a copy, such as a drill, archive it to another path or not at all. If it replaces the other cluster, archive it to a new path too, or stop the other archiver and move the folders ${foldersOf(catalog, other)} elsewhere.`,
  );
}
