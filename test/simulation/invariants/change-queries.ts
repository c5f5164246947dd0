/** Compares what a member's query for changes returns, from its store and its change log, with the committed history. */

import type { Gap, PageQuery, StoredChange } from "../../../src/history/change-files/index.ts";
import { OPEN_END, toUtf8 } from "../../../src/lib/bytes.ts";
import { type ChangeLog, queryChanges } from "../../../src/server/change-log/index.ts";
import type { Observers } from "../members/observers.ts";
import type { Random } from "../random.ts";
import { type GoldenHistory, recordText } from "./golden-history.ts";

const INVARIANT = "a query returns every committed change or names a gap";
/** Maximum number of revisions in one query, which keeps the cost of a long run linear. */
const REVISIONS_MAX = 3_000;

/** The outcome of a check that has passed. */
export interface CheckedChanges {
  /** Number of changes that were returned although the store had compacted them. */
  readonly compactedChanges: number;
  readonly gaps: number;
}

/** Reads all pages of a random query for all keys. Rejects if the member stops or installs a snapshot meanwhile. */
export async function checkChangeQuery(
  memberId: bigint,
  changeLog: ChangeLog,
  { golden, violationRecorder }: Observers,
  random: Random,
): Promise<CheckedChanges> {
  const { currentRevision, compactRevision } = changeLog.state.store;
  const from = random.between(1, Math.max(1, currentRevision - REVISIONS_MAX));
  const query: PageQuery = {
    ranges: [{ key: OPEN_END, rangeEnd: OPEN_END }],
    from,
    to: Math.min(currentRevision, from + REVISIONS_MAX),
    isOldestFirst: random.chance(0.5),
    hasPrevious: true,
    limit: random.pick([50, 1_000]),
    sizeBytesMax: random.pick([20_000, 4_000_000]),
  };
  const changesAt = new Map<number, StoredChange[]>();
  const gaps: Gap[] = [];
  let compactedChanges = 0;
  let start: PageQuery["start"];
  do {
    const page = await queryChanges(changeLog, { ...query, start }, changeLog.pause);
    for (const change of page.changes) {
      const { modRevision } = change.record;
      if (!changesAt.has(modRevision)) changesAt.set(modRevision, []);
      changesAt.get(modRevision)!.push(change);
      if (modRevision < compactRevision) compactedChanges++;
    }
    if (page.gap !== undefined) gaps.push(page.gap);
    start = page.next;
  } while (start !== undefined);
  const problem = wrongRecords(golden, query, changesAt, gaps) ?? wrongPrevious(golden, changesAt);
  if (problem !== undefined) {
    const detail = `member ${memberId}, ${JSON.stringify({ ...query, gaps })}: ${problem}`;
    violationRecorder.fail(INVARIANT, detail.slice(0, 2_000));
  }
  return { compactedChanges, gaps: gaps.length };
}

type ChangesByRevision = ReadonlyMap<number, readonly StoredChange[]>;

function wrongRecords(
  golden: GoldenHistory,
  { from, to }: PageQuery,
  changesAt: ChangesByRevision,
  gaps: readonly Gap[],
): string | undefined {
  const outside = [...changesAt.keys()].find((revision) => revision < from || revision > to);
  if (outside !== undefined) return `revision ${outside} was not requested`;
  for (let revision = from; revision <= to; revision++) {
    const text = (changesAt.get(revision) ?? []).map(({ record }) => recordText(record)).join("\n");
    const committed = golden.textAt(revision);
    // A file can become unreadable between two pages of one revision.
    const isInGap = gaps.some((gap) => revision >= gap.from && revision <= gap.to);
    if (isInGap ? !committed.startsWith(text) : committed !== text)
      return `revision ${revision} is\n${text}\nnot\n${committed}`;
  }
  return undefined;
}

function wrongPrevious(golden: GoldenHistory, changesAt: ChangesByRevision): string | undefined {
  const versions = new Map<string, string>();
  for (const { revision, events } of golden.log) {
    for (const { record, previous } of changesAt.get(revision) ?? []) {
      const key = toUtf8(record.key);
      const committed = record.createRevision === revision ? undefined : versions.get(key);
      const returned = previous && `${previous.modRevision} ${toUtf8(previous.value)}`;
      if (returned !== committed)
        return `${key} before revision ${revision} is ${returned}, not ${committed}`;
    }
    for (const { type, kv } of events) {
      if (type === "delete") versions.delete(kv.key);
      else versions.set(kv.key, `${revision} ${kv.value}`);
    }
  }
  return undefined;
}
