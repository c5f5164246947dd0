import assert from "node:assert/strict";
import {
  decodeWatchResponse,
  encodeWatchRequest,
  type WatchRequest,
  type WatchResponse,
} from "../../../../../../src/codec/index.ts";
import { fromUtf8, OPEN_END, toUtf8 } from "../../../../../../src/lib/bytes.ts";
import { DecodeError, RequestError } from "../../../../../../src/lib/errors.ts";
import { limits } from "../../../../../../src/lib/limits.ts";
import { SimpleTokens } from "../../../../../../src/server/api/credentials/simple-tokens.ts";
import { type AuthChange, authChange, memberItself } from "../../../../../../src/server/auth/index.ts";
import { defaultConfig } from "../../../../../../src/server/config/index.ts";
import { SimClock } from "../../../../../simulation/environment/clock.ts";
import { createMemory } from "../../../../../support/client-memory.ts";
import { until } from "../../../../../support/harness/polling.ts";
import { cpuMsOf } from "../../../../../support/harness/test-clock.ts";
import { startTestNode, stub, type TestNode } from "../../../../../support/test-node.ts";
import { FakeApi, type FakeStream, tableOptions } from "../../fake-call.ts";
import { putRequest, watchCreate } from "../../requests.ts";

const PATH = "/etcdserverpb.Watch/Watch";

describe("Watch service", () => {
  let node: TestNode;
  let api: FakeApi;

  beforeEach(async () => {
    node = await startTestNode();
    api = new FakeApi(node);
  });

  afterEach(() => node.watchHub.close());

  const create = (key: string, fields = {}): Buffer =>
    encodeWatchRequest({ case: "create", request: watchCreate(key, fields) });
  const request = (message: WatchRequest): Buffer => encodeWatchRequest(message);
  const responses = (stream: FakeStream): WatchResponse[] => stream.sent.map((m) => decodeWatchResponse(m));
  const values = (stream: FakeStream): string[] =>
    responses(stream).flatMap((response) => response.events.map((event) => toUtf8(event.kv.value)));

  const change = (each: AuthChange) => node.proposer.propose({ kind: "auth", change: each }, memberItself);

  /** Enables authentication, and opens a stream with a token. */
  async function openAsRoot(clock: SimClock): Promise<FakeStream> {
    await change(authChange("userAdd", { name: "root", passwordHash: "$" }));
    await change(authChange("userGrantRole", { name: "root", role: "root" }));
    await change(authChange("enable", { tokenKey: fromUtf8("key") }));
    const { users } = node.authorizer;
    const { tokenTtlMs } = tableOptions.config;
    const tokens = new SimpleTokens(users, createMemory(clock), tokenTtlMs, node);
    return api.open(PATH, { token: await tokens.issue({ user: "root", checkedAt: users.revision }) });
  }

  it("sends create, event, progress and cancel responses in order, with complete headers", () => {
    const stream = api.open(PATH);
    stream.receive(create("a"));
    node.kv.put(putRequest("a", "1"));
    node.kv.put(putRequest("b", "2"));
    stream.receive(request({ case: "progress" }));
    stream.receive(request({ case: "cancel", watchId: 0 }));
    stream.receive(request({ case: undefined }));
    const [created, event, progress, cancelled, ...rest] = responses(stream);
    assert.deepEqual(rest, []);
    assert.deepEqual([created?.created, created?.watchId, created?.header?.revision], [true, 0, 1]);
    assert.deepEqual(event?.header, {
      clusterId: node.clusterId,
      memberId: node.memberId,
      revision: 2,
      raftTerm: node.term,
    });
    assert.equal(event?.events.length, 1);
    assert.deepEqual([progress?.watchId, progress?.header?.revision, progress?.events], [-1, 3, []]);
    assert.deepEqual([cancelled?.canceled, cancelled?.watchId, cancelled?.cancelReason], [true, 0, ""]);
  });

  it("accepts new watchers after the stream's token has expired, but not after the password has changed", async () => {
    const clock = new SimClock();
    api = new FakeApi(node, { clock });
    const stream = await openAsRoot(clock);
    for (const [at, key] of ["a", "b"].entries()) {
      stream.receive(create(key));
      await until(() => stream.sent.length > at || stream.ended !== undefined);
      clock.advance(3 * tableOptions.config.tokenTtlMs);
    }
    for (const key of ["a", "b"]) node.kv.put(putRequest(key, key));
    assert.deepEqual(values(stream), ["a", "b"]);

    await change(authChange("userChangePassword", { name: "root", passwordHash: "$2" }));
    stream.receive(create("c"));
    await until(() => stream.ended !== undefined);
    assert.equal(responses(stream).filter(({ created }) => created).length, 2);
  });

  it("sends nothing that is written after the user's password has changed, even before the stream is reviewed", async () => {
    const clock = new SimClock();
    api = new FakeApi(node, { clock });
    const stream = await openAsRoot(clock);
    stream.receive(create("a"));
    await until(() => stream.sent.length > 0);
    await change(authChange("roleAdd", { role: "unrelated" }));
    node.kv.put(putRequest("a", "before"));
    await change(authChange("userChangePassword", { name: "root", passwordHash: "$2" }));
    node.kv.put(putRequest("a", "secret"));
    assert.deepEqual(values(stream), ["before"]);
    assert.match(String(stream.ended), /no longer valid/);
    await until(() => node.watchHub.streamCount === 0);
  });

  it("sends nothing to an anonymous watcher that is written after authentication was enabled", async () => {
    api = new FakeApi(node, { clock: new SimClock() });
    await change(authChange("userAdd", { name: "root", passwordHash: "$" }));
    await change(authChange("userGrantRole", { name: "root", role: "root" }));
    const stream = api.open(PATH);
    stream.receive(create("a"));
    await change(authChange("enable", { tokenKey: fromUtf8("key") }));
    node.kv.put(putRequest("a", "secret"));
    assert.deepEqual(values(stream), []);
  });

  it("keeps sending events after the client half-closes", () => {
    const stream = api.open(PATH);
    stream.receive(create("a"));
    stream.halfClose();
    node.kv.put(putRequest("a", "1"));
    assert.deepEqual(values(stream), ["1"]);
    assert.equal(stream.ended, undefined);
  });

  it('removes its watchers and ends with "watch canceled" when the client cancels the call', () => {
    const stream = api.open(PATH);
    stream.receive(create("a"));
    assert.equal(node.watchHub.watcherCount, 1);
    stream.context.cancel();
    assert.equal(node.watchHub.watcherCount, 0);
    assert.equal(node.watchHub.streamCount, 0);
    assert.ok(stream.ended instanceof RequestError && stream.ended.code === "watchCanceled");
  });

  it("ends the stream and removes its watchers on a malformed request", () => {
    const stream = api.open(PATH);
    stream.receive(create("a"));
    stream.receive(Buffer.from([0x0a, 0x7f]));
    assert.ok(stream.ended instanceof DecodeError);
    assert.equal(node.watchHub.watcherCount, 0);
  });

  it("fragments large responses only for watchers that requested it", () => {
    const small = new FakeApi(node, {
      config: defaultConfig({ messageBytesMax: 1 + limits.grpcOverheadBytes }),
    });
    const stream = small.open(PATH);
    stream.receive(create("a", { rangeEnd: OPEN_END, fragment: true }));
    stream.receive(create("a", { rangeEnd: OPEN_END }));
    const value = "v".repeat(200_000);
    const keys = ["a", "b", "c", "d", "e", "f"];
    node.kv.txn({
      compare: [],
      success: keys.map((key) => ({ case: "put", request: putRequest(key, value) })),
      failure: [],
    });
    const [, , ...events] = responses(stream);
    const parts = events.filter((response) => response.watchId === 0);
    const whole = events.filter((response) => response.watchId === 1);
    assert.deepEqual(
      parts.map((part) => [part.fragment, part.events.length]),
      [
        [true, 2],
        [true, 2],
        [false, 2],
      ],
    );
    assert.deepEqual(
      parts.map((part) => part.header?.revision),
      [2, 2, 2],
    );
    assert.deepEqual(
      parts.flatMap((part) => part.events.map((event) => event.kv.key)),
      keys,
    );
    assert.deepEqual(
      whole.map((response) => [response.fragment, response.events.length]),
      [[false, 6]],
    );
    for (const [index, message] of stream.sent.entries()) {
      if (parts.includes(responses(stream)[index] as WatchResponse)) assert.ok(message.length < 524_289);
    }
  });

  it("encodes an event once for all its watchers", () => {
    const streams = Array.from({ length: 10 }, () => api.open(PATH));
    for (const stream of streams) stream.receive(create("a"));
    node.kv.put(putRequest("a", "1"));
    const messages = new Set(streams.map((stream) => stream.sent[1]));
    assert.equal(messages.size, 1, "streams whose watchers have the same id must share one message");
  });

  it("sends the same large events to each of several watchers", () => {
    const stream = api.open(PATH);
    for (let i = 0; i < 2; i++) stream.receive(create("a", { rangeEnd: OPEN_END }));
    const written = ["a", "b"].map((key) => key.repeat(5_000));
    const success = written.map((value) => ({ case: "put" as const, request: putRequest(value[0]!, value) }));
    node.kv.txn({ compare: [], success, failure: [] });
    assert.deepEqual(values(stream), [...written, ...written]);
    const ids = responses(stream).map(({ watchId }) => watchId);
    assert.deepEqual(ids.slice(2).sort(), [0, 1]);
  });

  it("bounds the number of queued responses while the client is not reading, and delivers all events afterwards", async () => {
    const stream = api.open(PATH);
    stream.receive(create("a"));
    stream.isReading = false;
    for (let i = 0; i < 20_000; i++) node.kv.put(putRequest("a", String(i)));
    assert.ok(stream.queuedMessages <= limits.watchQueueResponsesMax);
    assert.equal(node.watchHub.slowWatcherCount, 1);
    await until(() => {
      stream.take();
      return values(stream).length === 20_000;
    });
    assert.deepEqual(
      values(stream),
      Array.from({ length: 20_000 }, (_, i) => String(i)),
    );
  });

  it("bounds the queued bytes while the client is not reading", () => {
    const stream = api.open(PATH);
    stream.receive(create("a"));
    stream.isReading = false;
    const value = "v".repeat(1_000_000);
    for (let i = 0; i < 50; i++) node.kv.put(putRequest("a", value));
    assert.ok(stream.queuedBytes <= limits.watchQueueBytesMax + 1_000_100);
  });

  it("stops reading requests while the client is not reading responses, and drops none", () => {
    const stream = api.open(PATH);
    stream.isReading = false;
    for (let i = 0; i < 1_000; i++) stream.receive(create(`k${i}`));
    assert.equal(stream.isPaused, true);
    assert.ok(stream.queuedMessages <= limits.watchQueueResponsesMax);
    assert.ok(stream.waiting > 800);
    stream.take();
    assert.equal(stream.isPaused, false);
    assert.equal(responses(stream).length, 1_000);
    assert.deepEqual(
      responses(stream).map((response) => response.watchId),
      Array.from({ length: 1_000 }, (_, i) => i),
    );
  });

  it("serves ten thousand watchers on one stream", () => {
    const stream = api.open(PATH);
    for (let i = 0; i < 10_000; i++) stream.receive(create(`k${i % 10}`));
    assert.equal(node.watchHub.watcherCount, 10_000);
    const tookMs = cpuMsOf(() => {
      node.kv.put(putRequest("k3", "x"));
      assert.equal(stream.sent.length, 11_000);
    });
    assert.ok(tookMs < 2_000, `${tookMs} ms of CPU time`);
  });

  it("rejects a call with the hasleader metadata if there is no leader, but accepts one without it", () => {
    stub(node, { leaderId: 0n });
    const rejected = api.open(PATH, { hasleader: "true" });
    assert.ok(rejected.ended instanceof RequestError && rejected.ended.code === "noLeader");
    assert.equal(node.watchHub.streamCount, 0);
    assert.equal(api.open(PATH).ended, undefined);
  });
});
