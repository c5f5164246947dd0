/** Implements `import --replace-prefix`, which imports keys under another prefix than the one they had. */

import { fromBytes } from "../../../lib/bytes.ts";
import { quotedKey } from "../../framework/output/escape.ts";
import { inputError } from "../../plans/index.ts";
import type { EntrySink } from "./entry.ts";
import { type PlacedFilter, placedUnder } from "./placed-filter.ts";
import type { Source } from "./source.ts";

/**
 * Returns a sink that replaces `oldPrefix` with the prefix of `sink` in every key, and rejects a key that does
 * not start with it. It drops the revisions of the export, because they say nothing about the new keys, but keeps
 * its patterns.
 */
export function replacingPrefix(oldPrefix: Buffer, sink: EntrySink): EntrySink {
  if (oldPrefix.equals(sink.prefix)) return sink;
  const addFilter = (filter: PlacedFilter): void => {
    // In an env or properties file, `oldPrefix` already stands for the prefix of the export.
    const prefix = filter.importedPrefix === undefined ? fromBytes(oldPrefix) : filter.prefix;
    sink.addFilter?.(placedUnder(filter, sink.prefix, prefix));
  };
  let source: Source | undefined;
  return {
    prefix: oldPrefix,
    warnings: sink.warnings,
    get isPartial() {
      return sink.isPartial;
    },
    set isPartial(isPartial) {
      sink.isPartial = isPartial;
    },
    set hasContainer(hasContainer: boolean | undefined) {
      sink.hasContainer = hasContainer;
    },
    get source() {
      return source;
    },
    set source(read) {
      source = read;
      if (read?.filter) addFilter(read.filter);
    },
    add({ key, value, lease, origin, filter }) {
      if (filter) addFilter(filter);
      if (!key.subarray(0, oldPrefix.length).equals(oldPrefix)) {
        const problem = `key ${quotedKey(key)} does not start with --replace-prefix ${quotedKey(oldPrefix)}`;
        throw inputError(
          origin,
          problem,
          "export only the keys under that prefix, or use --replace-prefix '' to put --prefix in front of every key",
        );
      }
      sink.add({ key: Buffer.concat([sink.prefix, key.subarray(oldPrefix.length)]), value, lease, origin });
    },
  };
}
