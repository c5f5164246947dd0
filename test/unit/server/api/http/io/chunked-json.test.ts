import assert from "node:assert/strict";
import { buffer } from "node:stream/consumers";
import { fromJson, jsonChunks } from "../../../../../../src/codec/index.ts";
import { jsonBatches } from "../../../../../../src/server/api/http/io/chunked-json.ts";
import { createMemory } from "../../../../../support/client-memory.ts";
import { TestClock } from "../../../../../support/harness/test-clock.ts";

describe("Converting a message to JSON in batches", () => {
  it("converts a long message correctly and yields to the event loop meanwhile", async () => {
    const kvs = Array.from({ length: 20_000 }, (_, i) => ({ key: "YQ==", mod_revision: String(i + 1) }));
    const message = fromJson("etcdserverpb.RangeResponse", { kvs });
    let iterations = 0;
    let immediate = setImmediate(function count() {
      iterations++;
      immediate = setImmediate(count);
    });
    const memory = createMemory(new TestClock());
    const json = await buffer(jsonBatches(jsonChunks("etcdserverpb.RangeResponse", message), memory));
    clearImmediate(immediate);
    assert.deepEqual(JSON.parse(json.toString()), { kvs });
    assert.ok(iterations > 5, `${iterations} event-loop iterations`);
  });
});
