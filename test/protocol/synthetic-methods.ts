/**
 * Simple gRPC methods for the protocol tests. Each has one behaviour, so any difference is caused by the
 * transport.
 */

import { type errorTable, type GrpcCode, RequestError, StatusError } from "../../src/lib/errors.ts";
import type { DuplexStream, MethodHandler, MethodTable, ServerStream } from "../../src/server/api/index.ts";

/** The JSON request of `Fail`, which selects the error that its handler throws. */
export type FailureSpec =
  | { readonly kind: "status"; readonly code: number; readonly text: string }
  | { readonly kind: "row"; readonly row: keyof typeof errorTable }
  | { readonly kind: "unexpected"; readonly text: string };

/** The JSON request of `Pour` (which respects backpressure) and `Flood` (which does not). */
export interface PourSpec {
  readonly count: number;
  readonly bytes: number;
  readonly failure?: FailureSpec;
}

export const SYNTHETIC = "/wire.T";

/** The handlers by path. */
export const syntheticMethods: MethodTable = new Map<string, MethodHandler>(
  Object.entries({
    Echo: { kind: "unary", handle: (request) => request },
    EchoLater: {
      kind: "unary",
      handle: (request) => new Promise<Buffer>((resolve) => setImmediate(() => resolve(request))),
    },
    Fail: {
      kind: "unary",
      handle: (request) => {
        throw failureOf(request);
      },
    },
    FailLater: { kind: "unary", handle: async (request) => Promise.reject(failureOf(request)) },
    Never: { kind: "unary", handle: () => new Promise<Buffer>(() => {}) },
    Grow: { kind: "unary", handle: (request) => Buffer.alloc(Number(request.toString()), "g") },
    Pour: {
      kind: "serverStream",
      handle: (request, stream) => pour(specOf<PourSpec>(request), stream),
    },
    Flood: {
      kind: "serverStream",
      handle: (request, stream) => {
        const spec = specOf<PourSpec>(request);
        for (let sent = 0; sent < spec.count; sent++) stream.send(Buffer.alloc(spec.bytes, sent));
        stream.end(spec.failure && errorOf(spec.failure));
      },
    },
    Silent: { kind: "serverStream", handle: () => {} },
    Chat: duplex((stream) => {
      stream.onMessage((message) => stream.send(message));
      stream.onHalfClose(() => stream.end());
    }),
    Paced: duplex(pacedEcho),
    Brief: duplex((stream) => {
      stream.onMessage((message) => {
        stream.send(message);
        stream.end(new StatusError(10, "enough"));
        stream.send(Buffer.from("too late"));
        stream.end();
      });
    }),
    Deaf: duplex((stream) => stream.pause()),
    Quiet: duplex((stream) => stream.onMessage(() => {})),
    ThrowAtOpen: duplex(() => {
      throw new RequestError("leaseNotFound");
    }),
    ThrowAtMessage: duplex((stream) =>
      stream.onMessage(() => {
        throw new RequestError("noLeader");
      }),
    ),
    ThrowAtHalfClose: duplex((stream) =>
      stream.onHalfClose(() => {
        throw systemError("at the half-close\nwith a second line");
      }),
    ),
    EndAtOpen: duplex((stream) => {
      stream.send(Buffer.from("hello"));
      stream.end();
    }),
  } satisfies Record<string, MethodHandler>).map(([name, handler]) => [`${SYNTHETIC}/${name}`, handler]),
);

function duplex(handle: (stream: DuplexStream) => void): MethodHandler {
  return { kind: "duplex", handle };
}

/** A SyntaxError would count as a bug and close the connection, but the fuzzer sends random requests on purpose. */
function specOf<Spec>(request: Buffer): Spec {
  try {
    return JSON.parse(request.toString()) as Spec;
  } catch {
    throw new StatusError(3, "the request is not JSON");
  }
}

function failureOf(request: Buffer): unknown {
  return errorOf(specOf<FailureSpec>(request));
}

/** Returns the error of a failed system call. Unlike a bug's exception, it leaves the connection open. */
function systemError(message: string): Error {
  return Object.assign(new Error(message), { code: "EIO" });
}

function errorOf(spec: FailureSpec): Error {
  switch (spec.kind) {
    case "status":
      return new StatusError(spec.code as GrpcCode, spec.text);
    case "row":
      return new RequestError(spec.row);
    case "unexpected":
      return systemError(spec.text);
    default:
      return new StatusError(3, "the request names no kind of failure");
  }
}

function pour(spec: PourSpec, stream: ServerStream): void {
  let sent = 0;
  const more = (): void => {
    while (sent < spec.count) {
      if (!stream.send(Buffer.alloc(spec.bytes, sent++))) return;
    }
    stream.end(spec.failure && errorOf(spec.failure));
  };
  stream.onDrain(more);
  more();
}

/** Echoes one message at a time. The next message is not read until the previous one has been sent. */
function pacedEcho(stream: DuplexStream): void {
  let [waiting, isHalfClosed] = [0, false];
  stream.onMessage((message) => {
    waiting++;
    stream.pause();
    setImmediate(() => {
      waiting--;
      stream.send(message);
      if (waiting === 0 && isHalfClosed) stream.end();
      else stream.resume();
    });
  });
  stream.onHalfClose(() => {
    isHalfClosed = true;
    if (waiting === 0) stream.end();
  });
}
