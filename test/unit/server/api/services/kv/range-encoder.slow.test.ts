import assert from "node:assert/strict";
import * as fc from "fast-check";
import {
  encodeDeleteRangeResponse,
  encodeRangeResponse,
  encodeTxnResponse,
  type KeyValue,
  type RangeResponse,
  type ResponseOp,
  type TxnResponse,
} from "../../../../../../src/codec/index.ts";
import { fromUtf8 } from "../../../../../../src/lib/bytes.ts";
import { SystemClock } from "../../../../../../src/lib/clock.ts";
import { protobufTxn, RangeEncoder } from "../../../../../../src/server/api/services/kv/range-encoder.ts";
import { SimClock } from "../../../../../simulation/environment/clock.ts";
import { createMemory, fillResponses } from "../../../../../support/client-memory.ts";
import { untilCollected } from "../../../../../support/harness/garbage.ts";

const header = { clusterId: 7n, memberId: 8n, revision: 9, raftTerm: 3 };
const activeCall = { isCancelled: false };

const keyValue = (i: number, valueBytes: number): KeyValue => ({
  key: fromUtf8(`key ${i}`),
  createRevision: 2 + i,
  modRevision: 3 + i,
  version: 1,
  value: fromUtf8("v".repeat(valueBytes)),
  lease: 0n,
});

const responseOf = (keys: number, valueBytes: number, more = true): RangeResponse => ({
  header,
  kvs: Array.from({ length: keys }, (_, i) => keyValue(i, valueBytes)),
  more,
  count: keys + 5,
});

/** Advances the event loop until `promise` resolves, and returns the number of iterations. */
async function iterationsUntil(clock: SimClock, promise: Promise<unknown>): Promise<number> {
  let isDone = false;
  void promise.then(() => {
    isDone = true;
  });
  for (let iterations = 0; ; iterations++) {
    await new Promise((resolve) => setImmediate(resolve));
    if (isDone) return iterations;
    clock.runDeferred();
  }
}

describe("RangeEncoder (encodes large responses in batches)", () => {
  it("encodes a response synchronously if it has a single key or is smaller than a mebibyte, and no unread responses are queued", () => {
    const encoder = new RangeEncoder(createMemory(new SimClock()));
    for (const response of [responseOf(0, 0, false), responseOf(1, 5_000_000), responseOf(1_000, 900)]) {
      assert.deepEqual(encoder.tryEncode(response, activeCall), encodeRangeResponse(response));
    }
  });

  it("produces the same bytes for a range response as encoding it in one step", async () => {
    await fc.assert(
      fc.property(
        fc.integer({ min: 2, max: 12 }),
        fc.integer({ min: 300_000, max: 2_000_000 }),
        fc.boolean(),
        async (keys, valueBytes, more) => {
          const clock = new SimClock();
          const response = responseOf(keys, valueBytes, more);
          const encoded = new RangeEncoder(createMemory(clock)).readAndEncode(() => response, activeCall);
          await iterationsUntil(clock, encoded);
          assert.ok((await encoded).equals(encodeRangeResponse(response)));
        },
      ),
      { numRuns: 10 },
    );
  });

  it("yields to the event loop about once per 128 KiB, and finishes responses in request order", async () => {
    const clock = new SimClock();
    const encoder = new RangeEncoder(createMemory(clock));
    const first = encoder.readAndEncode(() => responseOf(40_000, 200), activeCall);
    const second = encoder.readAndEncode(() => responseOf(40_000, 200), activeCall);
    const order: string[] = [];
    void first.then(() => order.push("first"));
    void second.then(() => order.push("second"));
    const firstIterations = await iterationsUntil(clock, first);
    assert.deepEqual(order, ["first"]);
    const secondIterations = await iterationsUntil(clock, second);
    assert.ok(
      firstIterations >= 80 && firstIterations <= 110,
      `${firstIterations} event-loop iterations for 10.5 MiB`,
    );
    assert.ok(
      Math.abs(secondIterations - firstIterations) <= 2,
      `${secondIterations} event-loop iterations for the same size`,
    );
  });

  it("rejects a response above the member's limit, and says so if its transaction was applied", async () => {
    const encoder = new RangeEncoder(createMemory(new SystemClock(), { responseBytesMax: 20e6 }));
    const kvs = new Array<KeyValue>(20).fill(keyValue(1, 1e6));
    const response = { header, kvs, more: false, count: kvs.length };
    const txn: TxnResponse = { header, succeeded: true, responses: [{ case: "range", response }] };
    await assert.rejects(
      encoder.readAndEncode(() => response, activeCall),
      { code: "responseTooLarge" },
    );
    await assert.rejects(
      encoder.readAndEncodeTxn(false, () => txn, activeCall, protobufTxn),
      { code: "responseTooLarge" },
    );
    await assert.rejects(async () => encoder.encodeTxn(txn, activeCall, protobufTxn), {
      code: "responseLost",
    });
  });

  it("encodes a list in which every number has its longest encoding", async () => {
    const encoder = new RangeEncoder(createMemory(new SystemClock()));
    const most = Number.MAX_SAFE_INTEGER;
    const kv = { ...keyValue(1, 3e6), createRevision: most, modRevision: most, version: most, lease: -1n };
    const response = { header, kvs: [kv, kv], more: true, count: most };
    assert.ok(
      (await encoder.readAndEncode(() => response, activeCall)).equals(encodeRangeResponse(response)),
    );
  });

  it("produces the same bytes for Txn and DeleteRange responses as encoding them in one step", async () => {
    const clock = new SimClock();
    const encoder = new RangeEncoder(createMemory(clock));
    const long = responseOf(10_000, 200);
    const deletion = { header, deleted: 10_000, prevKvs: long.kvs };
    const put = { header, prevKv: long.kvs[0] };
    const inner: ResponseOp[] = [
      { case: "range", response: long },
      { case: "put", response: put },
      { case: "range", response: { header: undefined, kvs: [], more: false, count: 0 } },
    ];
    const txn: TxnResponse = {
      header,
      succeeded: true,
      responses: [
        { case: "deleteRange", response: deletion },
        { case: "txn", response: { header, succeeded: false, responses: inner } },
        { case: "put", response: { header: undefined, prevKv: undefined } },
      ],
    };
    const made = encoder.encodeTxn(txn, activeCall, protobufTxn) as Promise<Buffer>;
    assert.ok((await iterationsUntil(clock, made)) >= 4);
    assert.ok((await made).equals(encodeTxnResponse(txn)));
    const deleted = encoder.encodeDeleteRange(deletion, activeCall) as Promise<Buffer>;
    assert.ok((await iterationsUntil(clock, deleted)) >= 2);
    assert.ok((await deleted).equals(encodeDeleteRangeResponse(deletion)));
  });

  it("reads large ranges one at a time, and pauses while responses that clients have not read fill their memory", async () => {
    const clock = new SimClock();
    const memory = createMemory(clock);
    const encoder = new RangeEncoder(memory);
    let reads = 0;
    const read = (): RangeResponse => {
      reads++;
      return responseOf(20_000, 200);
    };
    const first = encoder.readAndEncode(read, activeCall);
    const second = encoder.readAndEncode(read, activeCall);
    await new Promise((resolve) => setImmediate(resolve));
    assert.equal(reads, 1);
    const free = fillResponses(memory);
    await iterationsUntil(clock, first);
    await new Promise((resolve) => setImmediate(resolve));
    assert.equal(reads, 1);
    free();
    await iterationsUntil(clock, second);
    assert.equal(reads, 2);
    assert.ok((await second).equals(await first));
  });

  it("declines all but small results while unread responses overdraw their memory", () => {
    const memory = createMemory(new SimClock());
    const encoder = new RangeEncoder(memory);
    fillResponses(memory);
    assert.ok(Buffer.isBuffer(encoder.tryEncode(responseOf(1, 200), activeCall)));
    for (const response of [responseOf(1, 100_000), responseOf(20, 100_000)])
      assert.equal(encoder.tryEncode(response, activeCall), undefined);
  });

  it("declines results that arrive together once they would overdraw the memory, before any is sent", () => {
    const memory = createMemory(new SimClock(), { bytesMax: 64 << 20 });
    for (const response of [responseOf(1, 500_000), responseOf(20, 100_000)]) {
      const encoder = new RangeEncoder(createMemory(new SimClock(), { bytesMax: 64 << 20 }));
      const admitted = Array.from({ length: 100 }, () => encoder.tryEncode(response, activeCall)).filter(
        Boolean,
      );
      const bytes = admitted.length * encodeRangeResponse(response).length;
      assert.ok(bytes > 0 && bytes < 1.5 * memory.responses.bytesMax, `${bytes} bytes`);
    }
  });

  it("does not retain a response after returning it", async () => {
    const clock = new SimClock();
    const encoder = new RangeEncoder(createMemory(clock));
    const give = async (): Promise<WeakRef<Buffer>> => {
      const encoded = encoder.readAndEncode(() => responseOf(20_000, 200), activeCall);
      await iterationsUntil(clock, encoded);
      return new WeakRef(await encoded);
    };
    await untilCollected(await give());
    assert.ok(encoder.tryEncode(responseOf(1, 1), activeCall) instanceof Buffer);
  });

  it("stops encoding for a cancelled call and continues with the next", async () => {
    const clock = new SimClock();
    const encoder = new RangeEncoder(createMemory(clock));
    const call = { isCancelled: false };
    const cancelled = encoder.readAndEncode(() => responseOf(40_000, 200), call);
    const response = responseOf(20_000, 200);
    const next = encoder.readAndEncode(() => response, activeCall);
    call.isCancelled = true;
    assert.ok((await iterationsUntil(clock, cancelled)) <= 1);
    assert.equal((await cancelled).length, 0);
    await iterationsUntil(clock, next);
    assert.ok((await next).equals(encodeRangeResponse(response)));
  });
});
