/**
 * Implements etcd's v3 discovery protocol for `metastore serve --discovery-token`. The members of a new
 * cluster find each other by registering in an existing cluster, the discovery service.
 */

import { setTimeout as pause } from "node:timers/promises";
import { connect, type MetaStoreClient, MetaStoreError, prefix } from "../../client/index.ts";
import { UsageError } from "../../lib/errors.ts";
import type { Logger } from "../../lib/logger.ts";
import { commandText } from "../../lib/text/command-text.ts";
import { readCaFile, readPair } from "../framework/input/pem-files.ts";

/**
 * Connection settings for the discovery service, from the `--discovery-*` flags. Certificates and keys are
 * paths of PEM files.
 */
export interface DiscoveryService {
  readonly token: string;
  readonly endpoints: readonly string[];
  readonly tls:
    | {
        readonly caFile: string | undefined;
        readonly certFile: string | undefined;
        readonly keyFile: string | undefined;
        readonly insecureSkipVerify: boolean;
      }
    | undefined;
  readonly user: { readonly name: string; readonly password: string } | undefined;
  readonly dialTimeoutMs: number;
  readonly requestTimeoutMs: number;
}

const RETRY_MS = 2_000;

/**
 * Registers this member with the discovery service and waits for the other members, until `signal` aborts.
 *
 * The key layout is etcd's, so etcd and MetaStore members can use the same service. The keys under
 * /_etcd/registry/TOKEN hold the expected cluster size and one entry per registered member. The first members
 * to register, up to that size, form the cluster.
 * @returns The members' entries joined by commas, in the format of `--initial-cluster`.
 * @throws UsageError if, for example, the token has no valid cluster size, or the cluster is full without this
 *   member.
 */
export async function findMembers(
  service: DiscoveryService,
  { id, entry }: { readonly id: string; readonly entry: string },
  log: Logger,
  signal: AbortSignal | undefined,
): Promise<string> {
  const client = await connectTo(service);
  try {
    const registry = new Registry(client, service.token, id);
    return await retryUntilSuccess(log, signal, () => registry.join(entry, log, signal));
  } finally {
    client.destroy();
  }
}

/**
 * Reads and writes the keys under which the members of one new cluster register with the discovery service.
 */
class Registry {
  readonly #client: MetaStoreClient;
  readonly #keyPrefix: string;
  readonly #token: string;
  readonly #ownKey: string;

  constructor(client: MetaStoreClient, token: string, id: string) {
    this.#client = client;
    this.#token = token;
    this.#keyPrefix = `/_etcd/registry/${token}`;
    this.#ownKey = `${this.#keyPrefix}/members/${id}`;
  }

  async join(entry: string, log: Logger, signal: AbortSignal | undefined): Promise<string> {
    const size = await this.#size();
    await this.#first(size);
    await this.#client.kv.put(this.#ownKey, entry);
    for (;;) {
      const { entries, revision } = await this.#first(size);
      if (entries.length === size) return entries.join(",");
      log.info("waiting for more members to register with the discovery service", {
        found: entries.length,
        size,
      });
      const options = signal === undefined ? {} : { signal };
      const changes = this.#client.watch(prefix(`${this.#keyPrefix}/members/`), {
        startRevision: revision + 1,
        ...options,
      });
      for await (const _ of changes) break;
      signal?.throwIfAborted();
    }
  }

  async #size(): Promise<number> {
    const key = `${this.#keyPrefix}/_config/size`;
    const size = Number((await this.#client.get(key))?.value.toString());
    if (Number.isSafeInteger(size) && size > 0) return size;
    throw new UsageError(
      `discovery: ${key} does not contain a valid cluster size`,
      `first store the cluster size in the discovery service, for example with "put ${key} 3"`,
    );
  }

  /**
   * Returns the entries of the first `size` members that registered with the discovery service. Throws if
   * that many have registered and this member is not among them.
   */
  async #first(size: number): Promise<{ readonly entries: readonly string[]; readonly revision: number }> {
    const { kvs, header } = await this.#client.kv.range(prefix(`${this.#keyPrefix}/members/`));
    const first = kvs.toSorted((one, other) => one.createRevision - other.createRevision).slice(0, size);
    if (first.length === size && !first.some(({ key }) => key.toString() === this.#ownKey)) {
      throw new UsageError(
        `discovery: cluster ${this.#token} is full: ${size} other members have already registered`,
        `use a new discovery token for a new cluster, or join the existing cluster with "${commandText("member add")}"`,
      );
    }
    return { entries: first.map(({ value }) => value.toString().trim()), revision: header.revision };
  }
}

async function retryUntilSuccess<T>(
  log: Logger,
  signal: AbortSignal | undefined,
  attempt: () => Promise<T>,
): Promise<T> {
  for (;;) {
    try {
      return await attempt();
    } catch (error) {
      if (!(error instanceof MetaStoreError) || signal?.aborted === true) throw error;
      log.warn("request to the discovery service failed; retrying", { error: error.message });
      await pause(RETRY_MS, undefined, signal === undefined ? {} : { signal });
    }
  }
}

async function connectTo(service: DiscoveryService): Promise<MetaStoreClient> {
  const { endpoints, tls, user, dialTimeoutMs, requestTimeoutMs } = service;
  return connect({
    endpoints,
    connectTimeoutMs: dialTimeoutMs,
    timeoutMs: requestTimeoutMs,
    ...(user === undefined ? {} : { user }),
    ...(tls === undefined ? {} : { tls: await tlsOf(tls) }),
  });
}

async function tlsOf(tls: NonNullable<DiscoveryService["tls"]>) {
  const { caFile, certFile, keyFile, insecureSkipVerify } = tls;
  const flags = { ca: "--discovery-cacert", cert: "--discovery-cert", key: "--discovery-key" };
  return {
    ...(caFile === undefined ? {} : { ca: await readCaFile(caFile, flags) }),
    ...(certFile === undefined || keyFile === undefined ? {} : await readPair(certFile, keyFile, flags)),
    insecureSkipVerify,
  };
}
