/** Reads what the planner of `undo` needs to know about a change set, and calls it. This module has no rules of its own. */

import type { Omissions } from "../../lib/api/rest-types.ts";
import type { JsonStamp } from "../../lib/api/stamp.ts";
import {
  type Change,
  type ChangeSet,
  ChangeSetFilter,
  changeCountOf,
  commonFolderOf,
  hasLease,
  type KeyEvent,
  NO_LEASE,
  originOf,
  planRevert,
  type UndoStep,
  type Version,
} from "../../undo/index.ts";
import type { Bytes } from "../keys/model/bytes.ts";
import { joinOmissions } from "../keys/omissions.tsx";
import { transact, URL_KEY_BYTES_MAX } from "../keys/requests.ts";
import { drain } from "./batches.ts";
import {
  aliveLeasesOf,
  extendListing,
  type Filters,
  type Listing,
  queryOf,
  readChangePage,
  readChangePages,
  toVersion,
} from "./requests.ts";

/** Memory for the changes and the current values of a plan, in bytes. */
const PLAN_BYTES_MAX = 256 * 1024 * 1024;
/** What a change or a key counts as besides its values, in bytes. */
const ITEM_BYTES = 1_024;
/** Limits on the search for the whole of a set, which never ends for a program that never pauses. */
const SEARCH_REQUESTS_MAX = 10;
const SEARCH_SETS = 20;
const END_SEARCH_MS = 6 * 3_600_000;
/** Number of revisions in which one request looks up authors. */
const AUTHOR_REVISIONS = 500;

/** The plan does not fit in the memory that the console allows itself. */
export class PlanTooLargeError extends Error {}

export interface Plan {
  readonly set: ChangeSet;
  /** A revision from before the current keys were read. */
  readonly revision: number;
  /** The steps if later changes are kept, and if they are overwritten. */
  readonly keeping: readonly UndoStep[];
  readonly overwriting: readonly UndoStep[];
  /** A stamp of each `laterAuthor`. */
  readonly authors: ReadonlyMap<string | undefined, JsonStamp>;
  /** The changes of the set that could not be read. */
  readonly omissions: Omissions;
}

/**
 * Returns the whole of a set that the list may have found only in part, as far as a short search reaches. The list can lack the
 * start of a partial set, and the end of a set that continues after `until`.
 */
export async function findWholeSet(
  listed: ChangeSet,
  { prefix, until }: Filters,
  signal: AbortSignal,
): Promise<ChangeSet> {
  const { stamp, from, to, endTime = "" } = listed;
  const mayEndLater = Date.parse(endTime) > Date.parse(until ?? "");
  if (!mayEndLater && !listed.isPartial) return listed;
  const laterUntil = mayEndLater ? new Date(Date.parse(endTime) + END_SEARCH_MS).toISOString() : undefined;
  const filters = { prefix, author: stamp.author, note: stamp.note, until: laterUntil };
  const includesListed = (set: ChangeSet) =>
    set.from <= from && set.to >= to && originOf(set.stamp) === originOf(stamp);
  let listing: Listing | undefined = mayEndLater ? undefined : { sets: [listed], leasedCount: 0, next: from };
  for (let count = 1; ; count++) {
    listing = await extendListing(filters, listing, SEARCH_SETS, signal);
    const whole = listing.sets.find(includesListed) ?? { ...listed, isPartial: true };
    if (!whole.isPartial || listing.next === undefined || count === SEARCH_REQUESTS_MAX) return whole;
  }
}

/** Yields the deletions of some keys from a revision on. The search covers only the folder that the keys have in common. */
export async function* deletionsOf(
  keys: ReadonlySet<Bytes>,
  from: number,
  signal: AbortSignal,
): AsyncGenerator<Change, void> {
  if (keys.size === 0) return;
  const prefix = [...keys].reduce((folder, key) => commonFolderOf(folder, key)).slice(0, URL_KEY_BYTES_MAX);
  // A gap after the set is harmless, because the plan shows the current state of each key that it writes.
  for await (const { changes } of readChangePages({ prefix, from, filter: "deletions" }, signal))
    yield* changes.filter(({ key }) => keys.has(key));
}

/** Reads the plan that undoes one set under a prefix. */
export class PlanReader {
  readonly #set: ChangeSet;
  readonly #prefix: Bytes;
  readonly #signal: AbortSignal;
  readonly #onProgress: (share: number) => void;
  readonly #current = new Map<Bytes, Version | undefined>();
  readonly #authors = new Map<string | undefined, JsonStamp>();
  #sizeBytes = 0;

  constructor(set: ChangeSet, prefix: Bytes, signal: AbortSignal, onProgress: (share: number) => void) {
    this.#set = set;
    this.#prefix = prefix;
    this.#signal = signal;
    this.#onProgress = onProgress;
  }

  /** @throws PlanTooLargeError */
  async read(): Promise<Plan> {
    const set = this.#set;
    // Each change is held together with the current state of its key.
    if (2 * changeCountOf(set) * ITEM_BYTES > PLAN_BYTES_MAX) throw new PlanTooLargeError();
    const { selected, omissions, revision } = await this.#readSelected();
    await this.#readCurrent(selected);
    // The deletions are read after the keys, because a missing key may have been deleted in the meantime. The sort is stable, so a
    // selected deletion stays before its second copy.
    const events = [...selected, ...(await this.#readDeletions(selected))].sort(byKeyAndRevision);
    const alive = await aliveLeasesOf(
      selected.map(({ before }) => before?.lease ?? NO_LEASE),
      this.#signal,
    );
    const plan = (overwritesConflicts: boolean, authorAt?: ReadonlyMap<number, string>) => {
      const currentOf = (key: Bytes) => {
        const version = this.#current.get(key);
        return version && { ...version, author: authorAt?.get(version.modRevision) };
      };
      return [
        ...planRevert(events, { currentOf, isAlive: (lease) => alive.has(lease) }, { overwritesConflicts }),
      ];
    };
    // The first plan shows which authors are needed.
    const authorAt = await this.#readAuthors(plan(false).filter(({ action }) => action === "conflict"));
    return {
      set,
      revision,
      keeping: plan(false, authorAt),
      overwriting: plan(true),
      authors: this.#authors,
      omissions,
    };
  }

  async #readSelected() {
    const set = this.#set;
    const filter = new ChangeSetFilter(set.stamp);
    const accepted: KeyEvent[] = [];
    let omissions: Omissions = {};
    let revision = set.to;
    for await (const page of readChangePages(queryOf(set, this.#prefix), this.#signal)) {
      omissions = { ...omissions, ...joinOmissions(omissions, page) };
      if (page.compactRevision !== undefined)
        omissions = { ...omissions, compactRevision: page.compactRevision };
      revision = page.revision;
      for (const change of page.changes.filter((each) => filter.accept(each))) {
        const isSameOrigin =
          change.beforeStamp !== undefined && originOf(change.beforeStamp) === originOf(set.stamp);
        const isBeforeSelected = isSameOrigin && isUnread(change.before?.modRevision ?? 0, set, omissions);
        accepted.push({ ...this.#toEvent(change, "selected"), isBeforeSelected });
      }
      this.#onProgress(accepted.length / changeCountOf(set) / 2);
    }
    return { selected: accepted.filter((event) => filter.hasRevision(event.revision)), omissions, revision };
  }

  async #readCurrent(selected: readonly KeyEvent[]): Promise<void> {
    const queue = [...new Map(selected.map((event) => [event.key, event])).values()];
    const keyCount = queue.length;
    await drain(queue, sizeOf, async (batch) => {
      this.#signal.throwIfAborted();
      const { results } = await transact({ then: batch.map(({ key }) => ({ get: { keyB64: btoa(key) } })) });
      for (const [index, { key }] of batch.entries()) {
        const version = toVersion(results[index]?.get?.kvs[0]);
        this.#hold(version?.value.length ?? 0);
        this.#current.set(key, version);
      }
      this.#onProgress((1 + this.#current.size / keyCount) / 2);
      return [];
    });
  }

  /** Reads the deletions of the keys for which one can matter: those that were or are missing, and those that can expire. */
  async #readDeletions(selected: readonly KeyEvent[]): Promise<KeyEvent[]> {
    const affected = selected.filter(
      ({ key, after }) => after === undefined || hasLease(after) || this.#current.get(key) === undefined,
    );
    const events: KeyEvent[] = [];
    for await (const change of deletionsOf(
      new Set(affected.map(({ key }) => key)),
      this.#set.from,
      this.#signal,
    ))
      events.push(this.#toEvent(change, change.stamp.authorKind === "server" ? "expiry" : "deletion"));
    return events;
  }

  /** Returns the author of each revision that wrote a conflicting key. Neighbouring revisions share a request. */
  async #readAuthors(conflicts: readonly UndoStep[]): Promise<Map<number, string>> {
    const revisions = [...new Set(conflicts.flatMap(({ current }) => current?.modRevision ?? []))].sort(
      (left, right) => left - right,
    );
    const authorAt = new Map<number, string>();
    for (const from of revisions) {
      if (authorAt.has(from)) continue;
      const to = revisions.findLast((revision) => revision < from + AUTHOR_REVISIONS) ?? from;
      const query = { prefix: this.#prefix, from, to, keysOnly: true };
      const { changes } = await readChangePage(query, undefined, this.#signal);
      for (const { revision, stamp } of changes) authorAt.set(revision, this.#authorOf(stamp));
    }
    return authorAt;
  }

  #toEvent({ key, revision, before, after, stamp }: Change, kind: KeyEvent["kind"]): KeyEvent {
    const event = { key, revision, before, after, kind, author: this.#authorOf(stamp) };
    this.#hold(sizeOf(event));
    return event;
  }

  /** Returns the name of an author for the planner. It includes the kind, so that an address cannot pass for a user. */
  #authorOf(stamp: JsonStamp): string {
    const author = originOf({ ...stamp, note: "" });
    this.#authors.set(author, stamp);
    return author;
  }

  #hold(sizeBytes: number): void {
    this.#sizeBytes += ITEM_BYTES + sizeBytes;
    if (this.#sizeBytes > PLAN_BYTES_MAX) throw new PlanTooLargeError();
  }
}

/** Returns whether a revision may belong to a set although its changes cannot be read. */
function isUnread(revision: number, set: ChangeSet, { gaps = [], compactRevision = 0 }: Omissions): boolean {
  if (revision < set.from) return set.isPartial;
  return revision < compactRevision || gaps.some(({ from, to }) => revision >= from && revision <= to);
}

function sizeOf({ key, before, after }: KeyEvent): number {
  return key.length + (before?.value.length ?? 0) + (after?.value.length ?? 0);
}

function byKeyAndRevision(left: KeyEvent, right: KeyEvent): number {
  if (left.key === right.key) return left.revision - right.revision;
  return left.key < right.key ? -1 : 1;
}
