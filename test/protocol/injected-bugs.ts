import { RequestError, StatusError } from "../../src/lib/errors.ts";
import type {
  CallContext,
  DuplexStream,
  MethodHandler,
  MethodTable,
  TransportFactory,
} from "../../src/server/api/index.ts";

/**
 * Wrappers that each inject one bug into a correct transport. The differential test must detect all of them.
 */
export const injectedBugs: Readonly<Record<string, (correct: TransportFactory) => TransportFactory>> = {
  "a dropped status text": (correct) => (methods, options) =>
    correct(
      withErrors(methods, (error) =>
        error instanceof StatusError || error instanceof RequestError
          ? new StatusError(error.grpc, "")
          : error,
      ),
      options,
    ),
  "a wrong status code": (correct) => (methods, options) =>
    correct(
      withErrors(methods, (error) =>
        error instanceof RequestError && error.grpc === 11 ? new StatusError(3, error.message) : error,
      ),
      options,
    ),
  "a cancellation that does not reach the handler": (correct) => (methods, options) =>
    correct(
      withContexts(methods, (context) => changed(context, { onCancel: () => {} })),
      options,
    ),
  "a deadline that does not reach the handler": (correct) => (methods, options) =>
    correct(
      withContexts(methods, (context) => changed(context, { timeoutMs: undefined })),
      options,
    ),
  "binary metadata that reaches the handler": (correct) => (methods, options) =>
    correct(
      withContexts(methods, (context) =>
        changed(context, { metadata: new Map([...context.metadata, ["trace-bin", "AQID"]]) }),
      ),
      options,
    ),
  "a size limit that is one byte too high": (correct) => (methods, options) =>
    correct(methods, { ...options, messageBytesMax: options.messageBytesMax + 1 }),
  "a missing method": (correct) => (methods, options) =>
    correct(new Map([...methods].filter(([path]) => !path.endsWith("/EchoLater"))), options),
  "a response without its last byte": (correct) => (methods, options) =>
    correct(
      new Map(
        [...methods].map(([path, handler]): [string, MethodHandler] =>
          handler.kind === "unary" && path.endsWith("/Echo")
            ? [path, { kind: "unary", handle: (request) => request.subarray(0, -1) }]
            : [path, handler],
        ),
      ),
      options,
    ),
};

function changed<T extends object>(target: T, changes: Partial<T>): T {
  return new Proxy(target, {
    get: (object, name) => {
      const value: unknown = name in changes ? changes[name as keyof T] : Reflect.get(object, name, object);
      return typeof value === "function" ? value.bind(object) : value;
    },
  });
}

function withErrors(methods: MethodTable, mapped: (error: unknown) => unknown): MethodTable {
  return new Map(
    [...methods].map(([path, handler]): [string, MethodHandler] =>
      handler.kind === "unary"
        ? [
            path,
            {
              kind: "unary",
              handle: async (request, context) => {
                try {
                  return await handler.handle(request, context);
                } catch (error) {
                  throw mapped(error);
                }
              },
            },
          ]
        : [path, handler],
    ),
  );
}

function withContexts(methods: MethodTable, mapped: (context: CallContext) => CallContext): MethodTable {
  return new Map(
    [...methods].map(([path, handler]): [string, MethodHandler] => {
      if (handler.kind === "unary") {
        const { handle } = handler;
        return [path, { kind: "unary", handle: (request, context) => handle(request, mapped(context)) }];
      }
      if (handler.kind === "serverStream") {
        const { handle } = handler;
        return [
          path,
          {
            kind: "serverStream",
            handle: (request, stream) =>
              handle(request, changed(stream, { context: mapped(stream.context) })),
          },
        ];
      }
      const { handle } = handler;
      return [
        path,
        {
          kind: "duplex",
          handle: (stream: DuplexStream) => handle(changed(stream, { context: mapped(stream.context) })),
        },
      ];
    }),
  );
}
