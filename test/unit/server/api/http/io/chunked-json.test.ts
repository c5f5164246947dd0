import assert from "node:assert/strict";
import { fromJson } from "../../../../../../src/codec/index.ts";
import { SystemClock } from "../../../../../../src/lib/clock.ts";
import { chunkedJson } from "../../../../../../src/server/api/http/io/chunked-json.ts";

describe("chunkedJson", () => {
  it("converts a long message correctly and yields to the event loop meanwhile", async () => {
    const kvs = Array.from({ length: 20_000 }, (_, i) => ({ key: "YQ==", mod_revision: String(i + 1) }));
    const message = fromJson("etcdserverpb.RangeResponse", { kvs });
    let iterations = 0;
    const count = setInterval(() => iterations++, 0);
    const json = await chunkedJson("etcdserverpb.RangeResponse", message, new SystemClock());
    clearInterval(count);
    assert.deepEqual(JSON.parse(json.toString()), { kvs });
    assert.ok(iterations > 5, `${iterations} event-loop iterations`);
  });

  it("stops converting a message to JSON when the caller reports that the result is no longer needed", async () => {
    const kvs = Array.from({ length: 20_000 }, () => ({ key: "YQ==" }));
    const message = fromJson("etcdserverpb.RangeResponse", { kvs });
    const json = await chunkedJson("etcdserverpb.RangeResponse", message, new SystemClock(), () => false);
    assert.ok(json.length < 50_000, `${json.length} bytes`);
  });
});
