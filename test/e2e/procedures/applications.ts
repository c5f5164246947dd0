/** The clients that stay alive for a whole run. They reach the members through relays, so that a step can cut them off. */

import assert from "node:assert/strict";
import { createServer, type Server } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import type { Leadership, Lock, MetaStoreClient, Mirror, Session } from "../../../src/client/index.ts";
import { createPrng } from "../../../src/lib/prng.ts";
import { listenOnLoopback } from "../../support/harness/ports.ts";
import type { LinkFault } from "../cluster/harness/links.ts";
import { Relay, type Side } from "../cluster/harness/relay.ts";
import { assertMatches, type Keys, type Model, WRITTEN } from "./model.ts";
import { PlainCache } from "./plain-client.ts";
import { NAMESPACE, type Site } from "./site.ts";

export const appUser = { name: "app", password: "password-of-app" };
const WRITE_PAUSE_MS = 150;
/** Short, because a restored key of the election or the session blocks its successor for this many seconds. */
const TTL = 5;
/** Long enough for a lock to survive a recovery. */
const LOCK_TTL = 30;

export class Applications {
  readonly #site: Site;
  readonly #model: Model;
  readonly #servers: Server[] = [];
  readonly #relays = new Set<Relay>();
  readonly #plain = new PlainCache();
  readonly #watched = new Map<string, string>();
  #isCutOff = false;
  #isDropping = false;
  #client!: MetaStoreClient;
  /** A watch ends if its password is rejected, so it has a client whose password never changes. */
  #watchClient!: MetaStoreClient;
  #mirror!: Mirror<string>;
  #session!: Session;
  #registered = "0";
  #lock: Lock | undefined;
  #leadership: Leadership | undefined;
  readonly #tokens = { lock: 0, election: 0 };
  #writer: { readonly stop: AbortController; readonly done: Promise<void> } | undefined;
  #writeCount = 0;

  constructor(site: Site, model: Model) {
    this.#site = site;
    this.#model = model;
  }

  async start(): Promise<void> {
    const site = this.#site;
    const endpoints = await Promise.all(site.hosts.map(({ port }) => this.#listen(port)));
    const options = { namespace: NAMESPACE, timeoutMs: 10_000 };
    this.#client = site.connect(endpoints, { ...options, user: appUser });
    this.#watchClient = site.connect(endpoints, options);
    const ended = (name: string) => (error?: unknown) => site.fail(`${name} has ended: ${error}`);
    this.#mirror = await site.eventually("the mirror starts", () => this.#client.mirror("data/"));
    this.#mirror.on("error", ended("the client's mirror"));
    this.#session = this.#client.session({ ttl: TTL });
    await site.eventually("the session starts", () => this.#session.register("service", this.#registered));
    const lead = async (leadership: Leadership): Promise<void> => {
      this.#leadership = leadership;
      this.#checkToken("election", leadership);
      if (!leadership.signal.aborted)
        await new Promise((lost) => leadership.signal.addEventListener("abort", lost));
    };
    this.#client
      .election("election")
      .run(lead, { ttl: TTL })
      .then(ended("the election"), ended("the election"));
    this.#watch().catch(ended("the client's watch, which may fail only with a CompactedError,"));
    this.#plain.run(site, endpoints).catch(ended("the plain watch"));
  }

  /** Resets all connections. If `isCutOff` is set, it also resets new ones. */
  disconnect(isCutOff = false): void {
    this.#isCutOff = isCutOff;
    for (const relay of this.#relays) relay.reset();
  }

  /** Discards what the members send for a moment, and then resets the connections that have lost bytes. */
  dropResponses(): void {
    this.#isDropping = true;
    setTimeout(() => {
      this.#isDropping = false;
      for (const relay of this.#relays) relay.refresh();
    }, 2 * WRITE_PAUSE_MS);
  }

  reconnect(): void {
    this.#isCutOff = false;
  }

  /** Accepts that revisions start at 1 again. A plain watch cannot notice that, so it is restarted. */
  allowLowerRevisions(): void {
    this.#plain.revision = this.#tokens.lock = this.#tokens.election = 0;
  }

  /** Makes the clients authenticate while the cluster has another password for them. */
  async meetWrongPassword(): Promise<void> {
    this.disconnect();
    await this.#site.eventually("the old password is rejected", () =>
      assert.rejects(this.#client.get("any", { timeoutMs: 2_000 })),
    );
    // The recipes reconnect at their own pace. A pause that is too short only makes the run less likely to find a defect.
    await sleep(1_000);
  }

  startWriter(): void {
    const stop = new AbortController();
    const write = async (): Promise<void> => {
      while (!stop.signal.aborted && !this.#site.isOver) {
        await this.#write(stop.signal).catch(() => undefined);
        await sleep(WRITE_PAUSE_MS, undefined, stop).catch(() => undefined);
      }
    };
    this.#writer = { stop, done: write() };
  }

  async stopWriter(): Promise<void> {
    this.#writer?.stop.abort();
    await this.#writer?.done;
  }

  /** Waits for an acknowledged write of the long-lived client, and returns its key. It pauses the writer meanwhile. */
  async writeOnce(): Promise<string> {
    const isWriting = this.#writer?.stop.signal.aborted === false;
    await this.stopWriter();
    const key = await this.#site.eventually("the application can write", () => this.#write());
    if (isWriting) this.startWriter();
    return key;
  }

  /** Checks every cache and recipe. `lastKey` is the latest write, and the writer is stopped. */
  async check(lastKey: string): Promise<void> {
    const site = this.#site;
    const caches: Record<string, () => Keys> = {
      "the plain watch": () => this.#plain.keys,
      "the client's watch": () => this.#watched,
      "the client's mirror": () => new Map([...this.#mirror].map(([key, value]) => [`data/${key}`, value])),
    };
    for (const [name, keys] of Object.entries(caches)) {
      await site.eventually(`${name} has the latest write`, () =>
        assert.ok(keys().has(lastKey), "it is silently stale"),
      );
      assertMatches(name, this.#model, keys());
    }
    const stored = (key: string | Buffer) => site.admin.namespace(NAMESPACE).get(key);
    const isHeld = async ({ key, token }: Lock) => (await stored(key))?.createRevision === token;
    await site.eventually("the election has a leader", async () => {
      assert.ok(this.#leadership?.signal.aborted === false, "no candidate has won");
      assert.ok(await isHeld(this.#leadership), "the leader has not noticed that its key is gone");
    });
    await site.eventually("the session has its key", async () => {
      const kv = await stored("service");
      assert.ok(
        kv?.string() === this.#registered,
        `it has registered ${this.#registered}, not ${kv?.string()}`,
      );
    });
    this.#registered = lastKey;
    await site.eventually("the session writes", () => this.#session.register("service", lastKey));
    const lock = this.#lock;
    if (lock !== undefined) {
      await site.eventually("the holder of a lock knows its state", async () =>
        assert.ok(lock.signal.aborted || (await isHeld(lock)), "it has not noticed that its key is gone"),
      );
      await site.eventually("the lock is released", () => lock.release());
    }
    // The name is new, because a restore can bring back a released lock until its lease expires.
    const name = `lock-${this.#writeCount}`;
    this.#lock = await site.eventually("a lock is free", () =>
      this.#client.lock(name, { ttl: LOCK_TTL, waitMs: 10_000 }),
    );
    this.#checkToken("lock", this.#lock);
  }

  close(): void {
    this.#client?.destroy();
    this.#watchClient?.destroy();
    this.disconnect(true);
    for (const server of this.#servers) server.close();
  }

  async #write(signal?: AbortSignal): Promise<string> {
    const model = this.#model;
    const key = `${WRITTEN}${String(++this.#writeCount).padStart(6, "0")}`;
    const seen = model.revision;
    model.possible.add(key);
    const { revision } = await this.#client.put(key, "written", signal ? { signal } : {});
    if (revision <= seen) this.#site.fail(`${key} got revision ${revision}, after revision ${seen} was seen`);
    model.acknowledge(key, "written", revision);
    return key;
  }

  #checkToken(kind: "lock" | "election", { token }: Lock): void {
    const last = this.#tokens[kind];
    if (token <= last) this.#site.fail(`the fencing token of the ${kind} went from ${last} to ${token}`);
    this.#tokens[kind] = token;
  }

  /** Lists and watches, as the client's guide says. */
  async #watch(): Promise<void> {
    const { prefix, CompactedError } = this.#site.options.library;
    const client = this.#watchClient;
    for (;;) {
      const { kvs, header } = await this.#site.eventually("a list succeeds", () =>
        client.kv.range(prefix("data/")),
      );
      this.#watched.clear();
      for (const kv of kvs) this.#watched.set(kv.keyString(), kv.string());
      try {
        for await (const { type, kv } of client.watch(prefix("data/"), {
          startRevision: header.revision + 1,
        })) {
          if (type === "put") this.#watched.set(kv.keyString(), kv.string());
          else this.#watched.delete(kv.keyString());
        }
      } catch (error) {
        if (!(error instanceof CompactedError)) throw error;
      }
    }
  }

  async #listen(port: number): Promise<string> {
    const server = createServer({ allowHalfOpen: true, noDelay: true }, (socket) => {
      const fault = (from: Side): LinkFault | undefined => {
        if (this.#isCutOff) return { kind: "reset" };
        return this.#isDropping && from === "target" ? { kind: "drop" } : undefined;
      };
      const relay: Relay = new Relay(socket, fault, () => this.#relays.delete(relay));
      this.#relays.add(relay);
      relay.open(port, createPrng(1));
    });
    this.#servers.push(server);
    return `127.0.0.1:${await listenOnLoopback(server)}`;
  }
}
