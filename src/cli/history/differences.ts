/** Formats the difference between two states of a key, for the output of `diff`. */

import type { Difference, KeyValue } from "../../client/index.ts";
import { hexId } from "../../lib/text/format.ts";
import { escapeControls, keyText, toJsonField } from "../output/escape.ts";
import { type JsonRecord, toPutRecord } from "../output/json-records.ts";
import { unifiedDiff } from "../terminal/unified-diff.ts";

/**
 * Returns the JSON output that describes how a key differs between two revisions. `before` or `after` is null
 * if the key does not exist at that revision.
 */
export function differenceRecord({ type, key, before, after }: Difference, isKeysOnly = false): JsonRecord {
  const side = (kv: KeyValue | undefined) => (kv ? toPutRecord(kv) : null);
  return {
    type,
    ...toJsonField("key", key),
    ...(isKeysOnly ? {} : { before: side(before), after: side(after) }),
  };
}

/** Returns the unified diff of the values from revision `from` to `to`, and a line about a changed lease. */
export function diffText(
  { key, before, after }: Omit<Difference, "type">,
  { from, to, isColored }: { readonly from: number; readonly to: number; readonly isColored: boolean },
): string {
  const labels = { beforeLabel: `revision ${from}`, afterLabel: `revision ${to}` };
  const text = unifiedDiff({ key, before: before?.value, after: after?.value, ...labels }, { isColored });
  if (!before || !after || before.lease === after.lease) return text;
  const [oldLease, newLease] = [before, after].map(({ lease }) => (lease === 0n ? "none" : hexId(lease)));
  return `${text}Leases of ${escapeControls(keyText(key))} differ (${oldLease} -> ${newLease})\n`;
}
