/**
 * The soak test's load on one member. Its rate is fixed and its data set is bounded, so the member has no reason to grow.
 * Names of locks, leased keys and jobs are never reused, which reveals anything that a member keeps for each name.
 */

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { medianOf, quantile } from "../../../bench/harness/statistics.ts";
import {
  type ConnectOptions,
  compare,
  connect,
  type MetaStoreClient,
  MetaStoreError,
  OutcomeUnknownError,
  op,
  prefix,
} from "../../../src/client/index.ts";
import type { Prng } from "../../../src/lib/prng.ts";
import { LedgerEntry } from "./ledger.ts";
import type { Readings } from "./measures.ts";

/** The prefix of the workload's keys, and a prefix whose quota is used up. */
export const APP_PREFIX = "app/";
export const FULL_PREFIX = "full/";

/** Operations per second on each member. */
export const rates = {
  put: 16,
  txn: 8,
  get: 20,
  list: 1,
  job: 2,
  watch: 2,
  lease: 1,
  lock: 0.5,
  login: 1,
  rejection: 1,
};
export type Operation = keyof typeof rates;
export const operations = Object.keys(rates) as Operation[];

const KEY_COUNT = 200;
const VALUE_BYTES_MAX = 4_096;
const LEASE_TTL_SECONDS = 5;
const WAIT_MS = 5_000;

export class Workload {
  readonly succeeded = Object.fromEntries(operations.map((name) => [name, 0])) as Record<Operation, number>;
  /** The wrong results, and the errors that no fault explains. */
  readonly errors: unknown[] = [];
  /** Number of operations that have failed, by operation and error code. */
  readonly failed: Record<string, number> = {};
  readonly entries: readonly LedgerEntry[];
  readonly #prefix: string;
  readonly #options: ConnectOptions;
  readonly #client: MetaStoreClient;
  readonly #prng: Prng;
  /** The entries that have no request in flight. */
  readonly #idle: LedgerEntry[];
  #latencies = { read: [] as number[], write: [] as number[] };
  #nameCount = 0;

  constructor(name: string, options: ConnectOptions, prng: Prng) {
    this.#prefix = `${APP_PREFIX}${name}/`;
    this.#options = options;
    this.#client = connect(options);
    this.#prng = prng;
    this.entries = Array.from({ length: KEY_COUNT }, (_, at) => new LedgerEntry(`${this.#prefix}keys/${at}`));
    this.#idle = [...this.entries];
  }

  /** Starts operations at their rates until `stop` is aborted, and waits for them. An entry in `errors` aborts it. */
  async run(stop: AbortController): Promise<void> {
    const pending = new Set<Promise<unknown>>();
    const repeat = async (name: Operation): Promise<void> => {
      for (let dueMs = performance.now(); !stop.signal.aborted; await sleep(dueMs - performance.now())) {
        // The intervals vary, so that the operations do not start in step.
        dueMs += this.#prng.below(Math.round(2_000 / rates[name]) + 1);
        const running: Promise<unknown> = this.#operations[name]()
          .then(() => this.succeeded[name]++)
          .catch((error) => {
            const kind = `${name} ${error.etcdCode ?? error.code}`;
            this.failed[kind] = (this.failed[kind] ?? 0) + 1;
            if (isCausedByFault(error)) return;
            this.errors.push(error);
            stop.abort();
          })
          .finally(() => pending.delete(running));
        pending.add(running);
      }
    };
    await Promise.all(operations.map(repeat));
    await Promise.all(pending);
    this.#client.destroy();
  }

  /** Returns the latencies of the puts and gets that start and succeed within the next `durationMs`. */
  async readLatencies(durationMs: number): Promise<Readings> {
    this.#latencies = { read: [], write: [] };
    await sleep(durationMs);
    const { read, write } = this.#latencies;
    if (read.length === 0 || write.length === 0) return {};
    const all = [...read, ...write].sort((left, right) => left - right);
    return { read: medianOf(read), write: medianOf(write), tail: quantile(all, 0.99) };
  }

  readonly #operations: Record<Operation, () => Promise<unknown>> = {
    put: () =>
      this.#withEntry(async (entry) => {
        const value = this.#newValue();
        const put = () => this.#client.kv.put(entry.key, value, { previous: true });
        const { header, previous } = await this.#timed("write", put);
        entry.observe(previous);
        entry.acknowledge(header.revision, value);
      }),
    txn: () =>
      this.#withEntry(async (entry) => {
        const value = this.#newValue();
        const { header, succeeded, responses } = await this.#client.txn({
          if: [compare.revision(entry.key).equals(entry.revision)],
          then: [op.get(entry.key), op.put(entry.key, value)],
          else: [op.get(entry.key)],
        });
        assert.ok(responses[0]?.type === "get");
        entry.observe(responses[0].kvs[0]);
        if (succeeded) entry.acknowledge(header.revision, value);
      }),
    get: () =>
      this.#withEntry(async (entry) =>
        entry.observe(await this.#timed("read", () => this.#client.get(entry.key))),
      ),
    list: async () => {
      for await (const _ of this.#client.list(prefix(`${this.#prefix}keys/1`), { pageSize: 40 }));
    },
    job: async () => {
      const key = this.#newName("jobs");
      try {
        await this.#client.create(key, this.#newValue());
        await sleep(this.#prng.below(WAIT_MS));
        assert.equal((await this.#client.delete(key)).deleted, 1, `${key} was acknowledged but is missing`);
      } catch (error) {
        // The timeout outlasts every fault, because a key that stays would be growth.
        await this.#client.delete(key, { timeoutMs: 120_000 });
        throw error;
      }
    },
    watch: async () => {
      const target = this.#prng.below(2) === 0 ? prefix(`${this.#prefix}keys/1`) : this.#newName("absent");
      const startRevision = this.entries[this.#prng.below(KEY_COUNT)]!.revision;
      const watcher = this.#client.watch(target, { previous: true, startRevision });
      const timer = setTimeout(() => watcher.cancel(), WAIT_MS + this.#prng.below(WAIT_MS));
      try {
        await watcher.created;
        for await (const _ of watcher);
      } finally {
        clearTimeout(timer);
      }
    },
    lease: async () => {
      const { leases } = this.#client;
      const { id } = await leases.grant(LEASE_TTL_SECONDS);
      await this.#client.put(this.#newName("leased"), this.#newValue(), { lease: id });
      const keepAlive = leases.keepAlive(id);
      await sleep(this.#prng.below(WAIT_MS));
      keepAlive.stop();
      // The other leases expire.
      if (this.#prng.below(2) === 0) await leases.revoke(id);
    },
    lock: async () => {
      const name = this.#newName("locks");
      const options = { ttl: 2 * LEASE_TTL_SECONDS, waitMs: WAIT_MS };
      const hold = () =>
        this.#client.withLock(name, (lock) => lock.put(`${this.#prefix}holder`, name), options);
      await Promise.all([hold(), hold()]);
    },
    login: async () => {
      const client = connect(this.#options);
      try {
        const { id } = await client.leases.grant(LEASE_TTL_SECONDS);
        client.leases.keepAlive(id);
        client.watch(prefix(`${this.#prefix}jobs/`)).created.catch(() => {});
        await sleep(this.#prng.below(1_000));
      } finally {
        // The member must clean up after a client that leaves with open streams.
        client.destroy();
      }
    },
    rejection: async () => {
      const [start, code] = this.#prng.below(2)
        ? [FULL_PREFIX, "quotaExceeded"]
        : ["other/", "permissionDenied"];
      const key = `${start}${this.#newName("rejected")}`;
      try {
        await this.#client.put(key, "");
      } catch (error) {
        if ((error as MetaStoreError).etcdCode === code) return;
        throw error;
      }
      assert.fail(`the put of ${key} was not rejected with ${code}`);
    },
  };

  async #withEntry(use: (entry: LedgerEntry) => Promise<void>): Promise<void> {
    // While the member is down, pending requests can occupy all keys.
    while (this.#idle.length === 0) await sleep(100);
    const entry = this.#idle.splice(this.#prng.below(this.#idle.length), 1)[0]!;
    try {
      await use(entry);
    } catch (error) {
      if (error instanceof OutcomeUnknownError) entry.addUnknownWrite();
      throw error;
    } finally {
      this.#idle.push(entry);
    }
  }

  async #timed<T>(kind: "read" | "write", request: () => Promise<T>): Promise<T> {
    const [latencies, startMs] = [this.#latencies[kind], performance.now()];
    const result = await request();
    latencies.push(performance.now() - startMs);
    return result;
  }

  /** Returns a value that cannot be compressed, so that keeping it takes disk space. */
  #newValue(): Buffer {
    return randomBytes(1 + this.#prng.below(VALUE_BYTES_MAX));
  }

  #newName(kind: string): string {
    return `${this.#prefix}${kind}/${this.#nameCount++}`;
  }
}

/** Returns false for errors that no fault explains. A full quota would mean that its counter has grown. */
function isCausedByFault(error: unknown): boolean {
  return error instanceof MetaStoreError && !["quotaExceeded", "noSpace"].includes(error.etcdCode ?? "");
}
