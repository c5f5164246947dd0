/** Formats the versions of a Kubernetes object for `history`. */

import type { KeyValue } from "../../client/index.ts";
import { hasObjectView, objectNameOf } from "../../kubernetes/index.ts";
import { toBytes } from "../../lib/bytes.ts";
import { toLine } from "../framework/output/escape.ts";
import { diffText } from "./differences.ts";
import type { HistoryEntry } from "./key-history.ts";

/** Returns the name of an object, or any other value, on one line. */
export function valueText({ message: { key, value } }: KeyValue): string {
  const shown = hasObjectView(key, value) ? (objectNameOf(key, value) ?? key) : value;
  return toLine(toBytes(shown));
}

/** Returns the diff that follows the line of a change, or "" if the change did not write an object. */
export async function objectChangeText(
  entry: HistoryEntry,
  older: HistoryEntry | undefined,
  { isColored }: { readonly isColored: boolean },
): Promise<string> {
  if (entry.type === "thinned") return "";
  const { kv, revision } = entry;
  if (!hasObjectView(kv.message.key, kv.message.value)) return "";
  const before = older?.type === "put" && older.kv.version === kv.version - 1 ? older.kv : undefined;
  const diff = await diffText(
    { key: kv.key, before, after: kv },
    { from: revision - 1, to: revision, isColored },
  );
  const remark =
    before || kv.version === 1 ? "" : "The previous version is not kept, so this is the whole object.\n";
  // The line of the change replaces the two headings of the diff.
  return remark + diff.replace(/^.*\n.*\n/, "");
}
