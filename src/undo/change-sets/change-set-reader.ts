/** Finds the change sets and the busy keys of a selection, newest first. */

import {
  type Change,
  type HistoryStore,
  hasLease,
  ignoringGaps,
  Missing,
  namesIn,
  readChanges,
  startRevisionOf,
  UndoError,
} from "../../history/index.ts";
import { routineNameOf } from "../../kubernetes/index.ts";
import { ANY_UNDO } from "../../lib/api/change-query.ts";
import { mayBeObjectWrite, ObjectEntries } from "./cascades/object-entries.ts";
import { findClusters } from "./cascades/select-deletion.ts";
import { type ChangeSet, isNamedAfterLease, PAUSE_MS_MAX } from "./change-set.ts";
import { ChangeSetGrouper } from "./change-set-grouper.ts";
import { listDetail } from "./entry.ts";
import { lacksStamp, type Selection } from "./selection.ts";

/** Number of changes in the first page, which is small so that the first sets appear quickly. */
const FIRST_PAGE_CHANGES = 100;
/** A search for one screen ends after this time. Once it has covered all of yesterday, it also ends after this many changes. */
const SEARCH = { ms: 3_000, changes: 10_000 };
/** Number of look-ups of operations and leases that are in flight at a time. */
const LOOK_UPS_MAX = 16;

export class ChangeSetReader {
  /** What the reader has passed and could not read. A list has to report it. */
  readonly missing = new Missing();
  /** Has the busy keys, and says which other changes are in no set. */
  readonly grouper: ChangeSetGrouper;
  isDone = false;
  /** True if the next page may continue the last revision. No set has that revision yet. */
  isWithinRevision = false;
  /** The number of changes that have been read, and the oldest of them. */
  changeCount = 0;
  oldest: Change | undefined;
  /** The number of changes that lack the author or the time that the selection compares. */
  unstampedCount = 0;
  readonly #store: HistoryStore;
  readonly #selection: Selection;
  readonly #pages: ReturnType<typeof readChanges>;
  readonly #objects: ObjectEntries;
  /** The newest revision that has not been searched for undos. Undefined if the selection includes every undo of its keys. */
  #undosTo: number | undefined;
  /** Whether each lease that has been looked up is alive. */
  readonly #leases = new Map<string, boolean>();
  #newestTime: string | undefined;

  constructor(store: HistoryStore, selection: Selection) {
    const { query, point } = selection;
    this.#store = store;
    this.#selection = selection;
    this.grouper = new ChangeSetGrouper(selection);
    this.#objects = new ObjectEntries(store, selection, this.grouper);
    const isFiltered =
      query.to < point.revision ||
      (query.authors ?? query.note ?? query.operation ?? query.only ?? query.untilMs) !== undefined;
    this.#undosTo = isFiltered && point.timelineId ? point.revision : undefined;
    this.#pages = this.#readPages();
  }

  /** True if the search has not reached the start of a Kubernetes deletion that it has found. */
  get isWithinDeletion(): boolean {
    return this.#objects.listedFrom < (this.oldest?.revision ?? 0);
  }

  async *#readPages(): ReturnType<typeof readChanges> {
    const { query, scope } = this.#selection;
    // The deletion of an object that is still terminating has only puts.
    const needsPuts = query.only && (await findClusters(this.#store, this.#selection)).length > 0;
    const detail = {
      ...listDetail,
      only: needsPuts ? undefined : query.only,
      // Any other name may be that of a busy key, whose versions are then listed.
      skipsRoutine: namesIn(scope).every((name) => name.endsWith("/") || name.includes("*")),
    };
    yield* readChanges(this.#store, { ...query, ...detail, expectedCount: FIRST_PAGE_CHANGES }, this.missing);
  }

  /** Reads one page. Returns the sets that are now complete, which may be none. */
  async readPage(): Promise<ChangeSet[]> {
    const { done, value: page } = await this.#pages.next();
    if (!done) await this.#add(page.changes);
    this.isWithinRevision = !done && page.endsWithinRevision;
    if (!this.isWithinRevision) this.grouper.endRevision();
    if (!done) return this.grouper.takeComplete();
    this.isDone = true;
    return this.grouper.remaining(false).map((set) => ({ ...set, isPartial: this.#mayBeCut(set) }));
  }

  /** Reads until it has `count` further sets, or has done as much work as a person should wait for. Returns the complete sets. */
  async search(count: number): Promise<ChangeSet[]> {
    const endMs = performance.now() + SEARCH.ms;
    const changesMax = this.changeCount + SEARCH.changes;
    let sets: ChangeSet[] = [];
    const isEnough = () =>
      sets.length >= count ||
      performance.now() >= endMs ||
      (this.changeCount >= changesMax && this.#hasPassedYesterday());
    while (!this.isDone && (this.isWithinRevision || !isEnough())) sets = sets.concat(await this.readPage());
    return sets;
  }

  /** Returns the sets that have been begun and not returned. Those whose first changes may be unread are partial. */
  pendingSets(): ChangeSet[] {
    return this.isDone ? [] : this.grouper.remaining(true);
  }

  /** Ends the query. Against etcd, that closes its watch. */
  async close(): Promise<void> {
    await this.#pages.return();
  }

  /** Days are those of the local time zone, as in the list. They count from the newest change. */
  #hasPassedYesterday(): boolean {
    const startMs = new Date(this.#newestTime ?? "").setHours(-24, 0, 0, 0);
    return Date.parse(this.oldest?.stamp.time ?? "") < startMs;
  }

  async #add(changes: readonly Change[]): Promise<void> {
    const selection = this.#selection;
    this.changeCount += changes.length;
    this.#newestTime ??= changes[0]?.stamp.time;
    this.oldest = changes.at(-1) ?? this.oldest;
    await this.#readUndos();
    await this.#lookUp(changes);
    for (const change of changes) {
      if (this.#undosTo === undefined) this.grouper.undone.add(change);
      if (lacksStamp(selection.query, change.stamp)) this.unstampedCount++;
      if (mayBeObjectWrite(change)) await this.#objects.absorb(change);
      else if (selection.includes(change))
        this.grouper.add(change, this.#leases.get(doubtfulLeaseOf(change)));
    }
  }

  /** Reads what the changes do not show: the first writer of each operation, and whether a deleted key's lease is alive. */
  async #lookUp(changes: readonly Change[]): Promise<void> {
    const { ids } = this.grouper;
    const pending: Promise<void>[] = [];
    for (const change of changes) {
      const lease = doubtfulLeaseOf(change);
      if (ids.isUnknown(change) && this.#selection.includes(change))
        pending.push(ids.readOwner(this.#store, change).catch(ignoreTimeLimit));
      else if (lease !== "" && !this.#leases.has(lease)) pending.push(this.#readLease(lease));
      if (pending.length === LOOK_UPS_MAX) await Promise.all(pending.splice(0));
    }
    await Promise.all(pending);
  }

  async #readLease(lease: string): Promise<void> {
    this.#leases.set(lease, false);
    this.#leases.set(lease, await this.#store.isAlive(lease));
  }

  async #readUndos(): Promise<void> {
    if (this.#undosTo === undefined || this.oldest === undefined) return;
    const { keys } = this.#selection.query;
    const query = {
      keys,
      from: this.oldest.revision + 1,
      to: this.#undosTo,
      operation: ANY_UNDO,
      keysOnly: true,
      skipsRoutine: true,
    };
    this.#undosTo = this.oldest.revision;
    const onMissing = ignoringGaps("an undo in a gap only leaves a set unmarked");
    for await (const { changes } of readChanges(this.#store, query, onMissing))
      for (const change of changes) this.grouper.undone.add(change);
  }

  /** Returns whether a set may have changes before the selected period, or before the start of the history. */
  #mayBeCut({ stamp: { time, operation, authorKind } }: ChangeSet): boolean {
    const { filter, query } = this.#selection;
    const start = this.missing.gaps.find(({ isStart }) => isStart);
    if (operation !== undefined)
      return startRevisionOf(operation) < Math.max(filter.since ? query.from - 1 : 0, start?.to ?? 0);
    const startMs = Math.max(filter.since?.getTime() ?? 0, this.missing.gaps.at(-1)?.toTimeMs ?? 0);
    return authorKind !== undefined && Math.abs(Date.parse(time ?? "") - startMs) <= PAUSE_MS_MAX;
  }
}

/**
 * Returns the lease of a deleted key if the deletion has no author, as on etcd, and otherwise "". If that lease is alive, a client
 * has deleted the key. A lock does not count, because programs release them all the time and undo never writes one.
 */
function doubtfulLeaseOf({ key, before, after, stamp }: Change): string {
  if (after !== undefined || stamp.authorKind !== undefined || !hasLease(before)) return "";
  return isNamedAfterLease(key, before) || routineNameOf(key) !== undefined ? "" : (before?.lease ?? "");
}

/** A member limits the time of a request. An operation whose first writer is then unknown gets the ID of an entry. */
function ignoreTimeLimit(error: unknown): void {
  if (!(error instanceof UndoError)) throw error;
}
