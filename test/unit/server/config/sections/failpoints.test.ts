import assert from "node:assert/strict";
import { UsageError } from "../../../../../src/lib/errors.ts";
import { load } from "../config-fixture.ts";

const failpointsOf = (env: Record<string, string>) => load({ env }).failpoints;

describe("failpointsOf", () => {
  it("enables failpoints only if GOFAIL_HTTP or GOFAIL_FAILPOINTS is set", () => {
    assert.equal(failpointsOf({ PATH: "/bin" }), undefined);
    assert.deepEqual(failpointsOf({ GOFAIL_HTTP: "127.0.0.1:22381" }), {
      address: { host: "127.0.0.1", port: 22381 },
      terms: "",
    });
    assert.deepEqual(failpointsOf({ GOFAIL_FAILPOINTS: "raftBeforeSave=panic" }), {
      address: undefined,
      terms: "raftBeforeSave=panic",
    });
    assert.throws(() => failpointsOf({ GOFAIL_HTTP: "22381" }), UsageError);
  });
});
