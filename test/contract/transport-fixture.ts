/** Fixtures for tests of gRPC transports: default options, and helpers for calls through grpc-js and raw HTTP/2. */

import { once } from "node:events";
import { request as httpRequest } from "node:http";
import { type ClientHttp2Session, connect as connectHttp2 } from "node:http2";
import { connect as connectTcp, type Socket } from "node:net";
import { Client, credentials, Metadata, type ServiceError } from "@grpc/grpc-js";
import { SystemClock } from "../../src/lib/clock.ts";
import { silentLogger } from "../../src/lib/logger.ts";
import type {
  DuplexStream,
  MethodHandler,
  Transport,
  TransportFactory,
  TransportOptions,
} from "../../src/server/api/transport/transport.ts";
import { defaultConfig } from "../../src/server/config/index.ts";
import { createMemory } from "../support/client-memory.ts";

export const same = (message: Buffer): Buffer => message;
export const MESSAGE_BYTES_MAX = 4_096;

export const transportOptions: TransportOptions = {
  host: "127.0.0.1",
  port: 0,
  messageBytesMax: MESSAGE_BYTES_MAX,
  headerBytesMax: 65_536,
  config: defaultConfig({ concurrentStreamsMax: 1_000 }),
  tls: undefined,
  alsoListen: [],
  onHttp1: undefined,
  observer: undefined,
  clock: new SystemClock(),
  memory: createMemory(),
  log: silentLogger,
};

interface Fixture {
  readonly transport: Transport;
  readonly port: number;
  readonly client: Client;
}

/**
 * Returns functions that start transports and open raw connections to them. Call this inside a `describe` block; everything is
 * closed after each test.
 */
export function setUpTransports(create: TransportFactory) {
  const open: { transport: Transport; client: Client }[] = [];
  const sockets: Socket[] = [];
  const sessions: ClientHttp2Session[] = [];

  async function start(
    methods: Record<string, MethodHandler>,
    options: Partial<TransportOptions> = {},
  ): Promise<Fixture> {
    const transport = create(new Map(Object.entries(methods)), { ...transportOptions, ...options });
    const port = await transport.listen();
    const client = new Client(`127.0.0.1:${port}`, credentials.createInsecure(), {
      "grpc.max_send_message_length": -1,
      "grpc.max_receive_message_length": -1,
      "grpc.use_local_subchannel_pool": 1,
    });
    open.push({ transport, client });
    return { transport, port, client };
  }

  function rawSocket(port: number): Socket {
    const socket = connectTcp(port, "127.0.0.1");
    socket.on("error", () => {});
    sockets.push(socket);
    return socket;
  }

  /** Opens an HTTP/2 session, which uses TLS if there is a `ca`. */
  function rawSession(port: number, ca?: Buffer): ClientHttp2Session {
    const session =
      ca === undefined
        ? connectHttp2(`http://127.0.0.1:${port}`)
        : connectHttp2(`https://localhost:${port}`, { ca });
    session.on("error", () => {});
    sessions.push(session);
    return session;
  }

  afterEach(async () => {
    for (const socket of sockets.splice(0)) socket.destroy();
    for (const session of sessions.splice(0)) session.destroy();
    for (const { transport, client } of open.splice(0)) {
      client.close();
      await transport.close(0);
    }
  });

  return { start, rawSocket, rawSession };
}

export const echo: MethodHandler = { kind: "unary", handle: (request) => request };
export const duplex = (handle: (stream: DuplexStream) => void): MethodHandler => ({ kind: "duplex", handle });

export function call(
  client: Client,
  path: string,
  request: Buffer,
  metadata = new Metadata(),
): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    client.makeUnaryRequest(path, same, same, request, metadata, (error, reply) => {
      if (error) reject(error);
      else resolve(reply as Buffer);
    });
  });
}

export function failure(
  client: Client,
  path: string,
  request: Buffer = Buffer.alloc(0),
  options: { deadline?: number } = {},
): Promise<ServiceError> {
  return new Promise((resolve, reject) => {
    client.makeUnaryRequest(path, same, same, request, new Metadata(), options, (error) => {
      if (error) resolve(error);
      else reject(new Error(`${path} did not fail`));
    });
  });
}

export async function collect(
  client: Client,
  path: string,
  request: Buffer,
): Promise<{ messages: number[][]; code: number; details: string }> {
  const stream = client.makeServerStreamRequest(path, same, same, request);
  const messages: number[][] = [];
  stream.on("data", (message: Buffer) => messages.push([...message]));
  stream.on("error", () => {});
  const { code, details } = await new Promise<{ code: number; details: string }>((resolve) => {
    stream.once("status", resolve);
  });
  return { messages, code, details };
}

export function grpcHeaders(path: string): Record<string, string> {
  return { ":method": "POST", ":path": path, "content-type": "application/grpc", te: "trailers" };
}

/**
 * Makes a call over a raw HTTP/2 session and returns the response headers merged with the trailers. If `body`
 * is undefined, no message is sent.
 */
export function rawCall(
  session: ClientHttp2Session,
  path: string,
  body: Buffer | undefined,
  headers: Record<string, string> = {},
): Promise<Record<string, unknown>> {
  return new Promise((resolve, reject) => {
    const stream = session.request({ ...grpcHeaders(path), ...headers });
    let last: Record<string, unknown> = {};
    stream.on("response", (response) => {
      last = { ...last, ...response };
    });
    stream.on("trailers", (trailers) => {
      last = { ...last, ...trailers };
    });
    stream.on("error", reject);
    stream.on("close", () => resolve(last));
    stream.resume();
    if (body === undefined) stream.end();
    else stream.end(body);
  });
}

export function ping(session: ClientHttp2Session): Promise<void> {
  return new Promise((resolve) => {
    if (session.destroyed || !session.ping(() => resolve())) resolve();
  });
}

export function httpText(port: number, method: string, path: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const request = httpRequest({ host: "127.0.0.1", port, method, path, agent: false }, (response) => {
      let text = "";
      response.setEncoding("utf8");
      response.on("data", (chunk: string) => {
        text += chunk;
      });
      response.on("end", () => resolve(text));
    });
    request.on("error", reject);
    request.end();
  });
}

export async function textOf(socket: Socket): Promise<string> {
  let text = "";
  socket.on("data", (chunk: Buffer) => {
    text += chunk.toString("latin1");
  });
  await once(socket, "close");
  return text;
}

export function frame(type: number, flags: number, streamId: number, payload: Buffer): Buffer {
  const header = Buffer.alloc(9);
  header.writeUIntBE(payload.length, 0, 3);
  header.writeUInt8(type, 3);
  header.writeUInt8(flags, 4);
  header.writeUInt32BE(streamId, 5);
  return Buffer.concat([header, payload]);
}

/** Encodes the continuation bytes of an HPACK integer (RFC 7541, section 5.1). */
export function hpackInteger(value: number): Buffer {
  const bytes: number[] = [];
  let rest = value;
  while (rest >= 128) {
    bytes.push((rest % 128) + 128);
    rest = Math.floor(rest / 128);
  }
  bytes.push(rest);
  return Buffer.from(bytes);
}
