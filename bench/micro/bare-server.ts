/**
 * A gRPC server with canned responses, used as a baseline that shows the cost of the transport alone. "wire"
 * selects MetaStore's built-in gRPC server.
 *
 * Usage: `node bench/micro/bare-server.ts <port> <wire|grpc-js>`
 */

import { SystemClock } from "../../src/lib/clock.ts";
import { silentLogger } from "../../src/lib/logger.ts";
import { createGrpcServer, type MethodTable } from "../../src/server/api/index.ts";
import { defaultConfig } from "../../src/server/config/index.ts";
import { createGrpcTransport } from "../../test/protocol/grpc-js/index.ts";
import { createMemory } from "../../test/support/client-memory.ts";
import { Message } from "../../test/support/harness/index.ts";

const header = new Message().integer(1, 1).integer(2, 1).integer(3, 1).integer(4, 1);
const response = new Message().nested(1, header).encode();

const methods: MethodTable = new Map([
  ["/etcdserverpb.KV/Put", { kind: "unary", handle: () => response }],
  ["/etcdserverpb.KV/Range", { kind: "unary", handle: () => response }],
]);

const createTransport = process.argv[3] === "grpc-js" ? createGrpcTransport : createGrpcServer;
const transport = createTransport(methods, {
  host: "127.0.0.1",
  port: Number(process.argv[2]),
  messageBytesMax: 2_097_152,
  headerBytesMax: 16_384,
  config: defaultConfig({ concurrentStreamsMax: 4_294_967_295 }),
  tls: undefined,
  alsoListen: [],
  onHttp1: undefined,
  observer: undefined,
  clock: new SystemClock(),
  memory: createMemory(),
  log: silentLogger,
});
await transport.listen();
