import { strict as assert } from "node:assert";
import { type WatchCreateRequest, watchFilter } from "../../../../src/codec/index.ts";
import { OPEN_END } from "../../../../src/lib/bytes.ts";
import { limits } from "../../../../src/lib/limits.ts";
import { bytes, createRequest, WatchWorld } from "./watch-fixture.ts";

function revisionsOf(
  deliveries: readonly { events: readonly { event: { kv: { modRevision: number } } }[] }[],
) {
  return deliveries.map(({ events }) => events.map(({ event }) => event.kv.modRevision));
}

const everything = { key: bytes("\0"), rangeEnd: OPEN_END };

describe("CatchUpPass", () => {
  it("puts at most 1,000 revisions in one response, with the current revision in the header", () => {
    const world = new WatchWorld();
    for (let i = 0; i < 2_100; i++) world.put("a");
    const { stream, sink } = world.open();
    stream.create(createRequest({ ...everything, startRevision: 1 }));
    world.clock.advance(100);
    const deliveries = sink.take().slice(1);
    assert.deepEqual(
      deliveries.map(({ events, revision }) => [events.length, revision]),
      [
        [1_000, 2_101],
        [1_000, 2_101],
        [100, 2_101],
      ],
    );
  });

  it("never splits a revision, neither by count nor by bytes", () => {
    const world = new WatchWorld({ batchRevisionsMax: 2, batchBytesMax: 8 });
    world.put("a", "b", "c");
    world.put("a");
    world.put("a", "b");
    const { stream, sink } = world.open();
    stream.create(createRequest({ ...everything, startRevision: 1 }));
    world.clock.advance(100);
    assert.deepEqual(revisionsOf(sink.take().slice(1)), [
      [2, 2, 2],
      [3, 4, 4],
    ]);
  });

  it("counts the bytes of previous values", () => {
    const world = new WatchWorld({ batchBytesMax: 100 });
    world.commit({ kind: "put", key: "a", value: "x".repeat(200) });
    world.delete("a");
    world.put("a");
    world.source.compact(2);
    const { stream, sink } = world.open();
    stream.create(createRequest({ ...everything, startRevision: 3, prevKv: true }));
    world.clock.advance(100);
    assert.deepEqual(revisionsOf(sink.take().slice(1)), [[3], [4]]);
  });

  it("leaves out previous values where those of one revision are too large, and no event", () => {
    const world = new WatchWorld({ previousBytesMax: 10 });
    const keys = ["a", "b", "c", "d"];
    world.commit(...keys.map((key) => ({ kind: "put", key, value: "1234" }) as const));
    world.delete(...keys);
    world.put("e");
    world.commit({ kind: "put", key: "e", value: "small" });
    const { stream, sink } = world.open();
    for (let i = 0; i < 2; i++)
      stream.create(createRequest({ ...everything, startRevision: 3, prevKv: true }));
    world.clock.advance(100);
    for (const { events } of sink.take().slice(2)) {
      assert.deepEqual(
        events.map(({ event }) => `${event.kv.key} ${event.prevKv?.value}`),
        ["a 1234", "b 1234", "c undefined", "d undefined", "e undefined", "e e@4"],
      );
    }
  });

  it("ends a watcher with a reason where one revision has more events for it than fit in memory", () => {
    const world = new WatchWorld();
    const value = "x".repeat(limits.watchRevisionBytesMax / 4);
    world.put("a");
    world.commit(...["a", "b", "c", "d"].map((key) => ({ kind: "put", key, value }) as const));
    world.put("a");
    const { stream, sink } = world.open();
    stream.create(createRequest({ ...everything, startRevision: 1 }));
    stream.create(createRequest({ key: bytes("b"), rangeEnd: bytes("d"), startRevision: 1 }));
    world.clock.advance(100);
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
    assert.match(deliveries[1]?.cancelReason ?? "", /revision 3 .* from revision 4 on/);
    assert.equal(world.hub.metrics().watchers, 1);
  });

  it("gathers events once for all watchers that see the same, and for nobody else", () => {
    const world = new WatchWorld({ batchRevisionsMax: 2 });
    world.put("a", "b");
    world.put("a");
    world.delete("a", "b");
    const { stream, sink } = world.open();
    const create = (fields: Partial<WatchCreateRequest>): void =>
      stream.create(createRequest({ ...everything, startRevision: 1, ...fields }));
    for (let i = 0; i < 3; i++) create({});
    create({ startRevision: 3 });
    create({ filters: [watchFilter.noDelete] });
    create({ rangeEnd: bytes("b") });
    const other = world.open();
    other.sink.room = 1;
    other.stream.create(createRequest({ ...everything, startRevision: 1 }));
    world.clock.advance(100);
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
    other.sink.room = 9;
    other.stream.resume();
    world.clock.advance(200);
    assert.deepEqual(revisionsOf(other.sink.take()), [
      [2, 2, 3],
      [4, 4],
    ]);
  });

  it("adds nothing to a list that one of its watchers has been handed, while others still wait for it", () => {
    const world = new WatchWorld({ timeSliceMs: 0 });
    world.put("a");
    world.put("a");
    const { stream, sink } = world.open();
    for (let i = 0; i < 3; i++) stream.create(createRequest({ ...everything, startRevision: 1 }));
    sink.take();
    for (let i = 0; i < 3; i++) {
      world.clock.runNext();
      world.put("a");
    }
    world.clock.advance(1_000);
    const deliveries = sink.take();
    for (const id of [0, 1, 2]) {
      const revisions = revisionsOf(deliveries.filter(({ watchId }) => watchId === id));
      assert.deepEqual(revisions.flat(), [2, 3, 4, 5, 6], `watcher ${id}`);
    }
  });

  it("stops at the sink's limit and goes on from there after it resumes", () => {
    const world = new WatchWorld({ batchRevisionsMax: 2 });
    for (let i = 0; i < 9; i++) world.put("a");
    const { stream, sink } = world.open();
    sink.room = 2;
    stream.create(createRequest({ ...everything, startRevision: 1 }));
    world.clock.advance(1_000);
    assert.deepEqual(revisionsOf(sink.take().slice(1)), [[2, 3]]);
    assert.equal(world.hub.metrics().slow, 1);
    sink.room = 1;
    sink.isFull = false;
    stream.resume();
    world.clock.advance(100);
    assert.deepEqual(revisionsOf(sink.take()), [[4, 5]]);
  });

  it("leaves a stream that became full while its batches were gathered", () => {
    const world = new WatchWorld();
    for (let i = 0; i < 3; i++) world.put("a");
    const { stream, sink } = world.open();
    sink.room = 4;
    for (let i = 0; i < 3; i++) stream.create(createRequest({ ...everything, startRevision: 1 }));
    world.clock.advance(100);
    assert.deepEqual(revisionsOf(sink.take().slice(3)), [[2, 3, 4]]);
    assert.equal(world.hub.metrics().slow, 2);
    sink.room = 9;
    sink.isFull = false;
    stream.resume();
    world.clock.advance(100);
    assert.equal(sink.take().length, 2);
  });

  it("takes in what is committed while it is reading", () => {
    const world = new WatchWorld({ timeSliceMs: 1, stepsPerTimeCheck: 1 });
    for (let i = 0; i < 5; i++) world.put("a");
    world.clock.readStepMs = 1;
    const { stream, sink } = world.open();
    stream.create(createRequest({ ...everything, startRevision: 1 }));
    for (let i = 0; i < 3; i++) {
      world.clock.runNext();
      world.put("a");
    }
    assert(world.hub.metrics().pendingEvents > 0);
    world.clock.advance(1_000);
    world.put("a");
    const revisions = revisionsOf(sink.take()).flat();
    assert.deepEqual(revisions, [2, 3, 4, 5, 6, 7, 8, 9, 10]);
  });

  it("cancels those whose next revision is compacted while it is reading, and only those", () => {
    const world = new WatchWorld({ timeSliceMs: 1, stepsPerTimeCheck: 1 });
    for (let i = 0; i < 9; i++) world.put("a");
    world.clock.readStepMs = 1;
    const { stream, sink } = world.open();
    stream.create(createRequest({ ...everything, startRevision: 2 }));
    stream.create(createRequest({ ...everything, startRevision: 8 }));
    world.clock.runNext();
    world.source.compact(6);
    world.clock.advance(1_000);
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

  it("does not cancel those that have read beyond a compaction, though nothing was handed to them yet", () => {
    const world = new WatchWorld({ timeSliceMs: 1, stepsPerTimeCheck: 1 });
    for (let i = 0; i < 9; i++) world.put("a");
    world.clock.readStepMs = 1;
    const { stream, sink } = world.open();
    stream.create(createRequest({ ...everything, startRevision: 2 }));
    assert.equal(sink.take().length, 1);
    while (world.hub.metrics().pendingEvents < 5) world.clock.runNext();
    world.source.compact(4);
    world.clock.advance(1_000);
    const deliveries = sink.take();
    assert.deepEqual(revisionsOf(deliveries), [[2, 3, 4, 5, 6, 7, 8, 9, 10]]);
    assert.equal(deliveries[0]!.canceled, false);
  });

  it("reads again what was gathered for a watcher when its stream became full by another", () => {
    const world = new WatchWorld({ batchRevisionsMax: 2 });
    world.put("b");
    world.put("a");
    world.put("a");
    world.put("b");
    const { stream, sink } = world.open();
    sink.room = 3;
    stream.create(createRequest({ key: bytes("a"), startRevision: 1 }));
    stream.create(createRequest({ key: bytes("b"), startRevision: 1 }));
    world.clock.advance(100);
    assert.deepEqual(revisionsOf(sink.take().slice(2)), [[3, 4]]);
    sink.room = 9;
    sink.isFull = false;
    stream.resume();
    world.clock.advance(100);
    assert.deepEqual(revisionsOf(sink.take()), [[2, 5]]);
  });

  it("survives a sink that closes its stream when it gets a batch", () => {
    const world = new WatchWorld({ batchRevisionsMax: 1 });
    for (let i = 0; i < 3; i++) world.put("a");
    const { stream, sink } = world.open();
    stream.create(createRequest({ ...everything, startRevision: 1 }));
    stream.create(createRequest({ ...everything, startRevision: 3 }));
    sink.take();
    sink.onSend = () => stream.close();
    world.clock.advance(1_000);
    assert.equal(sink.take().length, 1);
    assert.equal(world.hub.metrics().streams, 0);
  });
});
