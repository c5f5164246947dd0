/**
 * Defines the events that the client library's watchers deliver to applications, and converts etcd's protobuf
 * events to that form.
 */

import { type Event, eventType } from "../../codec/index.ts";
import { toUtf8 } from "../../lib/bytes.ts";
import { KeyValue, toKeyValue } from "../kv/key-value.ts";

/** A change to one key. */
export interface WatchEvent {
  /** `"put"` if the key was created or updated, and `"delete"` if it was deleted or its lease ended. */
  readonly type: "put" | "delete";
  /** The key, decoded as UTF-8. Use `kv.key` for binary keys. */
  readonly key: string;
  /** The key and its new value. In a delete event, only the key and `revision` are meaningful. */
  readonly kv: KeyValue;
  /**
   * The key-value pair as it was before this change. It is set only if the watch has the `previous` option,
   * the key existed, and the old value has not been compacted.
   */
  readonly previous: KeyValue | undefined;
  /** The revision of the change. All changes of one transaction have the same revision. */
  readonly revision: number;
}

export function toWatchEvent(event: Event): WatchEvent {
  return {
    type: event.type === eventType.delete ? "delete" : "put",
    key: toUtf8(event.kv.key),
    kv: new KeyValue(event.kv),
    previous: toKeyValue(event.prevKv),
    revision: event.kv.modRevision,
  };
}
