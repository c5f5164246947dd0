/** Describes who holds a lock or a leadership, for a contender that has to wait. */

import type { MetaStoreClient } from "../../client/index.ts";
import { toJsonStamp } from "../../lib/api/stamp.ts";
import { keyText, toLine } from "../framework/output/escape.ts";
import { authorText, noteText, timeText } from "../framework/output/stamp-text.ts";

/** Timeout of each request. The description is not worth a long wait. */
const TIMEOUT_MS = 2_000;
const VALUE_LENGTH_MAX = 60;

/** Returns a phrase such as "held by alice since 2026-01-31T09:00:00Z (key job/1f)", or undefined if that cannot be read. */
export async function holderText(client: MetaStoreClient, name: string): Promise<string | undefined> {
  const options = { timeoutMs: TIMEOUT_MS };
  // A lock and an election have the same queue.
  const holder = await client
    .election(name)
    .leader(options)
    .catch(() => undefined);
  if (holder === undefined) return undefined;
  const { kv, token } = holder;
  if (kv.lease === 0n) return `blocked by the key ${keyText(kv.key)}, which has no lease and never expires`;
  const [recorded] = await client.stamps([{ key: kv.key, revision: token }], options).catch(() => []);
  const stamp = toJsonStamp(recorded);
  const details = [
    `key ${keyText(kv.key)}`,
    kv.value.length > 0 && `value ${toLine(kv.value).slice(0, VALUE_LENGTH_MAX)}`,
    stamp.note !== undefined && `note "${noteText(stamp)}"`,
  ];
  const who = stamp.authorKind === undefined ? "another client" : authorText(stamp);
  const since = stamp.time === undefined ? "" : ` since ${timeText(stamp)}`;
  return `held by ${who}${since} (${details.filter(Boolean).join(", ")})`;
}
