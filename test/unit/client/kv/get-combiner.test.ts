import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { getEventListeners } from "node:events";
import type { CallMessage, ConnectOptions, MetaStoreClient } from "../../../../src/client/index.ts";
import {
  decodeRangeRequest,
  decodeTxnRequest,
  encodeRangeResponse,
  encodeTxnResponse,
  type RangeRequest,
  type RangeResponse,
} from "../../../../src/codec/index.ts";
import { fromUtf8 } from "../../../../src/lib/bytes.ts";
import { type ErrorName, errorTable, grpcCode } from "../../../../src/lib/errors.ts";
import { settleIo, until } from "../../../support/harness/polling.ts";
import { TestClock } from "../../../support/harness/test-clock.ts";
import { openClients, Rejection, startFakeServer, type UnaryScript } from "../fake-server.ts";

const header = { clusterId: 1n, memberId: 2n, revision: 7, raftTerm: 3 };
const rejection = (name: ErrorName) => new Rejection(errorTable[name].grpc, errorTable[name].text);

/** Responds with the key as its value. Keys that start with "denied" or "large" are what their names say. */
function read({ key }: RangeRequest): RangeResponse {
  if (key.startsWith("denied")) throw rejection("permissionDenied");
  const value = key.startsWith("large") ? fromUtf8("x".repeat(40_000)) : key;
  const kv = { key, value, createRevision: 1, modRevision: 1, version: 1, lease: 0n };
  return { header, kvs: key === "missing" ? [] : [kv], more: false, count: 1 };
}

const getAll = (client: MetaStoreClient, ...keys: string[]) =>
  Promise.all(keys.map(async (key) => (await client.get(key))?.string()));

describe("GetCombiner (concurrent gets of a client)", () => {
  const open = openClients();

  /** Starts a server and a client. Unless `isIdle` is set, one get stays in flight, so that no other get is a lone one. */
  async function start(options: ConnectOptions = {}, { isIdle = false } = {}) {
    const release = Promise.withResolvers<void>();
    const server = {
      /** The keys of each request, joined by "+". A serializable read has the suffix "?". */
      requests: [] as string[],
      cancelledCount: 0,
      onTxn: (_reads: readonly RangeRequest[]): unknown => undefined,
    };
    const record = (reads: readonly RangeRequest[]) =>
      server.requests.push(reads.map(({ key, serializable }) => key + (serializable ? "?" : "")).join("+"));
    const range: UnaryScript = async (bytes) => {
      const request = decodeRangeRequest(bytes);
      if (request.key.startsWith("held")) await release.promise;
      else record([request]);
      return encodeRangeResponse(read(request));
    };
    const txn: UnaryScript = async (bytes, call) => {
      const reads = decodeTxnRequest(bytes).success.map(
        (each) => (each as { request: RangeRequest }).request,
      );
      record(reads);
      call.on("cancelled", () => (server.cancelledCount += 1));
      await server.onTxn(reads);
      const responses = reads.map((each) => ({ case: "range" as const, response: read(each) }));
      return encodeTxnResponse({ header, succeeded: true, responses });
    };
    const { endpoint } = await startFakeServer({ unary: { "KV/Range": range, "KV/Txn": txn } });
    const clock = new TestClock();
    const client = open({ endpoints: endpoint, timeoutMs: 60_000, ...options }, clock);
    if (!isIdle) client.get("held").catch(() => undefined);
    return {
      client,
      clock,
      server,
      endpoint,
      release,
      takeRequests: () => server.requests.splice(0).sort(),
      /** Makes transactions wait until the result is resolved. */
      holdTxns() {
        const gate = Promise.withResolvers<void>();
        server.onTxn = () => gate.promise;
        return gate;
      },
    };
  }

  it("sends a lone get by itself, and combines the gets that begin while it is in flight", async () => {
    const { client, takeRequests } = await start({}, { isIdle: true });
    assert.deepEqual(await getAll(client, "a", "b", "missing", "b"), ["a", "b", undefined, "b"]);
    assert.deepEqual(takeRequests(), ["a", "b+missing+b"]);
  });

  it("combines the gets of namespaces and views, and removes each one's prefix", async () => {
    const { client, takeRequests } = await start({ readOnly: true });
    const codec = { encode: String, decode: String };
    const [kv, entry] = await Promise.all([
      client.namespace("n/").get(Buffer.from("a/")),
      client.view("v/", codec).get("b"),
    ]);
    assert.deepEqual([kv?.keyString(), kv?.string(), entry?.key, entry?.value], ["a/", "n/a/", "b", "v/b"]);
    assert.deepEqual(takeRequests(), ["n/a/+v/b"]);
  });

  it("sends every get by itself if combineGets is false", async () => {
    const { client, takeRequests } = await start({ combineGets: false });
    await getAll(client, "a", "b");
    assert.deepEqual(takeRequests(), ["a", "b"]);
  });

  it("neither adds a get to a transaction in flight nor makes it wait for one", async () => {
    const { client, server, holdTxns, takeRequests } = await start();
    const gate = holdTxns();
    const earlier = getAll(client, "a", "b");
    await until(() => server.requests.length === 1);
    server.onTxn = () => undefined;
    await getAll(client, "a", "b");
    assert.deepEqual(takeRequests(), ["a+b", "a+b"]);
    gate.resolve();
    await earlier;
  });

  it("combines only gets of the current revision that have the same consistency and timeout", async () => {
    const { client, takeRequests } = await start();
    const variants = [{}, { serializable: true }, { timeoutMs: 50_000 }, { revision: 3 }];
    await Promise.all(
      ["a", "b"].flatMap((key) => variants.map((each, index) => client.get(key + index, each))),
    );
    assert.deepEqual(takeRequests(), ["a0+b0", "a1?+b1?", "a2+b2", "a3", "b3"]);
  });

  it("puts at most 128 gets in a transaction", async () => {
    const { client, takeRequests } = await start();
    await getAll(client, ...Array<string>(130).fill("a"));
    assert.deepEqual(
      takeRequests().map((request) => request.split("+").length),
      [2, 128],
    );
  });

  it("fails only the get of a denied key, and reads that key alone from then on", async () => {
    const { client, clock, takeRequests } = await start();
    const expected = { etcdCode: "permissionDenied", operation: "get", key: "denied" };
    const round = () =>
      Promise.all([getAll(client, "a", "b"), assert.rejects(client.get("denied"), expected)]);
    assert.deepEqual((await round())[0], ["a", "b"]);
    assert.deepEqual(takeRequests(), ["a", "a+b+denied", "b", "denied"]);
    clock.advance(1_000);
    await round();
    assert.deepEqual(takeRequests(), ["a+b", "denied"]);
  });

  it("reads a key alone once it has had a large value", async () => {
    const { client, clock, takeRequests } = await start();
    await getAll(client, "a", "b", "large");
    clock.advance(1_000);
    await getAll(client, "a", "b", "large");
    assert.deepEqual(takeRequests(), ["a+b", "a+b+large", "large"]);
  });

  it("combines nothing for as long as new denied keys keep appearing", async () => {
    const { client, clock, takeRequests } = await start();
    for (let round = 0; round < 4; round++) {
      await Promise.allSettled([client.get("a"), client.get(`denied${round}`)]);
      clock.advance(600);
    }
    assert.deepEqual(
      takeRequests().filter((request) => request.includes("+")),
      ["a+denied0"],
    );
  });

  it("sends serializable gets by themselves if a learner rejects their transaction", async () => {
    const { client, server, takeRequests } = await start();
    server.onTxn = () => Promise.reject(rejection("learner"));
    const round = () => Promise.all(["a", "b"].map((key) => client.get(key, { serializable: true })));
    await round();
    await round();
    assert.deepEqual(takeRequests(), ["a?", "a?", "a?+b?", "b?", "b?"]);
  });

  it("halves its transactions until the server accepts their size", async () => {
    const { client, server, takeRequests } = await start();
    server.onTxn = (reads) => reads.length > 2 && Promise.reject(rejection("tooManyOps"));
    assert.deepEqual(await getAll(client, "a", "b", "c", "d"), ["a", "b", "c", "d"]);
    takeRequests();
    await getAll(client, "a", "b", "c", "d");
    assert.deepEqual(takeRequests(), ["a+b", "c+d"]);
  });

  it("names each get's own key if their transaction times out, and does not fail a get with another timeout", async () => {
    const { client, server, endpoint } = await start({ maxRetryRounds: 1 });
    server.onTxn = () => Promise.reject(new Rejection(grpcCode.deadlineExceeded, "too late"));
    const expected = { code: "DEADLINE_EXCEEDED", operation: "get", endpoint };
    await Promise.all([
      ...["a", "b"].map((key) =>
        assert.rejects(client.get(key, { timeoutMs: 50_000 }), { ...expected, key }),
      ),
      client.get("c"),
    ]);
  });

  it("sends the gets of a transaction alone after a third of the timeout, and cancels it once they have results", async () => {
    const { client, clock, server, holdTxns, takeRequests } = await start();
    holdTxns();
    const gets = getAll(client, "a", "b");
    await until(() => server.requests.length === 1);
    clock.advance(20_001);
    assert.deepEqual(await gets, ["a", "b"]);
    await until(() => server.cancelledCount === 1);
    await getAll(client, "c", "d");
    assert.deepEqual(takeRequests(), ["a", "a+b", "b", "c", "d"]);
  });

  it("takes the results of a slow transaction if they arrive before those of the single gets", async () => {
    const { client, clock, server, holdTxns } = await start();
    const gate = holdTxns();
    const gets = getAll(client, "held1", "held2");
    await until(() => server.requests.length === 1);
    clock.advance(20_001);
    gate.resolve();
    assert.deepEqual(await gets, ["held1", "held2"]);
  });

  it("does not send a get that is aborted while it is queued", async () => {
    const { client, takeRequests } = await start();
    const controller = new AbortController();
    const [aborted, others] = [client.get("a", { signal: controller.signal }), getAll(client, "b", "c")];
    controller.abort("reason");
    await assert.rejects(aborted, { code: "CANCELLED", key: "a", cause: "reason" });
    await others;
    assert.deepEqual(takeRequests(), ["b+c"]);
  });

  it("rejects an aborted get immediately, and still serves the others of its transaction", async () => {
    const { client, server, holdTxns } = await start();
    const gate = holdTxns();
    const [first, second] = [new AbortController(), new AbortController()];
    const [a, b] = [client.get("a", { signal: first.signal }), client.get("b", { signal: second.signal })];
    await until(() => server.requests.length === 1);
    first.abort("reason");
    await assert.rejects(a, { code: "CANCELLED", operation: "get", key: "a", cause: "reason" });
    gate.resolve();
    assert.equal((await b)?.string(), "b");
    assert.deepEqual(getEventListeners(second.signal, "abort"), []);
  });

  it("cancels a transaction when all of its gets have been aborted", async () => {
    const { client, server, holdTxns, takeRequests } = await start();
    holdTxns();
    const controller = new AbortController();
    const gets = ["a", "b"].map((key) => client.get(key, { signal: controller.signal }));
    await until(() => server.requests.length === 1);
    controller.abort();
    await Promise.all(gets.map((get) => assert.rejects(get, { code: "CANCELLED" })));
    await until(() => server.cancelledCount === 1);
    await settleIo();
    assert.deepEqual(takeRequests(), ["a+b"]);
  });

  it("serves queued gets during close()", async () => {
    const { client, release } = await start();
    const gets = getAll(client, "a", "b");
    release.resolve();
    await client.close();
    assert.deepEqual(await gets, ["a", "b"]);
  });

  it("rejects queued gets after destroy()", async () => {
    const { client, takeRequests } = await start();
    const gets = ["a", "b"].map((key) => assert.rejects(client.get(key), { code: "CANCELLED", key }));
    client.destroy();
    await Promise.all(gets);
    assert.deepEqual(takeRequests(), []);
  });

  it("publishes one call for each get, in the get's own asynchronous context", async () => {
    const { client, endpoint } = await start();
    const storage = new AsyncLocalStorage<string>();
    const calls: [context: string | undefined, message: CallMessage][] = [];
    const record = (message: unknown) => calls.push([storage.getStore(), message as CallMessage]);
    const round = (keys: string[]) =>
      Promise.allSettled(keys.map((key) => storage.run(key, () => client.get(key))));
    subscribe("tracing:metastore:call:start", record);
    try {
      await round(["a", "b"]);
      await round(["c", "denied"]);
    } finally {
      unsubscribe("tracing:metastore:call:start", record);
      storage.disable();
    }
    const method = "etcdserverpb.KV/Range";
    assert.deepEqual(
      calls.map(([key, call]) => [key, call.method, call.endpoint, call.combinedCount, call.error?.etcdCode]),
      [
        ["a", method, endpoint, 2, undefined],
        ["b", method, endpoint, 2, undefined],
        ["c", method, endpoint, undefined, undefined],
        ["denied", method, endpoint, undefined, "permissionDenied"],
      ],
    );
  });
});
