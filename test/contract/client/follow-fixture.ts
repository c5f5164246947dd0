/** Helpers for the tests of `follow`, `mirror` and `atomic`, such as a connection that can be cut. */

import assert from "node:assert/strict";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { allKeys, type KeyChange, type Namespace, type Synced } from "../../../src/client/index.ts";
import { untilEqual } from "../../support/harness/polling.ts";
import { listenOnLoopback } from "../../support/harness/ports.ts";

/** A TCP proxy in front of one server, which cuts off the clients that connect through it on request. */
export class Gate {
  readonly #sockets = new Set<Socket>();
  readonly #server = createServer({ noDelay: true }, (socket) => this.#accept(socket));
  readonly #port: number;
  #isOpen = true;

  private constructor(endpoint: string) {
    this.#port = Number(endpoint.split(":").at(-1));
  }

  static async start(endpoint: string): Promise<Gate> {
    const gate = new Gate(endpoint);
    await listenOnLoopback(gate.#server);
    return gate;
  }

  get endpoint(): string {
    return `127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  /** Closes all connections, and closes new ones until `open()` is called. */
  shut(): void {
    this.#isOpen = false;
    for (const socket of this.#sockets) socket.destroy();
  }

  /** Keeps passing requests to the server on the current connections, but discards its responses. */
  dropResponses(): void {
    for (const socket of this.#sockets) if (socket.remotePort === this.#port) socket.unpipe().resume();
  }

  open(): void {
    this.#isOpen = true;
  }

  stop(): void {
    this.shut();
    this.#server.close();
  }

  #accept(socket: Socket): void {
    if (!this.#isOpen) return void socket.destroy();
    const upstream = connect({ port: this.#port, host: "127.0.0.1", noDelay: true });
    for (const [from, to] of [
      [socket, upstream],
      [upstream, socket],
    ] as const) {
      this.#sockets.add(from);
      from.on("error", () => undefined).pipe(to);
      from.on("close", () => {
        this.#sockets.delete(from);
        to.destroy();
      });
    }
  }
}

/** Formats an event as `put KEY=VALUE`, `delete KEY` or `synced`. */
export function describeEvent(event: KeyChange | Synced): string {
  if (event.type === "synced") return "synced";
  return event.type === "put" ? `put ${event.key}=${event.kv.string()}` : `delete ${event.key}`;
}

/** Follows all keys of a namespace in the background, until its client is closed. */
export class Follower {
  readonly events: string[] = [];
  readonly values = new Map<string, string>();
  readonly ended: Promise<void>;

  constructor(store: Namespace) {
    this.ended = this.#run(store);
  }

  /** Waits until exactly these events have arrived since the previous call. */
  async expect(...events: string[]): Promise<void> {
    await Promise.race([this.ended, untilEqual(() => this.events, events)]);
    assert.deepEqual(this.events.splice(0), events);
  }

  async #run(store: Namespace): Promise<void> {
    for await (const event of store.follow(allKeys)) {
      this.events.push(describeEvent(event));
      if (event.type === "put") this.values.set(event.key, event.kv.string());
      if (event.type === "delete") assert.ok(this.values.delete(event.key), `${event.key} was never put`);
    }
  }
}

/** Reads all keys of a namespace with one range request. */
export async function readAll(store: Namespace): Promise<Map<string, string>> {
  const { kvs } = await store.kv.range(allKeys);
  return new Map(kvs.map((kv) => [kv.keyString(), kv.string()]));
}

/** Compacts the whole history. The write comes first so that every revision that was seen before is lost. */
export async function compactAll(root: Namespace): Promise<void> {
  await root.kv.put("compaction-marker", "");
  await root.kv.compact((await root.kv.put("compaction-marker", "")).header.revision);
}
