/** Builds watch responses from events that are already encoded, so that an event is encoded once for all watchers. */

import { type WatchResponse, watchResponseTags, writeWatchResponse } from "./messages.generated.ts";
import { sharedWriter } from "./protobuf/codec.ts";

/** The id of a watcher. Clients may choose any int64, so ids outside the safe integer range are bigints. */
export type WatchId = WatchResponse["watchId"];

/** Encodes a watch response with further events, each a result of `encodeEvent`. */
export function spliceWatchEvents(response: WatchResponse, encodedEvents: readonly Uint8Array[]): Buffer {
  sharedWriter.begin();
  // The events are the last field, and the writer works backwards.
  sharedWriter.encodedMessages(watchResponseTags.events, encodedEvents);
  writeWatchResponse(sharedWriter, response);
  return sharedWriter.finish();
}
