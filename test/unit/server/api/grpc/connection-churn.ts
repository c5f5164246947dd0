/** Has connections come to a transport and go, four at a time, and prints by how much the old part of the heap grew, in bytes. */
import { Duplex } from "node:stream";
import { setImmediate as turnEnd } from "node:timers/promises";
import { getHeapSpaceStatistics } from "node:v8";
import { GrpcServer } from "../../../../../src/server/api/grpc/grpc-server.ts";
import { transportOptions } from "../../../../contract/transport-suite.ts";

const AT_A_TIME = 4;
const TURNS = 1_600;

const oldBytes = (): number => {
  const spaces = getHeapSpaceStatistics();
  return spaces.find(({ space_name }) => space_name === "old_space")!.space_used_size;
};

const transport = new GrpcServer(new Map(), transportOptions);
let last: Duplex[] = [];

async function comeAndGo(): Promise<void> {
  const sockets = Array.from({ length: AT_A_TIME }, () => {
    const socket = new Duplex({ read() {}, write: (_chunk, _encoding, done) => done() });
    transport.connect(socket, "peer");
    return socket;
  });
  await turnEnd();
  for (const socket of last) socket.destroy();
  last = sockets;
}

for (let i = 0; i < TURNS; i++) await comeAndGo(); // what it keeps them in grows old
const before = oldBytes();
let most = before;
for (let i = 0; i < TURNS; i++) {
  await comeAndGo();
  most = Math.max(most, oldBytes());
}
await transport.close(0);
process.stdout.write(String(most - before));
