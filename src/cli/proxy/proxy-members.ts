import type { ConnectOptions, Endpoint, MetaStoreClient, TlsOptions } from "../../client/index.ts";

type ClientLibrary = Pick<typeof import("../../client/index.ts"), "connect" | "parseEndpoints">;

/** What a proxy asks the members itself. */
export class ProxyMembers {
  readonly #library: ClientLibrary;
  readonly #options: ConnectOptions;
  #client: MetaStoreClient;
  #known: readonly string[];

  constructor(library: ClientLibrary, options: ConnectOptions, endpoints: readonly Endpoint[]) {
    this.#library = library;
    this.#options = options;
    this.#client = library.connect(options);
    this.#known = endpoints.map(({ name }) => name);
  }

  /** With these certificates from now on. */
  setTls(tls: TlsOptions | undefined): void {
    this.#client.close();
    this.#client = this.#library.connect({ ...this.#options, endpoints: this.#known, ...(tls && { tls }) });
  }

  /** Why none can be read; undefined: one can. A refusal is an answer. */
  async trouble(): Promise<string | undefined> {
    try {
      await this.#client.kv.get("health");
      return undefined;
    } catch (error) {
      const { code, message } = error as Error & { readonly code?: string };
      return code === "UNAVAILABLE" || code === "DEADLINE_EXCEEDED" ? message : undefined;
    }
  }

  /**
   * Where those are that serve, when that has changed: a learner, or a member that has not been started, would refuse.
   *
   * @param isProxy members may advertise the address of their proxy, which must not call itself
   */
  async news(isProxy: (endpoint: Endpoint) => Promise<boolean>): Promise<readonly Endpoint[] | undefined> {
    const { members } = await this.#client.cluster.memberList();
    const serving = members.filter(({ name, isLearner }) => name !== "" && !isLearner);
    const urls: string[] = [];
    for (const url of serving.flatMap(({ clientUrls }) => clientUrls).sort())
      if (!(await isProxy(this.#library.parseEndpoints([url])[0]!))) urls.push(url);
    if (urls.length === 0 || urls.join() === this.#known.join()) return undefined;
    this.#known = urls;
    this.#client.setEndpoints(urls);
    return this.#library.parseEndpoints(urls);
  }

  close(): void {
    this.#client.close();
  }
}
