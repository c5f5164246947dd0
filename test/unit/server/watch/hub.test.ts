import { strict as assert } from "node:assert";
import { OPEN_END } from "../../../../src/lib/bytes.ts";
import { cpuMsOf } from "../../../support/harness/test-clock.ts";
import { asSeen } from "../mvcc/as-seen.ts";
import { bytes, createRequest, describeEvents, WatchFixture } from "./watch-fixture.ts";

describe("Watch event delivery", () => {
  it("delivers a put with the full key-value pair and a deletion with only the key and revision", () => {
    const fixture = new WatchFixture();
    const { stream, sink } = fixture.open();
    stream.create(createRequest({ key: bytes("a") }));
    fixture.commit({ kind: "put", key: "a", value: "1" });
    fixture.delete("a");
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

  it("includes the previous value if prev_kv is requested and the key existed", () => {
    const fixture = new WatchFixture();
    const { stream, sink } = fixture.open();
    stream.create(createRequest({ key: bytes("a"), prevKv: true }));
    for (const value of ["1", "2"]) fixture.commit({ kind: "put", key: "a", value });
    fixture.delete("a");
    assert.deepEqual(
      sink
        .take()
        .slice(1)
        .map(({ events }) => events[0]!.event.prevKv?.value),
      [undefined, "1", "2"],
    );
  });

  it("delivers every prev_kv of a revision whose previous values exceed previousBytesMax, even if a compaction follows immediately", () => {
    const fixture = new WatchFixture({ previousBytesMax: 10 });
    const { stream, sink } = fixture.open();
    const keys = ["a", "b", "c", "d", "e", "f", "g", "h"];
    for (const key of keys) {
      stream.create(createRequest({ key: bytes(key), prevKv: true }));
      fixture.commit({ kind: "put", key, value: `old ${key}` });
    }
    sink.take();
    fixture.delete(...keys);
    fixture.put("z");
    fixture.source.compact(fixture.source.currentRevision);
    fixture.clock.advance(100);
    assert.deepEqual(
      sink
        .take()
        .flatMap(({ events }) => events.map(({ event }) => event.prevKv?.value))
        .sort(),
      keys.map((key) => `old ${key}`),
    );
  });

  it("cancels only the watcher whose previous values in one revision do not fit in a response", () => {
    const fixture = new WatchFixture({ previousBytesMax: 1_000, revisionBytesMax: 5_000 });
    const keys = ["a", "b", "c", "d", "e", "f"];
    for (const key of keys) fixture.commit({ kind: "put", key, value: key.repeat(1_000) });
    const { stream, sink } = fixture.open();
    const everything = { key: bytes("\0"), rangeEnd: bytes("\0") };
    stream.create(createRequest({ ...everything, prevKv: true }));
    stream.create(createRequest({ key: bytes("e"), rangeEnd: bytes("g"), prevKv: true }));
    stream.create(createRequest(everything));
    sink.take();
    fixture.delete(...keys);
    fixture.clock.advance(100);
    const deliveries = sink.take().sort((a, b) => Number(a.watchId) - Number(b.watchId));
    assert.deepEqual(
      deliveries.map(({ canceled, compactRevision, events }) => [
        canceled,
        compactRevision,
        events.map(({ event }) => event.prevKv?.value[0] ?? "-").join(""),
      ]),
      [
        [true, fixture.source.currentRevision + 1, ""],
        [false, 0, "ef"],
        [false, 0, "------"],
      ],
    );
  });

  it("omits prev_kv if the previous revision is compacted", () => {
    const fixture = new WatchFixture();
    fixture.put("a");
    fixture.put("a");
    fixture.put("a");
    fixture.source.compact(3);
    const { stream, sink } = fixture.open();
    stream.create(createRequest({ key: bytes("a"), prevKv: true, startRevision: 3 }));
    fixture.clock.advance(100);
    const { events } = sink.take()[1]!;
    assert.deepEqual(
      events.map(({ event }) => event.prevKv?.modRevision),
      [undefined, 3],
    );
  });

  it("sends the events of one transaction as one response, in the order of its operations", () => {
    const fixture = new WatchFixture();
    const { stream, sink } = fixture.open();
    stream.create(createRequest({ key: bytes("a"), rangeEnd: bytes("c"), fragment: true }));
    sink.take();
    fixture.put("b", "c", "a");
    const [delivery] = sink.take();
    assert.deepEqual(describeEvents(delivery!), ["put b@2", "put a@2"]);
    assert.equal(delivery!.revision, 2);
    assert.equal(delivery!.fragment, true);
  });

  it("delivers the events of a very large commit exactly once, without delaying watchers of other keys", () => {
    const fixture = new WatchFixture();
    const { stream, sink } = fixture.open();
    stream.create(createRequest({ key: bytes("k"), rangeEnd: bytes("l") }));
    stream.create(createRequest({ key: bytes("z") }));
    sink.take();
    const keys = Array.from({ length: 10_001 }, (_, i) => `k${i}`);
    fixture.put("z");
    fixture.put(...keys);
    fixture.put("k0", "z");
    assert.deepEqual(sink.take().flatMap(describeEvents), ["put z@2", "put z@4"]);
    fixture.clock.advance(1_000);
    const seen = sink.take().flatMap(describeEvents);
    const expected = [...keys.map((key) => `put ${key}@3`), "put k0@4"];
    assert.deepEqual(seen.sort(), expected.sort());
    fixture.put("k1");
    assert.deepEqual(sink.take().flatMap(describeEvents), ["put k1@5"]);
  });

  it("does not cancel an up-to-date watcher if a very large commit is compacted before its events are delivered", () => {
    const fixture = new WatchFixture({ dispatchRecordsMax: 2 });
    const { stream, sink } = fixture.open();
    stream.create(createRequest({ key: bytes("k"), rangeEnd: bytes("l"), prevKv: true }));
    stream.create(createRequest({ key: bytes("z") }));
    fixture.put("k1", "k2");
    sink.take();
    fixture.commit(
      ...["k1", "k2", "a", "b"].map((key) => ({ kind: key < "k" ? "put" : "delete", key }) as const),
    );
    fixture.put("y");
    fixture.source.compact(fixture.source.currentRevision);
    assert.equal(fixture.source.pins.length, 1);
    fixture.clock.advance(1_000);
    const [deleted, ...others] = sink.take();
    assert.deepEqual(others, []);
    assert.deepEqual(describeEvents(deleted!), ["delete k1@3", "delete k2@3"]);
    assert.deepEqual(
      deleted!.events.map(({ event }) => event.prevKv?.modRevision),
      [2, 2],
    );
    assert.deepEqual(
      fixture.source.pins,
      [],
      "the pin must be released once all watchers have read the commit",
    );
  });

  it("processes a revision with very many changes in several steps, and delivers later revisions only afterwards", () => {
    const fixture = new WatchFixture({ dispatchRecordsMax: 2, stepsPerTimeCheck: 1 });
    const { stream, sink } = fixture.open();
    for (const key of ["a", "c", "z"]) stream.create(createRequest({ key: bytes(key) }));
    sink.take();
    // Every read of the clock now exceeds the time slice.
    fixture.clock.readStepMs = 10;
    fixture.put("a", "b", "c", "d");
    fixture.clock.readStepMs = 0;
    fixture.put("c", "z");
    stream.create(createRequest({ key: bytes("z"), watchId: 9 }));
    fixture.put("z");
    stream.requestProgress();
    const early = sink.take().map(({ watchId, created, events }) => [watchId, created, events.length]);
    assert.deepEqual(early, [
      [9, true, 0],
      [9, false, 1],
    ]);
    fixture.clock.advance(1_000);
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

  it("loses no events if a Raft snapshot arrives while a very large commit is being matched against the watchers", () => {
    const fixture = new WatchFixture({ dispatchRecordsMax: 2, stepsPerTimeCheck: 1 });
    const { stream, sink } = fixture.open();
    for (const key of ["c", "z"]) stream.create(createRequest({ key: bytes(key) }));
    fixture.clock.readStepMs = 10;
    fixture.put("a", "b", "c", "d");
    fixture.clock.readStepMs = 0;
    fixture.put("z");
    stream.create(createRequest({ key: bytes("z"), watchId: 9 }));
    fixture.put("z");
    fixture.source.apply([{ kind: "put", key: "z" }]);
    fixture.source.replace();
    fixture.hub.storeReplaced();
    fixture.clock.advance(1_000);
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
    assert.deepEqual(fixture.source.pins, []);
  });

  it("applies event filters and sends no response if all events are filtered out", () => {
    const fixture = new WatchFixture();
    const { stream, sink } = fixture.open();
    for (const filters of [[0], [1], [0, 1]]) {
      stream.create(createRequest({ key: bytes("a"), filters }));
    }
    sink.take();
    fixture.put("a");
    fixture.delete("a");
    assert.deepEqual(
      sink.take().map((delivery) => [delivery.watchId, ...describeEvents(delivery)]),
      [
        [1, "put a@2"],
        [0, "delete a@3"],
      ],
    );
  });

  it("shares one event object among watchers with the same options", () => {
    const fixture = new WatchFixture();
    const { stream, sink } = fixture.open();
    stream.create(createRequest({ key: bytes("a") }));
    stream.create(createRequest({ key: bytes("a"), rangeEnd: OPEN_END }));
    fixture.put("a");
    sink.take();
    stream.create(createRequest({ key: bytes("a"), prevKv: true }));
    stream.create(createRequest({ key: bytes("a"), rangeEnd: OPEN_END, prevKv: true }));
    sink.take();
    fixture.put("a");
    const events = sink
      .take()
      .sort((left, right) => Number(left.watchId) - Number(right.watchId))
      .map((delivery) => delivery.events[0]);
    assert.equal(events[0], events[1]);
    assert.equal(events[2], events[3]);
    assert.notEqual(events[0], events[2]);
  });
});

describe("Watch event delivery to slow clients", () => {
  it("buffers no events for a watcher whose stream is full, and delivers the missed events once the stream resumes", () => {
    const fixture = new WatchFixture();
    const { stream, sink } = fixture.open();
    const other = fixture.open();
    stream.create(createRequest({ key: bytes("a") }));
    other.stream.create(createRequest({ key: bytes("a") }));
    sink.capacity = 1;
    for (let i = 0; i < 50; i++) fixture.put("a");
    fixture.clock.advance(1_000);
    assert.equal(sink.take().length, 2);
    assert.equal(other.sink.take().length, 51);
    const { slowWatcherCount, pendingEventCount, eventsSent } = fixture.hub;
    assert.deepEqual([slowWatcherCount, pendingEventCount, eventsSent.value], [1, 0, 51]);
    sink.capacity = Number.POSITIVE_INFINITY;
    stream.resume();
    fixture.clock.advance(100);
    const [delivery] = sink.take();
    assert.equal(delivery!.events.length, 49);
    assert.equal(delivery!.events[0]!.event.kv.modRevision, 3);
    assert.equal(fixture.hub.slowWatcherCount, 0);
  });

  it("does not count a watcher as slow if its stream is full but it has no events to receive", () => {
    const fixture = new WatchFixture();
    const { stream, sink } = fixture.open();
    sink.capacity = 1;
    stream.create(createRequest({ key: bytes("a") }));
    fixture.put("b");
    assert.equal(fixture.hub.slowWatcherCount, 0);
  });

  it("cancels a lagging watcher whose next revision has been compacted", () => {
    const fixture = new WatchFixture();
    const { stream, sink } = fixture.open();
    sink.capacity = 1;
    stream.create(createRequest({ key: bytes("a") }));
    for (let i = 0; i < 5; i++) fixture.put("a");
    fixture.source.compact(4);
    fixture.clock.advance(1_000);
    assert.equal(sink.take().length, 1);
    stream.resume();
    fixture.clock.advance(100);
    const [delivery] = sink.take();
    assert.equal(delivery!.canceled, true);
    assert.equal(delivery!.compactRevision, 4);
    assert.equal(delivery!.revision, 0);
    assert.equal(fixture.hub.watcherCount, 0);
  });
});

describe("Watch event delivery when a Raft snapshot replaces the store", () => {
  it("delivers the snapshot's new revisions to an up-to-date watcher exactly once", () => {
    const fixture = new WatchFixture();
    const { stream, sink } = fixture.open();
    stream.create(createRequest({ key: bytes("a") }));
    fixture.put("a");
    fixture.source.apply([{ kind: "put", key: "a" }]);
    fixture.source.apply([{ kind: "put", key: "a" }]);
    fixture.source.replace();
    fixture.hub.storeReplaced();
    fixture.put("a");
    fixture.clock.advance(100);
    fixture.put("a");
    const revisions = sink.take().flatMap(({ events }) => events.map(({ event }) => event.kv.modRevision));
    assert.deepEqual(revisions, [2, 3, 4, 5, 6]);
  });

  it("does not cancel an idle watcher if only revisions that the member had already applied are compacted", () => {
    const fixture = new WatchFixture();
    const { stream, sink } = fixture.open();
    stream.create(createRequest({ key: bytes("a") }));
    for (let i = 0; i < 5; i++) fixture.put("b");
    fixture.source.apply([{ kind: "put", key: "a" }]);
    fixture.source.compact(7);
    fixture.source.replace();
    fixture.hub.storeReplaced();
    fixture.clock.advance(100);
    assert.deepEqual(sink.take().map(describeEvents), [[], ["put a@7"]]);
  });

  it("sends no duplicate events to a watcher that was still catching up on old revisions", () => {
    const fixture = new WatchFixture({ batchRevisionsMax: 2, stepsPerTimeCheck: 1, timeSliceMs: 1 });
    for (let i = 0; i < 9; i++) fixture.put("a");
    fixture.clock.readStepMs = 1;
    const { stream, sink } = fixture.open();
    stream.create(createRequest({ key: bytes("a"), startRevision: 1 }));
    while (sink.deliveries.length < 2) fixture.clock.runNext();
    fixture.source.replace();
    fixture.hub.storeReplaced();
    fixture.clock.advance(1_000);
    const revisions = sink.take().flatMap(({ events }) => events.map(({ event }) => event.kv.modRevision));
    assert.deepEqual(revisions, [2, 3, 4, 5, 6, 7, 8, 9, 10]);
  });

  it("keeps a watcher of a future revision waiting (etcd PR 9775)", () => {
    const fixture = new WatchFixture();
    const { stream, sink } = fixture.open();
    stream.create(createRequest({ key: bytes("a"), startRevision: 10 }));
    fixture.source.apply([{ kind: "put", key: "a" }]);
    fixture.hub.storeReplaced();
    fixture.clock.advance(100);
    fixture.put("a");
    assert.equal(sink.take().length, 1);
  });
});

describe("WatchHub", () => {
  it("throws if a commit's revision does not increase", () => {
    const fixture = new WatchFixture();
    fixture.put("a");
    assert.throws(() => fixture.hub.notify(2, []), /ascending revision order/);
  });

  it("closes all streams on close(), and sends nothing afterwards", () => {
    const fixture = new WatchFixture();
    fixture.put("a");
    const { stream, sink } = fixture.open();
    stream.create(createRequest({ key: bytes("a"), startRevision: 1, progressNotify: true }));
    sink.take();
    fixture.hub.close();
    fixture.clock.advance(5_000);
    assert.deepEqual(sink.take(), []);
    assert.equal(fixture.hub.streamCount, 0);
  });

  it("delivers an event to the 1,000 matching watchers out of 10,000 in under 2 ms (10th percentile)", () => {
    const fixture = new WatchFixture();
    let received = 0;
    const stream = fixture.hub.openStream({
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
      const records = fixture.source.apply([{ kind: "put", key: "key/9" }]);
      times.push(cpuMsOf(() => fixture.hub.notify(fixture.source.currentRevision, records)));
    }
    assert.equal(received, 200_000);
    // Use the 10th percentile, because compilation and garbage collection inflate the slower samples.
    const quickMs = times.sort((left, right) => left - right)[20]!;
    if (process.env["WATCH_PRINT_TIMES"] !== undefined)
      console.log(`10th percentile: ${quickMs.toFixed(3)} ms`);
    assert(quickMs < 2, `10th percentile: ${quickMs} ms`);
  });
});
