/** Derives an archive's chains, timelines and restorable periods from its listing, without decrypting anything. */

import { UsageError } from "../../lib/errors.ts";
import { LaterFormatError } from "../../lib/later-format.ts";
import type { TimelineRecord } from "../../lib/timeline.ts";
import { upgradeTimelines } from "../../migrations/tools/archive.ts";
import {
  type ChainName,
  type ChainObject,
  FORMAT_VERSION,
  formatOfFolder,
  type Point,
  parseChainFolder,
  parseObject,
} from "./format.ts";
import type { ObjectStore } from "./store/index.ts";

/** A range of states, all of which can be restored. */
export interface Period {
  readonly start: Point;
  readonly end: Point;
}

/** The intact beginning of a chain. */
export interface Restorable extends Period {
  readonly manifest: ChainObject<"manifest">;
  readonly parts: readonly ChainObject<"part">[];
  /** The segments, followed by the bridges that extend them. A bridge can repeat entries of its predecessor. */
  readonly segments: readonly ChainObject<"segment" | "bridge">[];
  /** The head, if it follows the last of `segments`. */
  readonly head: ChainObject<"head"> | undefined;
  /** The index of the last entry. It exceeds `end.index` if entries follow the last checkpoint. */
  readonly lastIndex: number;
}

export interface Chain extends ChainName {
  readonly objects: readonly ChainObject[];
  readonly sizeBytes: number;
  /** Undefined if the base is incomplete or damaged. */
  readonly restorable: Restorable | undefined;
  /** The first defect that the listing shows. An unfinished upload or removal is not a defect. */
  readonly damage: string | undefined;
  /** The points in the names of all objects, including those after a defect, in log order. */
  readonly points: readonly Point[];
  /** The highest index in any name, or 0. */
  readonly lastIndex: number;
}

export type RestorableChain = Chain & { readonly restorable: Restorable };

/** The chains of one timeline, in log order. There is at least one. */
export type Timeline = readonly Chain[];

export interface Catalog {
  readonly url: string;
  /** All chains, in the order of their start times. */
  readonly chains: readonly Chain[];
  /** In the order in which they began. Chains that have only parts of a base are left out. */
  readonly timelines: readonly Timeline[];
  /** The folders of the chains that this release cannot read. They may have newer data than all of `chains`. */
  readonly unreadable: readonly string[];
}

/** Lists an archive, or only the chain in `folder`. Objects that no archiver wrote are ignored. */
export async function readCatalog(
  store: ObjectStore,
  { folder, signal }: { readonly folder?: string; readonly signal?: AbortSignal | undefined } = {},
): Promise<Catalog> {
  const folders = new Map<string, { name: ChainName; objects: ChainObject[] }>();
  const unreadable = new Set<string>();
  for await (const listed of store.list(folder === undefined ? "" : `${folder}/`, signal)) {
    const first = listed.key.split("/", 1)[0]!;
    const name = folders.get(first)?.name ?? parseChainFolder(first);
    if (name === undefined) {
      if (first !== listed.key && formatOfFolder(first) !== undefined) unreadable.add(first);
      continue;
    }
    const object = parseObject(listed);
    if (object === undefined) continue;
    if (!folders.has(first)) folders.set(first, { name, objects: [] });
    folders.get(first)!.objects.push(object);
  }
  const chains = upgradeTimelines(
    Array.from(folders.values(), ({ name, objects }) => toChain(name, objects)),
  );
  chains.sort((left, right) => left.startMs - right.startMs);
  return { url: store.url, chains, timelines: toTimelines(chains), unreadable: [...unreadable] };
}

/** Returns the error for an archive with a chain that this release cannot read, or undefined if it has none. */
export function unreadableChainError({ url, unreadable }: Catalog): UsageError | undefined {
  const folder = unreadable.at(-1);
  if (folder === undefined) return undefined;
  const found = formatOfFolder(folder)!;
  const alternative = "To restore one of the other chains with this release, name it with --chain.";
  if (found > FORMAT_VERSION)
    return new LaterFormatError(
      `${url}/${folder}`,
      { kind: "archive", found, known: FORMAT_VERSION },
      alternative,
    );
  return new UsageError(
    `${url}/${folder} looks like a chain, but its name is not valid in archive format ${found}`,
    `Give the folder its original name, or move it out of the archive. ${alternative}`,
  );
}

/** The last point of a timeline that can be restored. */
export interface TimelineEnd extends Point {
  readonly timeline: TimelineRecord;
  /** The chain that reaches the point, for `--chain`. */
  readonly chainId: string;
}

/** Returns the end of each timeline that can be restored, oldest first. */
export function timelineEnds({ timelines }: Pick<Catalog, "timelines">): TimelineEnd[] {
  return timelines.flatMap((timeline) => {
    const chain = furthestChain(timeline);
    return chain === undefined
      ? []
      : { ...chain.restorable.end, timeline: chain.timeline, chainId: chain.id };
  });
}

/** Returns the end of the newest timeline, or undefined if nothing can be restored. */
export function newestPoint(catalog: Catalog): TimelineEnd | undefined {
  return timelineEnds(catalog).at(-1);
}

/** Returns a timeline and those of its ancestors that the archive has, newest first. */
export function ancestryOf(
  { timelines }: Pick<Catalog, "timelines">,
  timeline: TimelineRecord,
): TimelineRecord[] {
  const ancestry = [timeline];
  for (const [first] of timelines.toReversed())
    if (first!.timeline.id === ancestry.at(-1)!.parentId) ancestry.push(first!.timeline);
  return ancestry;
}

/** Returns the chain whose intact beginning reaches furthest in the log. */
export function furthestChain(timeline: Timeline): RestorableChain | undefined {
  return timeline
    .filter(isRestorable)
    .sort(({ restorable: a }, { restorable: b }) => a.lastIndex - b.lastIndex || comparePoints(a.end, b.end))
    .at(-1);
}

export function isRestorable(chain: Chain): chain is RestorableChain {
  return chain.restorable !== undefined;
}

export function objectsOf<Kind extends ChainObject["kind"]>(
  objects: readonly ChainObject[],
  kind: Kind,
): ChainObject<Kind>[] {
  return objects.filter((object) => object.kind === kind) as ChainObject<Kind>[];
}

/** Returns the restorable periods of a timeline in log order. There is a gap between any two of them. */
export function periodsOf(timeline: Timeline): Period[] {
  const periods: Period[] = [];
  for (const { restorable } of timeline.filter(isRestorable)) {
    const { start, end } = restorable;
    const last = periods.at(-1);
    if (last === undefined || !isContinuedBy(last.end, start)) periods.push({ start, end });
    else if (comparePoints(end, last.end) > 0) periods[periods.length - 1] = { start: last.start, end };
  }
  return periods;
}

/** A part of a timeline that cannot be restored, between two parts that can. */
export interface Gap {
  readonly timeline: Timeline;
  /** The last point before the gap, and the first one after it. */
  readonly before: Point;
  readonly after: Point;
}

/** Returns the gaps of all timelines, oldest first. */
export function gapsOf({ timelines }: Pick<Catalog, "timelines">): Gap[] {
  return timelines.flatMap((timeline) => {
    const periods = periodsOf(timeline);
    return periods.slice(1).map(({ start }, at) => ({ timeline, before: periods[at]!.end, after: start }));
  });
}

/** Returns the last time at which a timeline is known to have been in use. */
export function lastUseMs(timeline: Timeline): number {
  return Math.max(...timeline.map(({ points }) => points.at(-1)!.timeMs));
}

/**
 * Returns the timelines that were in use at the same time as `timeline`, as an original and its copy are. A timeline that a
 * recovery has replaced is not among them, because it ended before the recovery began.
 */
export function concurrentWith(timelines: readonly Timeline[], timeline: Timeline): Timeline[] {
  const outlasts = (left: Timeline, right: Timeline) => lastUseMs(left) > right[0]!.timeline.timeMs;
  return timelines.filter(
    (other) => other !== timeline && outlasts(other, timeline) && outlasts(timeline, other),
  );
}

/** Returns the timeline with the ID, or undefined if the archive has no base of it. */
export function findTimeline(
  { timelines }: Pick<Catalog, "timelines">,
  id: string | undefined,
): Timeline | undefined {
  return timelines.find(([first]) => first!.timeline.id === id);
}

/** Returns a pattern for the folders of a timeline's chains, for messages. */
export function foldersOf({ url }: Catalog, timeline: Timeline): string {
  const part = `-tl${timeline[0]!.timeline.id}-`;
  const patterns = timeline.map(({ folder }) => `${url}/${folder.includes(part) ? `*${part}*` : folder}`);
  return [...new Set(patterns)].join(" ");
}

/** Returns a chain as its own archiver has written it. */
export function withoutBridges(chain: Chain): Chain {
  return toChain(
    chain,
    chain.objects.filter(({ kind }) => kind !== "bridge"),
  );
}

/** Returns whether nothing is missing between two points. That includes a time in which the log did not grow. */
export function isContinuedBy(end: Point, start: Point): boolean {
  return start.index <= end.index;
}

/** Orders points as the log does. Times decide only among equal indexes, because clocks can jump. */
export function comparePoints(left: Point, right: Point): number {
  return left.index - right.index || left.timeMs - right.timeMs;
}

function toChain(name: ChainName, objects: readonly ChainObject[]): Chain {
  const points = objects
    .flatMap((object) => (object.kind === "part" ? [] : [object.point]))
    .sort(comparePoints);
  const lastIndex = objects.reduce(
    (highest, object) => Math.max(highest, "lastIndex" in object ? object.lastIndex : 0),
    points.at(-1)?.index ?? 0,
  );
  const sizeBytes = objects.reduce((sum, object) => sum + object.sizeBytes, 0);
  const chain = { ...name, objects, sizeBytes, points, lastIndex, restorable: undefined, damage: undefined };
  const [manifest, ...others] = objectsOf(objects, "manifest");
  // A head is written after the manifest, and removed before it.
  if (manifest === undefined)
    return objectsOf(objects, "head").length === 0 ? chain : { ...chain, damage: "its manifest is missing" };
  if (others.length > 0) return { ...chain, damage: "it has more than one manifest" };
  const parts = objectsOf(objects, "part");
  const damage = damageOfBase(manifest, parts);
  return damage === undefined ? { ...chain, ...followLog(manifest, parts, objects) } : { ...chain, damage };
}

function damageOfBase(manifest: ChainObject<"manifest">, parts: ChainObject<"part">[]): string | undefined {
  for (let number = 1; number <= manifest.parts; number++) {
    const part = parts[number - 1];
    if (part === undefined || part.number > number) return `part ${number} of its base is missing`;
    if (part.number < number) return `${part.key} is a foreign object`;
  }
  if (parts.length > manifest.parts) return `${parts.at(-1)!.key} is a foreign object`;
  const resized = [...parts, manifest].find(({ hasRightSize }) => !hasRightSize);
  return resized && wrongSize(resized);
}

/** Follows the segments and then the bridges from the base up to the first defect. */
function followLog(
  manifest: ChainObject<"manifest">,
  parts: ChainObject<"part">[],
  objects: readonly ChainObject[],
): Pick<Chain, "restorable" | "damage"> {
  const segments: ChainObject<"segment" | "bridge">[] = [];
  let lastIndex = manifest.point.index;
  let damage: string | undefined;
  const missing = (index: number) => `the entries ${lastIndex + 1} to ${index} are missing`;
  for (const segment of objectsOf(objects, "segment").sort((a, b) => a.firstIndex - b.firstIndex)) {
    if (segment.firstIndex > lastIndex + 1) damage = missing(segment.firstIndex - 1);
    else if (segment.firstIndex <= lastIndex) damage = `${segment.key} is a foreign object`;
    else if (!segment.hasRightSize) damage = wrongSize(segment);
    if (damage !== undefined) break;
    segments.push(segment);
    lastIndex = segment.lastIndex;
  }
  const newest = objectsOf(objects, "head")
    .sort((a, b) => a.lastIndex - b.lastIndex || comparePoints(a.point, b.point))
    .at(-1);
  if (newest !== undefined && newest.lastIndex > lastIndex) damage ??= missing(newest.lastIndex);
  if (newest?.hasRightSize === false) damage ??= wrongSize(newest);
  for (const bridge of objectsOf(objects, "bridge").sort((a, b) => a.firstIndex - b.firstIndex)) {
    if (bridge.lastIndex <= lastIndex) continue;
    if (bridge.firstIndex > lastIndex + 1) damage ??= missing(bridge.firstIndex - 1);
    else if (!bridge.hasRightSize) damage ??= wrongSize(bridge);
    if (damage !== undefined) break;
    segments.push(bridge);
    lastIndex = bridge.lastIndex;
  }
  const head = newest?.lastIndex === lastIndex && newest.hasRightSize ? newest : undefined;
  const end = (head ?? segments.at(-1) ?? manifest).point;
  return { damage, restorable: { start: manifest.point, end, manifest, parts, segments, head, lastIndex } };
}

function wrongSize({ key, sizeBytes }: ChainObject): string {
  return `${key} is truncated or replaced, because it has ${sizeBytes} bytes`;
}

function toTimelines(chains: readonly Chain[]): Timeline[] {
  const timelines = new Map<string, Chain[]>();
  for (const chain of chains.filter(({ points }) => points.length > 0))
    timelines.set(chain.timeline.id, [...(timelines.get(chain.timeline.id) ?? []), chain]);
  return [...timelines.values()]
    .map((timeline) => timeline.sort((a, b) => comparePoints(a.points[0]!, b.points[0]!)))
    .sort((a, b) => a[0]!.timeline.timeMs - b[0]!.timeline.timeMs);
}
