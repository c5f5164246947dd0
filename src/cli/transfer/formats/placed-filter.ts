/** Applies the patterns of a filtered export to the keys of an import, which can have another prefix than the exported ones. */

import { keySetOf } from "../../../history/index.ts";
import { type ByteString, fromBytes } from "../../../lib/bytes.ts";
import type { ExportFilter } from "./source.ts";

export interface PlacedFilter extends ExportFilter {
  /** What the imported keys have in place of `prefix`. It is undefined if they keep their names. */
  readonly importedPrefix?: ByteString;
}

/** Returns a filter for keys whose `prefix` becomes `importedPrefix`. */
export function placedUnder(
  filter: PlacedFilter,
  importedPrefix: Buffer,
  prefix = filter.prefix,
): PlacedFilter {
  return { ...filter, prefix, importedPrefix: fromBytes(importedPrefix) };
}

/** Returns a test for whether the export would have left out an imported key. */
export function omissionTestOf({
  prefix,
  importedPrefix,
  match,
  exclude,
}: PlacedFilter): (key: ByteString) => boolean {
  const selected = keySetOf({ match, exclude });
  if (importedPrefix === undefined) return (key) => !selected.has(key);
  return (key) =>
    key.startsWith(importedPrefix) &&
    !selected.has((prefix + key.slice(importedPrefix.length)) as ByteString);
}

/** Returns a test for whether the exports in a directory have read an imported key, or its absence, under the same name. */
export function exportTestOf(filters: readonly PlacedFilter[]): (key: ByteString) => boolean {
  const folders = filters.map((filter) => ({ ...filter, isOmitted: omissionTestOf(filter) }));
  return (key) => {
    const above = folders.filter(({ importedPrefix = "" }) => key.startsWith(importedPrefix));
    return (
      above.length > 0 && above.every((each) => each.importedPrefix === each.prefix && !each.isOmitted(key))
    );
  };
}
