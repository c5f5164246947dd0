import assert from "node:assert/strict";
import {
  decodeRangeResponse,
  decodeTxnResponse,
  encodeRangeRequest,
  encodeTxnRequest,
  type RangeRequest,
  type RangeResponse,
} from "../../../../../../src/codec/index.ts";
import { fromUtf8 } from "../../../../../../src/lib/bytes.ts";
import { limits } from "../../../../../../src/lib/limits.ts";
import { DiskEngine } from "../../../../../../src/server/storage/index.ts";
import { SimDiskDatabase } from "../../../../../simulation/environment/disk-database.ts";
import { FakeApi } from "../../fake-call.ts";
import { FakeNode } from "../../fake-node.ts";
import { putRequest, rangeRequest, txnRequest } from "../../requests.ts";

const yieldControl = () => new Promise<void>((resolve) => setImmediate(resolve));
const VALUE_BYTES = 100_000;
const KEYS = 20;
const list = (more: Partial<RangeRequest> = {}) => rangeRequest("k", { rangeEnd: fromUtf8("l"), ...more });

describe("Answers from records on disk", () => {
  let engine: DiskEngine;
  let node: FakeNode;
  let api: FakeApi;
  /** Of what the store has read and nobody has encoded yet; and how many reads are under way. */
  let most: { keptBytes: number; reads: number };

  beforeEach(async () => {
    const database = new SimDiskDatabase({ seed: 1, delay: yieldControl });
    const onFailure = (error: Error) => assert.fail(error);
    engine = await DiskEngine.open({ database, cacheSizeBytes: 0, yieldControl, onFailure });
    node = new FakeNode(1n, engine);
    api = new FakeApi(node);
    for (let i = 0; i < KEYS; i++) {
      await node.propose({ kind: "put", request: putRequest(`k${i + 10}`, "v".repeat(VALUE_BYTES)) });
    }
    await node.propose({ kind: "put", request: putRequest("small", "1") });
    await engine.sync();
    most = watched(node);
  });
  afterEach(() => engine.isConsistent());

  /** An answer is kept until the turn after the one in which it was read: that is when it is encoded, or waits. */
  function watched({ kv }: FakeNode): typeof most {
    const found = { keptBytes: 0, reads: 0 };
    let [keptBytes, reads] = [0, 0];
    const range = kv.range.bind(kv);
    kv.range = async (...request): Promise<RangeResponse> => {
      found.reads = Math.max(found.reads, ++reads);
      try {
        const response = await range(...request);
        const bytes = response.kvs.reduce((sum, { value }) => sum + value.length, 0);
        keptBytes += bytes;
        found.keptBytes = Math.max(found.keptBytes, keptBytes);
        setImmediate(() => {
          keptBytes -= bytes;
        });
        return response;
      } finally {
        reads--;
      }
    };
    return found;
  }

  const ask = async (request: RangeRequest) =>
    decodeRangeResponse(await api.call("/etcdserverpb.KV/Range", encodeRangeRequest(request)));

  it("bring one large list at a time into memory, however many ask and whatever their limit", async () => {
    for (const more of [{}, { limit: KEYS - 1 }, { revision: KEYS }]) {
      const answers = await Promise.all(Array.from({ length: 8 }, () => ask(list(more))));
      for (const { kvs } of answers) assert.ok(kvs.length >= KEYS - 1);
    }
    assert.ok(most.keptBytes <= KEYS * VALUE_BYTES, `${most.keptBytes} bytes`);
  });

  it("answer transactions that read much as those that read little", async () => {
    const success = [{ case: "range", request: list() } as const];
    const txn = encodeTxnRequest(txnRequest({ success }));
    const answers = await Promise.all(Array.from({ length: 5 }, () => api.call("/etcdserverpb.KV/Txn", txn)));
    for (const answer of answers) {
      const { header, responses } = decodeTxnResponse(answer);
      assert.equal(header?.memberId, node.memberId);
      assert.ok(responses[0]?.case === "range" && responses[0].response.kvs.length === KEYS);
    }
  });

  it("wait for each other beyond loadedResponseBytesMax, and all come", async () => {
    const count = 300;
    const answers = await Promise.all(Array.from({ length: count }, () => ask(rangeRequest("small"))));
    assert.ok(answers.every(({ kvs }) => kvs.length === 1));
    assert.equal(most.reads, Math.floor(limits.loadedResponseBytesMax / limits.requestSizeBytesMax));
  });

  it("come for one key while many lists wait", async () => {
    let listed = 0;
    const lists = Array.from({ length: 20 }, () => ask(list()).then(() => listed++));
    await ask(rangeRequest("small"));
    assert.ok(listed < 5, `${listed} lists came before`);
    await Promise.all(lists);
  });
});
