import assert from "node:assert/strict";
import { PassThrough } from "node:stream";
import { fromJson, jsonChunks } from "../../../../../../src/codec/index.ts";
import { sendLargeResponse } from "../../../../../../src/server/api/http/gateway/large-response.ts";
import { costBytes } from "../../../../../../src/server/api/memory/client-account.ts";
import { SimClock } from "../../../../../simulation/environment/clock.ts";
import { createMemory } from "../../../../../support/client-memory.ts";
import { FakeResponse } from "../fake-response.ts";

const type = "etcdserverpb.RangeResponse";
const kvs = Array.from({ length: 4_000 }, () => ({ value: Buffer.alloc(1_000).toString("base64") }));
const message = fromJson(type, { kvs });

describe("Sending a large response through the JSON gateway", () => {
  function start() {
    const clock = new SimClock();
    const res = Object.assign(new FakeResponse(), {
      req: { socket: new PassThrough() },
      writeHead() {},
      end() {},
    });
    const memory = createMemory(clock);
    const state = { isDone: false };
    void sendLargeResponse(res.asResponse, {
      json: jsonChunks(type, message),
      message,
      memory,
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
    return { res, state, advance, budget: memory.responses };
  }

  it("is converted only as fast as the client reads, and counts toward the budget for unread responses", async () => {
    const { res, state, advance, budget } = start();
    await advance(60_000);
    assert.equal(res.written.length, 1);
    assert.ok(res.writableLength < 65_536);
    assert.equal(budget.bytes, message.length + res.writableLength + costBytes.chunk);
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
});
