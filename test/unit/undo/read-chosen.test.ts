import assert from "node:assert/strict";
import type { Change, Version } from "../../../src/history/change.ts";
import { streakAfter } from "../../../src/history/streak.ts";
import type { ChangeQuery } from "../../../src/lib/api/change-query.ts";
import { type ByteString, EMPTY } from "../../../src/lib/bytes.ts";
import { readChosen } from "../../../src/undo/read-chosen.ts";

const value = "v".repeat(1_000_000) as ByteString;
const keys = {
  ranges: [{ key: "\0" as ByteString, rangeEnd: "\0" as ByteString }],
  has: () => true,
  leavesOut: () => false,
};

/** Returns 1,000 puts to four keys in turn, newest first. The job has made all of them, apart from the given revisions. */
function historyOf(revisionsOfAlice: readonly number[]): Change[] {
  const changes: Change[] = [];
  const stampOf = (author = "") => ({ authorKind: 1, author, timeMs: 1, note: "" });
  for (let revision = 1; revision <= 1_000; revision++) {
    const [key, last] = [`k${revision % 4}` as ByteString, changes[3]];
    const author = revisionsOfAlice.includes(revision) ? "alice" : "job";
    const previous = last && { lease: 0n, streak: last.streak, stamp: stampOf(last.stamp.author) };
    const streak = streakAfter(previous, { key, value, lease: 0n }, stampOf(author));
    const after = { value, lease: "0", createRevision: 1, modRevision: revision, version: revision };
    changes.unshift({ key, revision, before: last?.after, after, stamp: { author }, streak });
  }
  return changes;
}

/** Reads the job's changes from a revision on, and asserts which of them have their values. */
async function assertReads(
  history: readonly Change[],
  from: number,
  needed: readonly number[],
): Promise<void> {
  const inSpan = (span: Pick<ChangeQuery, "from" | "to">) =>
    history.filter(({ revision }) => revision >= span.from && revision <= span.to);
  let valueCount = 0;
  async function* changePages(query: ChangeQuery) {
    const shown = (version?: Version) => (version && query.keysOnly ? { ...version, value: EMPTY } : version);
    for (const change of inSpan(query)) {
      if (!query.keysOnly) valueCount++;
      const changes = [{ ...change, before: shown(change.before), after: shown(change.after) }];
      yield { changes, endsWithinRevision: false, gap: undefined, excluded: [] };
    }
  }
  const query = { keys, from, to: 1_000 };
  const read: Change[] = [];
  for await (const changes of readChosen({ changePages }, query, ({ stamp }) => stamp.author === "job", {}))
    read.push(...changes);
  const revisionsOf = (changes: readonly Change[]) => changes.map(({ revision }) => revision);
  assert.deepEqual(revisionsOf(read), revisionsOf(inSpan(query)));
  for (const { revision, before, after } of read)
    for (const version of [before ?? after!, after!])
      assert.ok(
        version.isThinned ? !needed.includes(revision) : version.value === value,
        `revision ${revision}`,
      );
  assert.ok(valueCount < 50, `${valueCount} values were read`);
}

describe("Reading the chosen changes of a job that has looped with large values", () => {
  it("reads few values, including each key's first and last one", () =>
    assertReads(historyOf([]), 1, [1, 2, 3, 4, 997, 998, 999, 1_000]));

  it("has the values at the start of a period that begins within the loop", () =>
    assertReads(historyOf([]), 300, [300, 301, 302, 303]));

  it("has the values on both sides of another author's change", () =>
    assertReads(historyOf([500]), 1, [496, 504]));

  it("has the values on both sides of changes that are missing", () =>
    assertReads(
      historyOf([]).filter(({ revision }) => revision < 500 || revision > 600),
      1,
      [496, 499, 601, 604],
    ));
});
