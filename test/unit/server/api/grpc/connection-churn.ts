/**
 * Child process of grpc-server.slow.test.ts. It opens and closes connections, four at a time, and prints how much
 * V8's old space grew, in bytes. It needs `--expose-gc`, because it decides itself when garbage is collected.
 */
import { Duplex } from "node:stream";
import { setImmediate as turnEnd } from "node:timers/promises";
import { getHeapSpaceStatistics } from "node:v8";
import { GrpcServer } from "../../../../../src/server/api/grpc/grpc-server.ts";
import { transportOptions } from "../../../../contract/transport-fixture.ts";

const AT_A_TIME = 4;
const ITERATIONS = 1_600;
const ITERATIONS_PER_SCAVENGE = 50;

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
    // Every stream survives until a full collection, and its listeners would keep the connection alive.
    socket.once("close", () => socket.removeAllListeners());
    return socket;
  });
  await turnEnd();
  for (const socket of last) socket.destroy();
  last = sockets;
}

/** Returns how much old space grows while thousands of connections come and go. */
async function churn(): Promise<number> {
  gc!(); // Moves the server's tables to old space, as in a server that has run for a while.
  const before = oldBytes();
  let most = before;
  for (let i = 1; i <= ITERATIONS; i++) {
    await replaceConnections();
    if (i % ITERATIONS_PER_SCAVENGE === 0) gc!({ type: "minor" });
    most = Math.max(most, oldBytes());
  }
  return most - before;
}

await churn(); // Compiled code fills old space at first.
const grownBytes = await churn();
await transport.close(0);
process.stdout.write(String(grownBytes));
