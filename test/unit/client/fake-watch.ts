/** Helpers for scripting the Watch service of a fake server. */

import type { ServerDuplexStream } from "@grpc/grpc-js";
import {
  decodeWatchRequest,
  type Event,
  encodeWatchResponse,
  type WatchRequest,
  type WatchResponse,
} from "../../../src/codec/index.ts";
import { fromUtf8 } from "../../../src/lib/bytes.ts";

export type WatchCall = ServerDuplexStream<Buffer, Buffer>;

/** Returns a put event for `key` with the value "v". */
export function put(key: string, revision: number): Event {
  const kv = { createRevision: revision, modRevision: revision, version: 1, value: fromUtf8("v"), lease: 0n };
  return { type: 0, kv: { key: fromUtf8(key), ...kv }, prevKv: undefined };
}

export function respond(call: WatchCall, revision: number, fields: Partial<WatchResponse>): void {
  call.write(
    encodeWatchResponse({
      header: { clusterId: 1n, memberId: 1n, revision, raftTerm: 1 },
      watchId: 0,
      created: false,
      canceled: false,
      compactRevision: 0,
      cancelReason: "",
      fragment: false,
      events: [],
      ...fields,
    }),
  );
}

/**
 * Returns a Watch handler that decodes each request and passes it to `onRequest`, with the number of the call
 * (from 1).
 */
export function scripted(onRequest: (request: WatchRequest, call: WatchCall, callNumber: number) => void) {
  let calls = 0;
  return (call: WatchCall): void => {
    calls += 1;
    const callNumber = calls;
    call.on("data", (bytes: Buffer) => onRequest(decodeWatchRequest(bytes), call, callNumber));
    call.on("error", () => undefined);
    call.on("end", () => call.end());
  };
}
