import assert from "node:assert/strict";
import { MetricsRegistry } from "../../../../src/lib/metrics/registry.ts";
import { registerMemoryMetrics } from "../../../../src/server/metrics/memory.ts";

describe("registerMemoryMetrics", () => {
  it("reports heap and memory usage as fractions of their limits", async () => {
    const registry = new MetricsRegistry();
    registerMemoryMetrics(registry);
    const text = await registry.render();
    const value = (name: string): number =>
      Number(new RegExp(`^metastore_${name} (.+)$`, "m").exec(text)?.[1]);
    const heapRatio = value("heap_used_bytes") / value("heap_limit_bytes");
    assert.ok(heapRatio > 0 && Math.abs(value("heap_used_ratio") - heapRatio) < 0.1, text);
    assert.ok(value("memory_used_ratio") > 0 && value("memory_used_ratio") < 1, text);
  });
});
