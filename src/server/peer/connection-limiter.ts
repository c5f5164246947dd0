/**
 * Protects the port on which a member listens for other members from being exhausted by idle or hostile
 * connections.
 */

import type { Socket } from "node:net";
import type { Duplex } from "node:stream";

/** An accepted connection. On a TLS socket, Node's `_parent` property is the underlying TCP socket. */
type AcceptedSocket = Duplex & { readonly _parent?: Socket };

/**
 * Limits the number of connections to the peer port. At the limit, it closes the oldest connection whose
 * handshake has not been accepted. Rejecting the newest connection instead would let an attacker lock members
 * out by holding connections open.
 */
export class PeerConnectionLimiter {
  readonly #countMax: number;
  /** Connections to the peer port whose handshake has not been accepted, oldest first. */
  readonly #unadmitted = new Set<Duplex>();
  #count = 0;

  constructor(countMax: number) {
    this.#countMax = countMax;
  }

  add(socket: Duplex): void {
    this.#count++;
    this.#unadmitted.add(socket);
    socket.once("close", () => {
      this.#count--;
      this.#unadmitted.delete(socket);
    });
    if (this.#count <= this.#countMax) return;
    const [oldest] = this.#unadmitted;
    if (oldest === undefined) return;
    this.#unadmitted.delete(oldest);
    oldest.destroy();
  }

  /**
   * Marks a connection as belonging to an accepted peer, so that it is not closed to free a slot when the
   * connection limit is reached.
   */
  markAdmitted(socket: AcceptedSocket): void {
    this.#unadmitted.delete(socket._parent ?? socket);
  }
}
