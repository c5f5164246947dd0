import { type GrpcCode, grpcCode } from "../../../lib/errors.ts";
import { silentLogger } from "../../../lib/logger.ts";
import { toStatus } from "../transport/status.ts";
import type { CallContext, MethodHandler, ServerStream, UnaryHandler } from "../transport/transport.ts";

/** Told of a call as it begins; what it answers is told how the call has ended. */
export type CallObserver = (request: Buffer, call: CallContext) => (code: GrpcCode) => void;

const NOTHING = Buffer.alloc(0);

/** The handler, under observation. `request`: empty for a call whose messages come later. */
export function observedCall(handler: MethodHandler, begun: CallObserver): MethodHandler {
  switch (handler.kind) {
    case "unary":
      return {
        kind: "unary",
        handle: (bytes, call) => {
          const end = begun(bytes, call);
          try {
            return reported(handler.handle(bytes, call), end);
          } catch (error) {
            return reported(Promise.reject(error), end);
          }
        },
      };
    case "serverStream":
      return {
        kind: "serverStream",
        handle: (bytes, stream) => handler.handle(bytes, ending(stream, begun(bytes, stream.context))),
      };
    case "duplex":
      return {
        kind: "duplex",
        handle: (stream) => handler.handle(ending(stream, begun(NOTHING, stream.context))),
      };
  }
}

/** Reports how a unary call ends. The request is not in scope here, so it can be collected while the call waits. */
async function reported(pending: ReturnType<UnaryHandler>, end: (code: GrpcCode) => void): Promise<Buffer> {
  try {
    const response = await await pending;
    end(grpcCode.ok);
    return response;
  } catch (error) {
    end(toStatus(error, silentLogger).code);
    throw error;
  }
}

/** The stream, which tells how it ended. */
function ending<T extends ServerStream>(stream: T, end: (code: GrpcCode) => void): T {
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
