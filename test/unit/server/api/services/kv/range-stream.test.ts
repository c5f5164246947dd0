import assert from "node:assert/strict";
import * as fc from "fast-check";
import {
  decodeRangeResponse,
  decodeRangeStreamResponse,
  encodeCompactionRequest,
  encodePutRequest,
  encodeRangeRequest,
  type RangeRequest,
  type RangeResponse,
} from "../../../../../../src/codec/index.ts";
import { EMPTY, fromUtf8, OPEN_END } from "../../../../../../src/lib/bytes.ts";
import { RequestError } from "../../../../../../src/lib/errors.ts";
import { defaultConfig } from "../../../../../../src/server/config/index.ts";
import { until } from "../../../../../support/harness/polling.ts";
import { failReads, startTestNode, type TestNode } from "../../../../../support/test-node.ts";
import { FakeApi, type FakeStream } from "../../fake-call.ts";
import { putRequest, rangeRequest } from "../../requests.ts";

const PATH = "/etcdserverpb.KV/RangeStream";

describe("KV.RangeStream", () => {
  let node: TestNode;
  let api: FakeApi;

  beforeEach(async () => {
    node = await startTestNode();
    api = new FakeApi(node, { config: defaultConfig({ requestSizeBytesMax: 1_000 }) });
  });

  function fill(count: number, valueBytes = 10): void {
    for (let i = 0; i < count; i++) {
      node.kv.put(putRequest(`k${String(i).padStart(5, "0")}`, "v".repeat(valueBytes)));
    }
  }

  function chunksOf(stream: FakeStream): RangeResponse[] {
    return stream.sent.map((message) => decodeRangeStreamResponse(message).rangeResponse);
  }

  async function read(request: RangeRequest): Promise<RangeResponse[]> {
    const stream = api.stream(PATH, encodeRangeRequest(request));
    await until(() => stream.ended !== undefined);
    assert.equal(stream.ended, "ok");
    return chunksOf(stream);
  }

  async function endOf(request: RangeRequest): Promise<unknown> {
    const stream = api.stream(PATH, encodeRangeRequest(request));
    await until(() => stream.ended !== undefined);
    assert.deepEqual(stream.sent, []);
    return stream.ended instanceof RequestError ? stream.ended.code : stream.ended;
  }

  it('sends growing chunks of keys, and sets the "header", "more" and "count" fields only in the last chunk', async () => {
    fill(300);
    const chunks = await read(rangeRequest("k", { rangeEnd: OPEN_END }));
    assert.ok(chunks.length > 5);
    assert.equal(chunks[0]?.kvs.length, 10);
    assert.equal(
      chunks[1]?.kvs.length,
      20,
      "the chunk size must double after a chunk below half of the request limit",
    );
    for (const chunk of chunks.slice(0, -1)) {
      assert.deepEqual([chunk.header, chunk.more, chunk.count], [undefined, false, 0]);
    }
    const last = chunks.at(-1);
    assert.deepEqual(last?.header, {
      clusterId: node.clusterId,
      memberId: node.memberId,
      revision: 301,
      raftTerm: node.term,
    });
    assert.deepEqual([last?.more, last?.count], [false, 300]);
  });

  it("sends one message for an empty range", async () => {
    const chunks = await read(rangeRequest("none", { rangeEnd: OPEN_END }));
    assert.equal(chunks.length, 1);
    assert.deepEqual(chunks[0]?.kvs, []);
    assert.equal(chunks[0]?.header?.revision, 1);
  });

  it("sends one message with the header and count for count_only", async () => {
    fill(30);
    const chunks = await read(rangeRequest("k", { rangeEnd: OPEN_END, countOnly: true }));
    assert.equal(chunks.length, 1);
    assert.deepEqual([chunks[0]?.count, chunks[0]?.kvs.length], [30, 0]);
  });

  it("returns chunks that together equal the response of Range", async () => {
    fill(120, 30);
    await fc.assert(
      fc.property(
        fc.record({
          limit: fc.integer({ min: -1, max: 150 }),
          revision: fc.integer({ min: 0, max: 121 }),
          keysOnly: fc.boolean(),
          rangeEnd: fc.constantFrom(EMPTY, OPEN_END, fromUtf8("k00050")),
        }),
        fc.constantFrom("k", "k00000", "k00017", "z"),
        async (fields, key) => {
          const request = rangeRequest(key, fields);
          const chunks = await read(request);
          const last = chunks.at(-1);
          const unary = decodeRangeResponse(
            await api.call("/etcdserverpb.KV/Range", encodeRangeRequest(request)),
          );
          assert.deepEqual({ ...last, kvs: chunks.flatMap((chunk) => chunk.kvs) }, unary);
        },
      ),
      { numRuns: 150 },
    );
  });

  it("reads all chunks at the revision of the first chunk", async () => {
    fill(3_000);
    const stream = api.stream(PATH, encodeRangeRequest(rangeRequest("k", { rangeEnd: OPEN_END })), false);
    await until(() => stream.queuedMessages > 0);
    const before = stream.queuedMessages;
    node.kv.put(putRequest("k99999", "late"));
    node.kv.deleteRange({ key: fromUtf8("k02999"), rangeEnd: EMPTY, prevKv: false });
    assert.ok(before < 300, "most of the range must stay unread while the client is not reading");
    while (stream.ended === undefined) {
      stream.take();
      await new Promise((resolve) => setImmediate(resolve));
    }
    const chunks = chunksOf(stream);
    assert.equal(chunks.at(-1)?.count, 3_000);
    assert.equal(chunks.at(-1)?.header?.revision, 3_001);
    assert.equal(chunks.flatMap((chunk) => chunk.kvs).length, 3_000);
  });

  it('fails with "compacted" if its revision is compacted between chunks', async () => {
    fill(3_000);
    const stream = api.stream(PATH, encodeRangeRequest(rangeRequest("k", { rangeEnd: OPEN_END })), false);
    await until(() => stream.queuedMessages > 0);
    node.kv.put(putRequest("x", "y"));
    await api.call(
      "/etcdserverpb.KV/Compact",
      encodeCompactionRequest({ revision: node.kv.currentRevision, physical: false }),
    );
    stream.take();
    await until(() => stream.ended !== undefined);
    assert.ok(stream.ended instanceof RequestError && stream.ended.code === "compacted");
  });

  it("stops streaming if the call is cancelled while the client is not reading responses", async () => {
    fill(3_000);
    const stream = api.stream(PATH, encodeRangeRequest(rangeRequest("k", { rangeEnd: OPEN_END })), false);
    await until(() => stream.queuedMessages > 0);
    stream.context.cancel();
    await until(() => stream.ended !== undefined);
    assert.deepEqual(stream.sent, []);
  });

  it("rejects requests that are invalid, filter by revision, or sort other than by ascending key", async () => {
    await api.call("/etcdserverpb.KV/Put", encodePutRequest(putRequest("k", "")));
    assert.equal(await endOf(rangeRequest("k", { sortOrder: 2 })), "rangeStreamSort");
    assert.equal(await endOf(rangeRequest("k", { sortOrder: 1, sortTarget: 1 })), "rangeStreamSort");
    assert.equal(await endOf(rangeRequest("k", { minModRevision: 1 })), "rangeStreamFilter");
    assert.equal(await endOf(rangeRequest("k", { maxCreateRevision: -1 })), "rangeStreamFilter");
    assert.equal(await endOf(rangeRequest("")), "emptyKey");
    assert.equal(await endOf(rangeRequest("k", { revision: 99 })), "futureRevision");
    failReads(node, new RequestError("timeout"));
    assert.equal(await endOf(rangeRequest("k")), "timeout");
    assert.equal((await read(rangeRequest("k", { sortOrder: 1, serializable: true }))).length, 1);
  });

  for (const countOnly of [false, true]) {
    it(`catches up with the leader if a serializable request asks for a revision that the member lacks (countOnly: ${countOnly})`, async () => {
      const request = rangeRequest("k00000", { serializable: true, revision: 2, countOnly });
      assert.equal(await endOf(request), "futureRevision");
      node.reads.waitForReadIndex = async () => fill(1);
      assert.equal((await read(request)).at(-1)?.count, 1);
    });
  }
});
