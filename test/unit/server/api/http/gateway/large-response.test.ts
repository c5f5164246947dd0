import assert from "node:assert/strict";
import { fromJson, jsonChunks } from "../../../../../../src/codec/index.ts";
import { limits } from "../../../../../../src/lib/limits.ts";
import { sendLargeResponse } from "../../../../../../src/server/api/http/gateway/large-response.ts";
import { responseBudgetOf } from "../../../../../../src/server/api/transport/response-budget.ts";
import { SimClock } from "../../../../../simulation/environment/clock.ts";
import { FakeResponse } from "../fake-response.ts";

const type = "etcdserverpb.RangeResponse";
const kvs = Array.from({ length: 4_000 }, () => ({ value: Buffer.alloc(1_000).toString("base64") }));
const message = fromJson(type, { kvs });

describe("Sending a large response through the JSON gateway", () => {
  function start() {
    const clock = new SimClock();
    const res = Object.assign(new FakeResponse(), { writeHead() {}, end() {} });
    const state = { isDone: false, isStalled: false };
    const onStalled = (): void => {
      state.isStalled = true;
    };
    void sendLargeResponse(res.asResponse, {
      json: jsonChunks(type, message),
      message,
      onStalled,
      clock,
    }).then(() => {
      state.isDone = true;
    });
    /** Advances the clock, and lets the response continue as far as it can. */
    const advance = async (ms = 0): Promise<void> => {
      for (const stepMs of [0, 0, ms]) {
        await new Promise((resolve) => setImmediate(resolve));
        clock.advance(stepMs);
      }
    };
    return { res, state, advance, budget: responseBudgetOf(clock) };
  }

  it("is converted only as fast as the client reads, and counts toward the budget for unread responses", async () => {
    const { res, state, advance, budget } = start();
    await advance(60_000);
    assert.equal(res.written.length, 1);
    assert.ok(res.writableLength < 65_536);
    assert.equal(budget.bytes, message.length + res.writableLength);
    while (!state.isDone) {
      res.read();
      await advance();
    }
    assert.deepEqual(JSON.parse(Buffer.concat(res.written).toString()), { kvs });
    assert.equal(budget.bytes, 0);
  });

  it("releases its memory if the client disconnects", async () => {
    const { res, state, advance, budget } = start();
    await advance();
    res.destroy();
    while (!state.isDone) await advance();
    assert.deepEqual([res.written.length, budget.bytes], [1, 0]);
  });

  it("disconnects a stalled client within 2 s if another response had to wait for memory during the stall, however briefly", async () => {
    const { res, advance, budget } = start();
    await advance();
    budget.add(limits.unreadResponseBytesMax);
    const waiting = budget.waitForCapacity();
    budget.add(-limits.unreadResponseBytesMax);
    await waiting;
    await advance(2_000);
    assert.equal(res.destroyed, true);
  });

  it("does not disconnect a stalled client if no other response has waited for memory since the stall began", async () => {
    const { res, advance, budget } = start();
    budget.add(limits.unreadResponseBytesMax);
    const waiting = budget.waitForCapacity();
    budget.add(-limits.unreadResponseBytesMax);
    await waiting;
    for (let i = 0; i < 10; i++) {
      await advance(200);
      res.read();
    }
    await advance(60_000);
    assert.equal(res.destroyed, false);
  });

  for (const [behaviour, intervalMs, isStalled] of [
    ["disconnects a client that reads a trickle", 4_000, true],
    ["keeps a client that reads steadily", 200, false],
  ] as const) {
    it(`${behaviour} while other responses wait for memory (unreadResponseBytesMax)`, async () => {
      const { res, state, advance, budget } = start();
      budget.add(limits.unreadResponseBytesMax);
      void budget.waitForCapacity();
      while (!state.isDone) {
        await advance(intervalMs);
        res.read();
      }
      assert.deepEqual([state.isStalled, res.destroyed], [isStalled, isStalled]);
    });
  }
});
