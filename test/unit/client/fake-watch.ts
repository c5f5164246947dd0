/** Helpers for scripting the Watch service of a fake server. */

import type { ServerDuplexStream } from "@grpc/grpc-js";
import {
  decodeStatusResponse,
  decodeWatchRequest,
  type Event,
  encodeStatusResponse,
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

/** Returns the response of a member with the given version to a Status request. */
export function statusOf(version: string): Buffer {
  const header = { clusterId: 1n, memberId: 1n, revision: 1, raftTerm: 1 };
  return encodeStatusResponse({ ...decodeStatusResponse(Buffer.alloc(0)), header, version });
}

/** Returns true for the request for an empty range, with which the client distinguishes a member from etcd's gRPC proxy. */
export function isProxyTest(request: WatchRequest): boolean {
  return request.case === "create" && request.request.key === "b" && request.request.rangeEnd === "a";
}

/** Returns the handlers of a current etcd whose watches are scripted. The client's test for a proxy does not count as a call. */
export function currentEtcd(onRequest: Parameters<typeof scripted>[0]) {
  const numbers = new Map<WatchCall, number>();
  const watch = scripted((request, call) => {
    if (isProxyTest(request)) return respond(call, 1, { watchId: -1, created: true, canceled: true });
    if (!numbers.has(call)) numbers.set(call, numbers.size + 1);
    onRequest(request, call, numbers.get(call)!);
  });
  return { unary: { "Maintenance/Status": () => statusOf("3.7.4") }, duplex: { "Watch/Watch": watch } };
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
