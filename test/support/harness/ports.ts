/** Finds unused TCP ports for the servers that tests start. */

import { once } from "node:events";
import { type AddressInfo, createServer, type Server } from "node:net";

/**
 * First port of the range, which lies below the ephemeral ports (32768 and up on Linux).
 *
 * A restarted server must find its port free. If that port were ephemeral, the kernel could assign it as the
 * source port of a reconnecting client. The client would then connect to itself and occupy the port.
 */
const FIRST_PORT = 20_000;
const PORT_COUNT = 12_000;
const WORKER_ID = process.env["MOCHA_WORKER_ID"];

/**
 * Offset at which the next search starts. It only advances, so this process reuses a port only after trying
 * all the others. Mocha's workers start evenly apart, because two of them could otherwise find the same port free.
 */
let next =
  WORKER_ID === undefined
    ? Math.floor(Math.random() * PORT_COUNT)
    : process.ppid * 997 + Number(WORKER_ID) * (PORT_COUNT / 6);

/**
 * Returns `count` unused ports. Ports from earlier calls are skipped, because their servers may not have
 * started yet.
 */
export async function freePorts(count: number): Promise<number[]> {
  const ports: number[] = [];
  for (let tries = 0; ports.length < count; tries++) {
    if (tries === PORT_COUNT) throw new Error("no free port between 20000 and 31999");
    const port = FIRST_PORT + (next++ % PORT_COUNT);
    if (await isFree(port)) ports.push(port);
  }
  return ports;
}

export async function freePort(): Promise<number> {
  return (await freePorts(1))[0]!;
}

/** Makes a server of this process listen on a loopback port that the kernel chooses, and returns the port. */
export async function listenOnLoopback(server: Server): Promise<number> {
  await once(server.listen(0, "127.0.0.1"), "listening");
  return (server.address() as AddressInfo).port;
}

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once("error", () => resolve(false));
    server.listen(port, "127.0.0.1", () => server.close(() => resolve(true)));
  });
}
