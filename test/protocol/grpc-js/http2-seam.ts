import type { Http2Server, IncomingHttpHeaders, ServerHttp2Session, ServerHttp2Stream } from "node:http2";
import { type Server, ServerCredentials } from "@grpc/grpc-js";
import { assert } from "../../../src/lib/assert.ts";

/**
 * All access to the internals of `@grpc/grpc-js`. The package is pinned, and the internals are checked when
 * the transport is created, so an incompatible version fails immediately.
 *
 * This access is needed because grpc-js hard-codes its HTTP/2 options, rejects unknown methods with a text
 * that etcd's clients do not expect, reads every request header three times, and treats a timeout above 24
 * days as already expired.
 */
export interface Http2Seam {
  readonly inject: (socket: import("node:stream").Duplex) => void;
  /** The HTTP/2 server inside grpc-js. It never listens on a port itself. */
  readonly http2: Http2Server;
  /** Passes a stream to grpc-js with the given headers. */
  readonly dispatch: (stream: ServerHttp2Stream, headers: IncomingHttpHeaders) => void;
}

export interface Http2Options {
  readonly maxHeaderListPairs: number;
  readonly streamResetBurst: number;
  readonly streamResetRate: number;
  readonly maxSessionMemory: number;
  readonly settings: {
    readonly maxConcurrentStreams: number;
    readonly initialWindowSize: number;
    readonly maxHeaderListSize: number;
  };
}

/**
 * Configures the server and takes over its stream listener. Throws AssertionError if the internals of grpc-js
 * have changed.
 */
export function openHttp2Seam(server: Server, options: Http2Options): Http2Seam {
  const http2Options: unknown = server["commonServerOptions"];
  assert(
    typeof http2Options === "object" && http2Options !== null,
    "grpc-js internals changed: commonServerOptions is missing",
  );
  Object.assign(http2Options, options);

  const injector = server.createConnectionInjector(ServerCredentials.createInsecure());
  const servers: unknown = server["http2Servers"];
  assert(
    servers instanceof Map && servers.size === 1,
    "grpc-js internals changed: http2Servers is not a map with one server",
  );
  const http2 = [...servers.keys()][0] as Http2Server;

  const listeners = http2.listeners("stream");
  const listener = listeners.at(-1);
  assert(
    listeners.length === 1 && listener !== undefined,
    "grpc-js internals changed: expected exactly one stream listener",
  );
  http2.removeListener("stream", listener);
  return {
    inject: (socket) => injector.injectConnection(socket),
    http2,
    dispatch: (stream, headers) => listener.call(http2, stream, headers, 0, []),
  };
}

export type { ServerHttp2Session };
