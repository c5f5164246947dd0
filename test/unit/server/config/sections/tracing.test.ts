import assert from "node:assert/strict";
import { UsageError } from "../../../../../src/lib/errors.ts";
import { loadConfig } from "../../../../../src/server/config/index.ts";

const tracingOf = (flags: Record<string, string>) =>
  loadConfig({ flags, env: {}, readFile: () => assert.fail("unexpected read of a config file") }).tracing;

describe("Tracing flags", () => {
  it("are validated and given etcd's defaults only if tracing is enabled", () => {
    assert.equal(tracingOf({ "distributed-tracing-sampling-rate": "5" }), undefined);
    assert.deepEqual(tracingOf({ "enable-distributed-tracing": "true" }), {
      address: "localhost:4317",
      serviceName: "etcd",
      instanceId: "",
      samplesPerMillion: 0,
    });
    const at = (address: string) => () =>
      tracingOf({ "enable-distributed-tracing": "true", "distributed-tracing-address": address });
    for (const address of ["a:b:c d", "http://a:1", "a:1/traces"]) assert.throws(at(address), UsageError);
    assert.throws(() =>
      tracingOf({ "enable-distributed-tracing": "true", "distributed-tracing-sampling-rate": "1000001" }),
    );
  });
});
