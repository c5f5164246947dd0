import assert from "node:assert/strict";
import {
  decodeRangeResponse,
  decodeRangeStreamResponse,
  decodeTxnResponse,
  encodeCompactionRequest,
  encodeDeleteRangeRequest,
  encodePutRequest,
  encodeRangeRequest,
  encodeTxnRequest,
  type RangeRequest,
  type RangeResponse,
} from "../../../../src/codec/index.ts";
import { EMPTY, fromUtf8, OPEN_END, toUtf8 } from "../../../../src/lib/bytes.ts";
import { RequestError } from "../../../../src/lib/errors.ts";
import { silentLogger } from "../../../../src/lib/logger.ts";
import { createHealthChecks } from "../../../../src/server/api/http/health.ts";
import { Operations } from "../../../../src/server/api/index.ts";
import { defaultConfig } from "../../../../src/server/config/index.ts";
import { MetricsRegistry } from "../../../../src/server/metrics/registry.ts";
import { until } from "../../../support/harness/polling.ts";
import { assertExposed } from "../../../support/metrics.ts";
import { startTestNode, type TestNode } from "../../../support/test-node.ts";
import { createLoadingEngine } from "../mvcc/loading-engine.ts";
import { FakeApi, FakeContext, type FakeStream, tableOptions } from "./fake-call.ts";
import { putRequest, rangeRequest, txnRequest } from "./requests.ts";

const KV = "/etcdserverpb.KV";

describe("The client API, when the store reads from disk asynchronously", () => {
  let node: TestNode;
  let api: FakeApi;

  beforeEach(async () => {
    node = await startTestNode({ engine: createLoadingEngine().engine });
    api = new FakeApi(node, { config: defaultConfig({ requestSizeBytesMax: 1_000 }) });
  });

  const put = (key: string, value: string) => api.call(`${KV}/Put`, encodePutRequest(putRequest(key, value)));
  const range = async (key: string, fields: Partial<RangeRequest> = {}): Promise<RangeResponse> =>
    decodeRangeResponse(await api.call(`${KV}/Range`, encodeRangeRequest(rangeRequest(key, fields))));
  const valueIn = ({ kvs }: RangeResponse): string | undefined => kvs[0] && toUtf8(kvs[0].value);

  async function streamed(request: RangeRequest): Promise<FakeStream> {
    const stream = api.stream(`${KV}/RangeStream`, encodeRangeRequest(request));
    await until(() => stream.ended !== undefined);
    return stream;
  }

  it("returns the data as it was when a Range request started, even if writes happen during the read", async () => {
    await put("a", "1");
    const pending = node.kv.range(rangeRequest("a"));
    await put("a", "2");
    await api.call(
      `${KV}/DeleteRange`,
      encodeDeleteRangeRequest({ key: fromUtf8("a"), rangeEnd: EMPTY, prevKv: false }),
    );
    const early = await pending;
    assert.deepEqual([valueIn(early), early.header?.revision], ["1", 2]);
    for (const serializable of [false, true]) {
      const now = await range("a", { serializable });
      assert.deepEqual([now.count, now.header?.revision, now.header?.raftTerm], [0, 4, node.term]);
      assert.equal(valueIn(await range("a", { serializable, revision: 3 })), "2");
    }
  });

  it("completes a read of an old revision even if that revision is compacted during the read", async () => {
    await put("a", "1");
    await put("a", "2");
    const pending = node.kv.range(rangeRequest("a", { revision: 2 }));
    await api.call(`${KV}/Compact`, encodeCompactionRequest({ revision: 3, physical: true }));
    await node.kv.compactionFinished();
    assert.equal(valueIn(await pending), "1");
    await assert.rejects(range("a", { revision: 2 }), { code: "compacted" });
  });

  it("catches up with the leader before rejecting a serializable read because its revision is in the future", async () => {
    await put("a", "1");
    const ahead = rangeRequest("a", { serializable: true, revision: 3 });
    const success = [{ case: "range", request: ahead } as const];
    const txn = encodeTxnRequest(txnRequest({ success }));
    await assert.rejects(range("a", ahead), { code: "futureRevision" });
    await assert.rejects(api.call(`${KV}/Txn`, txn), { code: "futureRevision" });
    assert.equal(node.barriers, 2);
    const { waitForReadIndex } = node.reads;
    node.reads.waitForReadIndex = async () => {
      node.reads.waitForReadIndex = waitForReadIndex;
      await put("a", "2");
    };
    const { responses, header } = decodeTxnResponse(await api.call(`${KV}/Txn`, txn));
    assert.ok(responses[0]?.case === "range");
    assert.deepEqual([valueIn(responses[0].response), header?.revision], ["2", 3]);
  });

  it("returns the same keys from RangeStream as from Range, even if a key is written between two chunks", async () => {
    for (let i = 0; i < 60; i++) await put(`k${String(i).padStart(3, "0")}`, "v".repeat(30));
    const unary = await range("k", { rangeEnd: OPEN_END });
    const request = rangeRequest("k", { rangeEnd: OPEN_END });
    const stream = api.stream(`${KV}/RangeStream`, encodeRangeRequest(request));
    await until(() => stream.sent.length > 0);
    await put("k999", "late");
    await until(() => stream.ended !== undefined);
    const chunks = stream.sent.map((message) => decodeRangeStreamResponse(message).rangeResponse);
    assert.ok(chunks.length > 2);
    assert.deepEqual(
      chunks.flatMap(({ kvs }) => kvs),
      unary.kvs,
    );
    assert.equal(chunks.at(-1)?.count, 60);
    const counted = await streamed(rangeRequest("k", { rangeEnd: OPEN_END, countOnly: true }));
    assert.equal(decodeRangeStreamResponse(counted.sent[0]!).rangeResponse.count, 61);
    const rejected = await streamed(rangeRequest("k", { revision: 99 }));
    assert.ok(rejected.ended instanceof RequestError && rejected.ended.code === "futureRevision");
  });

  it("sends no response if a RangeStream call is cancelled while its data is being read", async () => {
    await put("a", "1");
    const stream = api.stream(`${KV}/RangeStream`, encodeRangeRequest(rangeRequest("a")));
    stream.context.cancel();
    await until(() => stream.ended !== undefined);
    assert.deepEqual(stream.sent, []);
  });

  it("finds the last change to a key and passes the readiness checks", async () => {
    await put("a", "1");
    const operations = new Operations(node, tableOptions);
    assert.deepEqual(await operations.lastChange(fromUtf8("a"), new FakeContext()), {
      revision: 2,
      isRemoval: false,
    });
    const metrics = new MetricsRegistry();
    const response = { setHeader() {}, end() {} } as never;
    await createHealthChecks(node, metrics, silentLogger).serveRoot(
      "readyz",
      new URLSearchParams(),
      response,
    );
    const checks = ["data_corruption", "serializable_read", "linearizable_read", "non_learner"];
    await assertExposed(
      metrics,
      checks.map((name) => `etcd_server_healthcheck{name="${name}",type="readyz"} 1`),
    );
  });
});
