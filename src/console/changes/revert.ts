/** Plans and writes the revert of one revision as one transaction. Every other case is left to `metastore revert`. */

import type { RevisionSummary } from "../../lib/api/rest-types.ts";
import { hasCode } from "../api.ts";
import { type Bytes, hexOf, keyOf } from "../keys/model/bytes.ts";
import { transact, valueIn } from "../keys/requests.ts";
import { readRevision } from "./requests.ts";
import { totalOf } from "./revision.tsx";

/** Limits on the transaction, which fit a member's default limits. The size covers its keys and values. */
const PLAN_KEYS_MAX = 128;
const PLAN_BYTES_MAX = 1_500_000;

/** One write of a plan. */
export interface Item {
  readonly key: Bytes;
  /** The value to restore, or null if the key did not exist before the revision. */
  readonly wanted: Bytes | null;
  /** The key's modification revision after the reverted revision, or 0 if that deleted the key. */
  readonly modRevision: number;
}

/** The reason why the console cannot revert a revision. */
export type Obstacle = "tooLarge" | "changed" | "leased" | "compacted";

/** Returns the writes that revert what a revision changed under `prefix`. */
export async function planRevert(summary: RevisionSummary, prefix: Bytes): Promise<Item[] | Obstacle> {
  if (totalOf(summary) > PLAN_KEYS_MAX) return "tooLarge";
  const items: Item[] = [];
  let bytes = 0;
  try {
    for (let offset: number | undefined = 0; offset !== undefined; ) {
      const page = await readRevision(summary.revision, prefix, offset, PLAN_KEYS_MAX);
      for (const { change, previous, latest, ...name } of page.changes) {
        if (latest !== undefined) return "changed";
        if (change.lease !== undefined || previous?.lease !== undefined) return "leased";
        const [key, wanted] = [keyOf(name), previous === undefined ? null : valueIn(previous)];
        items.push({ key, wanted, modRevision: change.type === "put" ? change.revision : 0 });
        bytes += 2 * key.length + (wanted?.length ?? 0);
      }
      if (bytes > PLAN_BYTES_MAX) return "tooLarge";
      offset = page.next;
    }
  } catch (error) {
    if (hasCode(error, "revision-compacted")) return "compacted";
    throw error;
  }
  return items;
}

/** Writes a plan if all of its keys are unchanged, and returns the new revision. */
export async function writeRevert(items: readonly Item[], note: string): Promise<number | "tooLarge"> {
  const conditions = items.map(({ key, modRevision }) => ({ keyB64: btoa(key), mod: modRevision }));
  const operations = items.map(({ key, wanted }) =>
    wanted === null
      ? { delete: { keyB64: btoa(key) } }
      : { put: { keyB64: btoa(key), valueB64: btoa(wanted) } },
  );
  try {
    return (await transact({ if: conditions, then: operations }, note)).revision;
  } catch (error) {
    if (hasCode(error, "too-many-ops") || hasCode(error, "request-too-large")) return "tooLarge";
    throw error;
  }
}

/** Returns the command that reverts a revision under `prefix`, quoted for a POSIX shell. */
export function revertCommand(revision: number, prefix: Bytes): string {
  // The CLI reads only the escape sequence \xNN.
  const text = prefix.replace(/[^ -~]|\\/g, (byte) => `\\x${hexOf(byte)}`);
  const quoted = /^[\w./-]*$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
  return `metastore revert ${revision} ${text.startsWith("-") ? "-- " : ""}${quoted}`.trim();
}
