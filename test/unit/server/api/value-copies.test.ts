import assert from "node:assert/strict";
import { encodePutRequest, encodeTxnRequest, type RequestOp } from "../../../../src/codec/index.ts";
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
    const memory = { ...node.settings.memory, proposalBytes: 2 * MIB };
    stub(node, { settings: { ...node.settings, memory }, quotaBytes: 8.5 * MIB });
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
  });

  it("are rejected as too large if one such transaction on each member would exceed the quota", async () => {
    const keys = ["a", "b", "c"];
    for (const key of keys) await putLarge(key);
    const members = [1n, 2n, 3n].map((id) => ({
      id,
      name: "",
      peerUrls: [`http://m${id}:1`],
      clientUrls: [],
      isLearner: false,
    }));
    node.state.membership.restore({ members, removed: [], pendingVoters: [] });
    await assert.rejects(copyAll(keys), { code: "requestTooLarge" });
    await copyAll(["a"]);
    assert.equal(node.kv.stats().records, 4);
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
