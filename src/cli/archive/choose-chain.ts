/** Chooses the chain from which a point is restored. */

import { UsageError } from "../../lib/errors.ts";
import { commandText } from "../../lib/text/command-text.ts";
import {
  compareData,
  describeFork,
  describeTimeline,
  isMissedBy,
  timelineReason,
} from "../../lib/timeline.ts";
import { CommandError, exitCode } from "../framework/errors/exit-codes.ts";
import {
  ancestryOf,
  type Catalog,
  type Chain,
  comparePoints,
  concurrentWith,
  furthestChain,
  isContinuedBy,
  isRestorable,
  type Period,
  periodsOf,
  type RestorableChain,
  type Timeline,
  timelineEnds,
  unreadableChainError,
} from "./catalog.ts";
import { damaged, type Point } from "./format.ts";

export type Target =
  | { readonly kind: "latest" }
  | {
      readonly kind: "time";
      readonly timeMs: number;
      /** Points that come later in the log than the end of the replay can, but show an earlier time. */
      readonly returns?: readonly Point[];
    }
  | { readonly kind: "revision"; readonly revision: number };

export interface Choice {
  readonly chain: RestorableChain;
  /**
   * The target to replay to. For a time between two chains in which the log did not grow, it is the revision of the later
   * base.
   */
  readonly target: Target;
}

/** The largest difference between the clocks of two members that is not taken as a jump of the clock. */
const SKEW_MS_MAX = 10_000;
const statusHint = (): string => `${commandText("archive status")} shows the periods that can be restored.`;

/**
 * Chooses a chain that contains `target`, among all chains or the one with the id `chainId`. The latest point is that of
 * the newest timeline.
 *
 * @throws CommandError (not found) if the archive is empty or the target is in a gap, UsageError if several timelines
 *   can be meant or a chain needs a later release, and StorageFailure if the target is in a damaged part.
 */
export function chooseChain(catalog: Catalog, target: Target, chainId?: string): Choice {
  const chains = catalog.chains.filter(({ id, folder }) => [undefined, id, folder].includes(chainId));
  const unreadable = unreadableChainError(catalog);
  if (unreadable !== undefined && (chainId === undefined || chains.length === 0)) throw unreadable;
  if (chainId !== undefined && chains.length === 0) throw notFound(`${catalog.url} has no chain ${chainId}`);
  const timelines = catalog.timelines
    .map((timeline) => timeline.filter((chain) => chains.includes(chain)))
    .filter((timeline) => timeline.length > 0);
  if (timelines.length === 0) throw notFound(`${catalog.url} contains no chain with a complete base`);
  const covering = candidatesFor(target, timelines);
  if (covering.length > 1) throw ambiguous(catalog, covering, target);
  const timeline = covering[0] ?? timelines.findLast((each) => chooseIn(each, target) !== undefined);
  const found = timeline && chooseIn(timeline, target);
  if (found === undefined) throw unreachable(catalog, covering[0], timelines, target);
  if (target.kind === "time" && found.target.kind === "time")
    assertNotBehind(timeline!, found.chain, target.timeMs);
  assertOneLog(catalog, timeline!);
  return found;
}

/**
 * Throws if two chains of a timeline are from different logs, because a clone of a host or a volume keeps the timeline of
 * its original. Along one log, the term never goes back, and the time does only if the clock jumps.
 */
function assertOneLog({ url }: Catalog, timeline: Timeline): void {
  const skewMsMax = timeline.some(showsClockGoingBack) ? Number.POSITIVE_INFINITY : SKEW_MS_MAX;
  const [first, ...later] = timeline
    .flatMap(({ id, points }) => points.map((point) => ({ id, point })))
    .sort((left, right) => comparePoints(left.point, right.point));
  let previous = first!;
  for (const current of later) {
    const { term, timeMs } = previous.point;
    const isSameEntry = current.point.index === previous.point.index;
    const hasOtherTerm = isSameEntry ? current.point.term !== term : current.point.term < term;
    if (current.id !== previous.id && (hasOtherTerm || current.point.timeMs < timeMs - skewMsMax))
      throw new UsageError(
        `the chains ${previous.id} and ${current.id} in ${url} contradict each other: they are from two clusters with one timeline, such as a member and its clone, or a clock was wrong`,
        `Stop the archiver of any clone, and restore the right chain with --chain, or move the other chain's folder out of the archive. ${statusHint()}`,
      );
    previous = current;
  }
}

/** The end is added because `points` orders the points of an idle cluster by time, and not as they were written. */
function showsClockGoingBack({ points, restorable }: Chain): boolean {
  const times = [...points, restorable?.end ?? points.at(-1)!].map(({ timeMs }) => timeMs);
  return times.some((timeMs, at) => timeMs < (times[at - 1] ?? timeMs) - SKEW_MS_MAX);
}

/** Chooses the latest point of the newest timeline, even if that began with a bootstrap. Throws like {@link chooseChain}. */
export function chooseNewest(catalog: Catalog): Choice {
  return chooseChain({ ...catalog, timelines: catalog.timelines.slice(-1) }, { kind: "latest" });
}

/** Returns a sentence for each timeline and each unfinished base with writes that a point of `chain` lacks. */
export function newerDataWarnings(
  catalog: Catalog,
  { timeline: own }: Chain,
  point: Pick<Point, "revision" | "timeMs">,
): string[] {
  const restored = { ...point, timelines: ancestryOf(catalog, own) };
  const ends = timelineEnds(catalog)
    .map((end) => ({ ...end, timelines: ancestryOf(catalog, end.timeline) }))
    .filter((end) => isMissedBy(end, restored));
  const lastMs = Math.max(point.timeMs, ...timelineEnds(catalog).map(({ timeMs }) => timeMs));
  const bases = catalog.chains.filter(({ points, startMs }) => points.length === 0 && startMs > lastMs);
  return [
    ...ends.map((end) => {
      const where =
        end.timeline.id === own.id ? "the same timeline" : `timeline ${describeTimeline(end.timeline)}`;
      const order = compareData(end, restored);
      const fork = order === "diverged" ? `. ${describeFork(end, restored)}` : "";
      return `the archive has ${order} data, up to ${pointText(end)}, in chain ${end.chainId} of ${where}${fork}`;
    }),
    ...bases.map(({ startMs }) => `the base from ${timeText(startMs)} is newer, but incomplete`),
    ...catalog.unreadable.map((folder) => `${folder} may have newer data, but this release cannot read it`),
  ];
}

/** Formats a point, for example as "revision 12 at 2026-01-31T09:00:00Z". */
export function pointText({ revision, timeMs }: Pick<Point, "revision" | "timeMs">): string {
  return `revision ${revision} at ${timeText(timeMs)}`;
}

export function timeText(timeMs: number): string {
  return new Date(timeMs).toISOString().replace(/\.\d+/, "");
}

/** Rounds the start of a period up to a second, so that the printed time lies within the period. */
export function startTimeText(timeMs: number): string {
  return timeText(Math.ceil(timeMs / 1_000) * 1_000);
}

/** Returns the timelines that a target can mean. */
function candidatesFor(target: Target, timelines: readonly Timeline[]): readonly Timeline[] {
  if (target.kind === "latest") return doubtAboutNewest(timelines) ? timelines : timelines.slice(-1);
  const covering = timelines.filter((timeline) => timeline.some((chain) => namesTarget(chain, target)));
  if (target.kind === "time") {
    // A copy is not the obvious choice for a time at which its original has a gap, or had ended.
    const originals = covering.flatMap((timeline) =>
      concurrentWith(timelines.slice(0, timelines.indexOf(timeline)), timeline),
    );
    return timelines.filter((timeline) => covering.includes(timeline) || originals.includes(timeline));
  }
  // Up to the fork, a revision means the same in a timeline and in its parent.
  const isInherited = ({ timeline: { parentId, forkRevision } }: Chain) =>
    target.revision <= forkRevision && covering.some(([other]) => other!.timeline.id === parentId);
  return covering.filter(([first]) => !isInherited(first!));
}

/** Returns why the timeline that began last may lack the data that the cluster has used last, or undefined if there is no doubt. */
function doubtAboutNewest(timelines: readonly Timeline[]): string | undefined {
  const newest = timelines.at(-1)!;
  const origin = ancestryOf({ timelines }, newest[0]!.timeline).at(-1)!;
  // A cluster that has lost its disks can start empty, and its archiver then stores a timeline without the data.
  // Recovering that cluster does not bring the data back.
  if (origin.reason === timelineReason.bootstrap && origin.id !== timelines[0]![0]!.timeline.id)
    return "the newest descends from an empty cluster";
  // The newest is a copy that ran beside its original, or a recovery that the operator has abandoned.
  if (concurrentWith(timelines, newest).length > 0)
    return "an earlier one was still in use after the newest had begun";
  return undefined;
}

/** Returns whether the names in a chain span the target, even if the chain is damaged. */
function namesTarget({ points }: Chain, target: Target): boolean {
  if (target.kind === "time") return crossingOf(points, target.timeMs) !== undefined;
  return spans(points[0]!, points.at(-1)!, target);
}

/** Returns the first two successive points that enclose a time. The ends of a chain are not enough, because clocks can jump. */
function crossingOf(points: readonly Point[], timeMs: number): Period | undefined {
  for (const [at, start] of points.entries()) {
    const end = points[at + 1] ?? start;
    if (start.timeMs <= timeMs && timeMs <= end.timeMs) return { start, end };
  }
  return undefined;
}

function crossingIn({ restorable }: RestorableChain, timeMs: number): Period | undefined {
  const { start, segments, end } = restorable;
  return crossingOf([start, ...segments.map(({ point }) => point), end], timeMs);
}

/** Chooses the chain with the shortest replay to the first occurrence of a time in the log. */
function chooseFirstCrossing(timeline: Timeline, timeMs: number): Choice | undefined {
  const chains = timeline.filter(isRestorable).filter((chain) => crossingIn(chain, timeMs) !== undefined);
  if (chains.length === 0) return undefined;
  const { start, end } = crossingIn(chains[0]!, timeMs)!;
  const chain = chains.findLast(
    ({ restorable: { start: base } }) =>
      base.index <= start.index || (base.index <= end.index && base.timeMs >= start.timeMs),
  )!;
  const returns = timeline
    .flatMap(({ points }) => points)
    .filter((point) => point.index >= end.index && point.timeMs < end.timeMs - SKEW_MS_MAX);
  return { chain, target: { kind: "time", timeMs, ...(returns.length > 0 && { returns }) } };
}

/**
 * Throws if the clock had gone back before `chain` began, and reaches the time only by its correction. The chain may then
 * contain writes that were really made after that time.
 */
function assertNotBehind(timeline: Timeline, chain: RestorableChain, timeMs: number): void {
  const { start } = crossingIn(chain, timeMs)!;
  const earlier = timeline
    .flatMap(({ points }) => points)
    .findLast(
      (point) =>
        point.index < chain.restorable.start.index &&
        point.timeMs > start.timeMs + SKEW_MS_MAX &&
        point.timeMs <= timeMs,
    );
  if (earlier === undefined) return;
  throw new UsageError(
    `the time ${timeText(timeMs)} is ambiguous: after ${pointText(earlier)}, the cluster's clock went back to ${timeText(start.timeMs)}`,
    "Select the state with --rev instead.",
  );
}

function spans(start: Point, end: Point, target: Target): boolean {
  if (target.kind === "time") return start.timeMs <= target.timeMs && target.timeMs <= end.timeMs;
  return target.kind === "latest" || (start.revision <= target.revision && target.revision <= end.revision);
}

/** Chooses the chain of one timeline that reaches the target with the shortest replay. */
function chooseIn(timeline: Timeline, target: Target): Choice | undefined {
  const chains = timeline.filter(isRestorable);
  if (target.kind === "latest") {
    const chain = furthestChain(timeline);
    const lastIndex = Math.max(...timeline.map((each) => each.lastIndex));
    return chain?.restorable.lastIndex === lastIndex ? { chain, target } : undefined;
  }
  if (target.kind === "revision") {
    const chain = chains.findLast(({ restorable }) => spans(restorable.start, restorable.end, target));
    if (chain !== undefined) return { chain, target };
    // Only a replay shows which revisions the entries after the last checkpoint create.
    const possible = chains.findLast(
      ({ restorable: { end, lastIndex } }) =>
        target.revision > end.revision && target.revision - end.revision <= lastIndex - end.index,
    );
    return possible && { chain: possible, target };
  }
  const crossed = chooseFirstCrossing(timeline, target.timeMs);
  if (crossed !== undefined) return crossed;
  const next = chains.find(({ restorable: { start } }) =>
    chains.some(({ restorable: { end } }) => isContinuedBy(end, start) && spans(end, start, target)),
  );
  return next && { chain: next, target: { kind: "revision", revision: next.restorable.start.revision } };
}

function ambiguous({ url }: Catalog, timelines: readonly Timeline[], target: Target): UsageError {
  const options = timelines.map((chains) => {
    const { id, timeline, points } = chooseIn(chains, target)?.chain ?? chains.at(-1)!;
    return `--chain ${id} for timeline ${describeTimeline(timeline)}, up to ${pointText(points.at(-1)!)}`;
  });
  const isInAll = timelines.every((chains) => chains.some((chain) => namesTarget(chain, target)));
  return new UsageError(
    target.kind === "latest"
      ? `${url} contains ${timelines.length} timelines, and ${doubtAboutNewest(timelines)}, so the newest may lack the data that you want`
      : isInAll
        ? `${url} contains ${targetText(target)} in ${timelines.length} timelines`
        : `${url} contains ${targetText(target)} only in a timeline that began while another was still in use, so it may be from a copy`,
    `Choose one with ${options.join(", or ")}.`,
  );
}

/** Explains why no chain reaches the target. `covering` is the timeline whose names span the target, if there is one. */
function unreachable(
  catalog: Catalog,
  covering: Timeline | undefined,
  all: readonly Timeline[],
  target: Target,
): Error {
  const periods = (covering === undefined ? all : [covering]).flatMap(periodsOf);
  const placeOf = (point: Point) => (target.kind === "revision" ? point.revision : point.timeMs);
  const wanted =
    target.kind === "latest" ? Infinity : target.kind === "time" ? target.timeMs : target.revision;
  const before = periods.findLast(({ end }) => placeOf(end) < wanted)?.end;
  const after = periods.find(({ start }) => placeOf(start) > wanted)?.start;
  const nearest = [
    before && `; the nearest earlier point is ${pointText(before)}`,
    after && `; the nearest later point is revision ${after.revision} at ${startTimeText(after.timeMs)}`,
  ].join("");
  const prefix = `cannot restore ${targetText(target)} from ${catalog.url}`;
  const broken = covering
    ?.filter((chain) => namesTarget(chain, target))
    .sort((left, right) => left.lastIndex - right.lastIndex)
    .at(-1);
  if (broken !== undefined)
    return damaged(
      `${prefix}: chain ${broken.id} is damaged: ${broken.damage ?? "its manifest is missing"}${nearest}`,
    );
  const place = before && after ? "in a gap of" : before ? "after the end of" : "before the start of";
  return notFound(`${prefix}: it is ${place} the archive${nearest}`);
}

function targetText(target: Target): string {
  if (target.kind === "latest") return "the latest point";
  return target.kind === "time" ? `the time ${timeText(target.timeMs)}` : `revision ${target.revision}`;
}

function notFound(message: string): CommandError {
  return new CommandError("NOT_FOUND", exitCode.notFound, message, statusHint());
}
