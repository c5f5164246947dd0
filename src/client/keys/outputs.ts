/**
 * Remembers the values that reads have returned and that a schema would convert again if they were written back.
 * Nothing else distinguishes 30000 milliseconds that were read from 30000 seconds that the application means.
 */

import { createHash } from "node:crypto";
import { sharedValue } from "../../lib/brand.ts";
import { type Leaf, leafId, leavesOf, partAt, plain } from "./plain.ts";

/** The number of digests after which a generation is replaced. At least this many are remembered. */
const generationSize = 50_000;

/** All copies of the package share the objects that were read, and two generations of digests of their fields. */
const outputs = sharedValue("convertedOutputs", () => ({
  objects: new WeakSet<object>(),
  recent: new Set<string>(),
  older: new Set<string>(),
}));

/**
 * Records the result of a read.
 *
 * @param convertAgain - Returns what a read would return if `output` were stored.
 */
export async function rememberOutput(
  fullKey: string,
  input: unknown,
  output: unknown,
  convertAgain: () => Promise<unknown>,
): Promise<void> {
  const converted = leavesOf(plain(output)).filter(({ path, value }) => partAt(input, path) !== value);
  if (converted.length === 0) return;
  const again = await convertAgain().then(plain, () => undefined);
  for (const leaf of converted) {
    if (partAt(again, leaf.path) === leaf.value) continue;
    if (typeof output === "object" && output !== null) outputs.objects.add(output);
    if (outputs.recent.size >= generationSize) [outputs.older, outputs.recent] = [outputs.recent, new Set()];
    outputs.recent.add(digestOf(fullKey, leaf));
  }
}

/** Returns true if `value` is the result of any read, or if a read of the key has returned its part `leaf`. */
export function isOutput(fullKey: string, value: unknown, leaf: Leaf): boolean {
  const digest = digestOf(fullKey, leaf);
  return outputs.objects.has(value as object) || outputs.recent.has(digest) || outputs.older.has(digest);
}

function digestOf(fullKey: string, leaf: Leaf): string {
  return createHash("sha256").update(leafId(leaf)).update(fullKey).digest("base64");
}
