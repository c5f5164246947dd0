/** What the clients of one host share: their loops, and the recording of outcomes and outages. */

import { setTimeout as sleep } from "node:timers/promises";
import {
  LeaseLostError,
  LockLostError,
  type MetaStoreClient,
  MetaStoreError,
} from "../../../src/client/index.ts";
import type { Prng } from "../../../src/lib/prng.ts";
import { between } from "../cluster/nemesis/targets.ts";
import { type Hold, hostNowMs } from "../locks/checks.ts";
import { OutageMeter } from "./availability.ts";
import { type Records, receiptPrefix } from "./checks.ts";

/** The records of all clients of one cluster. */
export interface Journal extends Records {
  readonly holds: Hold[];
  /** The revisions of successful writes, with the times of their responses, in ascending order of both. */
  readonly acknowledgements: { readonly revision: number; readonly atMs: number }[];
  /** The current keys and values, according to `history`. */
  readonly store: Map<string, string>;
  /** The violations that were found while the clients ran. */
  readonly violations: string[];
  count(what: string): void;
}

/** A condition that must become true once the faults and the writes have ended. */
export interface Goal {
  readonly what: string;
  readonly isReached: () => boolean;
}

/** Returns true if a fault can explain `error`. A rejected token, for example, is for the client to handle. */
function isCausedByFault(error: unknown): error is MetaStoreError {
  if (error instanceof LockLostError || error instanceof LeaseLostError) return true;
  if (!(error instanceof MetaStoreError)) return false;
  return error.outcome === "unknown" || error.retryable || error.code === "DEADLINE_EXCEEDED";
}

export class Workload {
  readonly name: string;
  readonly journal: Journal;
  readonly prng: Prng;
  readonly meters = new Map<string, OutageMeter>();
  readonly goals: Goal[] = [];
  readonly #connect: () => MetaStoreClient;
  readonly #clients = new Set<MetaStoreClient>();
  readonly #tasks = new Set<Promise<unknown>>();
  readonly #stopping = new AbortController();
  #idCount = 0;
  #isDestroyed = false;

  constructor(name: string, connect: () => MetaStoreClient, journal: Journal, prng: Prng) {
    this.name = name;
    this.#connect = connect;
    this.journal = journal;
    this.prng = prng;
  }

  /** Aborted when the loops must end. Watches, mirrors, leases and sessions continue until `close()`. */
  get stopping(): AbortSignal {
    return this.#stopping.signal;
  }

  connect(): MetaStoreClient {
    const client = this.#connect();
    this.#clients.add(client);
    return client;
  }

  async disconnect(client: MetaStoreClient): Promise<void> {
    await client.close();
    this.#clients.delete(client);
  }

  meter(operation: string): OutageMeter {
    if (!this.meters.has(operation)) this.meters.set(operation, new OutageMeter());
    return this.meters.get(operation)!;
  }

  nextId(): string {
    return `${this.name}-${++this.#idCount}`;
  }

  violate(text: string): void {
    this.journal.violations.push(`${this.name}: ${text}`);
  }

  /** Returns the highest revision that any client had received in a response by `timeMs`. */
  acknowledgedRevision(timeMs: number): number {
    return this.journal.acknowledgements.findLast(({ atMs }) => atMs <= timeMs)?.revision ?? 0;
  }

  /** Runs `action`. Returns undefined if it fails, and records a violation unless a fault explains the failure. */
  async attempt<T>(operation: string, action: () => Promise<T>): Promise<T | undefined> {
    try {
      return await action();
    } catch (error) {
      if (isCausedByFault(error)) this.meters.get(operation)?.recordFailure(error);
      else if (!this.#isDestroyed)
        this.violate(`${operation} failed with ${error instanceof Error ? error.stack : error}`);
      return undefined;
    }
  }

  /** Calls `write`, which must put `id` under `receiptKey`, and records the outcome that the client reports. */
  async recordWrite<T>(operation: string, write: (receiptKey: string, id: string) => Promise<T>): Promise<T> {
    const id = `${operation} ${this.nextId()}`;
    const record = (outcome: "applied" | "not-applied" | "unknown"): void => {
      this.journal.writes.push({ id, outcome });
      this.journal.count(`${operation}: ${outcome}`);
    };
    try {
      const result = await write(`${receiptPrefix}${this.name}`, id);
      record("applied");
      return result;
    } catch (error) {
      if (error instanceof MetaStoreError) record(error.outcome);
      throw error;
    }
  }

  /** Runs `action` again and again, with a pause of about `pauseMs` after each run. */
  repeat(operation: string, pauseMs: number, action: () => Promise<unknown>): void {
    const loop = async (): Promise<void> => {
      while (!this.stopping.aborted) {
        await this.attempt(operation, action);
        await sleep(between(this.prng, pauseMs / 2, pauseMs * 1.5));
      }
    };
    this.#track(loop());
  }

  /**
   * Starts `action` about every `intervalMs`, and measures the time between its successes. It does not wait for
   * earlier runs, because the timeout of one lost request says nothing about the requests after it.
   */
  probe(operation: string, intervalMs: number, action: () => Promise<unknown>): void {
    const meter = this.meter(operation);
    const measured = () => action().then(() => meter.recordSuccess(hostNowMs()));
    this.repeat(operation, intervalMs, async () => this.#track(this.attempt(operation, measured)));
  }

  /** Ends the loops. `isIdle` becomes true when their last runs have ended. */
  stop(): void {
    this.#stopping.abort();
  }

  get isIdle(): boolean {
    return this.#tasks.size === 0;
  }

  async close(): Promise<void> {
    await Promise.all([...this.#clients].map((client) => this.disconnect(client)));
  }

  /** Ends everything immediately. The calls that fail as a result are not violations. */
  destroy(): void {
    this.#isDestroyed = true;
    this.stop();
    for (const client of this.#clients) client.destroy();
  }

  #track(task: Promise<unknown>): void {
    this.#tasks.add(task);
    void task.then(() => this.#tasks.delete(task));
  }
}
