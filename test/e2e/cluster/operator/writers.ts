import { setTimeout as sleep } from "node:timers/promises";
import { connect, type MetaStoreClient, prefix } from "../../../../src/client/index.ts";
import { until } from "../harness/index.ts";
import { Recorder } from "../workload/recorder.ts";

/** The revision of each acknowledged write by its key: a key is written once, and holds its own name. */
export type Acknowledged = ReadonlyMap<string, number>;

const KEY_PREFIX = "written/";
const PAUSE_MS = 20;
const PAUSE_AFTER_FAILURE_MS = 100;
const CALL_TIMEOUT_MS = 2_000;
/** The whole store in one answer, on a busy machine. */
const READ_TIMEOUT_MS = 20_000;

/** Clients that write from start() to stop(), whatever becomes of the cluster, and remember what it acknowledged. */
export class Writers {
  /** What clients were told when a write failed. */
  readonly recorder = new Recorder();
  readonly #clients: readonly MetaStoreClient[];
  readonly #counts: number[];
  readonly #running: Promise<unknown>;
  #acknowledged = new Map<string, number>();
  /** Becomes another one when the operator goes back to a backup. */
  #generation = 0;
  #isStopped = false;

  private constructor(count: number, endpoints: string) {
    this.#clients = Array.from({ length: count }, () => connect({ endpoints, timeoutMs: CALL_TIMEOUT_MS }));
    this.#counts = this.#clients.map(() => 0);
    this.#running = Promise.all(this.#clients.map((client, writer) => this.#write(client, writer)));
    // stop() tells of it.
    this.#running.catch(() => {});
  }

  static start(count: number, endpoints: string): Writers {
    return new Writers(count, endpoints);
  }

  get acknowledged(): Acknowledged {
    return this.#acknowledged;
  }

  /** Waits until each client has had a write acknowledged that it began from now on. */
  async waitForProgress(limitMs = 20_000): Promise<void> {
    const before = [...this.#counts];
    // The first one may have been under way.
    await until("every client writes", limitMs, () =>
      this.#counts.every((count, writer) => count >= before[writer]! + 2),
    );
  }

  /** What was acknowledged up to a revision, such as that of a backup. */
  upTo(revision: number): Acknowledged {
    return new Map([...this.#acknowledged].filter(([, written]) => written <= revision));
  }

  /**
   * The operator gives up all but `kept`, with the disks that it was on. No member that has more than that may run. Answers
   * how many writes are gone.
   */
  rollBackTo(kept: Acknowledged): number {
    const before = this.#acknowledged.size;
    this.#acknowledged = new Map(kept);
    this.#generation += 1;
    return before - kept.size;
  }

  /** Acknowledged writes that are not there as they were written. */
  async findLostWrites(client: MetaStoreClient = this.#clients[0]!): Promise<string[]> {
    const expected = [...this.#acknowledged];
    const { kvs } = await client.kv.range(prefix(KEY_PREFIX), { timeoutMs: READ_TIMEOUT_MS });
    const found = new Map(kvs.map((kv) => [kv.keyString(), kv]));
    return expected.flatMap(([key, revision]) => {
      const kv = found.get(key);
      if (kv?.string() === key && kv.modRevision === revision) return [];
      return [`${key} of revision ${revision} is ${kv === undefined ? "gone" : `of ${kv.modRevision}`}`];
    });
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    try {
      await this.#running;
    } finally {
      for (const client of this.#clients) client.close();
    }
  }

  async #write(client: MetaStoreClient, writer: number): Promise<void> {
    for (let serial = 1; !this.#isStopped; serial++) {
      const [key, era] = [`${KEY_PREFIX}${writer}/${serial}`, this.#generation];
      try {
        const { header } = await client.kv.put(key, key);
        this.recorder.count("put", "ok");
        this.#counts[writer]! += 1;
        // By a member that is gone: its answer came late.
        if (era === this.#generation) this.#acknowledged.set(key, header.revision);
        await sleep(PAUSE_MS);
      } catch (error) {
        this.recorder.failed("put", error);
        await sleep(PAUSE_AFTER_FAILURE_MS);
      }
    }
  }
}
