import { strict as assert } from "node:assert";
import { watchFilter } from "../../../../src/codec/index.ts";
import { createPrng } from "../../../../src/lib/prng.ts";
import { WatchHub, watchCatchUpLimits } from "../../../../src/server/watch/index.ts";
import { createStore, op, putOf, txnOf, yieldControl } from "../mvcc/store-fixture.ts";
import {
  bytes,
  createRequest,
  describeEvents,
  ManualClock,
  RecordingSink,
  WatchFixture,
} from "./watch-fixture.ts";

const catchUp = { ...watchCatchUpLimits, dispatchRecordsMax: 2, stepsPerTimeCheck: 1 };

/**
 * Sets up a large commit at revision 2 that is still being matched. Two events for a watcher of "w" are
 * deferred behind it, and the first is compacted.
 */
function createFixtureWithDeferredEvents() {
  const fixture = new WatchFixture(catchUp);
  const { stream, sink } = fixture.open();
  stream.create(createRequest({ key: bytes("w") }));
  sink.take();
  // Every read of the clock now exceeds the time slice.
  fixture.clock.readStepMs = 10;
  fixture.put("a", "b", "c");
  fixture.put("w");
  fixture.put("w");
  fixture.source.compact(4);
  const eventsInTheEnd = (): string[] => {
    fixture.clock.readStepMs = 0;
    fixture.clock.advance(10_000);
    return sink.take().flatMap(describeEvents);
  };
  return { fixture, eventsInTheEnd };
}

describe("Delivery of large writes to watchers", () => {
  it("stops blocking compaction if the watch subsystem is closed partway through the delivery", () => {
    const fixture = new WatchFixture({ dispatchRecordsMax: 2, stepsPerTimeCheck: 1 });
    const { stream } = fixture.open();
    stream.create(createRequest({ key: bytes("c") }));
    fixture.clock.readStepMs = 10;
    fixture.put("a", "b", "c");
    assert.equal(fixture.source.pins.length, 1);
    fixture.hub.close();
    assert.deepEqual([fixture.source.pins.length, fixture.clock.timerCount], [0, 0]);
  });

  it("is asynchronous even for a write of few keys, if those keys match very many watched ranges", () => {
    const fixture = new WatchFixture({ dispatchMatchesMax: 5 });
    const { stream, sink } = fixture.open();
    for (const end of ["l", "m", "n"])
      stream.create(createRequest({ key: bytes("k"), rangeEnd: bytes(end) }));
    sink.take();
    fixture.put("k1", "k2");
    assert.deepEqual(sink.take().map(describeEvents), Array(3).fill(["put k1@2", "put k2@2"]));
    fixture.put("k1", "k2", "k3");
    assert.deepEqual(sink.take(), [], "nine matches must exceed the limit for synchronous dispatch");
    fixture.put("k4");
    fixture.clock.advance(100);
    const events = ["put k1@3", "put k2@3", "put k3@3", "put k4@4"];
    assert.deepEqual(sink.take().map(describeEvents), Array(3).fill(events));
    fixture.put("k1");
    assert.equal(sink.take().length, 3, "the watchers must be synced again");
  });

  it("yields to the event loop even if every watcher filters out the events", () => {
    const fixture = new WatchFixture({ dispatchMatchesMax: 5, stepsPerTimeCheck: 5 });
    const { stream, sink } = fixture.open();
    fixture.put("k1", "k2", "k3");
    for (const end of ["l", "m", "n", "o", "p"]) {
      const filters = [watchFilter.noDelete];
      stream.create(createRequest({ key: bytes("k"), rangeEnd: bytes(end), filters }));
    }
    sink.take();
    fixture.clock.readStepMs = 10;
    fixture.delete("k1", "k2", "k3");
    assert.equal(fixture.source.pins.length, 1, "the commit must still be in the process of being matched");
    fixture.clock.readStepMs = 0;
    fixture.clock.advance(1_000);
    assert.deepEqual([fixture.source.pins, sink.take()], [[], []]);
  });

  it("does not delay other watchers for long if many watchers filter out the events of a large delete", () => {
    const fixture = new WatchFixture({ dispatchRecordsMax: 2, stepsPerTimeCheck: 10, timeSliceMs: 0 });
    const keys = Array.from({ length: 100 }, (_, i) => `k${i}`);
    fixture.put(...keys);
    const { stream, sink } = fixture.open();
    for (let i = 0; i < 50; i++) {
      const range = { key: bytes("k"), rangeEnd: bytes("l") };
      stream.create(createRequest({ ...range, filters: [watchFilter.noDelete] }));
    }
    stream.create(createRequest({ key: bytes("w") }));
    fixture.clock.advance(1_000);
    sink.take();
    fixture.delete(...keys);
    fixture.put("w");
    let slices = 0;
    for (; sink.deliveries.length === 0; slices++) fixture.clock.runNext();
    assert.ok(slices < 50, `other watchers waited for ${slices} time slices`);
    fixture.put("k1");
    assert.equal(sink.take().length, 51);
  });

  it("does not lose the events of small writes between two large writes, even if their revisions are compacted", () => {
    const { fixture, eventsInTheEnd } = createFixtureWithDeferredEvents();
    fixture.put("a", "b", "c");
    assert.deepEqual(eventsInTheEnd(), ["put w@3", "put w@4"]);
    assert.deepEqual(
      fixture.source.pins,
      [],
      "the pin must be released once all watchers have read the events",
    );
  });

  it("does not lose waiting events to compaction if a later write's events have to be read from the store's history", () => {
    const { fixture, eventsInTheEnd } = createFixtureWithDeferredEvents();
    fixture.source.apply(["a", "b", "c"].map((key) => ({ kind: "delete", key }) as const));
    fixture.hub.notify(5, undefined);
    assert.deepEqual(eventsInTheEnd(), ["put w@3", "put w@4"]);
    assert.deepEqual(
      fixture.source.pins,
      [],
      "the pin must be released once all watchers have read the events",
    );
  });

  it("does not lose the events of later writes if the real MVCC store compacts their revisions during the delivery", async () => {
    const { store } = createStore();
    const clock = new ManualClock();
    const source = store.watchSource;
    const hub = new WatchHub({ source, clock, prng: createPrng(7), progressIntervalMs: 1_000, catchUp });
    store.onCommit(hub.notify);
    const sink = new RecordingSink();
    hub.openStream(sink).create(createRequest({ key: bytes("w") }));
    const large = txnOf({ success: ["a", "b", "c", "d"].map((key) => op.put(key)) });
    clock.readStepMs = 10;
    store.txn(large);
    store.put(putOf("w", "first"));
    store.put(putOf("w", "second"));
    store.compact(4);
    store.txn(large);
    for (let i = 0; i < 100; i++) {
      clock.runNext();
      for (let iterations = 0; iterations < 20; iterations++) await yieldControl();
    }
    assert.deepEqual(sink.take().flatMap(describeEvents), ["put w@3", "put w@4"]);
  });
});
