/** Asks before a command deletes many keys, if a user is at the terminal. Scripts are never asked. */

import type { KeyTarget, MetaStoreError } from "../../../client/index.ts";
import { countText } from "../../../lib/text/format.ts";
import type { Connected } from "../connected.ts";
import { keyText } from "../output/escape.ts";
import { confirm, shouldAsk } from "./confirm.ts";

/** Maximum number of keys that are listed above the question. */
const LISTED_KEYS_MAX = 10;

/** Resolves if the ranges may be deleted. Asks if they contain several keys, or if the user may not count them. */
export async function confirmRangeDeletion(
  connected: Connected,
  ranges: readonly KeyTarget[],
  yes: boolean,
): Promise<void> {
  if (!shouldAsk(connected, yes)) return;
  const keys: Buffer[] = [];
  let count = 0;
  try {
    for (const range of ranges) {
      const page = await connected.client.kv.range(range, { keysOnly: true, limit: LISTED_KEYS_MAX });
      keys.push(...page.kvs.map(({ key }) => key));
      count += page.count;
    }
  } catch (error) {
    if ((error as MetaStoreError).code !== "PERMISSION_DENIED") throw error;
    return confirm({ action: "delete a range of keys that you may not read", yes });
  }
  return confirmDeletion(keys, count, ranges.length > 1 ? "delete up to" : "delete");
}

/**
 * Asks if `count` is more than one, and lists the first of the keys.
 * @param verb - The words before the number of keys, such as "delete".
 */
export async function confirmDeletion(keys: readonly Buffer[], count: number, verb: string): Promise<void> {
  if (count <= 1) return;
  const details = keys.slice(0, LISTED_KEYS_MAX).map((key) => `delete ${keyText(key)}`);
  if (count > details.length) details.push(`... and ${count - details.length} more`);
  await confirm({ action: `${verb} ${countText(count, "key")}`, details, yes: false });
}
