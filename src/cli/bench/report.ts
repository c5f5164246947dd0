/** Formats the result of a benchmark as a JSON record and as text. */

import { countText } from "../../lib/text/format.ts";
import type { Result } from "./load.ts";

/** Width of the longest bar of the histogram, in characters. */
const BAR_WIDTH = 40;

/**
 * Returns the result of `bench` as the object for JSON output. `latencyMs` is null if no request succeeded.
 */
export function reportRecord({ elapsedMs, latencies, buckets, errors, failed, unsent }: Result) {
  const at = (percentile: number): number => latencies.percentile(percentile) / 1_000;
  const first = buckets.findIndex((count) => count !== undefined);
  return {
    succeeded: latencies.count,
    failed,
    unsent,
    elapsedMs: Math.round(elapsedMs),
    perSecond: latencies.count && Math.round((10_000 * latencies.count) / elapsedMs) / 10,
    latencyMs:
      latencies.count === 0
        ? null
        : {
            min: latencies.min / 1_000,
            p50: at(50),
            p90: at(90),
            p99: at(99),
            p999: at(99.9),
            max: latencies.max / 1_000,
          },
    histogram: Array.from(buckets, (count = 0, power) => ({ upToMs: 2 ** power / 1_000, count })).slice(
      first,
    ),
    errors: [...errors].map(([message, count]) => ({ message, count })),
  };
}

/** Returns the result of `bench` as lines of text, with a bar for each bucket of the latency histogram. */
export function reportLines(result: Result): string[] {
  const { succeeded, failed, unsent, elapsedMs, perSecond, latencyMs, histogram, errors } =
    reportRecord(result);
  const lines = [
    `${countText(succeeded, "request")} succeeded and ${failed} failed in ${(elapsedMs / 1_000).toFixed(2)} s: ${perSecond} per second`,
  ];
  if (unsent > 0)
    lines.push(`Scheduled but not sent, because all clients were busy: ${countText(unsent, "request")}`);
  if (latencyMs !== null) {
    const values = Object.entries(latencyMs).map(
      ([name, ms]) => `${name.replace("999", "99.9")} ${ms.toFixed(2)}`,
    );
    lines.push(`Latency in ms: ${values.join(", ")}`, "");
  }
  const most = Math.max(...histogram.map(({ count }) => count));
  for (const { upToMs, count } of histogram) {
    const bar = "█".repeat(Math.ceil((BAR_WIDTH * count) / most));
    lines.push(`up to ${upToMs.toFixed(2).padStart(8)} ms ${String(count).padStart(8)} ${bar}`.trimEnd());
  }
  if (failed > 0)
    lines.push(
      "",
      "Errors:",
      ...errors.map(({ message, count }) => `${String(count).padStart(8)} ${message}`),
    );
  return lines;
}
