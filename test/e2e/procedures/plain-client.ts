/** A client that knows only etcd's API. It shares no code with MetaStore's client, and ignores the ID of the timeline. */

import { setTimeout as sleep } from "node:timers/promises";
import { Client, credentials, Metadata } from "@grpc/grpc-js";
import { decodeWatchResponse, prefixEnd, watchCreate } from "../../support/harness/raw-client.ts";
import { decodeKeyValue, fieldsOf, Message, revisionOf } from "../../support/harness/wire.ts";
import { NAMESPACE, rootUser, type Site } from "./site.ts";

const PREFIX = `${NAMESPACE}data/`;
const identity = (message: Buffer): Buffer => message;

export class PlainClient {
  readonly #client: Client;
  readonly #metadata = new Metadata();

  constructor(site: Site, endpoint: string, token?: string) {
    const { ca, cert, key } = site.tls();
    this.#client = new Client(endpoint, credentials.createSsl(ca, key, cert), {
      "grpc.ssl_target_name_override": "localhost",
      "grpc.use_local_subchannel_pool": 1,
      "grpc.enable_http_proxy": 0,
    });
    if (token !== undefined) this.#metadata.set("token", token);
  }

  async use<T>(work: (client: PlainClient) => Promise<T>): Promise<T> {
    return await work(this).finally(() => this.#client.close());
  }

  async authenticate({ name, password }: typeof rootUser): Promise<string> {
    const response = await this.#call("Auth/Authenticate", new Message().bytes(1, name).bytes(2, password));
    const token = response.find(({ field }) => field === 2)!.bytes.toString();
    this.#metadata.set("token", token);
    return token;
  }

  async list(): Promise<{ revision: number; keys: Map<string, string> }> {
    const response = await this.#call("KV/Range", new Message().bytes(1, PREFIX).bytes(2, prefixEnd(PREFIX)));
    const kvs = response.filter(({ field }) => field === 2).map(({ bytes }) => decodeKeyValue(bytes));
    return {
      revision: revisionOf(response.find(({ field }) => field === 1)!.bytes),
      keys: new Map(kvs.map(({ key, value }) => [key.slice(NAMESPACE.length), value])),
    };
  }

  async *watch(startRevision: number) {
    const metadata = this.#metadata.clone();
    metadata.set("hasleader", "true");
    const stream = this.#client.makeBidiStreamRequest(
      "/etcdserverpb.Watch/Watch",
      identity,
      identity,
      metadata,
    );
    stream.on("error", () => undefined);
    stream.write(watchCreate(PREFIX, { rangeEnd: prefixEnd(PREFIX), startRevision }).encode());
    try {
      for await (const message of stream) yield decodeWatchResponse(message);
    } finally {
      stream.cancel();
    }
  }

  async #call(method: string, request: Message) {
    const response = await new Promise<Buffer>((resolve, reject) => {
      const [path, options] = [`/etcdserverpb.${method}`, { deadline: Date.now() + 10_000 }];
      this.#client.makeUnaryRequest(
        path,
        identity,
        identity,
        request.encode(),
        this.#metadata,
        options,
        (error, bytes) => (error ? reject(error) : resolve(bytes!)),
      );
    });
    return [...fieldsOf(response)];
  }
}

/**
 * A cache like that of kube-apiserver. As etcd's Go client does, it resumes its watch after the last revision that it has seen. It lists
 * the keys again only if that revision is compacted.
 */
export class PlainCache {
  keys = new Map<string, string>();
  /** The last revision that the cache has seen, or 0 if it must list the keys. */
  revision = 0;

  async run(site: Site, endpoints: readonly string[]): Promise<void> {
    for (let attempt = 0; !site.isOver; attempt++) {
      const client = new PlainClient(site, endpoints[attempt % endpoints.length]!);
      await client.use(() => this.#follow(client)).catch(() => sleep(300));
    }
  }

  async #follow(client: PlainClient): Promise<void> {
    await client.authenticate(rootUser);
    if (this.revision === 0) Object.assign(this, await client.list());
    for await (const { compactRevision, canceled, events } of client.watch(this.revision + 1)) {
      if (compactRevision > 0) this.revision = 0;
      if (compactRevision > 0 || canceled) return;
      for (const { deleted, kv } of events) {
        if (deleted) this.keys.delete(kv.key.slice(NAMESPACE.length));
        else this.keys.set(kv.key.slice(NAMESPACE.length), kv.value);
        this.revision = kv.modRevision;
      }
    }
  }
}
