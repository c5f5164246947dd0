/** What the cluster must contain, and which revisions it must not use again. It is based only on what clients have seen. */

import assert from "node:assert/strict";

export type Keys = ReadonlyMap<string, string>;

/** The prefix of the writer's keys. Each is written once, so only a recovery can remove it. */
export const WRITTEN = "data/w/";

/** A write that the operator may want to undo. Its key had the value "good" before. */
export interface Mistake {
  readonly key: string;
  readonly revision: number;
  readonly note: string;
  /** The timeline in which it was made. */
  readonly timeline: number;
  /** The number of restores that it has come through. */
  readonly restores: number;
  /** False once a compaction has moved it to the change log, which a backup does not have. */
  readonly isInBackups: boolean;
}

/** Bounds on the content of the cluster, a backup or a data directory. */
export interface Point {
  readonly certain: Keys;
  /** Keys of the writer that may exist too, in the order of their writes. */
  readonly possible: ReadonlySet<string>;
  /** The mistakes that a cluster must be able to list and undo after a recovery from this point. */
  readonly mistakes?: readonly Mistake[];
}

export class Model {
  certain = new Map<string, string>();
  possible = new Set<string>();
  mistakes: readonly Mistake[] = [];
  /** The number of recoveries so far, which identifies the current timeline. */
  timeline = 0;
  /** Identifies the Raft log. A forced recovery continues that of its survivor. */
  log = 0;
  /** The timelines that began with a wipe. */
  readonly wipes = new Set<number>();
  /** The highest revision that was seen in the current timeline, and in any. */
  revision = 0;
  revisionMax = 0;
  readonly #acknowledged = new Set<string>();

  acknowledge(key: string, value: string, revision: number): void {
    this.certain.set(key, value);
    this.#acknowledged.add(key);
    this.see(revision);
  }

  see(revision: number): void {
    this.revision = Math.max(this.revision, revision);
    this.revisionMax = Math.max(this.revisionMax, revision);
  }

  /** Returns the bounds of a copy that begins now. They include later writes until `fixed` is applied to them. */
  point(): Point {
    return { certain: new Map(this.certain), possible: this.possible, mistakes: this.mistakes };
  }

  compact(): void {
    this.mistakes = this.mistakes.map((mistake) => ({ ...mistake, isInBackups: false }));
  }

  /** Begins a timeline. `found` is what the recovered cluster contains, and `source` is what it was recovered from. */
  recover(source: Point, found: Keys): void {
    assertMatches("the recovered cluster", source, found);
    const lost = [...source.possible].filter((key) => this.#acknowledged.has(key) && !found.has(key))[0];
    const later = [...source.possible].findLast((key) => this.#acknowledged.has(key) && found.has(key));
    assert.ok(
      !lost || !later || later < lost,
      `the recovered cluster has ${later}, but not the earlier ${lost}`,
    );
    this.certain = new Map(found);
    this.possible = new Set();
    this.mistakes = source.mistakes ?? [];
    this.timeline++;
    this.revision = 0;
  }
}

export const fixed = (point: Point): Point => ({ ...point, possible: new Set(point.possible) });

/** Returns a point as a restore leaves it, which keeps only some of its mistakes. */
export function restored(point: Point, isKept: (mistake: Mistake) => boolean): Point {
  const kept = point.mistakes?.filter(isKept) ?? [];
  return {
    ...point,
    mistakes: kept.map((each) => ({ ...each, restores: each.restores + 1, isInBackups: true })),
  };
}

export function assertMatches(subject: string, { certain, possible }: Point, found: Keys): void {
  const differences = {
    lacks: [...certain.keys()].filter((key) => !found.has(key)),
    "has other values for": [...found.keys()].filter(
      (key) => certain.has(key) && certain.get(key) !== found.get(key),
    ),
    "must not have": [...found.keys()].filter((key) => !certain.has(key) && !possible.has(key)),
  };
  const texts = Object.entries(differences)
    .filter(([, keys]) => keys.length > 0)
    .map(([verb, keys]) => `${verb} ${keys.length} keys (${keys.slice(0, 3).join(", ")})`);
  assert.ok(texts.length === 0, `${subject} ${texts.join(", and ")}`);
}
