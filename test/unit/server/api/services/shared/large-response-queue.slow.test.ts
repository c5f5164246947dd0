import assert from "node:assert/strict";
import {
  decodeTxnResponse,
  encodeDeleteRangeRequest,
  encodeLeaseTimeToLiveRequest,
  encodeRangeRequest,
  encodeTxnRequest,
  encodeWatchRequest,
  type RequestOp,
} from "../../../../../../src/codec/index.ts";
import { EMPTY, fromUtf8, OPEN_END } from "../../../../../../src/lib/bytes.ts";
import { SimClock } from "../../../../../simulation/environment/clock.ts";
import { createMemory, fillResponses } from "../../../../../support/client-memory.ts";
import { until } from "../../../../../support/harness/polling.ts";
import { startTestNode, type TestNode } from "../../../../../support/test-node.ts";
import { FakeApi } from "../../fake-call.ts";
import { putRequest, rangeRequest, txnRequest, watchCreate } from "../../requests.ts";

const memory = createMemory();

const KV = "/etcdserverpb.KV";
const LEASE = "/etcdserverpb.Lease";
const nextIteration = () => new Promise((resolve) => setImmediate(resolve));

describe("Large responses", () => {
  let node: TestNode;
  beforeEach(async () => {
    node = await startTestNode();
  });
  afterEach(() => node.watchHub.close());

  const get = (key: string): RequestOp => ({ case: "range", request: rangeRequest(key) });
  const writeAndGet = (...keys: string[]): Buffer =>
    encodeTxnRequest(
      txnRequest({ success: [{ case: "put", request: putRequest("small", "v") }, ...keys.map(get)] }),
    );

  /**
   * Calls `begin` while the response budget is exhausted and asserts that nothing is sent. Then frees the
   * budget and waits until `responded` returns `count`.
   */
  async function assertDeferred(begin: () => void, responded: () => number, count: number): Promise<void> {
    const free = fillResponses(memory);
    try {
      begin();
      for (let i = 0; i < 20; i++) await nextIteration();
      assert.equal(responded(), 0);
    } finally {
      free();
    }
    await until(() => responded() === count);
  }

  it("to unary calls are delayed while the memory for unread responses is used up", async () => {
    const api = new FakeApi(node, { memory });
    for (let i = 1; i <= 5_000; i++) await node.leases.grant(BigInt(i), 100);
    node.kv.put(putRequest("large", "v".repeat(100_000)));
    for (let i = 0; i < 5; i++) node.kv.put(putRequest("k".repeat(300_000) + i, "v", { lease: 1n }));
    const range = { key: fromUtf8("large"), rangeEnd: EMPTY };
    const calls: [string, Buffer][] = [
      [`${KV}/Txn`, writeAndGet("large")],
      [`${LEASE}/LeaseLeases`, Buffer.alloc(0)],
      [`${LEASE}/LeaseTimeToLive`, encodeLeaseTimeToLiveRequest({ id: 1n, keys: true })],
    ];
    let responded = 0;
    const begin = (): void => {
      for (const [path, request] of calls) void api.call(path, request).then(() => responded++);
    };
    await assertDeferred(begin, () => responded, calls.length);
    responded = 0;
    const remove = encodeDeleteRangeRequest({ ...range, prevKv: true });
    const beginDelete = (): void => void api.call(`${KV}/DeleteRange`, remove).then(() => responded++);
    await assertDeferred(beginDelete, () => responded, 1);
  });

  it("to Watch and RangeStream calls are delayed while the memory for unread responses is used up", async () => {
    const api = new FakeApi(node, { memory });
    node.kv.put(putRequest("large", "v".repeat(100_000)));
    const watch = api.open("/etcdserverpb.Watch/Watch");
    watch.receive(encodeWatchRequest({ case: "create", request: watchCreate("large") }));
    await until(() => watch.sent.length === 1);
    const request = encodeRangeRequest(rangeRequest("l", { rangeEnd: OPEN_END }));
    let sent = (): number => 0;
    const begin = (): void => {
      const list = api.stream(`${KV}/RangeStream`, request);
      node.kv.put(putRequest("large", "w".repeat(100_000)));
      sent = () => watch.sent.length - 1 + list.sent.length;
    };
    await assertDeferred(begin, () => sent(), 2);
  });

  it("to transactions are encoded over several event-loop iterations, at least one per large range result", async () => {
    const clock = new SimClock();
    const api = new FakeApi(node, { clock });
    const keys = Array.from({ length: 20 }, (_, i) => `large ${i}`);
    for (const key of keys) node.kv.put(putRequest(key, "v".repeat(1_000_000)));
    let response: Buffer | undefined;
    void api.call(`${KV}/Txn`, writeAndGet(...keys)).then((encoded) => {
      response = encoded;
    });
    let iterations = 0;
    for (; response === undefined; iterations++) {
      await nextIteration();
      clock.runDeferred();
      assert.ok(iterations < 1_000);
    }
    assert.ok(iterations >= keys.length, `${iterations} event-loop iterations for ${keys.length} MB`);
    assert.equal(decodeTxnResponse(response).responses.length, keys.length + 1);
  });
});
