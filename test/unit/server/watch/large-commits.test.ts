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
  WatchWorld,
} from "./watch-fixture.ts";

const catchUp = { ...watchCatchUpLimits, dispatchRecordsMax: 2, stepsPerTimeCheck: 1 };

/** A large commit @2 is being looked through; two events for a watcher of "w" wait behind it, the first compacted. */
function createWorldWithEventsKeptBack() {
  const world = new WatchWorld(catchUp);
  const { stream, sink } = world.open();
  stream.create(createRequest({ key: bytes("w") }));
  sink.take();
  // Each look at the clock finds a bite's time gone.
  world.clock.readStepMs = 10;
  world.put("a", "b", "c");
  world.put("w");
  world.put("w");
  world.source.compact(4);
  const eventsInTheEnd = (): string[] => {
    world.clock.readStepMs = 0;
    world.clock.advance(10_000);
    return sink.take().flatMap(describeEvents);
  };
  return { world, eventsInTheEnd };
}

describe("LargeCommits", () => {
  it("keep history for nobody once the hub is closed, though they were not looked through", () => {
    const world = new WatchWorld({ dispatchRecordsMax: 2, stepsPerTimeCheck: 1 });
    const { stream } = world.open();
    stream.create(createRequest({ key: bytes("c") }));
    world.clock.readStepMs = 10;
    world.put("a", "b", "c");
    assert.equal(world.source.pins.length, 1);
    world.hub.close();
    assert.deepEqual([world.source.pins.length, world.clock.timerCount], [0, 0]);
  });

  it("are those of few records too that concern watchers of very many ranges", () => {
    const world = new WatchWorld({ dispatchMatchesMax: 5 });
    const { stream, sink } = world.open();
    for (const end of ["l", "m", "n"])
      stream.create(createRequest({ key: bytes("k"), rangeEnd: bytes(end) }));
    sink.take();
    world.put("k1", "k2");
    assert.deepEqual(sink.take().map(describeEvents), Array(3).fill(["put k1@2", "put k2@2"]));
    world.put("k1", "k2", "k3");
    assert.deepEqual(sink.take(), [], "nine events are too many for one turn");
    world.put("k4");
    world.clock.advance(100);
    const events = ["put k1@3", "put k2@3", "put k3@3", "put k4@4"];
    assert.deepEqual(sink.take().map(describeEvents), Array(3).fill(events));
    world.put("k1");
    assert.equal(sink.take().length, 3, "and they are live again");
  });

  it("let others have turns where each record is of very many ranges whose watchers do not want it", () => {
    const world = new WatchWorld({ dispatchMatchesMax: 5, stepsPerTimeCheck: 5 });
    const { stream, sink } = world.open();
    world.put("k1", "k2", "k3");
    for (const end of ["l", "m", "n", "o", "p"]) {
      const filters = [watchFilter.noDelete];
      stream.create(createRequest({ key: bytes("k"), rangeEnd: bytes(end), filters }));
    }
    sink.take();
    world.clock.readStepMs = 10;
    world.delete("k1", "k2", "k3");
    assert.equal(world.source.pins.length, 1, "it is still being looked through");
    world.clock.readStepMs = 0;
    world.clock.advance(1_000);
    assert.deepEqual([world.source.pins, sink.take()], [[], []]);
  });

  it("look once at watchers of a range who want no deletes, however many keys are deleted", () => {
    const world = new WatchWorld({ dispatchRecordsMax: 2, stepsPerTimeCheck: 10, timeSliceMs: 0 });
    const keys = Array.from({ length: 100 }, (_, i) => `k${i}`);
    world.put(...keys);
    const { stream, sink } = world.open();
    for (let i = 0; i < 50; i++) {
      const range = { key: bytes("k"), rangeEnd: bytes("l") };
      stream.create(createRequest({ ...range, filters: [watchFilter.noDelete] }));
    }
    stream.create(createRequest({ key: bytes("w") }));
    world.clock.advance(1_000);
    sink.take();
    world.delete(...keys);
    world.put("w");
    let bites = 0;
    for (; sink.deliveries.length === 0; bites++) world.clock.runNext();
    assert.ok(bites < 50, `others waited for ${bites} bites`);
    world.put("k1");
    assert.equal(sink.take().length, 51);
  });

  it("lose no event that is kept back when it is compacted before another large commit comes", () => {
    const { world, eventsInTheEnd } = createWorldWithEventsKeptBack();
    world.put("a", "b", "c");
    assert.deepEqual(eventsInTheEnd(), ["put w@3", "put w@4"]);
    assert.deepEqual(world.source.pins, [], "and the history may go when all have read it");
  });

  it("lose no event that is kept back when it is compacted before a commit that is not in memory", () => {
    const { world, eventsInTheEnd } = createWorldWithEventsKeptBack();
    world.source.apply(["a", "b", "c"].map((key) => ({ kind: "delete", key }) as const));
    world.hub.notify(5, undefined);
    assert.deepEqual(eventsInTheEnd(), ["put w@3", "put w@4"]);
    assert.deepEqual(world.source.pins, [], "and the history may go when all have read it");
  });

  it("lose no event that is kept back while the store removes what is compacted", async () => {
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
      for (let turns = 0; turns < 20; turns++) await yieldControl();
    }
    assert.deepEqual(sink.take().flatMap(describeEvents), ["put w@3", "put w@4"]);
  });
});
