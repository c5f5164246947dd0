import assert from "node:assert/strict";
import {
  decodeWatchResponse,
  encodeWatchRequest,
  type WatchResponse,
} from "../../../../../../src/codec/index.ts";
import { EMPTY, fromUtf8, toUtf8 } from "../../../../../../src/lib/bytes.ts";
import { SimClock } from "../../../../../simulation/environment/clock.ts";
import { until } from "../../../../../support/harness/polling.ts";
import { startTestNode, type TestNode } from "../../../../../support/test-node.ts";
import { FakeApi, type FakeStream } from "../../fake-call.ts";
import { putRequest, watchCreate } from "../../requests.ts";

const PATH = "/etcdserverpb.Watch/Watch";

describe("A watch response with very many events", () => {
  const KEYS = 40_000;
  let node: TestNode;
  let clock: SimClock;
  let api: FakeApi;

  beforeEach(async () => {
    node = await startTestNode();
    clock = new SimClock();
    api = new FakeApi(node, { clock });
    for (let i = 0; i < KEYS; i++) node.kv.put(putRequest(`k${100_000 + i}`, "v"));
  });

  afterEach(() => node.watchHub.close());

  const create = (key: string, fields = {}): Buffer =>
    encodeWatchRequest({ case: "create", request: watchCreate(key, fields) });
  const responses = (stream: FakeStream): WatchResponse[] => stream.sent.map((m) => decodeWatchResponse(m));
  const values = (stream: FakeStream): string[] =>
    responses(stream).flatMap((response) => response.events.map((event) => toUtf8(event.kv.value)));

  /**
   * Deletes all keys in one revision. Resolves when the hub has delivered the events to all watchers and
   * dispatches new events synchronously again.
   */
  const deleteAll = async (watchers: number): Promise<void> => {
    const probe = api.open(PATH);
    probe.receive(create("probe"));
    const eventsTotal = node.watchHub.eventsSent.value;
    await node.kv.deleteRange({ key: fromUtf8("k"), rangeEnd: fromUtf8("l"), prevKv: false });
    await until(() => node.watchHub.eventsSent.value === eventsTotal + watchers * KEYS);
    // On a busy host, the hub may still be matching the large commit in time slices. It defers later events
    // until it has finished, so the arrival of one more event shows that it has.
    node.kv.put(putRequest("probe", ""));
    await until(() => values(probe).length === 1);
    probe.context.cancel();
  };
  const nextIteration = async (): Promise<void> => {
    clock.runDeferred();
    await new Promise((resolve) => setImmediate(resolve));
  };
  const whole = { rangeEnd: fromUtf8("l") };

  it("is encoded incrementally without delaying other streams or reordering its own stream", async () => {
    const stream = api.open(PATH);
    const other = api.open(PATH);
    stream.receive(create("k", whole));
    stream.receive(create("o"));
    other.receive(create("o"));
    await deleteAll(1);
    assert.equal(stream.sent.length, 2);
    let iterations = 0;
    for (; stream.sent.length === 2; iterations++) {
      node.kv.put(putRequest("o", `${iterations}`));
      assert.equal(values(other).at(-1), `${iterations}`);
      if (iterations === 3) stream.receive(encodeWatchRequest({ case: "cancel", watchId: 1 }));
      await nextIteration();
    }
    assert.ok(iterations >= 9, `${iterations} event-loop iterations for ${KEYS} events`);
    await nextIteration();
    const [, , large, ...rest] = responses(stream);
    assert.deepEqual([large?.watchId, large?.fragment, large?.events.length], [0, false, KEYS]);
    assert.deepEqual(
      rest.map(({ canceled, events }) => (canceled ? "cancelled" : toUtf8(events[0]?.kv.value ?? EMPTY))),
      ["0", "1", "2", "3", "cancelled"],
    );
    node.kv.put(putRequest("k", "after"));
    assert.deepEqual(values(stream).at(-1), "after");
  });

  it("is sent as consecutive fragments if the watcher requested fragments", async () => {
    const stream = api.open(PATH);
    stream.receive(create("k", { ...whole, fragment: true }));
    stream.receive(create("o"));
    await deleteAll(1);
    node.kv.put(putRequest("o", "later"));
    while (stream.sent.length === 2 || decodeWatchResponse(stream.sent.at(-1) as Buffer).watchId !== 1)
      await nextIteration();
    const [, , ...events] = responses(stream);
    const parts = events.slice(0, -1);
    assert.ok(parts.length > 5, `${parts.length} fragments`);
    assert.ok(parts.every(({ fragment, watchId }, i) => watchId === 0 && fragment === i < parts.length - 1));
    assert.deepEqual(
      parts.flatMap((part) => part.events.map(({ kv }) => kv.key)),
      Array.from({ length: KEYS }, (_, i) => `k${100_000 + i}`),
    );
  });

  it("delays the events of another watcher on the same stream without buffering or losing them", async () => {
    const stream = api.open(PATH);
    stream.receive(create("k", whole));
    stream.receive(create("o"));
    await deleteAll(1);
    for (let i = 0; i < 1_000; i++) node.kv.put(putRequest("o", `${i}`));
    assert.equal(node.watchHub.slowWatcherCount, 1, "the watcher must be parked and continue from history");
    stream.isReading = false;
    await until(() => {
      clock.runDeferred();
      if (stream.queuedMessages > 0) stream.take();
      return values(stream).at(-1) === "999";
    });
    assert.deepEqual(
      values(stream).slice(KEYS),
      Array.from({ length: 1_000 }, (_, i) => `${i}`),
    );
  });

  it("still reaches a second watch stream if the first stream is cancelled before the response is sent", async () => {
    const [gone, stays] = [api.open(PATH), api.open(PATH)];
    gone.receive(create("k", whole));
    stays.receive(create("k", whole));
    await deleteAll(2);
    await nextIteration();
    gone.context.cancel();
    while (stays.sent.length === 1) await nextIteration();
    assert.equal(responses(stays)[1]?.events.length, KEYS);
    assert.equal(gone.sent.length, 1);
  });
});
