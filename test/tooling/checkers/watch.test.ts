import assert from "node:assert/strict";
import * as fc from "fast-check";
import { createPrng } from "../../../src/lib/prng.ts";
import type { EventSeen, WatchHistory, WatchSeen } from "../../support/checkers/history.ts";
import { eventLogOf, Replay, type RevisionEvents } from "../../support/checkers/replay.ts";
import { applyRequest, emptyStore, type StoreState } from "../../support/checkers/store-state.ts";
import { describeViolations } from "../../support/checkers/violation.ts";
import { checkWatches, countEvents, type WatchGuarantee } from "../../support/checkers/watch.ts";
import { legalHistory } from "./legal-history.ts";

/** Returns a log with these revisions. 2: a=1; 3: b=2; 4: a=3 and b=4; 5: a deleted; 6: a=5; 7: b=6. */
function sampleLog(): RevisionEvents[] {
  const log: RevisionEvents[] = [];
  let state: StoreState = emptyStore;
  const writes: (readonly [string, string | undefined])[][] = [
    [["a", "1"]],
    [["b", "2"]],
    [
      ["a", "3"],
      ["b", "4"],
    ],
    [["a", undefined]],
    [["a", "5"]],
    [["b", "6"]],
  ];
  for (const write of writes) {
    const success = write.map(([key, value]) =>
      value === undefined
        ? { kind: "delete" as const, key, rangeEnd: "" }
        : { kind: "put" as const, key, value, lease: "" },
    );
    const outcome = applyRequest(state, { kind: "txn", compares: [], success, failure: [] });
    state = outcome.state;
    log.push({ revision: state.revision, events: outcome.events });
  }
  return log;
}

const log = sampleLog();
const replay = new Replay(log);
const at = (revision: number): readonly EventSeen[] => log[revision - 2]!.events;
const created: WatchSeen = { kind: "created", atMs: 0, revision: 7 };
const events = (...list: (readonly EventSeen[])[]): WatchSeen => ({
  kind: "events",
  atMs: 1,
  revision: 7,
  events: list.flat(),
});
const watch = (responses: WatchSeen[], changed: Partial<WatchHistory> = {}): WatchHistory => ({
  client: 1,
  key: "a",
  rangeEnd: "\0",
  startRevision: 2,
  prevKv: true,
  responses,
  ...changed,
});
const violated = (history: WatchHistory): string[] => [
  ...new Set(checkWatches([history], replay).map(({ guarantee }) => guarantee.replace("watch: ", ""))),
];

describe("The checker of recorded watch responses", () => {
  const whole = [created, events(at(2), at(3)), events(at(4)), events(at(5), at(6), at(7))];

  it("accepts a watch that receives every event once and in order", () => {
    assert.deepEqual(violated(watch(whole)), []);
    assert.equal(countEvents([watch(whole)]), 7);
  });

  it("reports no violation for a watch that receives progress notifications and resumes where it was interrupted", () => {
    const progress = (revision: number): WatchSeen => ({ kind: "progress", atMs: 1, revision });
    const resumed: WatchSeen = { kind: "resumed", atMs: 2, fromRevision: 4 };
    const seen = [created, events(at(2), at(3)), progress(3), resumed, created, events(at(4)), events(at(5))];
    assert.deepEqual(violated(watch([...seen, progress(5), events(at(6))])), []);
  });

  it("accepts a watch that is cancelled as compacted and reopened at the compaction revision", () => {
    const seen: WatchSeen[] = [created, { kind: "compacted", atMs: 1, compactRevision: 6 }];
    assert.deepEqual(violated(watch(seen)), []);
    assert.deepEqual(
      violated(watch([...seen, { kind: "resumed", atMs: 2, fromRevision: 6 }, events(at(6))])),
      [],
    );
  });

  it("expects a watch without a start revision to begin with the next event", () => {
    const seen: WatchSeen[] = [{ kind: "created", atMs: 0, revision: 4 }, events(at(5)), events(at(6))];
    assert.deepEqual(violated(watch(seen, { startRevision: 0 })), []);
  });

  const b = { key: "b" };
  const put6 = at(6)[0]!;
  const cases: readonly (readonly [string, WatchGuarantee[], WatchHistory])[] = [
    [
      "an event for a key outside the watched range",
      ["filter"],
      watch([created, events(at(2))], { ...b, rangeEnd: "" }),
    ],
    [
      "events out of order",
      ["ordered", "reliable"],
      watch([created, events(at(2)), events(at(4)), events(at(3))]),
    ],
    [
      "a duplicate event",
      ["unique", "ordered"],
      watch([created, events(at(2)), events(at(3)), events(at(2))]),
    ],
    [
      "a revision split over two responses",
      ["atomic"],
      watch([created, events(at(2), at(3)), events(at(4).slice(0, 1)), events(at(4).slice(1))]),
    ],
    [
      "progress that goes backward",
      ["bookmarkable"],
      watch([...whole, { kind: "progress", atMs: 2, revision: 6 }]),
    ],
    [
      "a progress notification ahead of the delivered events",
      ["bookmarkable"],
      watch([created, events(at(2)), { kind: "progress", atMs: 2, revision: 4 }]),
    ],
    [
      "an event at or below an earlier progress notification",
      ["bookmarkable"],
      watch([created, { kind: "progress", atMs: 2, revision: 4 }, events(at(3))]),
    ],
    ["a missing first event", ["resumable"], watch([created, events(at(3))])],
    ["an event left out in the middle", ["reliable"], watch([created, events(at(2)), events(at(4))])],
    [
      "one of two events of a revision left out",
      ["reliable"],
      watch([created, events(at(2), at(3), at(4).slice(1))]),
    ],
    [
      "an event that never happened",
      ["reliable"],
      watch([created, events(at(2)), events([{ ...at(3)[0]!, kv: { ...at(3)[0]!.kv, value: "9" } }])]),
    ],
    [
      "an event lost across a resumption",
      ["resumable"],
      watch([created, events(at(2)), { kind: "resumed", atMs: 1, fromRevision: 3 }, created, events(at(4))]),
    ],
    [
      "a wrong previous value",
      ["prevKv"],
      watch([created, events(at(2), at(3)), events(at(4).map((event) => ({ ...event, prev: event.kv })))]),
    ],
    [
      "a key creation that is reported as an update",
      ["isCreate", "reliable"],
      watch([created, events([{ ...put6, kv: { ...put6.kv, createRevision: 2 } }])], { startRevision: 6 }),
    ],
    [
      "a header revision lower than its events",
      ["header"],
      watch([created, { ...events(at(2)), revision: 1 } as WatchSeen]),
    ],
    ["events before the watch was created", ["protocol"], watch([events(at(2))])],
    [
      "an event after the watch was cancelled",
      ["protocol"],
      watch([created, { kind: "compacted", atMs: 1, compactRevision: 3 }, events(at(2))]),
    ],
    [
      "a compaction error for a watch that starts above the compaction revision",
      ["compaction"],
      watch([created, { kind: "compacted", atMs: 1, compactRevision: 3 }], { startRevision: 5 }),
    ],
    [
      "a compaction error for a watch that was up to date",
      ["compaction"],
      watch([created, { kind: "compacted", atMs: 1, compactRevision: 6, wasUpToDate: true }]),
    ],
    [
      "an event before the requested start revision",
      ["future"],
      watch([created, events(at(4))], { startRevision: 6 }),
    ],
  ];
  for (const [what, guarantees, history] of cases) {
    it(`detects ${what}`, () => {
      const found = violated(history);
      for (const guarantee of guarantees)
        assert.ok(found.includes(guarantee), `expected ${guarantee} among ${found}`);
    });
  }

  it("reconstructs the events of every revision from a watch of all keys", () => {
    assert.deepEqual(eventLogOf(watch(whole)), log);
  });

  it("reports a problem if the reference list of expected events skips a revision", () => {
    assert.deepEqual(new Replay(log).problems, []);
    assert.notDeepEqual(new Replay(log.filter(({ revision }) => revision !== 4)).problems, []);
    assert.notDeepEqual(new Replay(log.filter(({ revision }) => revision !== 2)).problems, []);
  });

  it("accepts random valid watch histories, and detects missing events in a watch that was never resumed", async () => {
    const size = fc.record({ seed: fc.integer(), operations: fc.integer({ min: 5, max: 60 }) });
    await fc.assert(
      fc.property(size, ({ seed, operations }) => {
        const history = legalHistory(seed, { operations, clients: 3 });
        const state = new Replay(history.log);
        const violations = checkWatches(history.watches, state);
        assert.deepEqual(violations, [], describeViolations(violations));
        const prng = createPrng(seed);
        for (const legal of history.watches) {
          const indexes = legal.responses.flatMap((seen, i) => (seen.kind === "events" ? [i] : []));
          // Dropping the last response is not a violation, because it may still be in flight.
          if (indexes.length < 2) continue;
          const left = indexes[prng.below(indexes.length - 1)]!;
          const responses = legal.responses.filter((_, i) => i !== left);
          const isResumed = responses.some((seen) => seen.kind === "resumed");
          if (!isResumed) assert.notDeepEqual(checkWatches([{ ...legal, responses }], state), []);
        }
      }),
      { numRuns: 200 },
    );
  });
});
