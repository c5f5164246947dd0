/** Derives an archive's chains, histories and restorable periods from its listing, without decrypting anything. */

import { eraOf } from "../lib/identity/era.ts";
import {
  type ChainName,
  type ChainObject,
  FORMAT_VERSION,
  type Point,
  parseChainFolder,
  parseObject,
} from "./format.ts";
import type { ObjectStore } from "./store/index.ts";

/** The largest difference between the clocks of two members that is not taken as evidence of a fork. */
export const SKEW_MS_MAX = 10_000;

/** A range of states, all of which can be restored. */
export interface Period {
  readonly start: Point;
  readonly end: Point;
}

/** The intact beginning of a chain. */
export interface Restorable extends Period {
  readonly manifest: ChainObject<"manifest">;
  readonly parts: readonly ChainObject<"part">[];
  readonly segments: readonly ChainObject<"segment">[];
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

/** Chains that record the same log, in log order. */
export type History = readonly Chain[];

export interface Catalog {
  readonly url: string;
  /** All chains, in the order of their start times. */
  readonly chains: readonly Chain[];
  /** In the order in which they began. A chain that has only parts of a base belongs to none. */
  readonly histories: readonly History[];
}

/** Lists an archive, or only the chain in `folder`. Objects that no archiver wrote are ignored. */
export async function readCatalog(
  store: ObjectStore,
  { folder, signal }: { readonly folder?: string; readonly signal?: AbortSignal | undefined } = {},
): Promise<Catalog> {
  const folders = new Map<string, { name: ChainName; objects: ChainObject[] }>();
  for await (const listed of store.list(folder === undefined ? "" : `${folder}/`, signal)) {
    const first = listed.key.split("/", 1)[0]!;
    const name = folders.get(first)?.name ?? parseChainFolder(first);
    if (name === undefined) continue;
    const isKnown = name.version === FORMAT_VERSION;
    const object = isKnown ? parseObject(listed) : undefined;
    if (isKnown && object === undefined) continue;
    if (!folders.has(first)) folders.set(first, { name, objects: [] });
    if (object !== undefined) folders.get(first)!.objects.push(object);
  }
  const chains = Array.from(folders.values(), ({ name, objects }) => toChain(name, objects));
  chains.sort((left, right) => left.startMs - right.startMs);
  return { url: store.url, chains, histories: toHistories(chains) };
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

/** Returns the restorable periods of a history in log order. There is a gap between any two of them. */
export function periodsOf(history: History): Period[] {
  const periods: Period[] = [];
  for (const { restorable } of history.filter(isRestorable)) {
    const { start, end } = restorable;
    const last = periods.at(-1);
    if (last === undefined || !isContinuedBy(last.end, start)) periods.push({ start, end });
    else if (comparePoints(end, last.end) > 0) periods[periods.length - 1] = { start: last.start, end };
  }
  return periods;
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
  if (name.version !== FORMAT_VERSION)
    return {
      ...chain,
      damage: `it has format version ${name.version}, which needs a later release of MetaStore`,
    };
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

/** Follows the segments from the base up to the first defect. */
function followLog(
  manifest: ChainObject<"manifest">,
  parts: ChainObject<"part">[],
  objects: readonly ChainObject[],
): Pick<Chain, "restorable" | "damage"> {
  const segments: ChainObject<"segment">[] = [];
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
  const head = newest?.lastIndex === lastIndex && newest.hasRightSize ? newest : undefined;
  const end = (head ?? segments.at(-1) ?? manifest).point;
  return { damage, restorable: { start: manifest.point, end, manifest, parts, segments, head, lastIndex } };
}

function wrongSize({ key, sizeBytes }: ChainObject): string {
  return `${key} is truncated or replaced, because it has ${sizeBytes} bytes`;
}

/** Adds each chain to the most recent history that has reached its era and that it does not contradict. */
function toHistories(chains: readonly Chain[]): History[] {
  const histories: Chain[][] = [];
  for (const chain of chains.filter(({ points }) => points.length > 0)) {
    const history = histories.findLast(
      (each) =>
        each.some((other) => haveCommonEra(other, chain)) && each.every((other) => canShareLog(other, chain)),
    );
    if (history === undefined) histories.push([chain]);
    else history.push(chain);
  }
  return histories.map((history) => history.sort((a, b) => comparePoints(a.points[0]!, b.points[0]!)));
}

/** Returns false if the era changed between two chains. Only a chain that spans the change proves that no entry was lost. */
function haveCommonEra(left: Chain, right: Chain): boolean {
  const startsBy = (first: Chain, second: Chain) =>
    eraOf(first.points[0]!.term) <= eraOf(second.points.at(-1)!.term);
  return startsBy(left, right) && startsBy(right, left);
}

/**
 * Returns false if two chains cannot have recorded the same log. `--force-new-cluster` keeps the fingerprint, so a fork
 * shows only in the points. In one log, the index determines the term and the revision, and neither decreases.
 */
function canShareLog(earlier: Chain, later: Chain): boolean {
  if (earlier.cluster !== later.cluster) return false;
  if (mayBeAbandonedBy(earlier, later) || mayBeAbandonedBy(later, earlier)) return false;
  const end = earlier.points.at(-1)!;
  const start = later.points[0]!;
  if (earlier.lastIndex <= start.index) return canPrecede(end, start);
  if (later.points.at(-1)!.index < earlier.points[0]!.index)
    return canPrecede(later.points.at(-1)!, earlier.points[0]!);
  // One log cannot have passed the same index at two distant times.
  const endMs = earlier.points.reduce((max, { timeMs }) => Math.max(max, timeMs), 0);
  if (later.points.every(({ timeMs }) => timeMs > endMs + SKEW_MS_MAX)) return false;
  const merged = [...earlier.points, ...later.points].sort(comparePoints);
  return merged.every((point, at) => at === 0 || canPrecede(merged[at - 1]!, point));
}

/** Returns whether `other` leaves the era in which `chain` ends before it is known to have all entries of `chain`. */
function mayBeAbandonedBy(chain: Chain, other: Chain): boolean {
  const era = eraOf(chain.points.at(-1)!.term);
  const last = other.points.findLast(({ term }) => eraOf(term) <= era);
  return last !== undefined && last !== other.points.at(-1) && last.index < chain.lastIndex;
}

function canPrecede(first: Point, second: Point): boolean {
  if (first.index === second.index) return first.term === second.term && first.revision === second.revision;
  return first.term <= second.term && first.revision <= second.revision;
}
