/**
 * Lets the handler of a server-streaming RPC wait until the stream can accept more messages (backpressure).
 */

import type { ServerStream } from "../../transport/transport.ts";

/** Waits until a stream is writable again or its call is cancelled. */
export interface WritableWaiter {
  untilWritable(): Promise<void>;
  /** Ends the current wait early. */
  wake(): void;
}

/**
 * Returns an object whose `untilWritable` method resolves when the gRPC stream can accept more messages or is
 * cancelled. Replaces the stream's `onDrain` callback.
 */
export function createWritableWaiter(stream: ServerStream): WritableWaiter {
  let waiting: PromiseWithResolvers<void> | undefined;
  const wake = (): void => {
    waiting?.resolve();
    waiting = undefined;
  };
  stream.onDrain(wake);
  stream.context.onCancel(wake);
  return {
    wake,
    untilWritable: () => {
      if (stream.context.isCancelled) return Promise.resolve();
      waiting ??= Promise.withResolvers<void>();
      return waiting.promise;
    },
  };
}
