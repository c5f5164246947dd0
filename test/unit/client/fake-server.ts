/** A scripted gRPC server for the client's unit tests. */

import {
  Server,
  ServerCredentials,
  type ServerDuplexStream,
  type ServerUnaryCall,
  type ServerWritableStream,
  type sendUnaryData,
} from "@grpc/grpc-js";
import { MetaStoreClient } from "../../../src/client/client.ts";
import type { ClientClock } from "../../../src/client/clock.ts";
import type { ConnectOptions } from "../../../src/client/index.ts";

/** Like `connect()`, but tries the endpoints in the given order instead of a random one. */
export function connectInOrder(options: ConnectOptions, clock?: ClientClock): MetaStoreClient {
  const { random } = Math;
  Math.random = () => 0;
  try {
    return new MetaStoreClient(options, clock);
  } finally {
    Math.random = random;
  }
}

/**
 * Returns a client factory for a suite. After each test, the clients are closed and the fake servers are
 * stopped.
 */
export function openClients(make = connectInOrder): typeof connectInOrder {
  const clients: MetaStoreClient[] = [];
  afterEach(() => {
    for (const client of clients.splice(0)) client.destroy();
    stopFakeServers();
  });
  return (options, clock) => {
    const client = make(options, clock);
    clients.push(client);
    return client;
  };
}

const identity = (bytes: Buffer): Buffer => bytes;

/** Handles a unary call. It returns the encoded response, or throws a `Rejection` to fail the call. */
export type UnaryScript = (
  request: Buffer,
  call: ServerUnaryCall<Buffer, Buffer>,
) => Buffer | Promise<Buffer>;
export type DuplexScript = (call: ServerDuplexStream<Buffer, Buffer>) => void;
export type ReadScript = (call: ServerWritableStream<Buffer, Buffer>) => void;

export interface FakeServer {
  readonly endpoint: string;
  readonly port: number;
  /** Closes all connections abruptly. */
  kill(): void;
  /**
   * Shuts down gracefully: calls in flight may finish, and clients must use another connection for new ones.
   */
  drain(): void;
}

export class Rejection extends Error {
  readonly code: number;

  constructor(code: number, message: string) {
    super(message);
    this.code = code;
  }
}

const running: Server[] = [];

/** Expands a method name of etcd's API to its path. A name that begins with a slash is already a path. */
const pathOf = (name: string): string => (name.startsWith("/") ? name : `/etcdserverpb.${name}`);

/** Starts a gRPC server with scripted handlers, on a free port unless `port` is given. */
export async function startFakeServer(
  scripts: {
    readonly unary?: Record<string, UnaryScript>;
    readonly duplex?: Record<string, DuplexScript>;
    readonly read?: Record<string, ReadScript>;
  },
  port = 0,
): Promise<FakeServer> {
  const server = new Server();
  for (const [path, script] of Object.entries(scripts.unary ?? {})) {
    const handler = (call: ServerUnaryCall<Buffer, Buffer>, callback: sendUnaryData<Buffer>): void => {
      Promise.resolve()
        .then(() => script(call.request, call))
        .then(
          (response) => callback(null, response),
          (error: Rejection) => callback({ code: error.code, details: error.message }),
        );
    };
    server.register(pathOf(path), handler, identity, identity, "unary");
  }
  for (const [path, script] of Object.entries(scripts.duplex ?? {})) {
    server.register(pathOf(path), script, identity, identity, "bidi");
  }
  for (const [path, script] of Object.entries(scripts.read ?? {})) {
    server.register(pathOf(path), script, identity, identity, "serverStream");
  }
  const bound = await new Promise<number>((resolve, reject) => {
    server.bindAsync(`127.0.0.1:${port}`, ServerCredentials.createInsecure(), (error, result) =>
      error ? reject(error) : resolve(result),
    );
  });
  running.push(server);
  return {
    endpoint: `127.0.0.1:${bound}`,
    port: bound,
    kill: () => server.forceShutdown(),
    drain: () => server.tryShutdown(() => undefined),
  };
}

export function stopFakeServers(): void {
  for (const server of running.splice(0)) server.forceShutdown();
}
