import { strict as assert } from "node:assert";
import { OPEN_END } from "../../../../src/lib/bytes.ts";
import { limits } from "../../../../src/lib/limits.ts";
import { bytes, createRequest, SlowDiskSource, WatchFixture } from "./watch-fixture.ts";

const everything = { key: bytes("\0"), rangeEnd: OPEN_END };

describe("CatchUp of lagging watchers", () => {
  it("reads history only once for many watchers with different start revisions", () => {
    const fixture = new WatchFixture();
    for (let i = 0; i < 300; i++) fixture.put("a");
    const { stream, sink } = fixture.open();
    for (let i = 0; i < 100; i++) stream.create(createRequest({ ...everything, startRevision: 1 + i }));
    fixture.clock.advance(100);
    assert.equal(fixture.source.recordsRead, 300);
    assert.equal(sink.take().length, 200);
  });

  it("puts no more than watchBatchRevisionsMax revisions into one response", () => {
    const fixture = new WatchFixture();
    const count = 2 * limits.watchBatchRevisionsMax + 1;
    for (let i = 0; i < count; i++) fixture.put("a");
    const { stream, sink } = fixture.open();
    stream.create(createRequest({ ...everything, startRevision: 1 }));
    fixture.clock.advance(1_000);
    const sizes = sink.deliveries.map(({ events }) => events.length).filter((size) => size > 0);
    assert.equal(Math.max(...sizes), limits.watchBatchRevisionsMax);
    assert.equal(
      sizes.reduce((sum, size) => sum + size, 0),
      count,
    );
  });

  it("starts scanning the history immediately, unless the previous scan was less than 100 ms ago", () => {
    const fixture = new WatchFixture();
    fixture.put("a");
    const { stream, sink } = fixture.open();
    stream.create(createRequest({ ...everything, startRevision: 1 }));
    fixture.clock.advance(0);
    assert.equal(sink.take().length, 2);
    stream.create(createRequest({ ...everything, startRevision: 1 }));
    stream.create(createRequest({ ...everything, startRevision: 1 }));
    fixture.clock.advance(99);
    assert.equal(sink.take().length, 2);
    fixture.clock.advance(1);
    assert.equal(sink.take().length, 2);
  });

  it("serves at most 512 watchers per history scan, and the rest in later scans", () => {
    const fixture = new WatchFixture();
    for (let i = 0; i < 10; i++) fixture.put("a");
    const { stream, sink } = fixture.open();
    for (let i = 0; i < 1_025; i++) stream.create(createRequest({ ...everything, startRevision: 1 }));
    fixture.clock.advance(100);
    assert.equal(fixture.source.recordsRead, 30);
    assert.equal(sink.take().length, 2_050);
  });

  it("reads the history in short steps, yielding to the event loop between them", () => {
    const fixture = new WatchFixture({ stepsPerTimeCheck: 1, pageRecordsMax: 1 });
    for (let i = 0; i < 50; i++) fixture.put("a");
    const { stream, sink } = fixture.open();
    stream.create(createRequest({ ...everything, startRevision: 1 }));
    fixture.clock.readStepMs = 1;
    let slices = 0;
    for (; sink.deliveries.length < 2; slices++) {
      const readBefore = fixture.source.recordsRead;
      fixture.clock.runNext();
      assert(fixture.source.recordsRead - readBefore <= 6);
    }
    assert(slices >= 9, `${slices} time slices`);
  });

  it("does not make slightly lagging watchers wait for those that read a long history", () => {
    const fixture = new WatchFixture({
      scanRecordsMax: 100,
      nearRevisions: 10,
      batchRevisionsMax: 50,
      timeSliceMs: 0,
    });
    for (let i = 0; i < 1_000; i++) fixture.put("a");
    const far = fixture.open();
    far.stream.create(createRequest({ ...everything, startRevision: 1 }));
    fixture.clock.runNext();
    const near = fixture.open();
    near.stream.create(createRequest({ ...everything, startRevision: 1_000 }));
    for (let i = 0; i < 250 && near.sink.deliveries.length < 2; i++) fixture.clock.runNext();
    assert.equal(near.sink.deliveries.length, 2);
    const sent = far.sink.deliveries.reduce((sum, { events }) => sum + events.length, 0);
    assert(sent < 1_000, "the slightly lagging watcher must finish first");
    fixture.clock.advance(1_000);
    assert.equal(
      far.sink.deliveries.reduce((sum, { events }) => sum + events.length, 0),
      1_000,
    );
  });

  it("reads no history for a watcher while its stream's send buffer is full", () => {
    const fixture = new WatchFixture();
    fixture.put("a");
    const { stream, sink } = fixture.open();
    sink.capacity = 1;
    stream.create(createRequest({ ...everything, startRevision: 1 }));
    fixture.clock.advance(1_000);
    assert.equal(fixture.source.recordsRead, 0);
    assert.equal(fixture.hub.slowWatcherCount, 1);
    assert.equal(fixture.clock.timerCount, 0);
  });

  it('stops cleanly if a watch stream is closed while it is being sent a "compacted" response', () => {
    const fixture = new WatchFixture();
    for (let i = 0; i < 5; i++) fixture.put("a");
    fixture.source.compact(4);
    const { stream, sink } = fixture.open();
    for (const startRevision of [1, 2, 5]) stream.create(createRequest({ ...everything, startRevision }));
    sink.take();
    sink.onSend = () => stream.close();
    fixture.clock.advance(1_000);
    assert.equal(sink.take().length, 1);
    assert.equal(fixture.hub.watcherCount, 0);
  });

  it("delivers nothing after the watch subsystem is closed", () => {
    const fixture = new WatchFixture({ timeSliceMs: 0, stepsPerTimeCheck: 1 });
    for (let i = 0; i < 5; i++) fixture.put("a");
    const { stream, sink } = fixture.open();
    stream.create(createRequest({ ...everything, startRevision: 1 }));
    fixture.clock.runNext();
    sink.take();
    fixture.hub.close();
    fixture.clock.advance(1_000);
    assert.deepEqual(sink.take(), []);
  });
});

describe("Lagging watchers that catch up by reading history from disk in pages", () => {
  const fromTheStart = createRequest({ ...everything, startRevision: 1 });

  function createSlowFixture(commits: number, limits: ConstructorParameters<typeof WatchFixture>[0] = {}) {
    const fixture = new WatchFixture(limits, new SlowDiskSource());
    for (let i = 0; i < commits; i++) fixture.put("a");
    return { fixture, source: fixture.source, clock: fixture.clock, ...fixture.open() };
  }

  const revisionsOf = ({ sink }: ReturnType<typeof createSlowFixture>): number[] =>
    sink.deliveries.flatMap(({ events }) => events.map(({ event }) => event.kv.modRevision));

  it("wait for a page to load without setting timers, and continue when it arrives", async () => {
    const slow = createSlowFixture(5, { pageRecordsMax: 2 });
    const { source, clock, stream } = slow;
    stream.create(fromTheStart);
    for (let page = 0; page < 4; page++) {
      clock.advance(1_000);
      assert.equal(source.pagesAwaited, 1);
      assert.equal(clock.timerCount, 0, "no timer may be scheduled while a page is loading");
      assert.deepEqual(revisionsOf(slow), []);
      await source.deliver();
    }
    clock.advance(0);
    assert.deepEqual(revisionsOf(slow), [2, 3, 4, 5, 6]);
    assert.equal(source.openCursors, 0);
  });

  it("reach the current revision even if new writes are committed while history is loading", async () => {
    const slow = createSlowFixture(5, { pageRecordsMax: 2, timeSliceMs: 0, stepsPerTimeCheck: 1 });
    const { fixture, source, clock, stream } = slow;
    stream.create(fromTheStart);
    for (let i = 0; i < 60; i++) {
      clock.advance(100);
      // History is read only once. The pass buffers concurrent commits, and the watcher is synced afterwards.
      if (i % 3 === 0) fixture.put("a", "b");
      await source.deliver();
    }
    const before = source.recordsRead;
    stream.requestProgress();
    assert.equal(slow.sink.deliveries.at(-1)?.watchId, -1, "the watcher must be synced");
    assert.equal(before, 5);
    const revisions = [...new Set(revisionsOf(slow))];
    assert.deepEqual(
      revisions,
      Array.from({ length: 25 }, (_, i) => i + 2),
    );
    assert.equal(revisionsOf(slow).length, 45);
    assert.equal(source.openCursors, 0);
  });

  it("receive each write exactly once, even if it is committed while earlier buffered writes are being delivered", async () => {
    const slow = createSlowFixture(1, { timeSliceMs: 0, stepsPerTimeCheck: 1 });
    const { fixture, source, clock, stream } = slow;
    stream.create(fromTheStart);
    clock.runNext();
    fixture.put("a");
    fixture.put("a");
    await source.deliver();
    while (source.pagesAwaited === 0) clock.runNext();
    await source.deliver();
    for (let i = 0; i < 3; i++) {
      clock.runNext();
      fixture.put("a");
    }
    clock.advance(100);
    fixture.put("a");
    assert.deepEqual(revisionsOf(slow), [2, 3, 4, 5, 6, 7, 8]);
    assert.equal(source.recordsRead, 1);
  });

  it("read newly committed writes from disk if there are too many to buffer in memory", async () => {
    const slow = createSlowFixture(3, { batchBytesMax: 20 });
    const { fixture, source, clock, stream } = slow;
    stream.create(fromTheStart);
    clock.advance(0);
    for (let i = 0; i < 10; i++) fixture.put("a");
    while (source.pagesAwaited > 0) {
      await source.deliver();
      clock.advance(0);
    }
    assert.deepEqual(
      revisionsOf(slow),
      Array.from({ length: 13 }, (_, i) => i + 2),
    );
    assert.equal(source.recordsRead, 13);
    assert.equal(source.openCursors, 0);
  });

  it("read a newly committed write from disk if its previous value (prev_kv) is too large to buffer in memory", async () => {
    const slow = createSlowFixture(1, { batchBytesMax: 100 });
    const { fixture, source, clock, stream } = slow;
    fixture.commit({ kind: "put", key: "a", value: "x".repeat(200) });
    stream.create(createRequest({ ...everything, startRevision: 1, prevKv: true }));
    clock.advance(0);
    fixture.delete("a");
    for (let i = 0; i < 4; i++) {
      await source.deliver();
      clock.advance(100);
    }
    assert.deepEqual(revisionsOf(slow), [2, 3, 4]);
    assert.equal(source.recordsRead, 3, "the deletion must be read from history instead of buffered");
  });

  it("load previous values only if prev_kv is requested, and not for events at the compaction revision", async () => {
    for (const prevKv of [false, true]) {
      const slow = createSlowFixture(5);
      slow.fixture.source.compact(3);
      slow.stream.create(createRequest({ ...everything, startRevision: 3, prevKv }));
      for (let i = 0; i < 3; i++) {
        slow.clock.advance(100);
        await slow.source.deliver();
      }
      slow.clock.advance(100);
      assert.equal(slow.source.previousRequested, prevKv ? 3 : 0);
      const previous = slow.sink.deliveries.flatMap(({ events }) =>
        events.map(({ event }) => event.prevKv?.modRevision),
      );
      assert.deepEqual(
        previous,
        prevKv ? [undefined, 3, 4, 5] : [undefined, undefined, undefined, undefined],
      );
    }
  });

  it("ignore a page that was still loading when a snapshot replaced the store", async () => {
    for (const isFailing of [false, true]) {
      const slow = createSlowFixture(5);
      const { fixture, source, clock, stream } = slow;
      stream.create(fromTheStart);
      clock.advance(0);
      assert.equal(source.pagesAwaited, 1);
      fixture.hub.storeReplaced();
      clock.advance(0);
      assert.equal(source.pagesAwaited, 2);
      if (isFailing) await source.fail(new Error("the history is gone"));
      else await source.deliver();
      assert.equal(source.openCursors, 1);
      assert.equal(clock.timerCount, 0, "the old page must not schedule any work");
      assert.deepEqual(revisionsOf(slow), []);
      for (let i = 0; i < 2; i++) {
        await source.deliver();
        clock.advance(100);
      }
      assert.deepEqual(revisionsOf(slow), [2, 3, 4, 5, 6]);
      assert.equal(source.openCursors, 0);
    }
  });

  it("do not wait for a page that was requested only for watchers that have since been cancelled", async () => {
    for (const isFailing of [false, true]) {
      const slow = createSlowFixture(5);
      const { source, clock, stream } = slow;
      const other = slow.fixture.open();
      stream.create(fromTheStart);
      other.stream.create(fromTheStart);
      clock.advance(0);
      stream.cancel(0);
      assert.equal(clock.timerCount, 0);
      other.stream.close();
      stream.create(fromTheStart);
      clock.advance(100);
      assert.equal(source.pagesAwaited, 2, "the next pass must not wait for the abandoned page");
      if (isFailing) await source.fail(new Error("closed"));
      else await source.deliver();
      for (let i = 0; i < 2; i++) {
        await source.deliver();
        clock.advance(100);
      }
      assert.deepEqual(revisionsOf(slow), [2, 3, 4, 5, 6]);
      assert.equal(source.openCursors, 0);
      assert.equal(clock.timerCount, 0);
    }
  });

  it("are cancelled if the revisions that they need are compacted while a page is loading", async () => {
    const slow = createSlowFixture(9);
    const { source, clock, stream } = slow;
    stream.create(fromTheStart);
    stream.create(createRequest({ ...everything, startRevision: 8 }));
    clock.advance(0);
    source.compact(6);
    for (let i = 0; i < 2; i++) {
      await source.deliver();
      clock.advance(100);
    }
    assert.deepEqual(revisionsOf(slow), [8, 9, 10]);
    assert.equal(slow.sink.deliveries.filter(({ compactRevision }) => compactRevision === 6).length, 1);
  });

  it("receive no events from a page that was still loading when the watch subsystem shut down", async () => {
    for (const isFailing of [false, true]) {
      const slow = createSlowFixture(5);
      const { source, clock, stream, sink } = slow;
      stream.create(fromTheStart);
      clock.advance(0);
      slow.fixture.hub.close();
      sink.take();
      assert.equal(source.openCursors, 1, "the cursor must stay open until the page has arrived");
      if (isFailing) await source.fail(new Error("closed"));
      else await source.deliver();
      clock.advance(1_000);
      assert.deepEqual(sink.take(), []);
      assert.equal(source.openCursors, 0);
    }
  });
});
