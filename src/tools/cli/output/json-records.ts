/** The JSON records that commands print for keys and watch events. */

import type { KeyValue, WatchEvent } from "../../../client/index.ts";
import { hexId } from "../../../lib/text/format.ts";
import { holdsSecret } from "../../../lib/text/kubernetes-secret.ts";
import { toJsonField } from "./escape.ts";

export type JsonRecord = Record<string, unknown>;

interface ValueOptions {
  /** If true, a Kubernetes Secret has its bytes too. That is for commands such as `get`, whose purpose is to return values. */
  readonly revealsSecrets?: boolean;
}

/** Returns the JSON field for a stored value. For a Kubernetes Secret, it is `{nameHidden: true}`. */
export function toValueField(name: string, value: Buffer, options: ValueOptions = {}): JsonRecord {
  const isHidden = !options.revealsSecrets && holdsSecret(value.toString("latin1"));
  return isHidden ? { [`${name}Hidden`]: true } : toJsonField(name, value);
}

/** Converts a key-value pair to its JSON record. `hasMore` adds `"more": true`, which means that further keys follow. */
export function toPutRecord(
  kv: Pick<KeyValue, "key" | "value" | "createRevision" | "revision" | "version" | "lease">,
  fields: ValueOptions & { readonly isKeysOnly?: boolean; readonly hasMore?: boolean } = {},
): JsonRecord {
  return {
    type: "put",
    ...toJsonField("key", kv.key),
    ...(fields.isKeysOnly ? {} : toValueField("value", kv.value, fields)),
    createRevision: kv.createRevision,
    modRevision: kv.revision,
    version: kv.version,
    lease: hexId(kv.lease),
    ...(fields.hasMore ? { more: true } : {}),
  };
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
