/** The JSON records that commands print for keys and watch events. */

import type { KeyValue, WatchEvent } from "../../../client/index.ts";
import { hexId } from "../../../lib/text/format.ts";
import { holdsSecret } from "../../../lib/text/kubernetes-secret.ts";
import { addJsonField, toJsonField } from "./escape.ts";

export type JsonRecord = Record<string, unknown>;

interface ValueOptions {
  /** If true, a Kubernetes Secret has its bytes too. That is for commands such as `get`, whose purpose is to return values. */
  readonly revealsSecrets?: boolean;
}

/** Returns the JSON field for a stored value. For a Kubernetes Secret, it is `{nameHidden: true}`. */
export function toValueField(name: string, value: Buffer, options: ValueOptions = {}): JsonRecord {
  return addValueField({}, name, value, options);
}

function addValueField(record: JsonRecord, name: string, value: Buffer, options: ValueOptions): JsonRecord {
  const isHidden = !options.revealsSecrets && holdsSecret(value.toString("latin1"));
  return isHidden ? Object.assign(record, { [`${name}Hidden`]: true }) : addJsonField(record, name, value);
}

/** Converts a key-value pair to its JSON record. `hasMore` adds `"more": true`, which means that further keys follow. */
export function toPutRecord(
  kv: Pick<KeyValue, "key" | "value" | "createRevision" | "revision" | "version" | "lease">,
  fields: ValueOptions & { readonly isKeysOnly?: boolean; readonly hasMore?: boolean } = {},
): JsonRecord {
  // Spreading the optional fields would be several times slower, and this runs for each key of an export.
  const record = addJsonField<unknown>({ type: "put" }, "key", kv.key);
  if (!fields.isKeysOnly) addValueField(record, "value", kv.value, fields);
  record["createRevision"] = kv.createRevision;
  record["modRevision"] = kv.revision;
  record["version"] = kv.version;
  record["lease"] = hexId(kv.lease);
  if (fields.hasMore) record["more"] = true;
  return record;
}

export function toEventRecord(event: Omit<WatchEvent, "key">, options: ValueOptions = {}): JsonRecord {
  const previous =
    event.previous === undefined ? {} : toValueField("prevValue", event.previous.value, options);
  if (event.type === "put") return { ...toPutRecord(event.kv, options), ...previous };
  return {
    type: "delete",
    ...toJsonField("key", event.kv.key),
    modRevision: event.kv.revision,
    ...previous,
  };
}
