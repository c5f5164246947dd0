/**
 * The TCP proxies through which all traffic of a test cluster flows. They give each member ports that outlast
 * its restarts, and they are where network faults are injected.
 */

import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { bind } from "../lib/bind.ts";

const HOST = "127.0.0.1";

/**
 * A callback that decides what a test cluster's TCP proxy does with one connection: relay its data
 * ("forward"), keep it open without relaying ("hold") or close it ("reset"). The proxy calls it repeatedly,
 * so a test can inject a fault into an open connection.
 */
export type Route = () => "forward" | "hold" | "reset";

interface Link {
  readonly front: Socket;
  back: Socket | undefined;
  route: Route;
  isForwarding: boolean;
}

/**
 * A TCP proxy that listens on a free port and relays connections to `targetPort`. It can also stall or close
 * individual connections, to simulate network faults.
 */
export class TcpProxy {
  /** The port to which connections are relayed. While it is undefined, they are reset. */
  targetPort: number | undefined;
  readonly #links = new Set<Link>();
  readonly #routeFor: (firstChunk: Buffer, socket: Socket) => Route;
  readonly #server = createServer({ noDelay: true, allowHalfOpen: true }, (socket) => this.#accept(socket));

  /**
   * Creates the proxy. `routeFor` receives the first bytes and the accepted socket of each connection, and returns
   * the callback that decides whether the connection is relayed, stalled or closed.
   */
  constructor(routeFor: (firstChunk: Buffer, socket: Socket) => Route) {
    this.#routeFor = routeFor;
  }

  /** Starts the proxy on a free local port and returns its address as HOST:PORT. */
  async listen(): Promise<string> {
    await bind(this.#server, { host: HOST, port: 0 });
    return `${HOST}:${(this.#server.address() as AddressInfo).port}`;
  }

  /**
   * Decides again for each open connection whether to relay, stall or close it. Call this after injecting or
   * ending a fault, or after clearing `targetPort`.
   */
  update(): void {
    for (const link of this.#links) this.#apply(link);
  }

  resetConnections(): void {
    for (const link of this.#links) this.#reset(link);
  }

  async close(): Promise<void> {
    this.resetConnections();
    await new Promise((resolve) => this.#server.close(resolve));
  }

  #accept(front: Socket): void {
    const link: Link = { front, back: undefined, route: () => "hold", isForwarding: false };
    this.#links.add(link);
    this.#watch(link, front);
    const onEmpty = (): void => this.#reset(link);
    front.once("end", onEmpty).once("data", (chunk: Buffer) => {
      front.off("end", onEmpty).pause().unshift(chunk);
      link.route = this.#routeFor(chunk, front);
      this.#apply(link);
    });
    this.#apply(link);
  }

  #watch(link: Link, socket: Socket): void {
    socket.on("error", () => {}).once("close", () => this.#apply(link));
  }

  #apply(link: Link): void {
    const { front } = link;
    const action = link.route();
    const isAbandoned = front.destroyed && (link.back?.destroyed ?? true);
    if (this.targetPort === undefined || action === "reset" || isAbandoned) {
      this.#reset(link);
    } else if (action === "hold") {
      if (link.isForwarding) link.back?.unpipe(front.unpipe(link.back));
      link.isForwarding = false;
    } else if (front.errored !== null || link.back?.errored) {
      this.#reset(link);
    } else if (!link.isForwarding) {
      link.isForwarding = true;
      link.back ??= this.#dial(link, this.targetPort);
      front.pipe(link.back).pipe(front);
    }
  }

  #dial(link: Link, port: number): Socket {
    const back = connect({ host: HOST, port, noDelay: true, allowHalfOpen: true });
    this.#watch(link, back);
    return back;
  }

  #reset(link: Link): void {
    this.#links.delete(link);
    link.front.destroy();
    link.back?.destroy();
  }
}
