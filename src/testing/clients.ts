/** Tracks the clients of a test cluster or embedded server, so that closing it also destroys its clients. */

import { type ConnectOptions, connect, type MetaStoreClient } from "../index.ts";

/** The clients that were created with the `connect` method of one test cluster or embedded server. */
export class Clients {
  readonly #endpoints: readonly string[];
  /** The clients that are still open. Undefined once `destroy` has been called. */
  #clients: Set<MetaStoreClient> | undefined = new Set();

  constructor(endpoints: readonly string[]) {
    this.#endpoints = endpoints;
  }

  connect(options: ConnectOptions = {}): MetaStoreClient {
    if (typeof options !== "object" || options === null)
      throw new TypeError(`connect: the options must be an object, not ${String(options)}`);
    if (this.#clients === undefined) throw new Error("connect: the cluster or server is closed");
    const client = connect({ ...options, endpoints: options.endpoints ?? this.#endpoints });
    this.#clients.add(client);
    void client.closed.then(() => this.#clients?.delete(client));
    return client;
  }

  destroy(): void {
    for (const client of this.#clients ?? []) client.destroy();
    this.#clients = undefined;
  }
}
