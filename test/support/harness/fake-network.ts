/**
 * Simulates network faults between a client and a server, for tests of the client's timeouts and
 * reconnection.
 */

import { once } from "node:events";
import { connect, createServer, type Server, type Socket } from "node:net";
import { Worker } from "node:worker_threads";
import { listenOnLoopback } from "./ports.ts";

/** A TCP proxy in front of one server that can drop traffic or reset connections. */
export interface FakeNetwork {
  /** Address (host:port) of the proxy. Clients connect here instead of to the server. */
  readonly endpoint: string;
  /**
   * Silently drops all traffic on existing connections, as a firewall that lost its state would. New
   * connections still work.
   */
  dropExisting(): void;
  /**
   * Silently drops all traffic on existing and new connections. New connections are still accepted, as by a
   * paused member.
   */
  dropAll(): void;
  /** Accepts new connections but silently drops their traffic. Existing connections keep working. */
  dropNew(): void;
  /** Resets every open connection. */
  resetAll(): void;
  /** Number of open client connections. */
  readonly connections: number;
}

/**
 * Source of a worker that listens on a port and then blocks its event loop, so that it never accepts a
 * connection.
 */
const blockedListener = `
  const { createServer } = require("node:net");
  const { parentPort } = require("node:worker_threads");
  const server = createServer().listen({ port: 0, host: "127.0.0.1", backlog: 1 }, () => {
    parentPort.postMessage(server.address().port);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
  });`;

/**
 * Simulates a host that drops packets: connection attempts neither succeed nor fail. Returns its address and
 * a function that stops it.
 */
export async function startUnreachableHost(): Promise<{
  readonly endpoint: string;
  end(): Promise<unknown>;
}> {
  const worker = new Worker(blockedListener, { eval: true });
  const [port] = (await once(worker, "message")) as [number];
  // The kernel completes a few connections without an accept call. These connections fill that backlog.
  const backlogSockets = Array.from({ length: 4 }, () =>
    connect(port, "127.0.0.1").on("error", () => undefined),
  );
  await once(backlogSockets[0]!, "connect");
  return {
    endpoint: `127.0.0.1:${port}`,
    end: () => {
      for (const socket of backlogSockets) socket.destroy();
      return worker.terminate();
    },
  };
}

const running: { readonly server: Server; readonly sockets: Set<Socket> }[] = [];

/** Starts a proxy in front of the server that listens on `port`. */
export async function startFakeNetwork(port: number): Promise<FakeNetwork> {
  const sockets = new Set<Socket>();
  const dropped = new Set<Socket>();
  let isDroppingAll = false;
  let isDroppingNew = false;
  const server = createServer((client) => {
    const upstream = connect(port, "127.0.0.1");
    sockets.add(client);
    if (isDroppingNew) dropped.add(client);
    const isDead = (): boolean => isDroppingAll || dropped.has(client);
    for (const [from, to] of [
      [client, upstream],
      [upstream, client],
    ] as const) {
      from.on("data", (bytes) => {
        if (!isDead()) to.write(bytes);
      });
      from.on("error", () => undefined);
      from.on("close", () => {
        if (!isDead()) to.destroy();
      });
    }
    client.on("close", () => {
      sockets.delete(client);
      upstream.destroy();
    });
  });
  await listenOnLoopback(server);
  running.push({ server, sockets });
  const address = server.address() as { readonly port: number };
  return {
    endpoint: `127.0.0.1:${address.port}`,
    dropExisting: () => {
      for (const socket of sockets) dropped.add(socket);
    },
    dropAll: () => {
      isDroppingAll = true;
    },
    dropNew: () => {
      isDroppingNew = true;
    },
    resetAll: () => {
      for (const socket of sockets) socket.resetAndDestroy();
    },
    get connections() {
      return sockets.size;
    },
  };
}

/** Closes all proxies that `startFakeNetwork` started, and their connections. */
export function stopFakeNetworks(): void {
  for (const { server, sockets } of running.splice(0)) {
    server.close();
    for (const socket of sockets) socket.destroy();
  }
}
