/** A TCP proxy for peer traffic that injects the network faults set in `Links`. */

import { createServer, type Server, type Socket } from "node:net";
import type { Prng } from "../../../../src/lib/prng.ts";
import type { LinkFault, Links } from "./links.ts";
import { Relay, type Side } from "./relay.ts";

export interface PeerProxyOptions {
  /** Name of the member behind this proxy. */
  readonly name: string;
  /** Port on which that member listens for peers. */
  readonly targetPort: number;
  readonly links: Links;
  /**
   * Returns the name of the member with the given hexadecimal id, or undefined if the id is not known yet.
   */
  readonly nameOf: (memberId: string) => string | undefined;
  /** Returns the name of the member that has opened a connection. Needed with TLS, which hides the request head. */
  readonly diallerOf?: ((socket: Socket) => string | undefined) | undefined;
  /** Returns the names of all members. */
  readonly names: () => readonly string[];
  /**
   * Returns the side that sends Raft messages on a connection that starts with `requestLine`. In etcd, the
   * receiver dials and reads the message stream from the response. In MetaStore, the sender dials and writes
   * the stream.
   */
  readonly messageSender: (requestLine: string) => Side;
  readonly prng: Prng;
}

/**
 * Maximum number of bytes to buffer while looking for the end of the HTTP request head. Peers send shorter
 * heads.
 */
const HEAD_BYTES_MAX = 16_384;

/**
 * Proxies one member's peer port. The member advertises the proxy's port as its peer URL.
 *
 * All peers dial the same URL, so the proxy identifies the dialler by the `X-Server-From` header of the first
 * request on each connection. Both etcd and MetaStore send this header.
 */
export class PeerProxy {
  readonly #server: Server;
  readonly #connections = new Set<ProxiedConnection>();
  readonly #stopListening: () => void;

  private constructor(options: PeerProxyOptions) {
    this.#server = createServer({ allowHalfOpen: true, noDelay: true }, (socket) => {
      const connection = new ProxiedConnection(socket, options, () => this.#connections.delete(connection));
      this.#connections.add(connection);
    });
    this.#stopListening = options.links.onChange(() => {
      for (const connection of [...this.#connections]) connection.refresh();
    });
  }

  /**
   * Starts a proxy on a port that the operating system chooses. The proxy keeps the port across restarts of
   * the member.
   */
  static async listen(options: PeerProxyOptions): Promise<PeerProxy> {
    const proxy = new PeerProxy(options);
    await new Promise<void>((resolve, reject) => {
      proxy.#server.once("error", reject);
      proxy.#server.listen(0, "127.0.0.1", resolve);
    });
    return proxy;
  }

  get port(): number {
    const address = this.#server.address();
    if (address === null || typeof address === "string") throw new Error("the proxy is not listening");
    return address.port;
  }

  async close(): Promise<void> {
    this.#stopListening();
    const closed = new Promise((resolve) => this.#server.close(resolve));
    for (const connection of [...this.#connections]) connection.reset();
    await closed;
  }
}

class ProxiedConnection {
  readonly #options: PeerProxyOptions;
  readonly #dialled: Socket;
  readonly #onEnd: () => void;
  #head = Buffer.alloc(0);
  #diallerId: string | undefined;
  #diallerName: string | undefined;
  #messagesFrom: Side = "dialler";
  #relay: Relay | undefined;

  constructor(dialled: Socket, options: PeerProxyOptions, onEnd: () => void) {
    this.#dialled = dialled;
    this.#options = options;
    this.#onEnd = onEnd;
    dialled.on("error", () => this.reset());
    dialled.on("data", this.#readHead);
    dialled.once("close", this.#closedEarly);
  }

  refresh(): void {
    this.#relay?.refresh();
  }

  reset(): void {
    if (this.#relay !== undefined) this.#relay.reset();
    else {
      this.#dialled.resetAndDestroy();
      this.#onEnd();
    }
  }

  readonly #closedEarly = (): void => this.reset();

  readonly #readHead = (bytes: Buffer): void => {
    this.#head = Buffer.concat([this.#head, bytes]);
    const text = this.#head.toString("latin1");
    const end = text.indexOf("\r\n\r\n");
    if (this.#options.diallerOf === undefined && end < 0 && this.#head.length < HEAD_BYTES_MAX) return;
    this.#dialled.off("data", this.#readHead);
    this.#dialled.off("close", this.#closedEarly);
    const head = end < 0 ? text : text.slice(0, end);
    this.#diallerId = /^x-server-from:[ \t]*([0-9a-f]+)[ \t]*$/im.exec(head)?.[1];
    this.#messagesFrom = this.#options.messageSender(head.split("\r\n", 1)[0] ?? "");
    const { targetPort, prng } = this.#options;
    this.#dialled.removeAllListeners("error");
    this.#relay = new Relay(this.#dialled, (from) => this.#fault(from), this.#onEnd);
    this.#relay.open(targetPort, prng, this.#head);
    this.#head = Buffer.alloc(0);
  };

  #fault(from: Side): LinkFault | undefined {
    const { name, links, nameOf, diallerOf, names } = this.#options;
    // `diallerOf` is slow, so it is called only once it matters.
    if (links.faultCount === 0) return undefined;
    this.#diallerName ??= diallerOf?.(this.#dialled);
    const carriesMessages = from === this.#messagesFrom;
    const dialler = this.#diallerId === undefined ? this.#diallerName : nameOf(this.#diallerId);
    const faultWith = (other: string): LinkFault | undefined =>
      from === "dialler"
        ? links.faultOf(other, name, carriesMessages)
        : links.faultOf(name, other, carriesMessages);
    if (dialler !== undefined) return faultWith(dialler);
    // The dialler is unknown. Block or delay it only if the links with all other members are.
    const faults = names()
      .filter((other) => other !== name)
      .map(faultWith);
    const isSlow = faults[0]?.kind === "slow";
    const isShared = faults.every((fault) => fault !== undefined && (fault.kind === "slow") === isSlow);
    return isShared ? faults[0] : undefined;
  }
}
