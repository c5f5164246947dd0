import assert from "node:assert/strict";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import fc from "fast-check";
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
import { limits } from "../../../../../../src/lib/limits.ts";
import { RangeEncoder } from "../../../../../../src/server/api/services/kv/range-encoder.ts";
import { responseBudget } from "../../../../../../src/server/api/transport/response-budget.ts";
import { SimClock } from "../../../../../simulation/environment/clock.ts";

const header = { clusterId: 7n, memberId: 8n, revision: 9, raftTerm: 3 };
const goingOn = { isCancelled: false };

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

/** Lets turns pass until it is made; how many passed. */
async function turnsUntil(clock: SimClock, made: Promise<unknown>): Promise<number> {
  let isMade = false;
  void made.then(() => {
    isMade = true;
  });
  for (let turns = 0; ; turns++) {
    await new Promise((resolve) => setImmediate(resolve));
    if (isMade) return turns;
    clock.runDeferred();
  }
}

describe("Answers of Range", () => {
  it("are there at once up to a mebibyte", () => {
    const answers = new RangeEncoder(new SimClock());
    for (const response of [responseOf(0, 0, false), responseOf(1, 5_000_000), responseOf(1_000, 900)]) {
      assert.deepEqual(answers.encode(response, goingOn), encodeRangeResponse(response));
    }
  });

  it("are the same bytes when they are made over many turns", async () => {
    await fc.assert(
      fc.asyncProperty(
        fc.integer({ min: 2, max: 40 }),
        fc.integer({ min: 300_000, max: 2_000_000 }),
        fc.boolean(),
        async (keys, valueBytes, more) => {
          const clock = new SimClock();
          const response = responseOf(keys, valueBytes, more);
          const answer = Promise.resolve(new RangeEncoder(clock).encode(response, goingOn));
          await turnsUntil(clock, answer);
          assert.ok((await answer).equals(encodeRangeResponse(response)));
        },
      ),
      { numRuns: 10 },
    );
  });

  it("of many keys take a turn for each mebibyte, and wait for those that were asked for before", async () => {
    const clock = new SimClock();
    const answers = new RangeEncoder(clock);
    const first = answers.encode(responseOf(40_000, 200), goingOn) as Promise<Buffer>;
    const second = answers.encode(responseOf(40_000, 200), goingOn) as Promise<Buffer>;
    const order: string[] = [];
    void first.then(() => order.push("first"));
    void second.then(() => order.push("second"));
    const firstTurns = await turnsUntil(clock, first);
    assert.deepEqual(order, ["first"]);
    const secondTurns = await turnsUntil(clock, second);
    assert.ok(firstTurns >= 9 && firstTurns <= 12, `${firstTurns} turns for 10.5 MiB`);
    assert.ok(Math.abs(secondTurns - firstTurns) <= 2, `${secondTurns} turns for as much`);
  });

  it("to transactions and deletions are the same bytes when they are made over many turns", async () => {
    const clock = new SimClock();
    const answers = new RangeEncoder(clock);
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
    const made = answers.encodeTxn(txn, goingOn) as Promise<Buffer>;
    assert.ok((await turnsUntil(clock, made)) >= 4);
    assert.ok((await made).equals(encodeTxnResponse(txn)));
    const deleted = answers.encodeDeleteRange(deletion, goingOn) as Promise<Buffer>;
    assert.ok((await turnsUntil(clock, deleted)) >= 2);
    assert.ok((await deleted).equals(encodeDeleteRangeResponse(deletion)));
  });

  it("of long lists are read one at a time, and not while unreadResponseBytesMax wait to be read", async () => {
    const clock = new SimClock();
    const answers = new RangeEncoder(clock);
    let reads = 0;
    const read = (): RangeResponse => {
      reads++;
      return responseOf(20_000, 200);
    };
    const first = answers.readAndEncode(read, goingOn);
    const second = answers.readAndEncode(read, goingOn);
    await new Promise((resolve) => setImmediate(resolve));
    assert.equal(reads, 1);
    responseBudget.add(limits.unreadResponseBytesMax);
    await turnsUntil(clock, first);
    await new Promise((resolve) => setImmediate(resolve));
    assert.equal(reads, 1);
    responseBudget.add(-limits.unreadResponseBytesMax);
    await turnsUntil(clock, second);
    assert.equal(reads, 2);
    assert.ok((await second).equals(await first));
  });

  it("of few keys are given at once, but large ones wait while unreadResponseBytesMax wait to be read", async () => {
    const clock = new SimClock();
    const answers = new RangeEncoder(clock);
    const [small, large] = [responseOf(1, 200), responseOf(1, 100_000)];
    assert.ok(Buffer.isBuffer(answers.encode(large, goingOn)));
    responseBudget.add(limits.unreadResponseBytesMax);
    assert.ok(Buffer.isBuffer(answers.encode(small, goingOn)));
    const waiting = answers.encode(large, goingOn) as Promise<Buffer>;
    let isMade = false;
    void waiting.then(() => {
      isMade = true;
    });
    await new Promise((resolve) => setImmediate(resolve));
    assert.equal(isMade, false);
    responseBudget.add(-limits.unreadResponseBytesMax);
    await turnsUntil(clock, waiting);
    assert.ok((await waiting).equals(encodeRangeResponse(large)));
  });

  it("do not stay in memory once they are given", async () => {
    setFlagsFromString("--expose-gc");
    const collect = runInNewContext("gc") as () => void;
    const clock = new SimClock();
    const answers = new RangeEncoder(clock);
    const give = async (): Promise<WeakRef<Buffer>> => {
      const answer = answers.encode(responseOf(20_000, 200), goingOn) as Promise<Buffer>;
      await turnsUntil(clock, answer);
      return new WeakRef(await answer);
    };
    const given = await give();
    await new Promise((resolve) => setImmediate(resolve));
    collect();
    assert.equal(given.deref(), undefined);
    assert.ok(answers.encode(responseOf(1, 1), goingOn) instanceof Buffer);
  });

  it("are not made to the end for a call that is cancelled, and the next one is", async () => {
    const clock = new SimClock();
    const answers = new RangeEncoder(clock);
    const call = { isCancelled: false };
    const cancelled = answers.encode(responseOf(40_000, 200), call) as Promise<Buffer>;
    const response = responseOf(20_000, 200);
    const next = answers.encode(response, goingOn) as Promise<Buffer>;
    call.isCancelled = true;
    assert.ok((await turnsUntil(clock, cancelled)) <= 1);
    assert.equal((await cancelled).length, 0);
    await turnsUntil(clock, next);
    assert.ok((await next).equals(encodeRangeResponse(response)));
  });
});
