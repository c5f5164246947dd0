/**
 * The workload of the Kubernetes test: concurrent writers of ConfigMaps, and watches that must see every
 * write.
 */

import { setTimeout as sleep } from "node:timers/promises";
import type { ApiResponse, ApiServer } from "./api-server.ts";

const PATH = "/api/v1/namespaces/default/configmaps";
const WRITERS = 24;
const PAGE_SIZE = 500;
const RETRY_TIMEOUT_MS = 60_000;
const RETRY_MS = 250;

interface ConfigMap {
  readonly metadata: { readonly name: string; readonly resourceVersion: string };
  readonly data?: Readonly<Record<string, string>>;
}

export async function forEachConcurrently(
  names: readonly string[],
  work: (name: string) => Promise<unknown>,
): Promise<void> {
  let next = 0;
  const worker = async (): Promise<void> => {
    while (next < names.length) await work(names[next++]!);
  };
  await Promise.all(Array.from({ length: WRITERS }, worker));
}

/**
 * Creates, updates and deletes ConfigMaps concurrently, and records the acknowledged writes and the retries.
 */
export class Objects {
  readonly #server: ApiServer;
  /** The state of each object after its last acknowledged write, by name. */
  readonly stored = new Map<string, ConfigMap>();
  /** Revisions of all acknowledged creates and updates. */
  readonly revisions = new Set<number>();
  readonly deleted = new Set<string>();
  /** Number of retries, by reason. */
  readonly retries = new Map<string, number>();

  constructor(server: ApiServer) {
    this.#server = server;
  }

  create(count: number): Promise<void> {
    const names = Array.from({ length: count }, (_, i) => `object-${String(i).padStart(6, "0")}`);
    return forEachConcurrently(names, async (name) => {
      const body = { apiVersion: "v1", kind: "ConfigMap", metadata: { name }, data: { turn: "0" } };
      const response = await this.#requestWithRetries("POST", PATH, body);
      // Status 409 means that an earlier attempt succeeded but its response was lost.
      this.#record(
        response.status === 409 ? await this.#requestWithRetries("GET", `${PATH}/${name}`) : response,
      );
    });
  }

  /** Updates every object once, on condition that it still has its last known resource version. */
  update(round: number): Promise<void> {
    return forEachConcurrently([...this.stored.keys()], async (name) => {
      for (;;) {
        const { metadata } = this.stored.get(name)!;
        const body = { apiVersion: "v1", kind: "ConfigMap", metadata, data: { turn: String(round) } };
        const response = await this.#requestWithRetries("PUT", `${PATH}/${name}`, body);
        if (response.status !== 409) {
          this.#record(response);
          return;
        }
        this.#record(await this.#requestWithRetries("GET", `${PATH}/${name}`));
        if (this.stored.get(name)?.data?.["turn"] === String(round)) return;
      }
    });
  }

  delete(count: number): Promise<void> {
    return forEachConcurrently([...this.stored.keys()].slice(0, count), async (name) => {
      await this.#requestWithRetries("DELETE", `${PATH}/${name}`);
      this.stored.delete(name);
      this.deleted.add(name);
    });
  }

  /** Lists all objects of this workload, using pagination. */
  async list(): Promise<ConfigMap[]> {
    const found: ConfigMap[] = [];
    for (let next = ""; ;) {
      const { text } = await this.#requestWithRetries("GET", `${PATH}?limit=${PAGE_SIZE}&continue=${next}`);
      const page = JSON.parse(text) as {
        readonly metadata: { readonly continue?: string };
        readonly items: readonly ConfigMap[];
      };
      found.push(...page.items.filter(({ metadata }) => metadata.name.startsWith("object-")));
      if (page.metadata.continue === undefined || page.metadata.continue === "") return found;
      next = encodeURIComponent(page.metadata.continue);
    }
  }

  #record({ status, text }: ApiResponse): void {
    if (status >= 300) throw new Error(`${status}: ${text}`);
    // Keep only the fields that list items have, so that the two can be compared.
    const { metadata, data } = JSON.parse(text) as ConfigMap;
    this.stored.set(metadata.name, { metadata, ...(data === undefined ? {} : { data }) });
    this.revisions.add(Number(metadata.resourceVersion));
  }

  /**
   * Sends a request and retries network errors and statuses 429 and 5xx, as a Kubernetes controller does.
   * Update conflicts (409), and a 409 or 404 caused by an earlier attempt, are returned to the caller.
   */
  async #requestWithRetries(method: string, path: string, body?: object): Promise<ApiResponse> {
    const endMs = performance.now() + RETRY_TIMEOUT_MS;
    for (let isRetry = false; ; isRetry = true) {
      let reason: string;
      try {
        const response = await this.#server.call(method, path, body);
        const { status, text } = response;
        if (status < 300 || (method === "PUT" && status === 409)) return response;
        // An earlier attempt has already created or deleted the object.
        if (isRetry && ((method === "POST" && status === 409) || (method === "DELETE" && status === 404)))
          return response;
        if (status !== 429 && status < 500) throw new PermanentError(`${method} ${path}: ${status} ${text}`);
        reason = `${status} ${(JSON.parse(text) as { readonly message?: string }).message ?? ""}`;
      } catch (error) {
        if (error instanceof PermanentError) throw error;
        reason = String(error);
      }
      this.retries.set(reason, (this.retries.get(reason) ?? 0) + 1);
      if (performance.now() > endMs)
        throw new Error(`${method} ${path}: still failing after ${RETRY_TIMEOUT_MS} ms: ${reason}`);
      await sleep(RETRY_MS);
    }
  }
}

/** An error that must not be retried. */
class PermanentError extends Error {}

interface WatchEvent {
  readonly type: string;
  readonly object: ConfigMap & { readonly code?: number; readonly message?: string };
}

/**
 * A watch of ConfigMaps that behaves like a Kubernetes informer. If the connection closes, it resumes after
 * the last event received.
 */
export class ObjectWatch {
  readonly #server: ApiServer;
  #revision: number;
  #isStopped = false;
  readonly seen = new Set<number>();
  readonly deleted = new Set<string>();
  reopened = 0;
  /**
   * Rejects if an event is duplicated or out of order, or if the server reports a watch error such as an
   * expired revision.
   */
  readonly ended: Promise<void>;

  /** Starts watching for events after `revision`. */
  constructor(server: ApiServer, revision: number) {
    this.#server = server;
    this.#revision = revision;
    this.ended = this.#run();
    this.ended.catch(() => undefined);
  }

  stop(): void {
    this.#isStopped = true;
  }

  async #run(): Promise<void> {
    for (; !this.#isStopped; this.reopened++) {
      const query = `watch=1&allowWatchBookmarks=true&timeoutSeconds=600&resourceVersion=${this.#revision}`;
      try {
        const response = await this.#server.open("GET", `${PATH}?${query}`, undefined, {
          timeoutMs: 900_000,
        });
        if (response.statusCode !== 200)
          throw new Error(`the watch request returned status ${response.statusCode}`);
        let rest = "";
        response.setEncoding("utf8");
        for await (const chunk of response) {
          const lines = (rest + chunk).split("\n");
          rest = lines.pop()!;
          for (const line of lines) this.#handleEvent(JSON.parse(line) as WatchEvent);
          if (this.#isStopped) break;
        }
      } catch (error) {
        if (error instanceof PermanentError) throw error;
      }
      await sleep(RETRY_MS);
    }
  }

  #handleEvent({ type, object }: WatchEvent): void {
    if (type === "ERROR") throw new PermanentError(`the watch failed: ${object.code} ${object.message}`);
    const revision = Number(object.metadata.resourceVersion);
    const isNew = type === "BOOKMARK" ? revision >= this.#revision : revision > this.#revision;
    if (!isNew)
      throw new PermanentError(`the watch delivered revision ${revision} after revision ${this.#revision}`);
    this.#revision = revision;
    if (type === "BOOKMARK") return;
    this.seen.add(revision);
    if (type === "DELETED") this.deleted.add(object.metadata.name);
  }
}
