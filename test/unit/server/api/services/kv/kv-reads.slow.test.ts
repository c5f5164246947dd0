import assert from "node:assert/strict";
import {
  decodeRangeResponse,
  encodeDeleteRangeRequest,
  encodeRangeRequest,
  encodeRangeResponse,
  encodeTxnRequest,
  type RangeRequest,
} from "../../../../../../src/codec/index.ts";
import { fromUtf8 } from "../../../../../../src/lib/bytes.ts";
import { createPrng } from "../../../../../../src/lib/prng.ts";
import { completeHeader } from "../../../../../../src/server/api/response-header.ts";
import { MEDIUM_KEYS_MAX } from "../../../../../../src/server/api/services/shared/chunked-encoder.ts";
import { DiskEngine, MemoryEngine } from "../../../../../../src/server/storage/index.ts";
import { SimDiskDatabase } from "../../../../../simulation/environment/disk-database.ts";
import { startTestNode, type TestNode } from "../../../../../support/test-node.ts";
import { keyOf, putsOf } from "../../../mvcc/history-fixture.ts";
import { deleteOf, op, txnOf, yieldControl } from "../../../mvcc/store-fixture.ts";
import { FakeApi } from "../../fake-call.ts";
import { rangeRequest } from "../../requests.ts";

/** The first 10,500 keys are small, and the 200 after them have values of 100,000 bytes. */
const SMALL_KEYS = 10_500;
const KEYS = SMALL_KEYS + 200;

const list = (from: number, to: number, fields: Partial<RangeRequest> = {}): RangeRequest =>
  rangeRequest(keyOf(from), { rangeEnd: fromUtf8(keyOf(to)), ...fields });

for (const kind of ["memory", "disk"] as const) {
  describe(`Scheduling of Range requests by size (${kind} engine)`, function () {
    this.timeout(120_000);
    let node: TestNode;
    let api: FakeApi;
    const call = (request: RangeRequest) => api.call("/etcdserverpb.KV/Range", encodeRangeRequest(request));

    before(async () => {
      const database = new SimDiskDatabase({ seed: 1 });
      const onFailure = (error: Error) => assert.fail(error);
      const options = { database, cacheSizeBytes: 0, yieldControl, onFailure };
      node = await startTestNode({
        engine: kind === "memory" ? new MemoryEngine() : await DiskEngine.open(options),
      });
      api = new FakeApi(node);
      await node.proposer.propose({ kind: "txn", request: putsOf(0, SMALL_KEYS) });
      await node.proposer.propose({ kind: "txn", request: putsOf(SMALL_KEYS, KEYS, "v".repeat(100_000)) });
    });

    it("returns the same result as the store, whichever queue a request is assigned to", async () => {
      const seed = 1;
      const prng = createPrng(seed);
      const pick = <T>(...choices: T[]): T => choices[prng.below(choices.length)] as T;
      for (let run = 0; run < 30; run++) {
        const request = list(pick(0, 500, 6_404, SMALL_KEYS), pick(SMALL_KEYS, SMALL_KEYS + 20, KEYS), {
          limit: pick(0, 0, 500, 4_096, 4_097, 10_000, 10_001),
          ...pick({}, {}, { revision: 2 }, { sortOrder: 2 }, { minModRevision: 3 }, { sortTarget: 3 }),
        });
        const expected = encodeRangeResponse(completeHeader(await node.kv.range(request), node));
        assert.ok(expected.equals(await call(request)), `seed ${seed}: ${JSON.stringify(request)}`);
      }
    });

    it("serves responses of up to 16 MiB while the read of a large range is blocked", async () => {
      const { kv } = node;
      const { range } = kv;
      const [blocked, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
      kv.range = async (request, ...rest) => {
        if (request.limit === 0 && request.rangeEnd === keyOf(KEYS)) {
          blocked.resolve();
          await released.promise;
        }
        return range.call(kv, request, ...rest);
      };
      const large = call(list(0, KEYS));
      await blocked.promise;
      const lengthOf = async (request: RangeRequest) => decodeRangeResponse(await call(request)).kvs.length;
      assert.equal(await lengthOf(list(0, 300)), 300);
      assert.equal(await lengthOf(list(0, 3_000)), 3_000);
      assert.equal(await lengthOf(list(0, KEYS, { limit: 5_000 })), 5_000);
      assert.equal(await lengthOf(list(SMALL_KEYS, KEYS, { limit: 50 })), 50);
      assert.equal(await lengthOf(list(0, 5_000)), 5_000);
      assert.equal(await lengthOf(list(SMALL_KEYS, SMALL_KEYS + 50)), 50);
      assert.equal(await lengthOf(list(0, 5_000, { sortOrder: 2 })), 5_000);
      assert.equal(await lengthOf(list(SMALL_KEYS, SMALL_KEYS + 50, { sortOrder: 2, limit: 1 })), 1);
      const read = { case: "range", request: list(SMALL_KEYS, SMALL_KEYS + 50) } as const;
      for (const success of [[read], [op.put("other"), read]]) {
        const response = await api.call("/etcdserverpb.KV/Txn", encodeTxnRequest(txnOf({ success })));
        assert.ok(response.length > 5_000_000);
      }
      await node.proposer.propose({ kind: "txn", request: putsOf(KEYS, KEYS + 20, "v".repeat(100_000)) });
      const removal = encodeDeleteRangeRequest(deleteOf(keyOf(KEYS), keyOf(KEYS + 20), true));
      assert.ok((await api.call("/etcdserverpb.KV/DeleteRange", removal)).length > 2_000_000);
      released.resolve();
      assert.equal(decodeRangeResponse(await large).kvs.length, KEYS);
      kv.range = range;
    });

    it("skips the trial read with the key limit of medium responses if that read would be expensive", async () => {
      const { kv } = node;
      const { range } = kv;
      const limits: number[] = [];
      kv.range = (request, ...rest) => {
        limits.push(request.limit);
        return range.call(kv, request, ...rest);
      };
      await call(list(0, SMALL_KEYS, { sortOrder: 2 }));
      if (kind === "disk") await call(list(SMALL_KEYS, KEYS));
      kv.range = range;
      assert.ok(!limits.includes(MEDIUM_KEYS_MAX), `the limits of the reads were ${limits}`);
    });
  });
}
