import assert from "node:assert/strict";
import { SystemClock } from "../../../../src/lib/clock.ts";
import { UsageError } from "../../../../src/lib/errors.ts";
import { type LogFields, silentLogger } from "../../../../src/lib/logger.ts";
import { createPrng } from "../../../../src/lib/prng.ts";
import type { FailpointConfig } from "../../../../src/server/config/index.ts";
import { openFailpoints } from "../../../../src/server/failpoints/open.ts";

const warnings: unknown[] = [];
const log = { ...silentLogger, warn: (_message: string, fields?: LogFields) => void warnings.push(fields) };
const open = (config: FailpointConfig) => openFailpoints(config, new SystemClock(), createPrng(1), log);

describe("Failpoints without a port", () => {
  beforeEach(() => {
    warnings.length = 0;
  });

  it("are logged as a warning", async () => {
    const terms = 'defragOpenFileError=return("gone")';
    (await open({ address: undefined, terms })).close();
    assert.deepEqual(warnings, [{ address: undefined, terms }]);
  });

  it("are set by their terms alone, and refuse those that are none", async () => {
    const parts = await open({ address: undefined, terms: 'defragOpenFileError=return("gone")' });
    await assert.rejects(parts.beforeDefragment(), /^Error: gone$/);
    parts.close();
    await assert.rejects(open({ address: undefined, terms: "defragdbFail=panics" }), UsageError);
  });

  it("go without those that only etcd has, and say so", async () => {
    const terms = 'beforeCommit=sleep("200ms");defragOpenFileError=return("gone")';
    const parts = await open({ address: undefined, terms });
    await assert.rejects(parts.beforeDefragment(), /^Error: gone$/);
    parts.close();
    assert.deepEqual(warnings[0], { missing: ["beforeCommit"] });
  });
});
