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
import { createMemory } from "../../../../../support/client-memory.ts";
import { startTestNode, type TestNode } from "../../../../../support/test-node.ts";
import { FakeApi } from "../../fake-call.ts";
import { putRequest, rangeRequest, txnRequest } from "../../requests.ts";

const yieldControl = () => new Promise<void>((resolve) => setImmediate(resolve));
const VALUE_BYTES = 100_000;
const KEYS = 20;
const list = (more: Partial<RangeRequest> = {}) => rangeRequest("k", { rangeEnd: fromUtf8("l"), ...more });

describe("Reads from the disk engine", () => {
  let engine: DiskEngine;
  let node: TestNode;
  let api: FakeApi;
  /** Peak values: bytes that have been read but not yet encoded, and reads in flight. */
  let peak: { keptBytes: number; reads: number };

  beforeEach(async () => {
    const database = new SimDiskDatabase({ seed: 1, delay: yieldControl });
    const onFailure = (error: Error) => assert.fail(error);
    engine = await DiskEngine.open({ database, cacheSizeBytes: 0, yieldControl, onFailure });
    node = await startTestNode({ engine });
    api = new FakeApi(node);
    for (let i = 0; i < KEYS; i++) {
      await node.proposer.propose({
        kind: "put",
        request: putRequest(`k${i + 10}`, "v".repeat(VALUE_BYTES)),
      });
    }
    await node.proposer.propose({ kind: "put", request: putRequest("small", "1") });
    await engine.sync();
    peak = instrument(node);
  });
  afterEach(() => engine.close());

  /**
   * Instruments range reads. A result counts as held until the next event-loop iteration, by when it has been
   * encoded or queued.
   */
  function instrument({ kv }: TestNode): typeof peak {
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

  const read = async (request: RangeRequest) =>
    decodeRangeResponse(await api.call("/etcdserverpb.KV/Range", encodeRangeRequest(request)));

  it("hold only one large range in memory at a time when many Range requests arrive together", async () => {
    for (const more of [{}, { limit: KEYS - 1 }, { revision: KEYS }]) {
      const results = await Promise.all(Array.from({ length: 8 }, () => read(list(more))));
      for (const { kvs } of results) assert.ok(kvs.length >= KEYS - 1);
    }
    assert.ok(peak.keptBytes <= KEYS * VALUE_BYTES, `${peak.keptBytes} bytes`);
  });

  it("return complete results for concurrent transactions that read large ranges", async () => {
    const success = [{ case: "range", request: list() } as const];
    const txn = encodeTxnRequest(txnRequest({ success }));
    const results = await Promise.all(Array.from({ length: 5 }, () => api.call("/etcdserverpb.KV/Txn", txn)));
    for (const result of results) {
      const { header, responses } = decodeTxnResponse(result);
      assert.equal(header?.memberId, node.memberId);
      assert.ok(responses[0]?.case === "range" && responses[0].response.kvs.length === KEYS);
    }
  });

  it("all complete, but only as many run concurrently as fit in the memory limit", async () => {
    const count = 300;
    const results = await Promise.all(Array.from({ length: count }, () => read(rangeRequest("small"))));
    assert.ok(results.every(({ kvs }) => kvs.length === 1));
    assert.equal(peak.reads, Math.floor(createMemory().diskReads.keys.bytesMax / limits.requestSizeBytesMax));
  });

  it("serve a read of a single key ahead of most of the range reads that are already queued", async () => {
    let listed = 0;
    const lists = Array.from({ length: 20 }, () => read(list()).then(() => listed++));
    await read(rangeRequest("small"));
    assert.ok(listed < 5, `${listed} range reads finished first`);
    await Promise.all(lists);
  });
});
