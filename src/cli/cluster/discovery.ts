import { setTimeout as pause } from "node:timers/promises";
import { connect, type MetaStoreClient, MetaStoreError, prefix } from "../../client/index.ts";
import { UsageError } from "../../lib/errors.ts";
import type { Log } from "../../lib/logger.ts";
import { readAuthorities, readPair } from "../input/pem-files.ts";

/** The other cluster, as the flags of serve name it. Times in milliseconds, paths of PEM files. */
export interface DiscoveryService {
  readonly token: string;
  readonly endpoints: readonly string[];
  readonly tls:
    | {
        readonly caFile: string | undefined;
        readonly certFile: string | undefined;
        readonly keyFile: string | undefined;
        readonly isAnyCertificateTaken: boolean;
      }
    | undefined;
  readonly user: { readonly name: string; readonly password: string } | undefined;
  readonly dialTimeoutMs: number;
  readonly requestTimeoutMs: number;
}

const RETRY_MS = 2_000;

/**
 * etcd's discovery, so that members of both may find each other: the keys below /_etcd/registry/TOKEN have how many members the
 * new cluster is to have, and one entry for each that has come. The first so many form it. Answers their entries, joined by
 * commas, once they are there; waits for that as long as it takes, until `signal` fires.
 *
 * @throws UsageError when the other cluster knows no such token, or the new one is complete without this member
 */
export async function findMembers(
  service: DiscoveryService,
  { id, entry }: { readonly id: string; readonly entry: string },
  log: Log,
  signal: AbortSignal | undefined,
): Promise<string> {
  const client = await connectTo(service);
  try {
    const registry = new Registry(client, service.token, id);
    return await untilServed(log, signal, () => registry.join(entry, log, signal));
  } finally {
    client.close();
  }
}

/** Who is to form a new cluster, in another one. */
class Registry {
  readonly #client: MetaStoreClient;
  readonly #folder: string;
  readonly #token: string;
  readonly #ownKey: string;

  constructor(client: MetaStoreClient, token: string, id: string) {
    this.#client = client;
    this.#token = token;
    this.#folder = `/_etcd/registry/${token}`;
    this.#ownKey = `${this.#folder}/members/${id}`;
  }

  async join(entry: string, log: Log, signal: AbortSignal | undefined): Promise<string> {
    const size = await this.#size();
    await this.#first(size);
    await this.#client.kv.put(this.#ownKey, entry);
    for (;;) {
      const { entries, revision } = await this.#first(size);
      if (entries.length === size) return entries.join(",");
      log.info("waiting for more members to be discovered", { found: entries.length, size });
      const options = signal === undefined ? {} : { signal };
      const changes = this.#client.watch(prefix(`${this.#folder}/members/`), {
        startRevision: revision + 1,
        ...options,
      });
      for await (const _ of changes) break;
      signal?.throwIfAborted();
    }
  }

  async #size(): Promise<number> {
    const key = `${this.#folder}/_config/size`;
    const size = Number((await this.#client.kv.get(key))?.value.toString());
    if (Number.isSafeInteger(size) && size > 0) return size;
    throw new UsageError(
      `discovery: ${key} does not say how many members the cluster is to have`,
      `write it there first: put ${key} 3`,
    );
  }

  /** The first `size` that have come. Throws when this member is none of them, and can be none any more. */
  async #first(size: number): Promise<{ readonly entries: readonly string[]; readonly revision: number }> {
    const { kvs, header } = await this.#client.kv.range(prefix(`${this.#folder}/members/`));
    const first = kvs.toSorted((one, other) => one.createRevision - other.createRevision).slice(0, size);
    if (first.length === size && !first.some(({ key }) => key.toString() === this.#ownKey)) {
      throw new UsageError(
        `discovery: the cluster ${this.#token} has all of its ${size} members without this one`,
        "take another token for another cluster, or add this member to the one that runs: member add",
      );
    }
    return { entries: first.map(({ value }) => value.toString().trim()), revision: header.revision };
  }
}

async function untilServed<T>(log: Log, signal: AbortSignal | undefined, ask: () => Promise<T>): Promise<T> {
  for (;;) {
    try {
      return await ask();
    } catch (error) {
      if (!(error instanceof MetaStoreError) || signal?.aborted === true) throw error;
      log.warn("the discovery service does not answer: trying again", { error: error.message });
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
  const { caFile, certFile, keyFile, isAnyCertificateTaken } = tls;
  return {
    ...(caFile === undefined ? {} : { ca: await readAuthorities(caFile) }),
    ...(certFile === undefined || keyFile === undefined ? {} : await readPair(certFile, keyFile)),
    insecureSkipVerify: isAnyCertificateTaken,
  };
}
