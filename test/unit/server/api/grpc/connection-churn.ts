/**
 * Child process of grpc-server.test.ts. It opens and closes connections, four at a time, and prints how much
 * V8's old space grew, in bytes.
 */
import { Duplex } from "node:stream";
import { setImmediate as turnEnd } from "node:timers/promises";
import { getHeapSpaceStatistics } from "node:v8";
import { GrpcServer } from "../../../../../src/server/api/grpc/grpc-server.ts";
import { transportOptions } from "../../../../contract/transport-fixture.ts";

const AT_A_TIME = 4;
const ITERATIONS = 1_600;

const oldBytes = (): number => {
  const spaces = getHeapSpaceStatistics();
  return spaces.find(({ space_name }) => space_name === "old_space")!.space_used_size;
};

const transport = new GrpcServer(new Map(), transportOptions);
let last: Duplex[] = [];

async function replaceConnections(): Promise<void> {
  const sockets = Array.from({ length: AT_A_TIME }, () => {
    const socket = new Duplex({ read() {}, write: (_chunk, _encoding, done) => done() });
    transport.connect(socket, "peer");
    return socket;
  });
  await turnEnd();
  for (const socket of last) socket.destroy();
  last = sockets;
}

for (let i = 0; i < ITERATIONS; i++) await replaceConnections(); // Warm up, so that the server's tables reach old space.
const before = oldBytes();
let most = before;
for (let i = 0; i < ITERATIONS; i++) {
  await replaceConnections();
  most = Math.max(most, oldBytes());
}
await transport.close(0);
process.stdout.write(String(most - before));
