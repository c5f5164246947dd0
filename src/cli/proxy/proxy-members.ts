/**
 * The client connection that `metastore grpc-proxy` uses to monitor the cluster. It is separate from the
 * connections that carry proxied requests.
 */

import type { ConnectOptions, Endpoint, MetaStoreClient, TlsOptions } from "../../client/index.ts";

type ClientLibrary = Pick<typeof import("../../client/index.ts"), "connect" | "parseEndpoints">;

/** Makes the gRPC proxy's own requests to the cluster: health checks and member list updates. */
export class ProxyMembers {
  readonly #library: ClientLibrary;
  readonly #options: ConnectOptions;
  #client: MetaStoreClient;
  #known: readonly string[];
  /** True if the user gave only TLS endpoints. The clients' passwords must then not reach a member in plain text. */
  readonly #requiresTls: boolean;

  constructor(library: ClientLibrary, options: ConnectOptions, endpoints: readonly Endpoint[]) {
    this.#library = library;
    this.#options = options;
    this.#client = library.connect(options);
    this.#known = endpoints.map(({ name }) => name);
    this.#requiresTls = endpoints.every(({ secure }) => secure ?? options.tls !== undefined);
  }

  /** Replaces the proxy's own client connection to the cluster with one that uses the new TLS options. */
  setTls(tls: TlsOptions | undefined): void {
    this.#client.destroy();
    this.#client = this.#library.connect({ ...this.#options, endpoints: this.#known, ...(tls && { tls }) });
  }

  /**
   * Checks the cluster's health with a read. Returns the error message if the cluster is unavailable, and
   * otherwise undefined. Other errors, such as permission denied, show that the cluster responds and count as
   * healthy.
   */
  async checkHealth(): Promise<string | undefined> {
    try {
      await this.#client.kv.get("health");
      return undefined;
    } catch (error) {
      const { code, message } = error as Error & { readonly code?: string };
      return code === "UNAVAILABLE" || code === "DEADLINE_EXCEEDED" ? message : undefined;
    }
  }

  /**
   * Fetches the cluster's member list for the gRPC proxy, and returns the members' client endpoints. Learners
   * and members that have not started are left out. Returns undefined if the result is empty or unchanged
   * since the last refresh.
   * @param isProxy - Returns true for the proxy's own address. Members may advertise that address, but the
   *   proxy must not connect to itself.
   */
  async refreshEndpoints(
    isProxy: (endpoint: Endpoint) => Promise<boolean>,
  ): Promise<readonly Endpoint[] | undefined> {
    const { members } = await this.#client.cluster.memberList();
    const serving = members.filter(({ name, isLearner }) => name !== "" && !isLearner);
    const urls: string[] = [];
    for (const url of serving.flatMap(({ clientUrls }) => clientUrls).sort()) {
      if (this.#requiresTls && url.startsWith("http:")) continue;
      if (!(await isProxy(this.#library.parseEndpoints([url])[0]!))) urls.push(url);
    }
    if (urls.length === 0 || urls.join() === this.#known.join()) return undefined;
    this.#known = urls;
    this.#client.setEndpoints(urls);
    return this.#library.parseEndpoints(urls);
  }

  close(): void {
    this.#client.destroy();
  }
}
