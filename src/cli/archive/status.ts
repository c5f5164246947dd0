/** The report of `archive status`: the restorable periods, the chains, and whether the archive is healthy. */

import { commandText } from "../../lib/text/command-text.ts";
import { describeTimeline, type TimelineRecord } from "../../lib/timeline.ts";
import { CommandError, exitCode, formatSize, type Output } from "../framework/index.ts";
import {
  type Catalog,
  type Chain,
  gapsOf,
  type Period,
  periodsOf,
  timelineEnds,
  unreadableChainError,
} from "./catalog.ts";
import { pointText, startTimeText, timeText } from "./choose-chain.ts";
import type { Point } from "./format.ts";

const BAR_COLUMNS = 36;

/**
 * Prints the report.
 * @throws CommandError if the archive is unreadable, damaged, empty or stale.
 */
export async function printStatus(
  out: Output,
  catalog: Catalog,
  { nowMs, ageMsMax }: { readonly nowMs: number; readonly ageMsMax: number },
): Promise<void> {
  // The timeline that began last is not the one in use if it is from a copy that has ended.
  const distanceMs = ({ timeMs }: Point) => Math.abs(nowMs - timeMs);
  const newest = timelineEnds(catalog)
    .sort((left, right) => distanceMs(right) - distanceMs(left))
    .at(-1);
  const problem = problemOf(catalog, newest, nowMs, ageMsMax);
  if (out.isJson) {
    await out.json({
      url: catalog.url,
      status: problem?.code.toLowerCase() ?? "ok",
      newest: newest === undefined ? null : pointRecord(newest),
      ageSeconds: newest === undefined ? null : (nowMs - newest.timeMs) / 1_000,
      timelines: catalog.timelines.map((timeline) => ({
        ...timelineRecord(timeline[0]!.timeline),
        periods: periodsOf(timeline).map(periodRecord),
        chains: timeline.map(({ id }) => id),
      })),
      chains: catalog.chains.map((chain) => ({
        id: chain.id,
        folder: chain.folder,
        state: stateOf(chain),
        ...(chain.restorable && periodRecord(chain.restorable)),
        ...(chain.damage !== undefined && { damage: chain.damage }),
        objects: chain.objects.length,
        sizeBytes: chain.sizeBytes,
      })),
      ...(catalog.unreadable.length > 0 && { unreadable: catalog.unreadable }),
    });
  } else if (catalog.chains.length > 0) {
    await printTimelines(out, catalog, nowMs);
    await out.table(
      ["CHAIN", "TIMELINE", "STATE", "FROM", "REVISIONS", "SIZE"],
      catalog.chains.map(chainRow),
    );
    if (newest !== undefined && catalog.unreadable.length === 0 && newest.timeMs <= nowMs + ageMsMax)
      await out.line(`\nThe newest point is ${pointText(newest)}, ${spanText(nowMs - newest.timeMs)} ago.`);
  }
  if (problem !== undefined) throw problem;
}

function problemOf(
  catalog: Catalog,
  newest: Point | undefined,
  nowMs: number,
  ageMsMax: number,
): CommandError | undefined {
  const { url, chains } = catalog;
  const unreadable = unreadableChainError(catalog);
  if (unreadable !== undefined)
    return new CommandError("UNREADABLE", exitCode.usage, unreadable.message, unreadable.hint);
  const damaged = chains.filter(({ damage }) => damage !== undefined);
  if (damaged.length > 0) {
    const message = damaged.map(({ id, damage }) => `chain ${id} is damaged: ${damage}`).join("; ");
    const hint = `Put the original objects back. To give up the chain instead, delete ${url}/${damaged[0]!.folder}/.`;
    return new CommandError("DAMAGED", exitCode.storageFailure, message, hint);
  }
  const hint = `Check the URL, and the log of ${commandText("archive run")}.`;
  if (newest === undefined)
    return new CommandError("EMPTY", exitCode.notFound, `${url} has no complete base`, hint);
  const ageMs = nowMs - newest.timeMs;
  if (Math.abs(ageMs) <= ageMsMax) return undefined;
  if (ageMs < 0) {
    const message = `the age of the archive is unknown: its newest point is ${spanText(-ageMs)} in the future`;
    return new CommandError(
      "STALE",
      exitCode.conditionFailed,
      message,
      "Correct the clock of this host or of the members.",
    );
  }
  const message = `the archive is stale: its newest point is ${spanText(ageMs)} old, and --max-age is ${spanText(ageMsMax)}`;
  return new CommandError("STALE", exitCode.conditionFailed, message, hint);
}

/** Prints each timeline as a bar from the start of the archive until now, followed by its periods and gaps. */
async function printTimelines(out: Output, { timelines, chains }: Catalog, nowMs: number): Promise<void> {
  const startMs = chains[0]!.startMs;
  for (const timeline of timelines) {
    const periods = periodsOf(timeline);
    await out.line(`Timeline ${describeTimeline(timeline[0]!.timeline)}`);
    await out.line(`${startTimeText(startMs)} ${bar(periods, startMs, nowMs)} now`);
    const gaps = gapsOf({ timelines: [timeline] });
    for (const { start, end } of periods) {
      const before = gaps.find(({ after }) => after === start)?.before;
      if (before !== undefined) await out.line(`  gap of ${spanText(start.timeMs - before.timeMs)}`);
      await out.line(`  ${periodText(start, end)}  revisions ${start.revision} to ${end.revision}`);
    }
    await out.line("");
  }
}

/** Formats a period with times that lie within it. They have milliseconds if the period contains no whole second. */
function periodText(start: Point, end: Point): string {
  const [from, to] = [startTimeText(start.timeMs), timeText(end.timeMs)];
  if (from <= to) return `${from} to ${to}`;
  return `${new Date(start.timeMs).toISOString()} to ${new Date(end.timeMs).toISOString()}`;
}

/** Draws a column as full if all of it can be restored, and as shaded if a period starts or ends in it. */
function bar(periods: readonly Period[], startMs: number, nowMs: number): string {
  const columnOf = ({ timeMs }: Point) =>
    Math.min(Math.floor((BAR_COLUMNS * (timeMs - startMs)) / Math.max(1, nowMs - startMs)), BAR_COLUMNS - 1);
  const ranges = periods.map(({ start, end }) => [columnOf(start), columnOf(end)] as const);
  return Array.from({ length: BAR_COLUMNS }, (_, column) => {
    const touching = ranges.filter(([first, last]) => first <= column && column <= last);
    if (touching.length === 0) return "·";
    const [first, last] = touching[0]!;
    const isFull = (first < column || column === 0) && (column < last || column === BAR_COLUMNS - 1);
    return isFull && touching.length === 1 ? "█" : "▒";
  }).join("");
}

function chainRow(chain: Chain): string[] {
  const { id, timeline, startMs, restorable, sizeBytes } = chain;
  const revisions =
    restorable === undefined ? "" : `${restorable.start.revision} to ${restorable.end.revision}`;
  return [id, timeline.id, stateOf(chain), startTimeText(startMs), revisions, formatSize(sizeBytes)];
}

function stateOf({ damage, restorable }: Chain): "damaged" | "incomplete" | "ok" {
  if (damage !== undefined) return "damaged";
  return restorable === undefined ? "incomplete" : "ok";
}

function timelineRecord({ timeMs, ...fields }: TimelineRecord) {
  return { ...fields, time: new Date(timeMs).toISOString() };
}

function periodRecord({ start, end }: Period) {
  return { from: pointRecord(start), to: pointRecord(end) };
}

function pointRecord({ revision, timeMs, index, term }: Point) {
  return { revision, time: new Date(timeMs).toISOString(), index, term };
}

/** Formats a duration with at most two units, such as "45s" or "3h20m". */
function spanText(durationMs: number): string {
  const seconds = Math.max(0, Math.round(durationMs / 1_000));
  const counts = [
    Math.floor(seconds / 86_400),
    Math.floor(seconds / 3_600) % 24,
    Math.floor(seconds / 60) % 60,
    seconds % 60,
  ];
  const first = counts.findIndex((count) => count > 0);
  if (first < 0) return "0s";
  return counts.map((count, at) => (count > 0 && at <= first + 1 ? `${count}${"dhms"[at]}` : "")).join("");
}
