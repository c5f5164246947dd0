import { setTimeout as sleep } from "node:timers/promises";
import { type ConnectOptions, connect, type MetaStoreClient, prefix } from "../../../../src/client/index.ts";
import { until } from "../../../support/harness/polling.ts";
import { Recorder } from "../workload/recorder.ts";

/**
 * Maps the key of each acknowledged write to its revision. Each key is written once, with its own name as the
 * value.
 */
export type Acknowledged = ReadonlyMap<string, number>;

const KEY_PREFIX = "written/";
const PAUSE_MS = 20;
const PAUSE_AFTER_FAILURE_MS = 100;
const CALL_TIMEOUT_MS = 2_000;
/** Timeout for reading all keys in one response on a busy machine. */
const READ_TIMEOUT_MS = 20_000;

/**
 * Clients that write continuously from `start()` to `stop()`, ignoring failures, and record which writes were
 * acknowledged.
 */
export class Writers {
  /** Counts the successful writes and the errors of the failed writes. */
  readonly recorder = new Recorder();
  readonly #clients: readonly MetaStoreClient[];
  readonly #counts: number[];
  readonly #running: Promise<unknown>;
  #acknowledged = new Map<string, number>();
  /** Incremented by each `rollBackTo()`, so that late responses from the previous cluster can be ignored. */
  #generation = 0;
  #isStopped = false;

  private constructor(count: number, options: ConnectOptions) {
    this.#clients = Array.from({ length: count }, () => connect({ timeoutMs: CALL_TIMEOUT_MS, ...options }));
    this.#counts = this.#clients.map(() => 0);
    this.#running = Promise.all(this.#clients.map((client, writer) => this.#write(client, writer)));
    // `stop()` reports the error.
    this.#running.catch(() => {});
  }

  static start(count: number, endpoints: string, options: ConnectOptions = {}): Writers {
    return new Writers(count, { ...options, endpoints });
  }

  get acknowledged(): Acknowledged {
    return this.#acknowledged;
  }

  /** Waits until every client has completed a write that it started after this call. */
  async waitForProgress(limitMs = 20_000): Promise<void> {
    const before = [...this.#counts];
    // Two writes are needed because the first may already have been in flight.
    await until(
      () => this.#counts.every((count, writer) => count >= before[writer]! + 2),
      "every client makes progress",
      limitMs,
    );
  }

  /** Returns the acknowledged writes up to `revision`, for example the revision of a backup. */
  upTo(revision: number): Acknowledged {
    return new Map([...this.#acknowledged].filter(([, written]) => written <= revision));
  }

  /**
   * Forgets all acknowledged writes except `kept`, after the operator has deliberately discarded data. No
   * member that still has the discarded writes may be running.
   *
   * @returns The number of writes that were forgotten.
   */
  rollBackTo(kept: Acknowledged): number {
    const before = this.#acknowledged.size;
    this.#acknowledged = new Map(kept);
    this.#generation += 1;
    return before - kept.size;
  }

  /** Returns a description of each acknowledged write that is missing or has another value or revision. */
  async findLostWrites(client: MetaStoreClient = this.#clients[0]!): Promise<string[]> {
    const expected = [...this.#acknowledged];
    const { kvs } = await client.kv.range(prefix(KEY_PREFIX), { timeoutMs: READ_TIMEOUT_MS });
    const found = new Map(kvs.map((kv) => [kv.keyString(), kv]));
    return expected.flatMap(([key, revision]) => {
      const kv = found.get(key);
      if (kv?.string() === key && kv.revision === revision) return [];
      return [
        `${key}, written at revision ${revision}, is ${kv === undefined ? "missing" : `at revision ${kv.revision}`}`,
      ];
    });
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    try {
      await this.#running;
    } finally {
      for (const client of this.#clients) client.destroy();
    }
  }

  async #write(client: MetaStoreClient, writer: number): Promise<void> {
    for (let serial = 1; !this.#isStopped; serial++) {
      const [key, era] = [`${KEY_PREFIX}${writer}/${serial}`, this.#generation];
      try {
        const { header } = await client.kv.put(key, key);
        this.recorder.count("put", "ok");
        this.#counts[writer]! += 1;
        // Ignore a late response from a member whose data has been discarded since.
        if (era === this.#generation) this.#acknowledged.set(key, header.revision);
        await sleep(PAUSE_MS);
      } catch (error) {
        this.recorder.recordFailure("put", error);
        await sleep(PAUSE_AFTER_FAILURE_MS);
      }
    }
  }
}
