import assert from "node:assert/strict";
import { SystemClock } from "../../../../src/lib/clock.ts";
import { UsageError } from "../../../../src/lib/errors.ts";
import { isException } from "../../../../src/lib/exceptions/connection-boundary.ts";
import { type LogFields, silentLogger } from "../../../../src/lib/logger.ts";
import { createPrng } from "../../../../src/lib/prng.ts";
import type { FailpointConfig } from "../../../../src/server/config/index.ts";
import { openFailpoints } from "../../../../src/server/failpoints/open.ts";

const warnings: unknown[] = [];
const log = { ...silentLogger, warn: (_message: string, fields?: LogFields) => void warnings.push(fields) };
const open = (config: FailpointConfig) => openFailpoints(config, new SystemClock(), createPrng(1), log);

describe("openFailpoints without an HTTP address", () => {
  beforeEach(() => {
    warnings.length = 0;
  });

  it("logs a warning that failpoints are enabled", async () => {
    const terms = 'defragOpenFileError=return("gone")';
    (await open({ address: undefined, terms })).close();
    assert.deepEqual(warnings, [{ address: undefined, terms }]);
  });

  it("sets the initial failpoints and rejects an invalid expression", async () => {
    const hooks = await open({ address: undefined, terms: 'defragOpenFileError=return("gone")' });
    await assert.rejects(hooks.beforeDefragment(), /^Error: gone$/);
    hooks.close();
    await assert.rejects(open({ address: undefined, terms: "defragdbFail=panics" }), UsageError);
  });

  it("injects an error that reaches the client instead of closing its connection", async () => {
    const hooks = await open({ address: undefined, terms: 'defragdbFail=return("gone")' });
    await assert.rejects(hooks.beforeDefragment(), (error) => !isException(error));
    hooks.close();
  });

  it("ignores failpoints that only etcd has, with a warning", async () => {
    const terms = 'beforeCommit=sleep("200ms");defragOpenFileError=return("gone")';
    const hooks = await open({ address: undefined, terms });
    await assert.rejects(hooks.beforeDefragment(), /^Error: gone$/);
    hooks.close();
    assert.deepEqual(warnings[0], { missing: ["beforeCommit"] });
  });
});
