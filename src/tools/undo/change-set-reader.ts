/** Finds the change sets of a selection, newest first, for `log` and `undo`. */

import type { Gap } from "../../change-log/index.ts";
import { type ChangeSet, ChangeSetGrouper, PAUSE_MS_MAX } from "../../undo/index.ts";
import { NamespaceSets } from "./namespace-sets.ts";
import type { ChangePage, PastReader } from "./past-reader.ts";
import type { Period, Selection } from "./selection.ts";

/** Number of changes in the first page, which is small so that the first sets appear quickly. */
const FIRST_PAGE_CHANGES = 100;

export class ChangeSetReader {
  /** The gaps that the reader has passed, newest first. */
  readonly gaps: Gap[] = [];
  isDone = false;
  /** The number of changes that have been read, and the time of the oldest. */
  changeCount = 0;
  oldestTime: string | undefined;
  readonly #pastReader: PastReader;
  readonly #selection: Selection;
  readonly #period: Period;
  readonly #pages: AsyncGenerator<ChangePage, void>;
  readonly #grouper: ChangeSetGrouper;
  readonly #namespaces: NamespaceSets;

  constructor(pastReader: PastReader, selection: Selection, period: Period) {
    this.#pastReader = pastReader;
    this.#selection = selection;
    this.#period = period;
    this.#grouper = new ChangeSetGrouper(selection.keys.patterns);
    this.#namespaces = new NamespaceSets(pastReader, selection.keys, period.latest, (set) =>
      this.#grouper.addSet(set),
    );
    this.#pages = pastReader.readChanges({
      ...period,
      ...selection.filters,
      keys: selection.keys,
      keysOnly: true,
      // Only the previous version shows whether a key had a lease.
      hasPrevious: true,
      isPreviousOptional: true,
      expectedCount: FIRST_PAGE_CHANGES,
    });
  }

  /** The number of changes that are in no set, because they concern only keys with leases. */
  get leasedCount(): number {
    return this.#grouper.leasedCount;
  }

  /** Whether `leasedCount` includes Kubernetes' leases or events. */
  get hasLeftOutRoutine(): boolean {
    return this.#grouper.hasLeftOutRoutine;
  }

  /** Reads a page, up to the end of a revision. Returns the sets that are now complete, which may be none. */
  async readMore(): Promise<ChangeSet[]> {
    const complete: ChangeSet[] = [];
    for (;;) {
      const { done, value: page } = await this.#pages.next();
      if (done) {
        this.isDone = true;
        return [
          ...complete,
          ...this.#grouper.remaining(false).map((set) => ({ ...set, isPartial: this.#mayBeCut(set) })),
        ];
      }
      await this.#addPage(page, complete);
      if (!page.endsWithinRevision) return complete;
    }
  }

  /** Returns the sets whose first changes the reader has not found yet. */
  partialSets(): ChangeSet[] {
    return this.isDone ? [] : this.#grouper.remaining(true);
  }

  /** Ends the query. Against etcd, that closes its watch. */
  async close(): Promise<void> {
    await this.#pages.return();
  }

  /** Returns whether a set begins so soon after --since, or after the start of the history, that it may have earlier changes. */
  #mayBeCut({ stamp: { time } }: ChangeSet): boolean {
    const startMs = Math.max(this.#selection.since?.getTime() ?? 0, this.gaps.at(-1)?.toTimeMs ?? 0);
    return time !== undefined && Math.abs(Date.parse(time) - startMs) <= PAUSE_MS_MAX;
  }

  async #addPage({ changes, gap, excluded }: ChangePage, complete: ChangeSet[]): Promise<void> {
    for (const prefix of excluded) this.#pastReader.reportExcluded(prefix);
    if (gap !== undefined) this.gaps.push(gap);
    this.changeCount += changes.length;
    this.oldestTime = changes.at(-1)?.stamp.time ?? this.oldestTime;
    for (const change of changes) {
      if (!this.#selection.includes(change, this.#period) || (await this.#namespaces.absorb(change)))
        continue;
      for (const set of this.#grouper.add(change)) complete.push(set);
    }
  }
}
