/** Recognizes the connections of the clients that a test has cut off from its cluster. */

import type { Socket } from "node:net";
import type { MetaStoreClient } from "../index.ts";

/** The clients that are currently cut off from one test cluster. */
export class CutOffClients {
  readonly #clients = new Set<MetaStoreClient>();

  set(client: MetaStoreClient, isCutOff: boolean): void {
    if (isCutOff) this.#clients.add(client);
    else this.#clients.delete(client);
  }

  /** Returns a function that returns whether an accepted connection comes from a client that is cut off. */
  checkFor({ localPort, remotePort }: Socket): () => boolean {
    const isOtherEnd = (socket: Socket) => socket.remotePort === localPort && socket.localPort === remotePort;
    // The owner is remembered, so that the unsent data of a socket that the client has closed stays blocked.
    let owner: MetaStoreClient | undefined;
    return () => {
      owner ??= [...this.#clients].find(({ sockets }) => sockets.some(isOtherEnd));
      return owner !== undefined && this.#clients.has(owner);
    };
  }
}
