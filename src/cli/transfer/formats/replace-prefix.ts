/** Implements `import --replace-prefix`, which imports keys under another prefix than the one they had. */

import { quotedKey } from "../../framework/output/escape.ts";
import { inputError } from "../../plans/index.ts";
import type { EntrySink } from "./entry.ts";

/**
 * Returns a sink that replaces `oldPrefix` with the prefix of `sink` in every key, and rejects a key that does
 * not start with it. It drops the revisions of the export, because they say nothing about the new keys.
 */
export function replacingPrefix(oldPrefix: Buffer, sink: EntrySink): EntrySink {
  if (oldPrefix.equals(sink.prefix)) return sink;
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
    add({ key, value, lease, origin }) {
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
