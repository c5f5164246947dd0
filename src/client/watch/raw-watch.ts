/**
 * A watch of all keys that passes on the server's responses as they are, for `metastore record`. A `Watcher` holds each revision
 * in memory and resumes by itself. The recorder can afford neither, because a revision can delete millions of keys, and because
 * the next connection may lead to a restored cluster.
 */

import { decodeWatchResponse, encodeWatchRequest, type WatchResponse } from "../../codec/index.ts";
import { grpcCode } from "../../lib/errors.ts";
import type { ClientClock } from "../clock.ts";
import { CompactedError } from "../errors.ts";
import { allKeys, toInterval } from "../kv/key.ts";
import { CallFailure } from "../transport/call-failure.ts";
import type { ResumingStream, StreamHandlers } from "../transport/resuming-stream.ts";

/** Time without a response after which the caller gets control back. */
const IDLE_MS = 250;

/** @internal */
export interface RawWatchOptions {
  readonly startRevision: number;
  /** Whether the server divides a large response into fragments. */
  readonly fragment: boolean;
  /** Called while no response arrives. If it returns true, the watch fails, and the client moves to the next endpoint. */
  readonly isOverdue: (silenceMs: number) => boolean;
}

/** @internal The responses of a watch, and undefined whenever none has arrived for a short time. */
export type RawWatch = AsyncGenerator<WatchResponse | undefined, undefined>;

/**
 * Watches all keys with their previous values, whatever the client's namespace is. The server sends only as fast as the caller reads.
 * @throws MetaStoreError when the connection fails, or CompactedError.
 */
export async function* rawWatch(
  clock: ClientClock,
  openStream: (handlers: StreamHandlers) => ResumingStream,
  { startRevision, fragment, isOverdue }: RawWatchOptions,
): RawWatch {
  const flags = { prevKv: true, fragment, progressNotify: false, filters: [], watchId: 0 };
  const request = { ...toInterval(allKeys), ...flags, startRevision };
  const messages: Buffer[] = [];
  let failure: Error | undefined;
  let wake = (): void => undefined;
  const fail = (error: Error): void => {
    failure = error;
    stream.close();
    wake();
  };
  const stream = openStream({
    onOpen: () => stream.send(encodeWatchRequest({ case: "create", request })),
    onMessage: (message) => {
      messages.push(message);
      stream.setPaused(true);
      wake();
    },
    onLost: fail,
    onHalt: fail,
  });
  try {
    for (let silenceMs = 0; ; silenceMs += IDLE_MS) {
      for (let message = messages.shift(); message !== undefined; message = messages.shift()) {
        silenceMs = 0;
        yield unlessCanceled(decodeWatchResponse(message), stream.endpoint);
      }
      if (isOverdue(silenceMs))
        stream.reopen(new CallFailure(grpcCode.unavailable, "the member has stopped sending changes", true));
      if (failure !== undefined) throw failure;
      await new Promise<void>((resolve) => {
        const timer = clock.after(IDLE_MS, resolve);
        wake = () => {
          timer.cancel();
          resolve();
        };
        stream.setPaused(false);
      });
      if (messages.length === 0) yield undefined;
    }
  } finally {
    stream.close();
  }
}

function unlessCanceled(response: WatchResponse, endpoint: string): WatchResponse {
  if (!response.canceled) return response;
  if (response.cancelReason === "") throw new CompactedError(response.compactRevision, endpoint);
  throw new CallFailure(grpcCode.canceled, response.cancelReason, true).toError(endpoint);
}
