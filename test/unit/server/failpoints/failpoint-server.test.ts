import assert from "node:assert/strict";
import { SystemClock } from "../../../../src/lib/clock.ts";
import { UsageError } from "../../../../src/lib/errors.ts";
import { silentLogger } from "../../../../src/lib/logger.ts";
import { createPrng } from "../../../../src/lib/prng.ts";
import type { FailpointConfig } from "../../../../src/server/config/index.ts";
import { openFailpoints } from "../../../../src/server/failpoints/open.ts";
import { freePort } from "../../../support/harness/ports.ts";

const open = (config: FailpointConfig) =>
  openFailpoints(config, new SystemClock(), createPrng(1), silentLogger);

describe("FailpointServer", () => {
  it("lists, reads, sets and clears failpoints over gofail's HTTP API", async () => {
    const port = await freePort();
    const hooks = await open({ address: { host: "127.0.0.1", port }, terms: "raftAfterSave=off" });
    const call = async (method: string, path: string, body?: string): Promise<string> => {
      const response = await fetch(`http://127.0.0.1:${port}/${path}`, {
        method,
        ...(body === undefined ? {} : { body }),
      });
      return `${response.status} ${await response.text()}`;
    };
    try {
      assert.match(await call("GET", ""), /^200 applyAfterOpenSnapshot=\n(.*\n)*raftAfterSave=off\n/);
      assert.equal(await call("PUT", "defragdbFail", 'return("no space")'), "204 ");
      assert.equal(await call("GET", "defragdbFail"), '200 return("no space")\n');
      await assert.rejects(hooks.beforeDefragment(), /^Error: no space$/);
      assert.equal(await call("PUT", "failpoints", "defragdbFail=off;raftBeforeSave=off"), "204 ");
      assert.equal(await call("DELETE", "defragdbFail"), "204 ");
      assert.equal(await call("GET", "defragdbFail"), "200 \n");
      assert.match(await call("PUT", "defragdbFail", "explode"), /^400 .*not a valid failpoint expression/);
      assert.match(await call("PUT", "defragdbFail", "x".repeat(5_000)), /^400 .*too long/);
      assert.match(await call("PUT", "nowhere", "off"), /^400 .*unknown failpoint/);
      assert.match(await call("GET", "nowhere"), /^404 /);
      assert.equal(await call("POST", "defragdbFail"), "405 ");
      await assert.rejects(open({ address: { host: "127.0.0.1", port }, terms: "" }), UsageError);
    } finally {
      hooks.close();
    }
    await assert.rejects(fetch(`http://127.0.0.1:${port}/`));
  });
});
