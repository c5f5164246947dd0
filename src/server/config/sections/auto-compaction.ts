/** Reads the flags for automatic compaction of the key history. */

import { UsageError } from "../../../lib/errors.ts";
import { parseDurationMs, parseInteger, type RawValue } from "../parse/values.ts";

/** How much history automatic compaction retains. */
export type AutoCompaction =
  | { readonly kind: "off" }
  | { readonly kind: "periodic"; readonly retentionMs: number }
  | { readonly kind: "revision"; readonly retentionRevisions: number };

const hourMs = 3_600_000;
/** Maximum retention in hours (100 years). A longer retention is assumed to be a typo. */
const hoursMax = 876_000;

/**
 * Parses --auto-compaction-retention. In "periodic" mode it is a number of hours or a duration, and in
 * "revision" mode a number of revisions. 0 disables automatic compaction.
 *
 * @throws UsageError for an invalid value. This includes negative numbers, which once made etcd compact in a
 *   loop.
 */
export function parseAutoCompaction(mode: string, retention: RawValue): AutoCompaction {
  const isPlainNumber = /^[+-]?\d+$/.test(retention.text);
  if (mode === "revision") {
    if (!isPlainNumber) {
      throw new UsageError(
        `${retention.source}: ${JSON.stringify(retention.text)} is not a number of revisions`,
        "Use an integer, or set --auto-compaction-mode=periodic to retain history by time.",
      );
    }
    const retentionRevisions = parseInteger(retention, { min: 0, max: Number.MAX_SAFE_INTEGER });
    return retentionRevisions === 0 ? { kind: "off" } : { kind: "revision", retentionRevisions };
  }
  const retentionMs = isPlainNumber
    ? parseInteger(retention, { min: 0, max: hoursMax }) * hourMs
    : parseDurationMs(retention);
  return retentionMs === 0 ? { kind: "off" } : { kind: "periodic", retentionMs };
}
