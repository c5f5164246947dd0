/** Reads the flags for automatic compaction of the key history. */

import { parseDurationMs, type RawValue } from "../parse/values.ts";

/** How much history automatic compaction retains. */
export type AutoCompaction =
  | { readonly kind: "off" }
  | { readonly kind: "periodic"; readonly retentionMs: number }
  | { readonly kind: "revision"; readonly retentionRevisions: number };

const hourMs = 3_600_000;
/**
 * Maximum retention for periodic compaction when it is given as a plain number of hours (100 years). A larger number
 * is reduced to this.
 */
const hoursMax = 876_000;

/**
 * Parses --auto-compaction-retention. In "periodic" mode it is a number of hours or a duration, and in
 * "revision" mode a number of revisions. 0 disables automatic compaction.
 *
 * @throws UsageError for an invalid value. This includes negative numbers, which once made etcd compact in a
 *   loop.
 */
export function parseAutoCompaction(
  mode: string,
  retention: RawValue,
  warnings: string[] = [],
): AutoCompaction {
  const count = /^\+?\d{1,19}$/.test(retention.text) ? Number(retention.text) : undefined;
  if (mode === "periodic") {
    const retentionMs = count === undefined ? parseDurationMs(retention) : Math.min(count, hoursMax) * hourMs;
    return retentionMs === 0 ? { kind: "off" } : { kind: "periodic", retentionMs };
  }
  const retentionRevisions = Math.min(
    count ?? Math.round(parseDurationMs(retention) * 1e6),
    Number.MAX_SAFE_INTEGER,
  );
  if (retentionRevisions === 0) return { kind: "off" };
  if (count === undefined) {
    warnings.push(
      `${retention.source}: in revision mode, the duration ${retention.text} is read as ${retentionRevisions} revisions (one per nanosecond, as in etcd); set --auto-compaction-mode=periodic to retain history by time`,
    );
  }
  return { kind: "revision", retentionRevisions };
}
