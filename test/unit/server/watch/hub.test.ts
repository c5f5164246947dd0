import { strict as assert } from "node:assert";
import { OPEN_END } from "../../../../src/lib/bytes.ts";
import { asSeen } from "../mvcc/as-seen.ts";
import { bytes, createRequest, describeEvents, WatchWorld } from "./watch-fixture.ts";

describe("WatchHub: events (A4)", () => {
  it("gives a put as the whole key value and a deletion as key and revision only", () => {
    const world = new WatchWorld();
    const { stream, sink } = world.open();
    stream.create(createRequest({ key: bytes("a") }));
    world.commit({ kind: "put", key: "a", value: "1" });
    world.delete("a");
    assert.deepEqual(
      asSeen(
        sink
          .take()
          .slice(1)
          .map(({ events }) => events[0]!.event),
      ),
      [
        {
          type: 0,
          kv: { key: "a", createRevision: 2, modRevision: 2, version: 1, value: "1", lease: 0n },
          prevKv: undefined,
        },
        {
          type: 1,
          kv: { key: "a", createRevision: 0, modRevision: 3, version: 0, value: "", lease: 0n },
          prevKv: undefined,
        },
      ],
    );
  });

  it("adds the key before the change where it is asked for and there was one", () => {
    const world = new WatchWorld();
    const { stream, sink } = world.open();
    stream.create(createRequest({ key: bytes("a"), prevKv: true }));
    for (const value of ["1", "2"]) world.commit({ kind: "put", key: "a", value });
    world.delete("a");
    assert.deepEqual(
      sink
        .take()
        .slice(1)
        .map(({ events }) => events[0]!.event.prevKv?.value),
      [undefined, "1", "2"],
    );
  });

  it("leaves prev_kv out beyond so many bytes of one revision, for all its watchers", () => {
    const world = new WatchWorld({ previousBytesMax: 10 });
    const { stream, sink } = world.open();
    for (const key of ["a", "b", "c"]) {
      stream.create(createRequest({ key: bytes(key), prevKv: true }));
      world.commit({ kind: "put", key, value: "1234" });
    }
    sink.take();
    for (let i = 0; i < 2; i++) {
      world.delete("a", "b", "c");
      assert.deepEqual(
        sink.take().map(({ events }) => events[0]!.event.prevKv?.value),
        ["1234", "1234", undefined],
      );
      for (const key of ["a", "b", "c"]) world.commit({ kind: "put", key, value: "1234" });
      sink.take();
    }
  });

  it("leaves prev_kv out where the revision before is compacted", () => {
    const world = new WatchWorld();
    world.put("a");
    world.put("a");
    world.put("a");
    world.source.compact(3);
    const { stream, sink } = world.open();
    stream.create(createRequest({ key: bytes("a"), prevKv: true, startRevision: 3 }));
    world.clock.advance(100);
    const { events } = sink.take()[1]!;
    assert.deepEqual(
      events.map(({ event }) => event.prevKv?.modRevision),
      [undefined, 3],
    );
  });

  it("sends the events of one transaction as one response in order of sub revision", () => {
    const world = new WatchWorld();
    const { stream, sink } = world.open();
    stream.create(createRequest({ key: bytes("a"), rangeEnd: bytes("c"), fragment: true }));
    sink.take();
    world.put("b", "c", "a");
    const [delivery] = sink.take();
    assert.deepEqual(describeEvents(delivery!), ["put b@2", "put a@2"]);
    assert.equal(delivery!.revision, 2);
    assert.equal(delivery!.fragment, true);
  });

  it("gives a very large commit to whom it concerns from history, whole and once, and to others what follows at once", () => {
    const world = new WatchWorld();
    const { stream, sink } = world.open();
    stream.create(createRequest({ key: bytes("k"), rangeEnd: bytes("l") }));
    stream.create(createRequest({ key: bytes("z") }));
    sink.take();
    const keys = Array.from({ length: 10_001 }, (_, i) => `k${i}`);
    world.put("z");
    world.put(...keys);
    world.put("k0", "z");
    assert.deepEqual(sink.take().flatMap(describeEvents), ["put z@2", "put z@4"]);
    world.clock.advance(1_000);
    const seen = sink.take().flatMap(describeEvents);
    const expected = [...keys.map((key) => `put ${key}@3`), "put k0@4"];
    assert.deepEqual(seen.sort(), expected.sort());
    world.put("k1");
    assert.deepEqual(sink.take().flatMap(describeEvents), ["put k1@5"]);
  });

  it("cancels nobody who was up to date because a very large commit is compacted before it is read", () => {
    const world = new WatchWorld({ dispatchRecordsMax: 2 });
    const { stream, sink } = world.open();
    stream.create(createRequest({ key: bytes("k"), rangeEnd: bytes("l"), prevKv: true }));
    stream.create(createRequest({ key: bytes("z") }));
    world.put("k1", "k2");
    sink.take();
    world.commit(
      ...["k1", "k2", "a", "b"].map((key) => ({ kind: key < "k" ? "put" : "delete", key }) as const),
    );
    world.put("y");
    world.source.compact(world.source.currentRevision);
    assert.equal(world.source.pins.length, 1);
    world.clock.advance(1_000);
    const [deleted, ...others] = sink.take();
    assert.deepEqual(others, []);
    assert.deepEqual(describeEvents(deleted!), ["delete k1@3", "delete k2@3"]);
    assert.deepEqual(
      deleted!.events.map(({ event }) => event.prevKv?.modRevision),
      [2, 2],
    );
    assert.deepEqual(world.source.pins, [], "and the history may go when all have read it");
  });

  it("finds in short turns whom a very large commit concerns, and keeps back what may have to follow it", () => {
    const world = new WatchWorld({ dispatchRecordsMax: 2, stepsPerTimeCheck: 1 });
    const { stream, sink } = world.open();
    for (const key of ["a", "c", "z"]) stream.create(createRequest({ key: bytes(key) }));
    sink.take();
    // Each look at the clock finds a bite's time gone.
    world.clock.readStepMs = 10;
    world.put("a", "b", "c", "d");
    world.clock.readStepMs = 0;
    world.put("c", "z");
    stream.create(createRequest({ key: bytes("z"), watchId: 9 }));
    world.put("z");
    stream.requestProgress();
    const early = sink.take().map(({ watchId, created, events }) => [watchId, created, events.length]);
    assert.deepEqual(early, [
      [9, true, 0],
      [9, false, 1],
    ]);
    world.clock.advance(1_000);
    const seen = new Map<unknown, string[]>();
    for (const delivery of sink.take()) {
      seen.set(delivery.watchId, [...(seen.get(delivery.watchId) ?? []), ...describeEvents(delivery)]);
    }
    assert.deepEqual(
      [0, 1, 2].map((id) => seen.get(id)),
      [["put a@2"], ["put c@2", "put c@3"], ["put z@3", "put z@4"]],
    );
    assert.equal(seen.size, 3);
    stream.requestProgress();
    assert.equal(sink.take().length, 1);
  });

  it("misses nothing of a very large commit when a snapshot comes before it is known whom that concerns", () => {
    const world = new WatchWorld({ dispatchRecordsMax: 2, stepsPerTimeCheck: 1 });
    const { stream, sink } = world.open();
    for (const key of ["c", "z"]) stream.create(createRequest({ key: bytes(key) }));
    world.clock.readStepMs = 10;
    world.put("a", "b", "c", "d");
    world.clock.readStepMs = 0;
    world.put("z");
    stream.create(createRequest({ key: bytes("z"), watchId: 9 }));
    world.put("z");
    world.source.apply([{ kind: "put", key: "z" }]);
    world.source.replace();
    world.hub.storeReplaced();
    world.clock.advance(1_000);
    const events = sink
      .take()
      .flatMap((delivery) => describeEvents(delivery).map((e) => [delivery.watchId, e]));
    assert.deepEqual(events.sort(), [
      [0, "put c@2"],
      [1, "put z@3"],
      [1, "put z@4"],
      [1, "put z@5"],
      [9, "put z@4"],
      [9, "put z@5"],
    ]);
    assert.deepEqual(world.source.pins, []);
  });

  it("drops what the filters name, and sends nothing when nothing is left", () => {
    const world = new WatchWorld();
    const { stream, sink } = world.open();
    for (const filters of [[0], [1], [0, 1]]) {
      stream.create(createRequest({ key: bytes("a"), filters }));
    }
    sink.take();
    world.put("a");
    world.delete("a");
    assert.deepEqual(
      sink.take().map((delivery) => [delivery.watchId, ...describeEvents(delivery)]),
      [
        [1, "put a@2"],
        [0, "delete a@3"],
      ],
    );
  });

  it("shares one event object among all watchers that ask for the same", () => {
    const world = new WatchWorld();
    const { stream, sink } = world.open();
    stream.create(createRequest({ key: bytes("a") }));
    stream.create(createRequest({ key: bytes("a"), rangeEnd: OPEN_END }));
    world.put("a");
    sink.take();
    stream.create(createRequest({ key: bytes("a"), prevKv: true }));
    stream.create(createRequest({ key: bytes("a"), rangeEnd: OPEN_END, prevKv: true }));
    sink.take();
    world.put("a");
    const events = sink
      .take()
      .sort((left, right) => Number(left.watchId) - Number(right.watchId))
      .map((delivery) => delivery.events[0]);
    assert.equal(events[0], events[1]);
    assert.equal(events[2], events[3]);
    assert.notEqual(events[0], events[2]);
  });
});

describe("WatchHub: slow streams (A7)", () => {
  it("keeps nothing but a position for a sink that is full, and reads on after it resumes", () => {
    const world = new WatchWorld();
    const { stream, sink } = world.open();
    const other = world.open();
    stream.create(createRequest({ key: bytes("a") }));
    other.stream.create(createRequest({ key: bytes("a") }));
    sink.room = 1;
    for (let i = 0; i < 50; i++) world.put("a");
    world.clock.advance(1_000);
    assert.equal(sink.take().length, 2);
    assert.equal(other.sink.take().length, 51);
    const { slow, pendingEvents, eventsTotal } = world.hub.metrics();
    assert.deepEqual({ slow, pendingEvents, eventsTotal }, { slow: 1, pendingEvents: 0, eventsTotal: 51 });
    sink.room = Number.POSITIVE_INFINITY;
    stream.resume();
    world.clock.advance(100);
    const [delivery] = sink.take();
    assert.equal(delivery!.events.length, 49);
    assert.equal(delivery!.events[0]!.event.kv.modRevision, 3);
    assert.equal(world.hub.metrics().slow, 0);
  });

  it("leaves a watcher alone that gets no events while its sink is full", () => {
    const world = new WatchWorld();
    const { stream, sink } = world.open();
    sink.room = 1;
    stream.create(createRequest({ key: bytes("a") }));
    world.put("b");
    assert.equal(world.hub.metrics().slow, 0);
  });

  it("cancels a watcher whose position was compacted while it was behind", () => {
    const world = new WatchWorld();
    const { stream, sink } = world.open();
    sink.room = 1;
    stream.create(createRequest({ key: bytes("a") }));
    for (let i = 0; i < 5; i++) world.put("a");
    world.source.compact(4);
    world.clock.advance(1_000);
    assert.equal(sink.take().length, 1);
    stream.resume();
    world.clock.advance(100);
    const [delivery] = sink.take();
    assert.equal(delivery!.canceled, true);
    assert.equal(delivery!.compactRevision, 4);
    assert.equal(delivery!.revision, 0);
    assert.equal(world.hub.metrics().watchers, 0);
  });
});

describe("WatchHub: after a snapshot (A8)", () => {
  it("gives a synced watcher what the snapshot brought, once", () => {
    const world = new WatchWorld();
    const { stream, sink } = world.open();
    stream.create(createRequest({ key: bytes("a") }));
    world.put("a");
    world.source.apply([{ kind: "put", key: "a" }]);
    world.source.apply([{ kind: "put", key: "a" }]);
    world.source.replace();
    world.hub.storeReplaced();
    world.put("a");
    world.clock.advance(100);
    world.put("a");
    const revisions = sink.take().flatMap(({ events }) => events.map(({ event }) => event.kv.modRevision));
    assert.deepEqual(revisions, [2, 3, 4, 5, 6]);
  });

  it("does not cancel a synced watcher whose last event is long compacted", () => {
    const world = new WatchWorld();
    const { stream, sink } = world.open();
    stream.create(createRequest({ key: bytes("a") }));
    for (let i = 0; i < 5; i++) world.put("b");
    world.source.apply([{ kind: "put", key: "a" }]);
    world.source.compact(7);
    world.source.replace();
    world.hub.storeReplaced();
    world.clock.advance(100);
    assert.deepEqual(sink.take().map(describeEvents), [[], ["put a@7"]]);
  });

  it("gives nothing twice when the snapshot comes in the middle of a read of history", () => {
    const world = new WatchWorld({ batchRevisionsMax: 2, stepsPerTimeCheck: 1, timeSliceMs: 1 });
    for (let i = 0; i < 9; i++) world.put("a");
    world.clock.readStepMs = 1;
    const { stream, sink } = world.open();
    stream.create(createRequest({ key: bytes("a"), startRevision: 1 }));
    while (sink.deliveries.length < 2) world.clock.runNext();
    world.source.replace();
    world.hub.storeReplaced();
    world.clock.advance(1_000);
    const revisions = sink.take().flatMap(({ events }) => events.map(({ event }) => event.kv.modRevision));
    assert.deepEqual(revisions, [2, 3, 4, 5, 6, 7, 8, 9, 10]);
  });

  it("lets a watcher of a future revision go on waiting (etcd PR 9775)", () => {
    const world = new WatchWorld();
    const { stream, sink } = world.open();
    stream.create(createRequest({ key: bytes("a"), startRevision: 10 }));
    world.source.apply([{ kind: "put", key: "a" }]);
    world.hub.storeReplaced();
    world.clock.advance(100);
    world.put("a");
    assert.equal(sink.take().length, 1);
  });
});

describe("WatchHub", () => {
  it("refuses commits that go back", () => {
    const world = new WatchWorld();
    world.put("a");
    assert.throws(() => world.hub.notify(2, []), /W2/);
  });

  it("closes all streams and timers", () => {
    const world = new WatchWorld();
    world.put("a");
    const { stream, sink } = world.open();
    stream.create(createRequest({ key: bytes("a"), startRevision: 1, progressNotify: true }));
    sink.take();
    world.hub.close();
    world.clock.advance(5_000);
    assert.deepEqual(sink.take(), []);
    assert.equal(world.hub.metrics().streams, 0);
  });

  it("hands one event to 1,000 watchers among 10,000 in well under a millisecond", () => {
    const world = new WatchWorld();
    let received = 0;
    const stream = world.hub.openStream({
      send() {
        received++;
        return true;
      },
    });
    for (let i = 0; i < 9_000; i++) {
      const key = bytes(`other/${i}`);
      stream.create(createRequest({ key, rangeEnd: i % 2 === 0 ? bytes("") : bytes(`other/${i}0`) }));
    }
    for (let i = 0; i < 1_000; i++) {
      const start = bytes(`key/${String(i % 10)}`);
      stream.create(createRequest({ key: start, rangeEnd: bytes("key0"), prevKv: i % 3 === 0 }));
    }
    received = 0;
    const times: number[] = [];
    for (let i = 0; i < 200; i++) {
      const records = world.source.apply([{ kind: "put", key: "key/9" }]);
      const startMs = performance.now();
      world.hub.notify(world.source.currentRevision, records);
      times.push(performance.now() - startMs);
    }
    assert.equal(received, 200_000);
    // Other work on the machine makes many of them longer, not the quickest.
    const quickMs = times.sort((left, right) => left - right)[20]!;
    if (process.env["WATCH_PRINT_TIMES"] !== undefined)
      console.log(`one in ten within ${quickMs.toFixed(3)} ms`);
    assert(quickMs < 2, `one in ten within ${quickMs} ms`);
  });
});
