import assert from "node:assert/strict";
import {
  alarmType,
  encodePutRequest,
  encodeTxnRequest,
  type RequestOp,
} from "../../../../src/codec/index.ts";
import { RequestError } from "../../../../src/lib/errors.ts";
import { until } from "../../../support/harness/polling.ts";
import { startTestNode, stub, type TestNode } from "../../../support/test-node.ts";
import { FakeApi } from "./fake-call.ts";
import { putRequest } from "./requests.ts";

const MIB = 1_048_576;
const copyOf = (key: string) => ({ ...putRequest(key, ""), ignoreValue: true });

describe("Puts with ignore_value", () => {
  let node: TestNode;
  let api: FakeApi;

  beforeEach(async () => {
    node = await startTestNode();
    stub(node, { quotaBytes: 8.5 * MIB });
    api = new FakeApi(node);
  });
  afterEach(() => {
    node.watchHub.close();
    api.close();
  });

  const put = (request: ReturnType<typeof putRequest>) =>
    api.call("/etcdserverpb.KV/Put", encodePutRequest(request));
  const putLarge = (key: string) => put(putRequest(key, "x".repeat(MIB)));
  /** Copies the values in the failure branch of a nested transaction. */
  function copyAll(keys: readonly string[]): Promise<unknown> {
    const failure = keys.map((key): RequestOp => ({ case: "put", request: copyOf(key) }));
    const { key, value: rangeEnd } = putRequest("missing", "");
    const never = { result: 0, target: 0, key, rangeEnd, union: { case: "version", value: 1 } } as const;
    const success: RequestOp[] = [{ case: "txn", request: { compare: [never], success: [], failure } }];
    return api.call("/etcdserverpb.KV/Txn", encodeTxnRequest({ compare: [], success, failure: [] }));
  }

  it("are rejected if the copies of one transaction do not fit in the quota", async () => {
    const keys = ["a", "b", "c", "d", "e"];
    for (const key of keys) await putLarge(key);
    await assert.rejects(copyAll(keys), { code: "noSpace" });
    assert.equal(node.kv.stats().records, 5);
    assert.ok(node.state.alarms.isActive(alarmType.noSpace));
  });

  /** Keeps the member from applying entries until the returned function is called. */
  function holdApplier(): () => void {
    const released = Promise.withResolvers<void>();
    const applyCommitted = node.applyCommitted.bind(node);
    stub(node, { applyCommitted: (entries) => released.promise.then(() => applyCommitted(entries)) });
    return released.resolve;
  }
  const proposed = (count: number) => until(() => node.proposals.pending === count);

  it("stay within the quota if they time out and are applied later", async () => {
    const keys = ["a", "b", "c"];
    for (const key of keys) await putLarge(key);
    const release = holdApplier();
    for (let i = 0; i < 3; i++) {
      const copy = copyAll(keys);
      await proposed(1);
      node.proposals.rejectAll(new RequestError("timeout"));
      await assert.rejects(copy, { code: "timeout" });
    }
    release();
    await put(putRequest("last", ""));
    assert.equal(node.kv.stats().records, 7);
  });

  it("are rejected if writes that the member had not applied have used the space", async () => {
    const keys = ["a", "b", "c"];
    for (const key of keys) await putLarge(key);
    const release = holdApplier();
    const earlier = Promise.all(keys.map(putLarge));
    await proposed(3);
    const copy = assert.rejects(copyAll(keys), { code: "noSpace" });
    await proposed(4);
    release();
    await Promise.all([earlier, copy]);
    assert.equal(node.kv.stats().records, 6);
  });

  it("succeed if space is freed between their proposal and their rejection", async () => {
    const keys = ["a", "b", "c"];
    for (const key of [...keys, ...keys]) await putLarge(key);
    const release = holdApplier();
    const copy = copyAll(keys);
    await proposed(1);
    node.kv.compact(node.kv.currentRevision);
    await node.kv.compactionFinished();
    release();
    await copy;
    assert.equal(node.kv.stats().records, 6);
    assert.equal(node.state.alarms.size, 0);
  });

  it("stay within the quota if many are sent concurrently", async () => {
    await putLarge("a");
    const copies = Array.from({ length: 30 }, (_, i) => (i % 2 === 0 ? put(copyOf("a")) : copyAll(["a"])));
    const results = await Promise.allSettled(copies);
    assert.equal(results.filter(({ status }) => status === "fulfilled").length, 7);
    assert.equal(node.kv.stats().records, 8);
  });

  it("succeed if the stored values are small, although values of the maximum size would not fit", async () => {
    const keys = Array.from({ length: 20 }, (_, i) => `k${i}`);
    for (const key of keys) await put(putRequest(key, "small"));
    await Promise.all([copyAll(keys), copyAll(keys), ...keys.map((key) => put(copyOf(key)))]);
    assert.equal(node.kv.stats().records, 80);
  });
});
