import { strict as assert } from "node:assert";
import { type WatchCreateRequest, watchFilter } from "../../../../src/codec/index.ts";
import { OPEN_END } from "../../../../src/lib/bytes.ts";
import { limits } from "../../../../src/lib/limits.ts";
import { bytes, createRequest, WatchFixture } from "./watch-fixture.ts";

function revisionsOf(
  deliveries: readonly { events: readonly { event: { kv: { modRevision: number } } }[] }[],
) {
  return deliveries.map(({ events }) => events.map(({ event }) => event.kv.modRevision));
}

const everything = { key: bytes("\0"), rangeEnd: OPEN_END };

describe("Sending past events to watchers that are behind", () => {
  it("puts at most 1,000 revisions in one response, and only the last header has the current revision", () => {
    const fixture = new WatchFixture();
    for (let i = 0; i < 2_100; i++) fixture.put("a");
    fixture.put("unwatched");
    const { stream, sink } = fixture.open();
    stream.create(createRequest({ key: bytes("a"), startRevision: 1 }));
    fixture.clock.advance(100);
    const deliveries = sink.take().slice(1);
    assert.deepEqual(
      deliveries.map(({ events, revision }) => [events.length, revision]),
      [
        [1_000, 1_001],
        [1_000, 2_001],
        [100, 2_102],
      ],
    );
  });

  it("keeps the events of one revision in one response, even if they exceed the response size limit", () => {
    const fixture = new WatchFixture({ batchRevisionsMax: 2, batchBytesMax: 8 });
    fixture.put("a", "b", "c");
    fixture.put("a");
    fixture.put("a", "b");
    const { stream, sink } = fixture.open();
    stream.create(createRequest({ ...everything, startRevision: 1 }));
    fixture.clock.advance(100);
    assert.deepEqual(revisionsOf(sink.take().slice(1)), [
      [2, 2, 2],
      [3, 4, 4],
    ]);
  });

  it("counts the keys' previous values (prev_kv) toward the size limit of a response", () => {
    const fixture = new WatchFixture({ batchBytesMax: 100 });
    fixture.commit({ kind: "put", key: "a", value: "x".repeat(200) });
    fixture.delete("a");
    fixture.put("a");
    fixture.source.compact(2);
    const { stream, sink } = fixture.open();
    stream.create(createRequest({ ...everything, startRevision: 3, prevKv: true }));
    fixture.clock.advance(100);
    assert.deepEqual(revisionsOf(sink.take().slice(1)), [[3], [4]]);
  });

  it("delivers every previous value (prev_kv) of a revision in which they exceed previousBytesMax", () => {
    const fixture = new WatchFixture({ previousBytesMax: 10 });
    const keys = ["a", "b", "c", "d"];
    fixture.commit(...keys.map((key) => ({ kind: "put", key, value: "1234" }) as const));
    fixture.delete(...keys);
    fixture.put("e");
    fixture.commit({ kind: "put", key: "e", value: "small" });
    const { stream, sink } = fixture.open();
    for (let i = 0; i < 2; i++)
      stream.create(createRequest({ ...everything, startRevision: 3, prevKv: true }));
    fixture.clock.advance(100);
    for (const { events } of sink.take().slice(2)) {
      assert.deepEqual(
        events.map(({ event }) => `${event.kv.key} ${event.prevKv?.value}`),
        ["a 1234", "b 1234", "c 1234", "d 1234", "e undefined", "e e@4"],
      );
    }
  });

  it("holds the previous values of only one key range at a time once a revision exceeds previousBytesMax", () => {
    const fixture = new WatchFixture({ previousBytesMax: 1, stepsPerTimeCheck: 1, timeSliceMs: 0 });
    const ranges = ["a", "b", "c", "d", "e", "f"];
    const keys = ranges.flatMap((range) => [1, 2, 3].map((i) => range + i));
    fixture.put(...keys);
    fixture.delete(...keys);
    const { stream, sink } = fixture.open();
    for (const range of ranges)
      stream.create(
        createRequest({ key: bytes(range), rangeEnd: bytes(`${range}9`), startRevision: 3, prevKv: true }),
      );
    sink.take();
    let pendingMax = 0;
    const { at } = fixture.source;
    fixture.source.at = (key, revision) => {
      pendingMax = Math.max(pendingMax, fixture.hub.pendingEventCount + 1);
      return at.call(fixture.source, key, revision);
    };
    fixture.clock.advance(100);
    const previous = sink.take().flatMap(({ events }) => events.map(({ event }) => event.prevKv?.key));
    assert.deepEqual(previous, keys);
    assert.equal(pendingMax, 3);
  });

  it("cancels a watcher and tells the client why if the events of a single revision are too large (watchRevisionBytesMax)", () => {
    const fixture = new WatchFixture();
    const value = "x".repeat(limits.watchRevisionBytesMax / 4);
    fixture.put("a");
    fixture.commit(...["a", "b", "c", "d"].map((key) => ({ kind: "put", key, value }) as const));
    fixture.put("a");
    const { stream, sink } = fixture.open();
    stream.create(createRequest({ ...everything, startRevision: 1 }));
    stream.create(createRequest({ key: bytes("b"), rangeEnd: bytes("d"), startRevision: 1 }));
    fixture.clock.advance(100);
    const deliveries = sink.take().slice(2);
    assert.deepEqual(
      deliveries.map(({ watchId, canceled }) => [watchId, canceled]),
      [
        [0, false],
        [0, true],
        [1, false],
      ],
    );
    assert.deepEqual(revisionsOf(deliveries), [[2], [], [3, 3]]);
    assert.match(deliveries[1]?.cancelReason ?? "", /revision 3 .* watch from revision 4$/);
    assert.equal(fixture.hub.watcherCount, 1);
  });

  it("reuses one in-memory event array for several watchers only if they need exactly the same events", () => {
    const fixture = new WatchFixture({ batchRevisionsMax: 2 });
    fixture.put("a", "b");
    fixture.put("a");
    fixture.delete("a", "b");
    const { stream, sink } = fixture.open();
    const create = (fields: Partial<WatchCreateRequest>): void =>
      stream.create(createRequest({ ...everything, startRevision: 1, ...fields }));
    for (let i = 0; i < 3; i++) create({});
    create({ startRevision: 3 });
    create({ filters: [watchFilter.noDelete] });
    create({ rangeEnd: bytes("b") });
    const other = fixture.open();
    other.sink.capacity = 1;
    other.stream.create(createRequest({ ...everything, startRevision: 1 }));
    fixture.clock.advance(100);
    const deliveries = sink.take().slice(6);
    const of = (watchId: number) => deliveries.filter((delivery) => delivery.watchId === watchId);
    for (const id of [0, 1, 2])
      assert.deepEqual(revisionsOf(of(id)), [
        [2, 2, 3],
        [4, 4],
      ]);
    assert.deepEqual(
      [3, 4, 5].map((id) => revisionsOf(of(id))),
      [[[3, 4, 4]], [[2, 2, 3]], [[2, 3], [4]]],
    );
    const lists = new Set(deliveries.map(({ events }) => events));
    assert.equal(lists.size, 2 + 1 + 1 + 2);
    other.sink.take();
    other.sink.capacity = 9;
    other.stream.resume();
    fixture.clock.advance(200);
    assert.deepEqual(revisionsOf(other.sink.take()), [
      [2, 2, 3],
      [4, 4],
    ]);
  });

  it("delivers each revision exactly once to identical watchers, even if new writes are committed meanwhile", () => {
    const fixture = new WatchFixture({ timeSliceMs: 0 });
    fixture.put("a");
    fixture.put("a");
    const { stream, sink } = fixture.open();
    for (let i = 0; i < 3; i++) stream.create(createRequest({ ...everything, startRevision: 1 }));
    sink.take();
    for (let i = 0; i < 3; i++) {
      fixture.clock.runNext();
      fixture.put("a");
    }
    fixture.clock.advance(1_000);
    const deliveries = sink.take();
    for (const id of [0, 1, 2]) {
      const revisions = revisionsOf(deliveries.filter(({ watchId }) => watchId === id));
      assert.deepEqual(revisions.flat(), [2, 3, 4, 5, 6], `watcher ${id}`);
    }
  });

  it("pauses when a watch stream's send buffer is full, and continues from the same revision when the stream resumes", () => {
    const fixture = new WatchFixture({ batchRevisionsMax: 2 });
    for (let i = 0; i < 9; i++) fixture.put("a");
    const { stream, sink } = fixture.open();
    sink.capacity = 2;
    stream.create(createRequest({ ...everything, startRevision: 1 }));
    fixture.clock.advance(1_000);
    assert.deepEqual(revisionsOf(sink.take().slice(1)), [[2, 3]]);
    assert.equal(fixture.hub.slowWatcherCount, 1);
    sink.capacity = 1;
    sink.isFull = false;
    stream.resume();
    fixture.clock.advance(100);
    assert.deepEqual(revisionsOf(sink.take()), [[4, 5]]);
  });

  it("postpones delivery to a stream's remaining watchers once the stream's send buffer is full", () => {
    const fixture = new WatchFixture();
    for (let i = 0; i < 3; i++) fixture.put("a");
    const { stream, sink } = fixture.open();
    sink.capacity = 4;
    for (let i = 0; i < 3; i++) stream.create(createRequest({ ...everything, startRevision: 1 }));
    fixture.clock.advance(100);
    assert.deepEqual(revisionsOf(sink.take().slice(3)), [[2, 3, 4]]);
    assert.equal(fixture.hub.slowWatcherCount, 2);
    sink.capacity = 9;
    sink.isFull = false;
    stream.resume();
    fixture.clock.advance(100);
    assert.equal(sink.take().length, 2);
  });

  it("includes revisions that are committed during the scan", () => {
    const fixture = new WatchFixture({ timeSliceMs: 1, stepsPerTimeCheck: 1 });
    for (let i = 0; i < 5; i++) fixture.put("a");
    fixture.clock.readStepMs = 1;
    const { stream, sink } = fixture.open();
    stream.create(createRequest({ ...everything, startRevision: 1 }));
    for (let i = 0; i < 3; i++) {
      fixture.clock.runNext();
      fixture.put("a");
    }
    assert(fixture.hub.pendingEventCount > 0);
    fixture.clock.advance(1_000);
    fixture.put("a");
    const revisions = revisionsOf(sink.take()).flat();
    assert.deepEqual(revisions, [2, 3, 4, 5, 6, 7, 8, 9, 10]);
  });

  it("cancels only the watchers whose next revision is compacted during the scan", () => {
    const fixture = new WatchFixture({ timeSliceMs: 1, stepsPerTimeCheck: 1 });
    for (let i = 0; i < 9; i++) fixture.put("a");
    fixture.clock.readStepMs = 1;
    const { stream, sink } = fixture.open();
    stream.create(createRequest({ ...everything, startRevision: 2 }));
    stream.create(createRequest({ ...everything, startRevision: 8 }));
    fixture.clock.runNext();
    fixture.source.compact(6);
    fixture.clock.advance(1_000);
    const deliveries = sink.take().slice(2);
    assert.deepEqual(
      deliveries.map(({ watchId, canceled, compactRevision }) => [watchId, canceled, compactRevision]),
      [
        [0, true, 6],
        [1, false, 0],
      ],
    );
    assert.deepEqual(revisionsOf(deliveries), [[], [8, 9, 10]]);
  });

  it("does not cancel a watcher if a compaction only removes events that are already buffered for that watcher", () => {
    const fixture = new WatchFixture({ timeSliceMs: 1, stepsPerTimeCheck: 1 });
    for (let i = 0; i < 9; i++) fixture.put("a");
    fixture.clock.readStepMs = 1;
    const { stream, sink } = fixture.open();
    stream.create(createRequest({ ...everything, startRevision: 2 }));
    assert.equal(sink.take().length, 1);
    while (fixture.hub.pendingEventCount < 5) fixture.clock.runNext();
    fixture.source.compact(4);
    fixture.clock.advance(1_000);
    const deliveries = sink.take();
    assert.deepEqual(revisionsOf(deliveries), [[2, 3, 4, 5, 6, 7, 8, 9, 10]]);
    assert.equal(deliveries[0]!.canceled, false);
  });

  it("delivers a watcher's events later if another watcher has filled the send buffer of their shared stream", () => {
    const fixture = new WatchFixture({ batchRevisionsMax: 2 });
    fixture.put("b");
    fixture.put("a");
    fixture.put("a");
    fixture.put("b");
    const { stream, sink } = fixture.open();
    sink.capacity = 3;
    stream.create(createRequest({ key: bytes("a"), startRevision: 1 }));
    stream.create(createRequest({ key: bytes("b"), startRevision: 1 }));
    fixture.clock.advance(100);
    assert.deepEqual(revisionsOf(sink.take().slice(2)), [[3, 4]]);
    sink.capacity = 9;
    sink.isFull = false;
    stream.resume();
    fixture.clock.advance(100);
    assert.deepEqual(revisionsOf(sink.take()), [[2, 5]]);
  });

  it("tolerates a watch stream being closed from inside the callback that sends its events", () => {
    const fixture = new WatchFixture({ batchRevisionsMax: 1 });
    for (let i = 0; i < 3; i++) fixture.put("a");
    const { stream, sink } = fixture.open();
    stream.create(createRequest({ ...everything, startRevision: 1 }));
    stream.create(createRequest({ ...everything, startRevision: 3 }));
    sink.take();
    sink.onSend = () => stream.close();
    fixture.clock.advance(1_000);
    assert.equal(sink.take().length, 1);
    assert.equal(fixture.hub.streamCount, 0);
  });
});
