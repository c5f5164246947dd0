/** Wraps method handlers so that the audit log and tracing see when each call starts and how it ends. */

import { type GrpcCode, grpcCode } from "../../../lib/errors.ts";
import { silentLogger } from "../../../lib/logger.ts";
import { toStatus } from "../transport/status.ts";
import type { CallContext, MethodHandler, ServerStream, UnaryHandler } from "../transport/transport.ts";

/** Called when a call starts. The returned function is called with the status code when the call ends. */
export type CallObserver = (call: CallContext) => (code: GrpcCode) => void;

/** Wraps a gRPC handler so that `onStart` is called at the start of each admitted call. */
export function observedCall(handler: MethodHandler, onStart: CallObserver): MethodHandler {
  switch (handler.kind) {
    case "unary":
      return {
        ...handler,
        kind: "unary",
        handle: (bytes, call) => {
          const end = onStart(call);
          try {
            return reported(handler.handle(bytes, call), end);
          } catch (error) {
            return reported(Promise.reject(error), end);
          }
        },
      };
    case "serverStream":
      return {
        ...handler,
        kind: "serverStream",
        handle: (bytes, stream) => handler.handle(bytes, observedStream(stream, onStart(stream.context))),
      };
    case "duplex":
      return {
        ...handler,
        kind: "duplex",
        handle: (stream) => handler.handle(observedStream(stream, onStart(stream.context))),
      };
  }
}

/**
 * Awaits the result of a unary gRPC call and passes the status code to the `end` callback. This function
 * holds no reference to the request, so the request can be garbage-collected during the wait.
 */
async function reported(pending: ReturnType<UnaryHandler>, end: (code: GrpcCode) => void): Promise<Buffer> {
  try {
    const response = await pending;
    end(grpcCode.ok);
    return response;
  } catch (error) {
    end(toStatus(error, silentLogger).code);
    throw error;
  }
}

/**
 * Wraps a gRPC stream so that the `end` callback gets the status code once, when the stream ends or is
 * cancelled.
 */
function observedStream<T extends ServerStream>(stream: T, end: (code: GrpcCode) => void): T {
  let isOver = false;
  const endOnce = (code: GrpcCode): void => {
    if (!isOver) end(code);
    isOver = true;
  };
  stream.context.onCancel(() => endOnce(grpcCode.canceled));
  return new Proxy(stream, {
    get(target, name) {
      if (name === "end")
        return (error?: Error) => {
          endOnce(error === undefined ? grpcCode.ok : toStatus(error, silentLogger).code);
          target.end(error);
        };
      const value: unknown = Reflect.get(target, name, target);
      return typeof value === "function" ? value.bind(target) : value;
    },
  });
}
