/** Recognizes the copies of objects that other programs store in the layout of a cluster. They are plain keys. */

import type { HistoryStore } from "../../history/index.ts";
import {
  isSelfDescribing,
  keyOfNamespace,
  type Location,
  locate,
  USUAL_PREFIXES,
} from "../../kubernetes/index.ts";
import type { ByteString } from "../../lib/text/byte-string.ts";
import { readVersions } from "../../plan/index.ts";

/** Returns whether the values of a key are manifests. Undefined stands for a key that does not exist. */
export type ManifestTest = (key: ByteString, ...values: (ByteString | undefined)[]) => boolean;

/** A manifest is JSON or CBOR under an unusual prefix that lacks the namespace `default`, which every cluster has. */
export async function readManifestTest(
  store: HistoryStore,
  keys: readonly ByteString[],
): Promise<ManifestTest> {
  const planned = new Set(keys);
  const items = [...new Set(keys.flatMap((key) => locate(key)?.prefix ?? []))]
    .map((prefix) => ({ prefix, key: keyOfNamespace(prefix, "default") }))
    .filter(({ prefix, key }) => !USUAL_PREFIXES.includes(prefix) && !planned.has(key));
  const versions = await readVersions(store, items);
  const foreign = new Set(
    items.filter((_, index) => versions[index] === undefined).map(({ prefix }) => prefix),
  );
  return (key, ...values) =>
    foreign.has((locate(key) as Location).prefix) &&
    values.every((value) => value === undefined || isSelfDescribing(value));
}
