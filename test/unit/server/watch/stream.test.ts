import { strict as assert } from "node:assert";
import { OPEN_END } from "../../../../src/lib/bytes.ts";
import { limits } from "../../../../src/lib/limits.ts";
import { createPrng } from "../../../../src/lib/prng.ts";
import type { WatchDelivery } from "../../../../src/server/mvcc/index.ts";
import { HubStream } from "../../../../src/server/watch/stream.ts";
import {
  bytes,
  createRequest,
  describeEvents,
  ManualClock,
  RecordingSink,
  WatchFixture,
} from "./watch-fixture.ts";

function deliveryOf(fields: Partial<WatchDelivery>): WatchDelivery {
  return {
    watchId: 0,
    revision: 1,
    created: false,
    canceled: false,
    compactRevision: 0,
    cancelReason: "",
    events: [],
    fragment: false,
    ...fields,
  };
}

describe("Creating a watcher on a watch stream", () => {
  it("responds with the current revision and assigns the ids 0, 1, 2", () => {
    const fixture = new WatchFixture();
    fixture.put("a");
    const { stream, sink } = fixture.open();
    for (let i = 0; i < 3; i++) stream.create(createRequest({ key: bytes("a") }));
    assert.deepEqual(sink.take(), [
      deliveryOf({ watchId: 0, revision: 2, created: true }),
      deliveryOf({ watchId: 1, revision: 2, created: true }),
      deliveryOf({ watchId: 2, revision: 2, created: true }),
    ]);
  });

  it("treats an empty key as the smallest possible key", () => {
    const fixture = new WatchFixture();
    const { stream, sink } = fixture.open();
    stream.create(createRequest({ key: bytes("") }));
    stream.create(createRequest({ key: bytes(""), rangeEnd: OPEN_END }));
    sink.take();
    fixture.put("\0", "z");
    assert.deepEqual(sink.take().map(describeEvents), [["put \0@2"], ["put \0@2", "put z@2"]]);
  });

  it('rejects a negative start revision with etcd\'s "compacted" error', () => {
    const { stream, sink } = new WatchFixture().open();
    stream.create(createRequest({ key: bytes("a"), startRevision: -1 }));
    const cancelReason = "etcdserver: mvcc: required revision has been compacted";
    assert.deepEqual(sink.take(), [deliveryOf({ watchId: -1, created: true, canceled: true, cancelReason })]);
  });

  it("cancels a watcher as compacted if it starts far beyond the store's revision", () => {
    const fixture = new WatchFixture();
    fixture.put("a");
    const { stream, sink } = fixture.open();
    const latest = 2 + limits.watchRevisionsAheadMax;
    for (const startRevision of [latest, latest + 1])
      stream.create(createRequest({ key: bytes("a"), startRevision }));
    assert.deepEqual(sink.take(), [
      deliveryOf({ watchId: 0, revision: 2, created: true }),
      deliveryOf({ watchId: 1, revision: 2, created: true }),
      deliveryOf({ watchId: 1, revision: 2, canceled: true, compactRevision: 2 }),
    ]);
  });

  it("rejects an empty range but accepts an open-ended one", () => {
    const { stream, sink } = new WatchFixture().open();
    for (const rangeEnd of ["a", "b", "\0"]) {
      stream.create(createRequest({ key: bytes("b"), rangeEnd: bytes(rangeEnd) }));
    }
    assert.deepEqual(
      sink.take().map(({ watchId, cancelReason }) => [watchId, cancelReason]),
      [
        [-1, "mvcc: watcher range is empty"],
        [-1, "mvcc: watcher range is empty"],
        [0, ""],
      ],
    );
  });

  it("uses the requested id, even a negative one, and rejects an id that is in use", () => {
    const { stream, sink } = new WatchFixture().open();
    for (const watchId of [7, -3, 7]) stream.create(createRequest({ key: bytes("a"), watchId }));
    assert.deepEqual(
      sink.take().map(({ watchId, cancelReason }) => [watchId, cancelReason]),
      [
        [7, ""],
        [-3, ""],
        [-1, "mvcc: duplicate watch ID provided on the WatchStream"],
      ],
    );
  });

  it("skips ids in use when it assigns one, and allows a cancelled id to be reused", () => {
    const { stream, sink } = new WatchFixture().open();
    stream.create(createRequest({ key: bytes("a"), watchId: 1 }));
    for (let i = 0; i < 2; i++) stream.create(createRequest({ key: bytes("a") }));
    stream.cancel(1);
    stream.create(createRequest({ key: bytes("a"), watchId: 1 }));
    assert.deepEqual(
      sink.take().map(({ watchId, canceled }) => [watchId, canceled]),
      [
        [1, false],
        [0, false],
        [2, false],
        [1, true],
        [1, false],
      ],
    );
  });

  it("delivers nothing before a start revision in the future", () => {
    const fixture = new WatchFixture();
    const { stream, sink } = fixture.open();
    stream.create(createRequest({ key: bytes("a"), startRevision: 4 }));
    sink.take();
    fixture.put("a");
    fixture.put("a");
    fixture.put("a");
    fixture.put("a");
    assert.deepEqual(sink.take().map(describeEvents), [["put a@4"], ["put a@5"]]);
  });

  it("sends the created response before the events of a watcher that starts in the past", () => {
    const fixture = new WatchFixture();
    fixture.put("a");
    const { stream, sink } = fixture.open();
    stream.create(createRequest({ key: bytes("a"), startRevision: 2 }));
    fixture.clock.advance(100);
    const [created, events] = sink.take();
    assert.equal(created?.created, true);
    assert.deepEqual(describeEvents(events!), ["put a@2"]);
  });

  it("confirms the creation and then cancels the watcher if its start revision has been compacted", () => {
    const fixture = new WatchFixture();
    for (let i = 0; i < 4; i++) fixture.put("a");
    fixture.source.compact(3);
    const { stream, sink } = fixture.open();
    stream.create(createRequest({ key: bytes("a"), startRevision: 2 }));
    assert.deepEqual(sink.take(), [deliveryOf({ revision: 5, created: true })]);
    fixture.clock.advance(100);
    assert.deepEqual(sink.take(), [deliveryOf({ revision: 0, canceled: true, compactRevision: 3 })]);
  });

  it("does not reuse the id of a watcher that compaction cancelled until the client also cancels that id", () => {
    const fixture = new WatchFixture();
    for (let i = 0; i < 4; i++) fixture.put("a");
    fixture.source.compact(3);
    const { stream, sink } = fixture.open();
    stream.create(createRequest({ key: bytes("a"), startRevision: 2, watchId: 7 }));
    fixture.clock.advance(100);
    sink.take();
    stream.create(createRequest({ key: bytes("a"), watchId: 7 }));
    stream.cancel(7);
    stream.cancel(7);
    stream.create(createRequest({ key: bytes("a"), watchId: 7 }));
    assert.deepEqual(
      sink.take().map(({ watchId, created, canceled }) => [watchId, created, canceled]),
      [
        [-1, true, true],
        [7, false, true],
        [7, true, false],
      ],
    );
  });

  it("delivers events from exactly the compact revision, including a deletion at that revision", () => {
    const fixture = new WatchFixture();
    fixture.put("a");
    fixture.delete("a");
    fixture.put("b");
    fixture.source.compact(3);
    const { stream, sink } = fixture.open();
    stream.create(createRequest({ key: bytes("a"), rangeEnd: OPEN_END, startRevision: 3 }));
    fixture.clock.advance(100);
    assert.deepEqual(sink.take().map(describeEvents), [[], ["delete a@3", "put b@4"]]);
  });

  it("rejects watchers beyond watchersPerStreamMax", () => {
    const { stream, sink } = new WatchFixture().open();
    for (let i = 0; i <= limits.watchersPerStreamMax; i++) stream.create(createRequest({ key: bytes("a") }));
    const last = sink.deliveries.at(-1)!;
    assert.equal(last.cancelReason, "mvcc: too many watchers on the WatchStream");
    assert.equal(last.watchId, -1);
  });

  it("rejects a client's watcher if the watchers of all streams together would exceed watcherBytesMax", () => {
    const fixture = new WatchFixture({}, undefined, 15_000);
    const request = createRequest({ key: bytes("k".repeat(10_000)), watchId: 1 });
    const fits = (isInternal = false): boolean => {
      let isCreated = false;
      const send = ({ canceled }: { canceled: boolean }): boolean => {
        isCreated = !canceled;
        return true;
      };
      const stream = fixture.hub.openStream({ send, isInternal });
      stream.create(request);
      stream.close();
      return isCreated;
    };
    const { stream } = fixture.open();
    const endings = [() => stream.cancel(1), () => stream.retain(() => false, String), () => stream.close()];
    for (const end of endings) {
      stream.cancel(1);
      stream.create(request);
      assert.deepEqual([fits(), fits(true)], [false, true]);
      end();
      assert.equal(fits(), true);
    }
  });
});

describe("Cancelling a watcher or closing its watch stream", () => {
  it("confirms a cancellation and sends no further events for that id", () => {
    const fixture = new WatchFixture();
    const { stream, sink } = fixture.open();
    stream.create(createRequest({ key: bytes("a") }));
    fixture.put("a");
    sink.take();
    stream.cancel(0);
    fixture.put("a");
    assert.deepEqual(sink.take(), [deliveryOf({ revision: 2, canceled: true })]);
  });

  it("ignores the cancellation of an unknown id", () => {
    const { stream, sink } = new WatchFixture().open();
    stream.cancel(0);
    assert.deepEqual(sink.take(), []);
  });

  it("sends no events to a watcher that was cancelled while it still had undelivered events", () => {
    const fixture = new WatchFixture();
    fixture.put("a");
    const { stream, sink } = fixture.open();
    stream.create(createRequest({ key: bytes("a"), startRevision: 2 }));
    stream.cancel(0);
    sink.capacity = 1;
    stream.create(createRequest({ key: bytes("a") }));
    fixture.put("a");
    assert.equal(fixture.hub.slowWatcherCount, 1);
    stream.cancel(1);
    assert.equal(fixture.hub.slowWatcherCount, 0);
    stream.resume();
    fixture.clock.advance(1_000);
    assert.equal(sink.deliveries.filter(({ events }) => events.length > 0).length, 0);
  });

  it("sends nothing and leaves no timer after the stream is closed", () => {
    const fixture = new WatchFixture();
    const { stream, sink } = fixture.open();
    stream.create(createRequest({ key: bytes("a"), progressNotify: true }));
    sink.take();
    stream.close();
    stream.close();
    fixture.put("a");
    stream.create(createRequest({ key: bytes("a") }));
    stream.requestProgress();
    stream.resume();
    fixture.clock.advance(10_000);
    assert.deepEqual(sink.take(), []);
    assert.equal(fixture.clock.timerCount, 0);
    const { watcherCount, streamCount, slowWatcherCount, pendingEventCount, eventsSent } = fixture.hub;
    assert.deepEqual(
      [watcherCount, streamCount, slowWatcherCount, pendingEventCount, eventsSent.value],
      [0, 0, 0, 0, 0],
    );
  });

  it("skips the remaining watchers if the stream is closed while an event is being sent to the first one", () => {
    const fixture = new WatchFixture();
    const { stream, sink } = fixture.open();
    stream.create(createRequest({ key: bytes("a") }));
    stream.create(createRequest({ key: bytes("a") }));
    stream.create(createRequest({ key: bytes("a"), rangeEnd: OPEN_END }));
    sink.take();
    sink.onSend = () => stream.close();
    fixture.put("a");
    assert.equal(sink.take().length, 1);
  });
});

describe("Progress notifications on a watch stream", () => {
  it("are sent once for the whole stream in response to a progress request", () => {
    const fixture = new WatchFixture();
    const { stream, sink } = fixture.open();
    stream.create(createRequest({ key: bytes("a") }));
    fixture.put("b");
    sink.take();
    stream.requestProgress();
    assert.deepEqual(sink.take(), [deliveryOf({ watchId: -1, revision: 2 })]);
  });

  it("are sent for every request in a burst, with at most two scans of the watchers per event-loop iteration", () => {
    let checks = 0;
    const clock = new ManualClock();
    const host = {
      clock,
      prng: createPrng(7),
      progressIntervalMs: 1_000,
      currentRevision: 5,
      notifiedRevision: 5,
      freeBytes: Number.POSITIVE_INFINITY,
      get hasPendingLargeCommit() {
        checks++;
        return false;
      },
      enter: () => {},
      leave: () => {},
      delivered: () => {},
      closed: () => {},
    };
    const sink = new RecordingSink();
    const stream = new HubStream(host, sink);
    for (let i = 0; i < 200; i++) stream.create(createRequest({ key: bytes("a") }));
    sink.take();
    for (let i = 0; i < 50; i++) stream.requestProgress();
    assert.equal(sink.deliveries.length, 1);
    clock.advance(0);
    assert.equal(sink.take().length, 50);
    assert.equal(checks, 400);
    stream.requestProgress();
    assert.equal(sink.take().length, 1);
  });

  it("are not sent if the stream has no watchers", () => {
    const { stream, sink } = new WatchFixture().open();
    stream.requestProgress();
    assert.deepEqual(sink.take(), []);
  });

  it("are not sent while one of the stream's watchers is still reading past revisions", () => {
    const fixture = new WatchFixture();
    fixture.put("a");
    const { stream, sink } = fixture.open();
    stream.create(createRequest({ key: bytes("a") }));
    stream.create(createRequest({ key: bytes("a"), startRevision: 1 }));
    sink.take();
    stream.requestProgress();
    assert.deepEqual(sink.take(), []);
    fixture.clock.advance(100);
    stream.requestProgress();
    assert.deepEqual(sink.take().map(describeEvents), [["put a@2"], []]);
  });

  it("are not sent while a watcher waits for a future start revision", () => {
    const fixture = new WatchFixture();
    const { stream, sink } = fixture.open();
    stream.create(createRequest({ key: bytes("a"), startRevision: 2, progressNotify: true }));
    sink.take();
    stream.requestProgress();
    fixture.clock.advance(1_100);
    assert.deepEqual(sink.take(), []);
    fixture.put("b");
    stream.requestProgress();
    assert.equal(sink.take().length, 1);
  });

  it("are not sent while the stream's send buffer is full", () => {
    const fixture = new WatchFixture();
    const { stream, sink } = fixture.open();
    sink.capacity = 1;
    stream.create(createRequest({ key: bytes("a"), progressNotify: true }));
    sink.take();
    stream.requestProgress();
    fixture.clock.advance(3_000);
    assert.deepEqual(sink.take(), []);
  });

  it("are sent to watchers that set progress_notify once the notification interval has passed, at most 10 % late", () => {
    const fixture = new WatchFixture();
    const { stream, sink } = fixture.open();
    stream.create(createRequest({ key: bytes("a") }));
    stream.create(createRequest({ key: bytes("a"), progressNotify: true }));
    stream.create(createRequest({ key: bytes("b"), progressNotify: true }));
    sink.take();
    fixture.clock.advance(999);
    assert.deepEqual(sink.take(), []);
    fixture.clock.advance(101);
    assert.deepEqual(sink.take(), [deliveryOf({ watchId: 1 }), deliveryOf({ watchId: 2 })]);
  });

  it("are sent at a compaction to the watchers that set progress_notify and have received all events", () => {
    const fixture = new WatchFixture();
    const { stream, sink } = fixture.open();
    stream.create(createRequest({ key: bytes("a") }));
    stream.create(createRequest({ key: bytes("a"), progressNotify: true }));
    fixture.put("b");
    stream.create(createRequest({ key: bytes("b"), startRevision: 2, progressNotify: true }));
    sink.take();
    fixture.hub.compacted();
    assert.deepEqual(sink.take(), [deliveryOf({ watchId: 1, revision: 2 })]);
  });

  it("are skipped for one interval if the watcher received events during that interval", () => {
    const fixture = new WatchFixture();
    const { stream, sink } = fixture.open();
    stream.create(createRequest({ key: bytes("a"), progressNotify: true }));
    fixture.put("a");
    sink.take();
    fixture.clock.advance(1_100);
    assert.deepEqual(sink.take(), []);
    fixture.clock.advance(1_100);
    assert.deepEqual(sink.take(), [deliveryOf({ revision: 2 })]);
  });

  it("are not sent periodically to a watcher that has undelivered events and a full send buffer", () => {
    const fixture = new WatchFixture();
    fixture.put("a");
    const { stream, sink } = fixture.open();
    sink.capacity = 1;
    stream.create(createRequest({ key: bytes("a"), startRevision: 1, progressNotify: true }));
    fixture.clock.advance(1_100);
    assert.equal(sink.take().length, 1);
    assert.equal(fixture.hub.slowWatcherCount, 1);
  });
});
