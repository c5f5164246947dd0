/**
 * Limits a read of the history to the time since the caller was given each key. ../../auth/DESIGN.md has the rules under
 * "The reach into history".
 */

import {
  type Gap,
  type Interval,
  mayBeInPeriod,
  type PageQuery,
} from "../../../history/change-files/index.ts";
import { splitOperation } from "../../../lib/api/stamp.ts";
import type { Caller } from "../../auth/index.ts";
import { type ChangeResult, MissingChangesError } from "../../change-log/index.ts";
import { FIRST_REVISION } from "../../mvcc/index.ts";
import type { ServiceContext } from "./shared/service-context.ts";

type Node = ServiceContext["operations"]["node"];

const EMPTY_PAGE: ChangeResult = {
  changes: [],
  gap: undefined,
  excluded: [],
  hasOtherKeys: false,
  endsWithinRevision: false,
  next: undefined,
};

/** How far back one caller can read some ranges at one moment. */
export class HistoryReach {
  readonly #node: Node;
  /** The parts of the ranges. The caller can read the state of each at `revision`, and the changes after it. */
  readonly #parts: readonly (Interval & { readonly revision: number })[];
  /** The oldest revision at which the caller can read the state of all ranges. */
  readonly #revision: number;

  /** @throws RequestError if the caller may not read all of the ranges. */
  constructor(node: Node, ranges: readonly Interval[], caller: Caller | undefined) {
    this.#node = node;
    this.#parts = ranges.flatMap((range) => node.authorizer.readGrantsIn(range, caller));
    this.#revision = this.#parts.reduce((latest, { revision }) => Math.max(latest, revision), 0);
  }

  /** @throws MissingChangesError if the caller was given some of the keys after `revision`. */
  async assertReaches(revision: number): Promise<void> {
    if (revision < this.#revision) throw new MissingChangesError(await this.#gap());
  }

  /**
   * Returns one page of a query. A page ends where the readable keys change, so `search` never sees a change that the caller may
   * not read, and its filters reveal nothing about one.
   */
  async readPage(
    query: PageQuery,
    search: (query: PageQuery) => Promise<ChangeResult>,
  ): Promise<ChangeResult> {
    const { to, start, isOldestFirst } = query;
    const from = Math.max(query.from, FIRST_REVISION + 1);
    const revision = start?.revision ?? (isOldestFirst ? from : to);
    if (from > this.#revision || revision < from || revision > to) return await search(query);

    const readable = this.#parts.filter((part) => part.revision < revision);
    const withheld = this.#parts.filter((part) => part.revision >= revision);
    const first = readable.reduce((latest, part) => Math.max(latest, part.revision + 1), from);
    const last = withheld.reduce((earliest, part) => Math.min(earliest, part.revision), to);
    const ranges = withheld.length === 0 ? query.ranges : readable;
    // An operation's query reports whether it has changed other keys, so it needs no gap for keys that it has left alone.
    const isOfOperation = splitOperation(query.operation).operation !== undefined;
    // A reader that stops at a gap must not have received the changes of only some keys.
    if (isOldestFirst && start === undefined && ranges.length > 0 && !isOfOperation)
      return { ...(await this.#withGap(EMPTY_PAGE, query)), next: { revision, sub: 0 } };

    const page =
      ranges.length === 0
        ? EMPTY_PAGE
        : await search({ ...query, ranges, from: first, to: isOldestFirst ? last : to });
    const following = isOldestFirst ? last + 1 : first - 1;
    const isEnd = page.next === undefined && (isOldestFirst || !page.gap?.isStart);
    const isFollowed = isEnd && following >= from && following <= to;
    const isRestWithheld =
      isFollowed && !isOldestFirst && this.#parts.every((part) => part.revision >= following);
    // A page has only one gap, so the gap of the rest needs another page if this one has its own.
    const endsAtGap = isRestWithheld && page.gap === undefined;
    const hasGap =
      endsAtGap || ranges.length === 0 || (withheld.length > 0 && (!isOfOperation || page.hasOtherKeys));
    const next = isFollowed && !endsAtGap ? { revision: following, sub: 0 } : page.next;
    return { ...(hasGap ? await this.#withGap(page, query) : page), next };
  }

  /** Adds the gap to a page, unless the page's own gap shows a loss or covers as much. */
  async #withGap(page: ChangeResult, query: PageQuery): Promise<ChangeResult> {
    if (page.gap !== undefined && (!page.gap.isStart || page.gap.to >= this.#revision)) return page;
    const gap = await this.#gap();
    return mayBeInPeriod(query, gap.fromTimeMs, gap.toTimeMs) ? { ...page, gap } : page;
  }

  async #gap(): Promise<Gap> {
    const { changeLog, commitTimes } = this.#node;
    const to = this.#revision;
    await changeLog.open();
    // Nobody can read these changes any more, so the grant is not the reason.
    if (to <= changeLog.startRevision) return changeLog.gapAround(to);
    const toTimeMs = commitTimes.timeOf(to) ?? (await changeLog.timesOf([to]))[0] ?? 0;
    return { from: FIRST_REVISION + 1, to, fromTimeMs: 0, toTimeMs, isStart: true, isBeforeGrant: true };
  }
}
