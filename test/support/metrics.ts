/** Reads single values from a registry of metrics, or from a scrape. */

import assert from "node:assert/strict";
import type { MetricsRegistry } from "../../src/server/metrics/registry.ts";

/** Returns the value of a sample, such as `a_total` or `b_seconds_count{op="Put"}`. Throws if it is not exposed. */
export async function sampleOf(registry: MetricsRegistry, sample: string): Promise<number> {
  return sampleIn(await registry.render(), sample);
}

/** Throws unless a scrape contains each of the lines. */
export async function assertExposed(registry: MetricsRegistry, lines: readonly string[]): Promise<void> {
  const exposed = new Set((await registry.render()).split("\n"));
  assert.deepEqual(
    lines.filter((line) => !exposed.has(line)),
    [],
  );
}

/** Does the same as `sampleOf` for the text that a member serves at /metrics. */
export function sampleIn(metrics: string, sample: string): number {
  const line = metrics.split("\n").find((candidate) => candidate.startsWith(`${sample} `));
  assert.ok(line !== undefined, `${sample} is not exposed`);
  return Number(line.slice(sample.length));
}
