import { type Event, eventType } from "../../codec/index.ts";
import { KeyValue, toKeyValue } from "../kv/key-value.ts";

/** One change of one key. */
export interface WatchEvent {
  readonly type: "put" | "delete";
  /** In a deletion only the key and modRevision mean something. */
  readonly kv: KeyValue;
  /** Only with the option `previous`, and only when the key existed and its history is not compacted. */
  readonly previous: KeyValue | undefined;
  /** The revision of the change; changes of one transaction share it. */
  readonly revision: number;
}

export function toWatchEvent(event: Event): WatchEvent {
  return {
    type: event.type === eventType.delete ? "delete" : "put",
    kv: new KeyValue(event.kv),
    previous: toKeyValue(event.prevKv),
    revision: event.kv.modRevision,
  };
}
