/** Writes new keys through the release's Service, and observes whether a majority of the voting members is running. */
import { get } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { type MetaStoreClient, prefix } from "../../../../src/client/index.ts";
import { connector, SERVICE_HOST } from "./release.ts";

/** The prefix that the guide gives its application. */
export const KEY_PREFIX = "webapp/";
const WRITE_INTERVAL_MS = 100;
const CALL_TIMEOUT_MS = 5_000;
const PROBE_INTERVAL_MS = 500;
const PROBE_TIMEOUT_MS = 10_000;

/** What the workload has observed during one step of the scenario. */
export interface Observations {
  acknowledgedCount: number;
  failedCount: number;
  /** The longest time between two acknowledged writes. */
  pauseMsMax: number;
  /** A description of each probe that found no majority. */
  readonly quorumLosses: string[];
}

const noObservations = (): Observations => ({
  acknowledgedCount: 0,
  failedCount: 0,
  pauseMsMax: 0,
  quorumLosses: [],
});

/** Returns true if a member with data runs on this host, whether or not it has a leader. */
function isRunning(host: string): Promise<boolean> {
  const options = { agent: false, signal: AbortSignal.timeout(PROBE_TIMEOUT_MS) };
  return new Promise((resolve) => {
    get(`http://${host}:2381/health?serializable=true`, options, (response) =>
      resolve(response.resume().statusCode === 200),
    ).on("error", () => resolve(false));
  });
}

/** Returns the workload's keys that a client can read. */
export async function storedKeys(client: MetaStoreClient, serializable = false): Promise<Set<string>> {
  const { kvs } = await client.kv.range(prefix(KEY_PREFIX), { keysOnly: true, serializable });
  return new Set(kvs.map(({ key }) => key.toString()));
}

export class Workload {
  /** The time of each acknowledgement, by key. A write that has failed may have been applied, so it is not checked. */
  readonly acknowledged = new Map<string, number>();
  #observations = noObservations();
  #client: MetaStoreClient | undefined;
  #voters: readonly string[] = [];
  #lastWriteMs: number | undefined;
  #isStopped = false;
  #loops: Promise<unknown> | undefined;

  async start(): Promise<void> {
    await this.reconnect();
    this.#loops = Promise.all([
      this.#repeat(WRITE_INTERVAL_MS, () => this.#write()),
      this.#repeat(PROBE_INTERVAL_MS, () => this.#listVoters()),
      // A probe that waits for a dead node must not delay the next one.
      this.#repeat(PROBE_INTERVAL_MS, () => void this.#probeVoters()),
    ]);
  }

  get client(): MetaStoreClient {
    return this.#client!;
  }

  /** Moves to a new client, which uses TLS if the release now offers it. */
  async reconnect(): Promise<void> {
    const previous = this.#client;
    this.#client = (await connector())(SERVICE_HOST);
    await previous?.close();
  }

  /** Returns the observations since the previous call. */
  takeObservations(): Observations {
    const observations = this.#observations;
    this.#observations = noObservations();
    return observations;
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#client?.destroy();
    await this.#loops;
  }

  async #repeat(intervalMs: number, action: () => unknown): Promise<void> {
    for (; !this.#isStopped; await sleep(intervalMs)) await action();
  }

  async #write(): Promise<void> {
    const key = `${KEY_PREFIX}${new Date().toISOString()}`;
    try {
      await this.client.kv.put(key, "value", { timeoutMs: CALL_TIMEOUT_MS });
    } catch {
      this.#observations.failedCount++;
      return;
    }
    const nowMs = performance.now();
    this.acknowledged.set(key, nowMs);
    this.#observations.acknowledgedCount++;
    this.#observations.pauseMsMax = Math.max(
      this.#observations.pauseMsMax,
      nowMs - (this.#lastWriteMs ?? nowMs),
    );
    this.#lastWriteMs = nowMs;
  }

  async #listVoters(): Promise<void> {
    // Without a quorum the membership cannot change, so the previous list stays valid.
    const list = await this.client.cluster.memberList({ timeoutMs: CALL_TIMEOUT_MS }).catch(() => undefined);
    if (list === undefined) return;
    this.#voters = list.members
      .filter((each) => !each.isLearner)
      .map((each) => new URL(each.peerUrls[0]!).hostname);
  }

  async #probeVoters(): Promise<void> {
    const [voters, { quorumLosses }, time] = [this.#voters, this.#observations, new Date().toISOString()];
    const results = await Promise.all(voters.map(isRunning));
    const down = voters.filter((_, i) => !results[i]).map((host) => host.split(".")[0]);
    if (down.length > 0 && down.length >= voters.length / 2)
      quorumLosses.push(`${time}: ${down.join(" and ")} of ${voters.length} voting members did not respond`);
  }
}
