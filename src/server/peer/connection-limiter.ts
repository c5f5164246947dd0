import type { Socket } from "node:net";
import type { Duplex } from "node:stream";

/** `_parent`: the connection below one with TLS. */
type AcceptedSocket = Duplex & { readonly _parent?: Socket };

/**
 * The connections to a port for members. Strangers can come too: where there is no room for another, the oldest one gives way that has
 * not shown itself to be a member's. Refused would be the newest, and with it members, for as long as strangers want.
 */
export class PeerRoom {
  readonly #countMax: number;
  /** The oldest first. */
  readonly #strangers = new Set<Duplex>();
  #count = 0;

  constructor(countMax: number) {
    this.#countMax = countMax;
  }

  add(socket: Duplex): void {
    this.#count++;
    this.#strangers.add(socket);
    socket.once("close", () => {
      this.#count--;
      this.#strangers.delete(socket);
    });
    if (this.#count <= this.#countMax) return;
    const [oldest] = this.#strangers;
    if (oldest === undefined) return;
    this.#strangers.delete(oldest);
    oldest.destroy();
  }

  /** A member has been let in on it. */
  isMembers(socket: AcceptedSocket): void {
    this.#strangers.delete(socket._parent ?? socket);
  }
}
