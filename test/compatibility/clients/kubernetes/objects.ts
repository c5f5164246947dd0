import { setTimeout as sleep } from "node:timers/promises";
import type { Answer, ApiServer } from "./api-server.ts";

const PATH = "/api/v1/namespaces/default/configmaps";
const WRITERS = 24;
const PAGE = 500;
const PATIENCE_MS = 60_000;
const RETRY_MS = 250;

interface ConfigMap {
  readonly metadata: { readonly name: string; readonly resourceVersion: string };
  readonly data?: Readonly<Record<string, string>>;
}

/** Objects of Kubernetes that many clients write: what was acknowledged, and what had to be asked again. */
export class Objects {
  readonly #server: ApiServer;
  /** By name, as the last acknowledged write has left them. */
  readonly stored = new Map<string, ConfigMap>();
  /** The revisions of all acknowledged writes, deletes aside. */
  readonly revisions = new Set<number>();
  readonly deleted = new Set<string>();
  /** Why requests were tried again, and how often. */
  readonly retries = new Map<string, number>();

  constructor(server: ApiServer) {
    this.#server = server;
  }

  create(count: number): Promise<void> {
    const names = Array.from({ length: count }, (_, i) => `object-${String(i).padStart(6, "0")}`);
    return this.#each(names, async (name) => {
      const body = { apiVersion: "v1", kind: "ConfigMap", metadata: { name }, data: { turn: "0" } };
      const answer = await this.#insist("POST", PATH, body);
      // An earlier try of it was stored, and its answer was lost.
      this.#keep(answer.status === 409 ? await this.#insist("GET", `${PATH}/${name}`) : answer);
    });
  }

  /** Writes each once more, over the revision that is known. */
  update(turn: number): Promise<void> {
    return this.#each([...this.stored.keys()], async (name) => {
      for (;;) {
        const { metadata } = this.stored.get(name)!;
        const body = { apiVersion: "v1", kind: "ConfigMap", metadata, data: { turn: String(turn) } };
        const answer = await this.#insist("PUT", `${PATH}/${name}`, body);
        if (answer.status !== 409) {
          this.#keep(answer);
          return;
        }
        this.#keep(await this.#insist("GET", `${PATH}/${name}`));
        if (this.stored.get(name)?.data?.["turn"] === String(turn)) return;
      }
    });
  }

  delete(count: number): Promise<void> {
    return this.#each([...this.stored.keys()].slice(0, count), async (name) => {
      await this.#insist("DELETE", `${PATH}/${name}`);
      this.stored.delete(name);
      this.deleted.add(name);
    });
  }

  /** All objects, page by page. */
  async list(): Promise<ConfigMap[]> {
    const found: ConfigMap[] = [];
    for (let next = ""; ; ) {
      const { text } = await this.#insist("GET", `${PATH}?limit=${PAGE}&continue=${next}`);
      const page = JSON.parse(text) as {
        readonly metadata: { readonly continue?: string };
        readonly items: readonly ConfigMap[];
      };
      found.push(...page.items.filter(({ metadata }) => metadata.name.startsWith("object-")));
      if (page.metadata.continue === undefined || page.metadata.continue === "") return found;
      next = encodeURIComponent(page.metadata.continue);
    }
  }

  #keep({ status, text }: Answer): void {
    if (status >= 300) throw new Error(`${status}: ${text}`);
    // As the items of a list are.
    const { metadata, data } = JSON.parse(text) as ConfigMap;
    this.stored.set(metadata.name, { metadata, ...(data === undefined ? {} : { data }) });
    this.revisions.add(Number(metadata.resourceVersion));
  }

  async #each(names: readonly string[], work: (name: string) => Promise<void>): Promise<void> {
    let next = 0;
    const worker = async (): Promise<void> => {
      while (next < names.length) await work(names[next++]!);
    };
    await Promise.all(Array.from({ length: WRITERS }, worker));
  }

  /** As a controller does: what failed for the server's reasons is tried again. Answers what is there, or is not, count. */
  async #insist(method: string, path: string, body?: object): Promise<Answer> {
    const endMs = performance.now() + PATIENCE_MS;
    for (let isRepeated = false; ; isRepeated = true) {
      let reason: string;
      try {
        const answer = await this.#server.call(method, path, body);
        const { status, text } = answer;
        if (status < 300 || (method === "PUT" && status === 409)) return answer;
        // What an earlier try has done already.
        if (isRepeated && ((method === "POST" && status === 409) || (method === "DELETE" && status === 404)))
          return answer;
        if (status !== 429 && status < 500) throw new Refusal(`${method} ${path}: ${status} ${text}`);
        reason = `${status} ${(JSON.parse(text) as { readonly message?: string }).message ?? ""}`;
      } catch (error) {
        if (error instanceof Refusal) throw error;
        reason = String(error);
      }
      this.retries.set(reason, (this.retries.get(reason) ?? 0) + 1);
      if (performance.now() > endMs)
        throw new Error(`${method} ${path}: not within ${PATIENCE_MS} ms: ${reason}`);
      await sleep(RETRY_MS);
    }
  }
}

class Refusal extends Error {}

interface WatchEvent {
  readonly type: string;
  readonly object: ConfigMap & { readonly code?: number; readonly message?: string };
}

/** A watch as an informer keeps it: opened again behind the last event where its connection ends. */
export class ObjectWatch {
  readonly #server: ApiServer;
  #revision: number;
  #isOver = false;
  readonly seen = new Set<number>();
  readonly deleted = new Set<string>();
  reopened = 0;
  /** Rejects where an event was repeated, came out of order, or can no longer be had. */
  readonly ended: Promise<void>;

  /** `revision`: events behind it. */
  constructor(server: ApiServer, revision: number) {
    this.#server = server;
    this.#revision = revision;
    this.ended = this.#run();
    this.ended.catch(() => undefined);
  }

  stop(): void {
    this.#isOver = true;
  }

  async #run(): Promise<void> {
    for (; !this.#isOver; this.reopened++) {
      const query = `watch=1&allowWatchBookmarks=true&timeoutSeconds=600&resourceVersion=${this.#revision}`;
      try {
        const response = await this.#server.open("GET", `${PATH}?${query}`, undefined, 900_000);
        if (response.statusCode !== 200) throw new Error(`watch: ${response.statusCode}`);
        let rest = "";
        response.setEncoding("utf8");
        for await (const chunk of response) {
          const lines = (rest + chunk).split("\n");
          rest = lines.pop()!;
          for (const line of lines) this.#take(JSON.parse(line) as WatchEvent);
          if (this.#isOver) break;
        }
      } catch (error) {
        if (error instanceof Refusal) throw error;
      }
      await sleep(RETRY_MS);
    }
  }

  #take({ type, object }: WatchEvent): void {
    if (type === "ERROR") throw new Refusal(`the watch ended: ${object.code} ${object.message}`);
    const revision = Number(object.metadata.resourceVersion);
    const isNew = type === "BOOKMARK" ? revision >= this.#revision : revision > this.#revision;
    if (!isNew) throw new Refusal(`the watch told of ${revision} after ${this.#revision}`);
    this.#revision = revision;
    if (type === "BOOKMARK") return;
    this.seen.add(revision);
    if (type === "DELETED") this.deleted.add(object.metadata.name);
  }
}
