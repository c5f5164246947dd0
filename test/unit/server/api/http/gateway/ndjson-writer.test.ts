import assert from "node:assert/strict";
import { encodeLeaseKeepAliveResponse } from "../../../../../../src/codec/index.ts";
import { lineOf, NdjsonWriter } from "../../../../../../src/server/api/http/gateway/ndjson-writer.ts";
import { createMemory, openAccount } from "../../../../../support/client-memory.ts";
import { until } from "../../../../../support/harness/polling.ts";
import { FakeResponse } from "../fake-response.ts";

const memory = createMemory();
const responseBudget = memory.responses;

const TYPE = "etcdserverpb.LeaseKeepAliveResponse";
const small = encodeLeaseKeepAliveResponse({ header: undefined, id: 5n, ttl: 7 });
/** Returns the small message followed by an unknown field of the given size. */
const large = (bytes: number): Buffer => {
  const length = Buffer.from([
    (bytes & 0x7f) | 0x80,
    ((bytes >> 7) & 0x7f) | 0x80,
    ((bytes >> 14) & 0x7f) | 0x80,
    bytes >> 21,
  ]);
  return Buffer.concat([small, Buffer.from([0x7a]), length, Buffer.alloc(bytes)]);
};

describe("The writer of newline-delimited JSON responses", () => {
  let account: ReturnType<typeof openAccount>;
  beforeEach(() => {
    account = openAccount(memory);
  });
  afterEach(() => account.evict());
  const open = () => {
    const res = new FakeResponse();
    const events: string[] = [];
    const lines = new NdjsonWriter({
      res: res.asResponse,
      type: TYPE,
      memory,
      account,
      onDrain: () => events.push("drain"),
      onError: () => events.push("error"),
    });
    return { res, lines, events };
  };

  it("converts a message to JSON only once for all its recipients", () => {
    assert.equal(lineOf(TYPE, small), lineOf(TYPE, small));
    assert.equal(lineOf(TYPE, small).toString(), '{"result":{"ID":"5","TTL":"7"}}\n');
  });

  it("queues a large message and all later ones, and counts them toward the memory limit for unread responses", async () => {
    const before = responseBudget.bytes;
    const { res, lines, events } = open();
    for (const message of [large(100_000), small, large(100_001)]) assert.equal(lines.send(message), false);
    lines.whenSent(() => events.push("sent"));
    assert.deepEqual([res.written.length, lines.messages], [0, 3]);
    assert.ok(responseBudget.bytes - before > 200_000);
    await until(() => events.length > 0);
    assert.equal(res.written.length, 3);
    res.read();
    assert.deepEqual(events, ["sent", "drain"]);
    assert.deepEqual([lines.bytes, lines.messages, responseBudget.bytes], [0, 0, before]);
  });

  it("drops queued messages if the client disconnects, and reports an error if a message is not valid protobuf", async () => {
    const before = responseBudget.bytes;
    const gone = open();
    gone.lines.send(large(100_000));
    gone.res.destroy();
    assert.equal(responseBudget.bytes, before);
    const { res, lines, events } = open();
    lines.send(Buffer.alloc(100_000));
    await until(() => events.length > 0);
    assert.deepEqual([events, res.written, gone.res.written], [["error"], [], []]);
    lines.discard();
  });
});
