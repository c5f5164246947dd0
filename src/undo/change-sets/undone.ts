/**
 * What an undo records about the changes that it takes back. The stamp of each of its writes has a text such as
 * `4711+139.k3j9,4900+0.0x2a;2`: for each origin the span of its changes, and then the number of chosen changes whose keys needed no
 * write, or the word `part`. A write of the undo takes back the changes of its own key that this text covers.
 */

import { type Change, hashOf, hashText } from "../../history/index.ts";
import type { Span } from "../../lib/api/change-query.ts";
import type { JsonStamp } from "../../lib/api/stamp.ts";
import { originOf } from "./change-set.ts";

/** Number of origins that fit in a stamp. With more, one span covers the changes of every origin. */
const PARTS_MAX = 4;
const TAG_LENGTH = 4;
/** Number of written keys that a list remembers. An undo that exceeds it counts for every key. */
const KEYS_MAX = 200_000;
/** Number of undos that a list remembers for one key, and for every key. Each change is compared with them, and any writer can forge one. */
const UNDOS_MAX = 100;

export interface Undone {
  readonly parts: readonly (Span & { readonly originTag?: string | undefined })[];
  readonly unchangedCount: number;
  /** True if a write has taken back only the later chosen changes of its key. */
  readonly isPartial?: boolean;
}

export function originTagOf(stamp: JsonStamp): string {
  return hashText(hashOf(originOf(stamp)), TAG_LENGTH);
}

/** Returns the smallest span that contains some spans. */
export function hullOf(spans: readonly Span[]): Span {
  return {
    from: spans.reduce((lowest, { from }) => Math.min(lowest, from), Number.POSITIVE_INFINITY),
    to: spans.reduce((highest, { to }) => Math.max(highest, to), 0),
  };
}

export function formatUndone({ parts, unchangedCount, isPartial }: Undone): string {
  const kept: Undone["parts"] = parts.length <= PARTS_MAX ? parts : [hullOf(parts)];
  const texts = kept.map(
    ({ from, to, originTag }) => `${from}+${to - from}${originTag ? `.${originTag}` : ""}`,
  );
  if (isPartial) return `${texts.join()};part`;
  return `${texts.join()}${unchangedCount > 0 ? `;${unchangedCount}` : ""}`;
}

/** Any client can send this text, so an invalid part is ignored. */
export function parseUndone(text: string): Undone {
  const matches = [...text.matchAll(/(\d+)\+(\d+)(?:\.(\w+))?/g)].slice(0, PARTS_MAX);
  const parts = matches.map(([, from, length, originTag]) => ({
    from: Number(from),
    to: Number(from) + Number(length),
    originTag,
  }));
  return { parts, unchangedCount: Number(text.split(";")[1]) || 0, isPartial: text.endsWith(";part") };
}

/** Returns the span that an undo took back, if it begins before a revision. */
export function undoneBefore(undoes: string | undefined, revision: number): Span | undefined {
  if (undoes === undefined) return undefined;
  const span = hullOf(parseUndone(undoes).parts);
  return span.from < revision ? span : undefined;
}

export function covers(
  { parts }: Undone,
  change: { readonly revision: number; readonly originTag: string },
): boolean {
  return parts.some(
    ({ from, to, originTag = change.originTag }) =>
      from <= change.revision && change.revision <= to && originTag === change.originTag,
  );
}

/** Finds out which changes have been undone, while a list is read newest first. */
export class UndoneChanges {
  readonly #parsed = new Map<string, Undone>();
  readonly #byKey = new Map<string, Undone[]>();
  #large: Undone[] = [];

  /** Notes a change if it is the write of an undo that is still in effect. */
  add(change: Change): void {
    const { undoes } = change.stamp;
    if (undoes === undefined || this.undoOf(change) !== undefined) return;
    const undone = this.#parsed.get(undoes) ?? parseUndone(undoes);
    this.#parsed.set(undoes, undone);
    if (this.#byKey.size >= KEYS_MAX) this.#large = withUndo(this.#large, undone);
    else this.#byKey.set(change.key, withUndo(this.#byKey.get(change.key) ?? [], undone));
  }

  undoOf({ key, revision, stamp }: Pick<Change, "key" | "revision" | "stamp">): Undone | undefined {
    if (this.#large.length === 0 && !this.#byKey.has(key)) return undefined;
    const change = { revision, originTag: originTagOf(stamp) };
    return [...(this.#byKey.get(key) ?? []), ...this.#large].find((undone) => covers(undone, change));
  }
}

function withUndo(known: Undone[], undone: Undone): Undone[] {
  return known.includes(undone) ? known : [...known, undone].slice(-UNDOS_MAX);
}
