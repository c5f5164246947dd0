/**
 * A property test that checks the watch hub, on any engine, against the full history. It mixes random
 * commits, watch requests, backpressure, compactions and snapshots.
 */

import { strict as assert } from "node:assert";
import * as fc from "fast-check";
import type { WatchCreateRequest, WatchId } from "../../src/codec/index.ts";
import type { WatchDelivery, WatchStream } from "../../src/server/mvcc/index.ts";
import type { VersionedRecord } from "../../src/server/storage/index.ts";
import { inRange } from "../support/in-range.ts";
import { yieldControl } from "../unit/server/mvcc/store-fixture.ts";
import {
  bytes,
  createRequest,
  EngineSource,
  type Operation,
  type RecordingSink,
  WatchFixture,
} from "../unit/server/watch/watch-fixture.ts";
import type { CreateEngine } from "./engine-fixture.ts";

const keys = ["a", "b", "c", "d"];

type Step =
  | { readonly kind: "commit"; readonly operations: Operation[] }
  | { readonly kind: "create"; readonly stream: number; readonly request: Shape }
  /** Creates the same watcher on every stream, so that the watchers share batches. */
  | { readonly kind: "createAlike"; readonly request: Shape }
  | { readonly kind: "cancel"; readonly stream: number; readonly watch: number }
  | { readonly kind: "progress"; readonly stream: number }
  | { readonly kind: "squeeze"; readonly stream: number; readonly capacity: number }
  | { readonly kind: "resume"; readonly stream: number; readonly capacity: number }
  | { readonly kind: "compact"; readonly back: number }
  | { readonly kind: "snapshot"; readonly transactions: Operation[][]; readonly compactBack: number }
  | { readonly kind: "timer" }
  | { readonly kind: "disk"; readonly iterations: number }
  | { readonly kind: "wait"; readonly durationMs: number };

interface Shape {
  readonly start: string;
  readonly end: string;
  /** Start revision relative to the current revision. Undefined means start_revision 0. */
  readonly offset: number | undefined;
  readonly filters: number[];
  readonly prevKv: boolean;
  readonly progressNotify: boolean;
}

const operation: fc.Arbitrary<Operation> = fc.record({
  kind: fc.constantFrom("put", "put", "delete"),
  key: fc.constantFrom(...keys),
});
const operations = fc.array(operation, { minLength: 1, maxLength: 4 });
const stream = fc.nat(2);
const shape: fc.Arbitrary<Shape> = fc.record({
  start: fc.constantFrom("", ...keys),
  end: fc.constantFrom("", "\0", "b", "c", "e"),
  offset: fc.option(fc.integer({ min: -30, max: 4 }), { nil: undefined }),
  filters: fc.subarray([0, 1]),
  prevKv: fc.boolean(),
  progressNotify: fc.boolean(),
});
const step: fc.Arbitrary<Step> = fc.oneof(
  { weight: 8, arbitrary: fc.record({ kind: fc.constant("commit" as const), operations }) },
  { weight: 4, arbitrary: fc.record({ kind: fc.constant("create" as const), stream, request: shape }) },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant("createAlike" as const), request: shape }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("cancel" as const), stream, watch: fc.nat(3) }) },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant("progress" as const), stream }) },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant("squeeze" as const), stream, capacity: fc.nat(3) }) },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant("resume" as const), stream, capacity: fc.nat(4) }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("compact" as const), back: fc.nat(6) }) },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constant("snapshot" as const),
      transactions: fc.array(operations, { maxLength: 4 }),
      compactBack: fc.nat(10),
    }),
  },
  { weight: 6, arbitrary: fc.constant({ kind: "timer" as const }) },
  {
    weight: 4,
    arbitrary: fc.record({ kind: fc.constant("disk" as const), iterations: fc.integer({ min: 1, max: 3 }) }),
  },
  {
    weight: 2,
    arbitrary: fc.record({ kind: fc.constant("wait" as const), durationMs: fc.constantFrom(0, 1, 30, 150) }),
  },
);

/** The expected and the observed deliveries of one watcher. */
interface Expectation {
  readonly request: WatchCreateRequest;
  /** The first revision whose matching events the watcher must receive. */
  readonly from: number;
  readonly seen: WatchDelivery[];
  ended: "no" | "cancelled" | "compacted";
  /** The revision of the latest progress notification. No event at or below it may follow. */
  progressRevision: number;
}

class Checker {
  readonly fixture: WatchFixture<EngineSource>;
  readonly stream: WatchStream;
  readonly sink: RecordingSink;
  readonly active = new Map<WatchId, Expectation>();
  readonly finished: Expectation[] = [];
  /** Ids of watchers that were cancelled as compacted and that the client has not cancelled yet. */
  readonly compacted = new Set<WatchId>();
  #pending: { request: WatchCreateRequest; from: number } | undefined;

  constructor(fixture: WatchFixture<EngineSource>) {
    this.fixture = fixture;
    const { stream, sink } = fixture.open();
    this.stream = stream;
    this.sink = sink;
    sink.onSend = (delivery) => this.#check(delivery);
  }

  create(shape: Shape): void {
    const { currentRevision } = this.fixture.source;
    const request = createRequest({
      key: bytes(shape.start),
      rangeEnd: bytes(shape.end),
      startRevision: shape.offset === undefined ? 0 : Math.max(1, currentRevision + shape.offset),
      filters: shape.filters,
      prevKv: shape.prevKv,
      progressNotify: shape.progressNotify,
    });
    const from = request.startRevision === 0 ? currentRevision + 1 : request.startRevision;
    this.#pending = { request, from };
    this.stream.create(request);
    assert.equal(this.#pending, undefined, "a create request must get its response synchronously");
  }

  #check(delivery: WatchDelivery): void {
    const { watchId, revision, events } = delivery;
    const { source } = this.fixture;
    if (delivery.created) {
      this.#checkCreated(delivery);
      return;
    }
    if (watchId === -1) {
      assert.equal(events.length, 0);
      assert.equal(revision, source.currentRevision);
      for (const watcher of this.active.values()) watcher.progressRevision = revision;
      return;
    }
    if (delivery.canceled && this.compacted.delete(watchId)) return;
    const watcher = this.active.get(watchId);
    assert(watcher !== undefined, 'nothing may be delivered before "created" or after "canceled"');
    if (delivery.canceled) {
      watcher.ended = delivery.compactRevision === 0 ? "cancelled" : "compacted";
      if (watcher.ended === "compacted") {
        this.compacted.add(watchId);
        assert.equal(revision, 0);
        assert.equal(delivery.compactRevision, source.compactRevision);
        const last = watcher.seen.at(-1)?.events.at(-1)?.event.kv.modRevision ?? 0;
        assert(Math.max(watcher.from, last + 1, watcher.progressRevision + 1) < source.compactRevision);
      }
      this.active.delete(watchId);
      this.finished.push(watcher);
      return;
    }
    if (events.length === 0) {
      assert.equal(revision, source.currentRevision);
      assert(watcher.request.progressNotify);
      watcher.progressRevision = revision;
      return;
    }
    assert(
      events[0]!.event.kv.modRevision > watcher.progressRevision,
      "no event may be at or below the revision of a progress notification",
    );
    assert(
      events.at(-1)!.event.kv.modRevision <= revision,
      "the header revision must not be below the events",
    );
    for (const { event } of events) this.#checkPrevious(watcher, event);
    watcher.seen.push(delivery);
  }

  #checkCreated(delivery: WatchDelivery): void {
    assert(this.#pending !== undefined);
    const { request, from } = this.#pending;
    this.#pending = undefined;
    const start = request.key === "" ? "\0" : request.key;
    const { rangeEnd } = request;
    if (rangeEnd !== "" && rangeEnd !== "\0" && start >= rangeEnd) {
      assert.equal(delivery.cancelReason, "mvcc: watcher range is empty");
      return;
    }
    assert.equal(delivery.canceled, false);
    assert(!this.active.has(delivery.watchId));
    this.active.set(delivery.watchId, { request, from, seen: [], ended: "no", progressRevision: 0 });
  }

  #checkPrevious(watcher: Expectation, event: WatchDelivery["events"][number]["event"]): void {
    const { source } = this.fixture;
    const { key, modRevision } = event.kv;
    const previous = source.atInFullHistory(key, modRevision - 1);
    const isWanted = watcher.request.prevKv && modRevision - 1 >= source.compactRevision;
    if (isWanted) assert.equal(event.prevKv?.modRevision, previous?.modRevision);
    else if (!watcher.request.prevKv) assert.equal(event.prevKv, undefined);
  }

  checkAtEnd(): void {
    assert.equal(this.sink.overruns, 0, "no events may be sent while the sink is full");
    for (const watcher of [...this.active.values(), ...this.finished]) {
      const expected = this.fixture.source.all.filter((record) => matches(record, watcher)).map(name);
      const seen = watcher.seen.flatMap(({ events }) =>
        events.map(({ event }) => `${event.type}:${event.kv.key}@${event.kv.modRevision}`),
      );
      const compared = watcher.ended === "no" ? expected : expected.slice(0, seen.length);
      assert.deepEqual(seen, compared);
      checkBatches(watcher);
    }
  }
}

function matches(record: VersionedRecord, { request, from }: Expectation): boolean {
  const start = request.key === "" ? bytes("\0") : request.key;
  if (record.modRevision < from || !inRange(record.key, start, request.rangeEnd)) return false;
  return !request.filters.includes(record.tombstone ? 1 : 0);
}

function name(record: VersionedRecord): string {
  return `${record.tombstone ? 1 : 0}:${record.key}@${record.modRevision}`;
}

/** Asserts that every event is newer than the previous header and that no response exceeds the revision limit. */
function checkBatches({ seen }: Expectation): void {
  let last = 0;
  for (const { events, revision } of seen) {
    const revisions = new Set(events.map(({ event }) => event.kv.modRevision));
    assert(revisions.size <= 3);
    assert(Math.min(...revisions) > last, "no event may follow a header revision that covers it");
    last = revision;
  }
}

async function perform(fixture: WatchFixture<EngineSource>, checkers: Checker[], step: Step): Promise<void> {
  const { source, hub, clock } = fixture;
  switch (step.kind) {
    case "commit":
      await source.load(step.operations);
      fixture.commit(...step.operations);
      return;
    case "create":
      checkers[step.stream]!.create(step.request);
      return;
    case "createAlike":
      for (const checker of checkers) checker.create(step.request);
      return;
    case "cancel": {
      const checker = checkers[step.stream]!;
      const expectsResponse = checker.active.has(step.watch) || checker.compacted.has(step.watch);
      const before = checker.sink.deliveries.length;
      checker.stream.cancel(step.watch);
      assert.equal(checker.sink.deliveries.length, before + (expectsResponse ? 1 : 0));
      return;
    }
    case "progress":
      checkers[step.stream]!.stream.requestProgress();
      return;
    case "squeeze":
      checkers[step.stream]!.sink.capacity = step.capacity;
      return;
    case "resume": {
      const { sink, stream } = checkers[step.stream]!;
      sink.capacity = step.capacity + 1;
      sink.isFull = false;
      stream.resume();
      return;
    }
    case "compact": {
      const revision = source.currentRevision - step.back;
      if (revision > source.compactRevision && revision > 0) source.compact(revision);
      await source.remove();
      return;
    }
    case "snapshot":
      await source.replaceBy(step.transactions, step.compactBack);
      hub.storeReplaced();
      return;
    case "disk":
      for (let i = 0; i < step.iterations; i++) await yieldControl();
      return;
    case "timer":
      clock.runNext();
      return;
    case "wait":
      clock.advance(step.durationMs);
  }
}

/** Defines the watch hub's property test for one engine. */
export function watchHubSuite(name: string, createEngine: CreateEngine, numRuns: number): void {
  describe(`Watch event delivery on ${name}, under random backpressure, compactions and snapshots`, () => {
    it("sends each active watcher exactly the events that match it, once and in order", async () => {
      await fc.assert(
        fc.property(
          fc.array(step, { minLength: 5, maxLength: 80 }),
          fc.array(operations, { maxLength: 30 }),
          fc.constantFrom(0, 1),
          fc.constantFrom(1, 3),
          fc.constantFrom(1, 2, 256),
          fc.constantFrom(1, 2, 100),
          fc.constantFrom(0, 6, 1_000),
          async (
            steps,
            history,
            readStepMs,
            timeSliceMs,
            pageRecordsMax,
            dispatchRecordsMax,
            previousBytesMax,
          ) => {
            const underTest = await createEngine();
            const limits = {
              batchRevisionsMax: 3,
              batchBytesMax: 40,
              scanRecordsMax: 7,
              pageRecordsMax,
              dispatchRecordsMax,
              dispatchMatchesMax: dispatchRecordsMax,
              previousBytesMax,
              watchersMax: 4,
              nearRevisions: 3,
              stepsPerTimeCheck: 1,
              timeSliceMs,
            };
            const fixture = new WatchFixture(limits, new EngineSource(underTest.engine));
            fixture.clock.readStepMs = readStepMs;
            const checkers = [0, 1, 2].map(() => new Checker(fixture));
            for (const transaction of history)
              await perform(fixture, checkers, { kind: "commit", operations: transaction });
            for (const one of steps) await perform(fixture, checkers, one);
            for (const { sink, stream } of checkers) {
              sink.capacity = Number.POSITIVE_INFINITY;
              sink.isFull = false;
              stream.resume();
            }
            for (let round = 0; round < 40 + 4 * fixture.source.all.length; round++) {
              fixture.clock.advance(100);
              await underTest.settle?.();
            }
            for (const checker of checkers) checker.checkAtEnd();
            const {
              slowWatcherCount: slow,
              pendingEventCount: pendingEvents,
              watcherCount: watchers,
            } = fixture.hub;
            assert.deepEqual({ slow, pendingEvents }, { slow: 0, pendingEvents: 0 });
            assert.equal(
              watchers,
              checkers.reduce((sum, { active }) => sum + active.size, 0),
            );
            for (const { stream, sink, active } of checkers) {
              sink.take();
              stream.requestProgress();
              const isWaiting = [...active.values()].some(
                ({ request }) => request.startRevision > fixture.source.currentRevision,
              );
              assert.equal(sink.deliveries.length, active.size > 0 && !isWaiting ? 1 : 0);
            }
            await underTest.close?.();
          },
        ),
        { numRuns },
      );
    });
  });
}
