import { once } from "node:events";
import { connect, createServer, type Server, type Socket } from "node:net";
import { Worker } from "node:worker_threads";

export interface FakeNetwork {
  /** Where clients reach the server through it. */
  readonly endpoint: string;
  /** Connections made so far carry no byte more, and nobody is told: a firewall forgot them, or a cable was pulled. */
  forget(): void;
  /** Neither do those to come; they are accepted, as by a member that is paused. */
  freeze(): void;
  /** Connections to come are accepted, and carry nothing; the others go on. */
  hold(): void;
  /** Resets every connection. */
  cut(): void;
  /** Connections that clients hold open. */
  readonly connections: number;
}

/** Listens, and lets nobody in: its event loop stands still. */
const deafListener = `
  const { createServer } = require("node:net");
  const { parentPort } = require("node:worker_threads");
  const server = createServer().listen({ port: 0, host: "127.0.0.1", backlog: 1 }, () => {
    parentPort.postMessage(server.address().port);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
  });`;

/** A host that drops packets: nobody who dials it is connected, or refused. Answers where it is, and what ends it. */
export async function startDeafHost(): Promise<{ readonly endpoint: string; end(): Promise<unknown> }> {
  const worker = new Worker(deafListener, { eval: true });
  const [port] = (await once(worker, "message")) as [number];
  // The system takes a few in advance.
  const callers = Array.from({ length: 4 }, () => connect(port, "127.0.0.1").on("error", () => undefined));
  await once(callers[0]!, "connect");
  return {
    endpoint: `127.0.0.1:${port}`,
    end: () => {
      for (const caller of callers) caller.destroy();
      return worker.terminate();
    },
  };
}

const running: { readonly server: Server; readonly sockets: Set<Socket> }[] = [];

/** A network between clients and the server at `port`. */
export async function startFakeNetwork(port: number): Promise<FakeNetwork> {
  const sockets = new Set<Socket>();
  const forgotten = new Set<Socket>();
  let isFrozen = false;
  let isHeld = false;
  const server = createServer((client) => {
    const upstream = connect(port, "127.0.0.1");
    sockets.add(client);
    if (isHeld) forgotten.add(client);
    const isDead = (): boolean => isFrozen || forgotten.has(client);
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
  await new Promise<void>((resolve) => {
    server.listen(0, "127.0.0.1", resolve);
  });
  running.push({ server, sockets });
  const address = server.address() as { readonly port: number };
  return {
    endpoint: `127.0.0.1:${address.port}`,
    forget: () => {
      for (const socket of sockets) forgotten.add(socket);
    },
    freeze: () => {
      isFrozen = true;
    },
    hold: () => {
      isHeld = true;
    },
    cut: () => {
      for (const socket of sockets) socket.resetAndDestroy();
    },
    get connections() {
      return sockets.size;
    },
  };
}

export function stopFakeNetworks(): void {
  for (const { server, sockets } of running.splice(0)) {
    server.close();
    for (const socket of sockets) socket.destroy();
  }
}
