/** The record of one seed, which no compaction shortens. It uses none of the code in `src/undo/`. */

import type { WatchEvent } from "../../../src/client/index.ts";

/** The state of an existing key, with the fields of the CLI's JSON. */
export interface State {
  readonly value: string;
  /** The ID in hexadecimal, or "0". */
  readonly lease: string;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
}

export interface Change {
  readonly key: string;
  readonly revision: number;
  readonly time: string;
  readonly before: State | undefined;
  readonly after: State | undefined;
}

export interface Origin {
  readonly author: string;
  readonly note?: string | undefined;
}

/** The arguments of `log` and `undo --all`. */
export interface Selection {
  readonly prefixes: readonly string[];
  readonly by?: readonly string[];
  readonly note?: string;
  readonly since?: string;
  readonly until?: string;
  readonly rev?: readonly [from: number, to?: number];
  readonly match?: readonly string[];
  readonly exclude?: readonly string[];
  readonly deleted?: boolean;
}

/** The keys that a job rewrites in a loop. */
export const JOB_PREFIX = "job/";
export const JOB_NOTE = "loop";
export const commandOrigin = { author: "root", note: "undo" };
export const expiryOrigin = { author: "server" };

export class Model {
  /** The changes that led to the current state, oldest first. */
  changes: Change[] = [];
  /** The latest revision that the model has. */
  revision = 1;
  /** The origin of each revision that an author's request has created. */
  readonly acknowledged = new Map<number, Origin>();
  /** The author that deletes the keys of a lease by revoking it, or by releasing a lock. */
  readonly releases = new Map<string, Origin>();

  add({ type, kv, revision }: WatchEvent, time: Date): void {
    const key = kv.keyString();
    const before = this.changes.findLast((change) => change.key === key)?.after;
    const after = {
      value: kv.string(),
      lease: kv.lease.toString(16),
      createRevision: before?.createRevision ?? revision,
      modRevision: revision,
      version: (before?.version ?? 0) + 1,
    };
    this.changes.push({
      key,
      revision,
      time: time.toISOString(),
      before,
      after: type === "put" ? after : undefined,
    });
    this.revision = revision;
  }

  /** A revision that no author has created is the expiry of a lease, or a write of `undo --all`. */
  originOf({ revision, before, after }: Change): Origin {
    const isLeaseEnd = after === undefined && before!.lease !== "0";
    const other = isLeaseEnd ? (this.releases.get(before!.lease) ?? expiryOrigin) : commandOrigin;
    return this.acknowledged.get(revision) ?? other;
  }

  changesOf(key: string): Change[] {
    return this.changes.filter((change) => change.key === key);
  }

  /**
   * Returns whether a value may be thinned. The job must have written that version, the one before it and the one after it, or else
   * that put and the next one must have changed nothing.
   */
  mayBeThinned(key: string, revision: number | undefined): boolean {
    const changes = this.changesOf(key);
    const at = changes.findIndex((change) => change.revision === revision);
    const isOfJob = (change: Change | undefined) => change && this.originOf(change).note === JOB_NOTE;
    const isUnchanged = (change: Change | undefined) => change && !isReal(change);
    if ([changes[at], changes[at + 1]].every(isUnchanged)) return true;
    return [changes[at - 1], changes[at], changes[at + 1]].every(isOfJob);
  }

  /** Returns the changes that pass the other conditions, and whose times are earlier in the second of `since`. */
  selectJustBefore({ since, ...rest }: Selection): Change[] {
    if (since === undefined) return [];
    return this.select({ ...rest, since: since.replace(/\d+Z$/, "000Z") }).filter(({ time }) => time < since);
  }

  select({ prefixes, by, note, since, until, rev, match, exclude, deleted }: Selection): Change[] {
    return this.changes.filter((change) => {
      const { key, revision, time, after } = change;
      const origin = this.originOf(change);
      const isMatch = (pattern: string) => new RegExp(`^${pattern.replaceAll("*", ".*")}$`).test(key);
      return (
        (prefixes.length === 0 || prefixes.some((prefix) => key.startsWith(prefix))) &&
        (match?.some(isMatch) ?? true) &&
        !exclude?.some(isMatch) &&
        (by?.includes(origin.author) ?? true) &&
        (note === undefined || origin.note === note) &&
        time >= (since ?? time) &&
        time <= (until ?? time) &&
        revision >= (rev?.[0] ?? revision) &&
        revision <= (rev?.[1] ?? revision) &&
        !(deleted && after !== undefined)
      );
    });
  }
}

/** Returns the last change of each key under a prefix up to a revision, sorted by key. */
export function lastChanges(
  changes: readonly Change[],
  prefix: string,
  revision: number,
): Map<string, Change> {
  const earlier = changes.filter((change) => change.key.startsWith(prefix) && change.revision <= revision);
  return new Map(earlier.sort(byKey).map((change) => [change.key, change]));
}

export function byKey(left: { readonly key: string }, right: { readonly key: string }): number {
  return Number(left.key > right.key) - Number(left.key < right.key);
}

/** Returns false for a put that has left the value and the lease as they were. Undo ignores such a put. */
export function isReal({ before, after }: Change): boolean {
  return !isSame(before, after);
}

export function isSame(left: State | undefined, right: State | undefined): boolean {
  return left?.value === right?.value && left?.lease === right?.lease;
}
