/** The JSON records that commands print for keys and watch events. */

import type { KeyValue, WatchEvent } from "../../../client/index.ts";
import { hexId } from "../../../lib/text/format.ts";
import { toJsonField } from "./escape.ts";

export type JsonRecord = Record<string, unknown>;

/**
 * Converts a key-value pair to the JSON record that `get`, `watch` and `export` print. `hasMore` adds
 * `"more": true`, which means that further keys follow.
 */
export function toPutRecord(
  kv: Pick<KeyValue, "key" | "value" | "createRevision" | "revision" | "version" | "lease">,
  fields: { readonly isKeysOnly?: boolean; readonly hasMore?: boolean } = {},
): JsonRecord {
  return {
    type: "put",
    ...toJsonField("key", kv.key),
    ...(fields.isKeysOnly ? {} : toJsonField("value", kv.value)),
    createRevision: kv.createRevision,
    modRevision: kv.revision,
    version: kv.version,
    lease: hexId(kv.lease),
    ...(fields.hasMore ? { more: true } : {}),
  };
}

export function toEventRecord(event: Omit<WatchEvent, "key">): JsonRecord {
  const previous = event.previous === undefined ? {} : toJsonField("prevValue", event.previous.value);
  if (event.type === "put") return { ...toPutRecord(event.kv), ...previous };
  return {
    type: "delete",
    ...toJsonField("key", event.kv.key),
    modRevision: event.kv.revision,
    ...previous,
  };
}
