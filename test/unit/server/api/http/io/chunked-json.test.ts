import assert from "node:assert/strict";
import { fromJson } from "../../../../../../src/codec/index.ts";
import { SystemClock } from "../../../../../../src/lib/clock.ts";
import { chunkedJson } from "../../../../../../src/server/api/http/io/chunked-json.ts";

describe("The JSON of a long message", () => {
  it("says what the message does, and lets others in while it is made", async () => {
    const kvs = Array.from({ length: 20_000 }, (_, i) => ({ key: "YQ==", mod_revision: String(i + 1) }));
    const message = fromJson("etcdserverpb.RangeResponse", { kvs });
    let turns = 0;
    const count = setInterval(() => turns++, 0);
    const json = await chunkedJson("etcdserverpb.RangeResponse", message, new SystemClock());
    clearInterval(count);
    assert.deepEqual(JSON.parse(json.toString()), { kvs });
    assert.ok(turns > 5, `${turns} turns`);
  });

  it("is made no further when nobody wants it any more", async () => {
    const kvs = Array.from({ length: 20_000 }, () => ({ key: "YQ==" }));
    const message = fromJson("etcdserverpb.RangeResponse", { kvs });
    const json = await chunkedJson("etcdserverpb.RangeResponse", message, new SystemClock(), () => false);
    assert.ok(json.length < 50_000, `${json.length} bytes`);
  });
});
