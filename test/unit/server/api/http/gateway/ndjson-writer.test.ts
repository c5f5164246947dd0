import assert from "node:assert/strict";
import { encodeLeaseKeepAliveResponse } from "../../../../../../src/codec/index.ts";
import { SystemClock } from "../../../../../../src/lib/clock.ts";
import { lineOf, NdjsonWriter } from "../../../../../../src/server/api/http/gateway/ndjson-writer.ts";
import { responseBudget } from "../../../../../../src/server/api/transport/response-budget.ts";
import { until } from "../../fake-call.ts";
import { StillAnswer } from "../still-answer.ts";

const TYPE = "etcdserverpb.LeaseKeepAliveResponse";
const small = encodeLeaseKeepAliveResponse({ header: undefined, id: 5n, ttl: 7 });
/** The same, behind a field that nobody knows. */
const large = (bytes: number): Buffer => {
  const length = Buffer.from([
    (bytes & 0x7f) | 0x80,
    ((bytes >> 7) & 0x7f) | 0x80,
    ((bytes >> 14) & 0x7f) | 0x80,
    bytes >> 21,
  ]);
  return Buffer.concat([small, Buffer.from([0x7a]), length, Buffer.alloc(bytes)]);
};

describe("What a stream of the JSON gateway answers", () => {
  const open = () => {
    const answer = new StillAnswer();
    const told: string[] = [];
    const lines = new NdjsonWriter({
      ...{ res: answer.asResponse, type: TYPE, clock: new SystemClock() },
      onDrain: () => told.push("room"),
      onError: () => told.push("error"),
      onStalled: () => told.push("hoard"),
    });
    return { answer, lines, told };
  };

  it("is made once of a message, however many are sent it", () => {
    assert.equal(lineOf(TYPE, small), lineOf(TYPE, small));
    assert.equal(lineOf(TYPE, small).toString(), '{"result":{"ID":"5","TTL":"7"}}\n');
  });

  it("waits for a turn where it is large, with all behind it, and counts meanwhile", async () => {
    const before = responseBudget.bytes;
    const { answer, lines, told } = open();
    for (const message of [large(100_000), small, large(100_001)]) assert.equal(lines.send(message), false);
    lines.whenSent(() => told.push("sent"));
    assert.deepEqual([answer.written.length, lines.messages], [0, 3]);
    assert.ok(responseBudget.bytes - before > 200_000);
    await until(() => told.length > 0);
    assert.equal(answer.written.length, 3);
    answer.read();
    assert.deepEqual(told, ["sent", "room"]);
    assert.deepEqual([lines.bytes, lines.messages, responseBudget.bytes], [0, 0, before]);
  });

  it("is forgotten with its client, and says when it cannot be sent", async () => {
    const before = responseBudget.bytes;
    const gone = open();
    gone.lines.send(large(100_000));
    gone.answer.destroy();
    assert.equal(responseBudget.bytes, before);
    const { answer, lines, told } = open();
    lines.send(Buffer.alloc(100_000));
    await until(() => told.length > 0);
    assert.deepEqual([told, answer.written, gone.answer.written], [["error"], [], []]);
    lines.discard();
  });
});
