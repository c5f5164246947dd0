import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import {
  type ConnectOptions,
  compare,
  connect,
  type MetaStoreClient,
  MetaStoreError,
  op,
  type Watcher,
} from "../../../src/client/index.ts";
import { type FakeNetwork, startFakeNetwork, stopFakeNetworks } from "../../support/harness/fake-network.ts";
import { findProgram } from "../../support/harness/index.ts";
import { skip } from "../../support/harness/skip.ts";
import { Cluster } from "./harness/index.ts";

const key = "survival/count";
const reconnects = 50;
/** Maximum time for which a watch may emit neither an event nor "disconnected", under any fault. */
const silenceMsMax = 5_000;
const root = { name: "root", password: "pw" };

/**
 * Increments `key`, one revision per value, until it is stopped. After a lost response, it reads the key to
 * learn the current value.
 */
class Counter {
  count = 0;
  #isStopped = false;
  readonly #client: MetaStoreClient;
  readonly #running: Promise<void>;

  constructor(client: MetaStoreClient) {
    this.#client = client;
    this.#running = this.#run();
  }

  stop(): Promise<void> {
    this.#isStopped = true;
    return this.#running;
  }

  async #run(): Promise<void> {
    while (!this.#isStopped) {
      try {
        const before = compare.value(key).equals(String(this.count));
        const next = op.put(key, String(this.count + 1));
        await this.#client.txn({ if: [before], then: [next] }, { timeoutMs: 1_500 });
        this.count = Number((await this.#client.get(key))!.string());
      } catch (error) {
        if (!(error instanceof MetaStoreError)) throw error;
      }
      await sleep(20);
    }
  }
}

/** Records what an application observes of one watch and one lease. */
class Observer {
  readonly seen: number[] = [];
  /** Longest interval without an event or a "disconnected" notification, in milliseconds. */
  silenceMs = 0;
  lastRevision = 0;
  readonly watcher: Watcher;
  readonly failures: Error[] = [];
  #lastActivityMs = performance.now();

  constructor(client: MetaStoreClient, lease: bigint, startRevision: number) {
    this.watcher = client.watch(key, { startRevision });
    this.watcher.on("event", ({ kv, revision }) => {
      this.seen.push(Number(kv.string()));
      this.lastRevision = revision;
      this.#recordActivity();
    });
    this.watcher.on("disconnected", () => this.#recordActivity());
    this.watcher.on("error", (error) => this.failures.push(error));
    client.leases.keepAlive(lease).on("lost", (error) => this.failures.push(error));
  }

  #recordActivity(): void {
    const nowMs = performance.now();
    this.silenceMs = Math.max(this.silenceMs, nowMs - this.#lastActivityMs);
    this.#lastActivityMs = nowMs;
  }
}

/**
 * Injects the faults in turn: dropped connections, a compaction, paused members and a leadership transfer.
 */
async function injectFaults(
  cluster: Cluster,
  networks: readonly FakeNetwork[],
  direct: MetaStoreClient,
  observer: Observer,
) {
  for (let i = 0; i < reconnects; i++) {
    const recreated = once(observer.watcher, "created");
    for (const network of networks) network.resetAll();
    await recreated;
    await sleep(10 * (i % 10));
    if (i === reconnects / 2) await direct.kv.compact(observer.lastRevision);
  }
  // Pause every member in turn, which covers both the member that serves the watch and the leader.
  for (const member of cluster.members) {
    member.pause();
    await sleep(silenceMsMax + 1_000);
    member.resume();
    await sleep(1_000);
  }
  const statuses = await direct.maintenance.endpointStatus();
  const follower = statuses.find(
    ({ status }) => status !== undefined && status.leader !== status.header!.memberId,
  );
  await direct.maintenance.moveLeader(follower!.status!.header!.memberId);
  await sleep(2_000);
}

async function assertWatchAndLeaseSurvive(cluster: Cluster, options: ConnectOptions): Promise<void> {
  const direct = connect({ ...options, endpoints: cluster.members.map(({ endpoint }) => endpoint) });
  const networks = await Promise.all(
    cluster.members.map(({ endpoint }) => startFakeNetwork(Number(endpoint.split(":")[1]))),
  );
  const client = connect({ ...options, endpoints: networks.map(({ endpoint }) => endpoint) });
  try {
    const { header } = await direct.kv.put(key, "0");
    const { id } = await client.leases.grant(10);
    await client.kv.put("survival/lease", "", { lease: id });
    const observer = new Observer(client, id, header.revision + 1);
    const counter = new Counter(direct);
    await injectFaults(cluster, networks, direct, observer);
    await counter.stop();
    await sleep(500);
    assert.deepEqual(observer.failures, []);
    assert.deepEqual(
      observer.seen,
      Array.from({ length: counter.count }, (_, index) => index + 1),
    );
    assert.ok(observer.silenceMs < silenceMsMax, `the watch was silent for ${observer.silenceMs} ms`);
    assert.equal((await direct.get("survival/lease"))?.version, 1);
  } finally {
    client.destroy();
    direct.destroy();
  }
}

describe(`Client library under ${reconnects} reconnects and other cluster faults`, function () {
  this.timeout(180_000);
  let folder = "";
  let cluster: Cluster | undefined;
  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), "metastore-client-"));
  });
  afterEach(async () => {
    stopFakeNetworks();
    await cluster?.close();
    rmSync(folder, { recursive: true, force: true });
  });

  it("delivers every watch event once and keeps a lease alive when the servers are MetaStore", async () => {
    cluster = await Cluster.start({ kind: "metastore", size: 3, folder, isProxied: false });
    await assertWatchAndLeaseSurvive(cluster, {});
  });

  it("delivers every watch event once and keeps a lease alive when the servers are etcd and auth tokens expire after 3 s", async function () {
    const program = process.env["ETCD_PROGRAM"] ?? findProgram("etcd");
    if (program === undefined) skip(this, "etcd is not on the PATH");
    const flags = ["--auth-token-ttl", "3"];
    cluster = await Cluster.start({ kind: "etcd", size: 3, folder, isProxied: false, program, flags });
    const endpoint = cluster.members[0]!.endpoint;
    for (const command of ["user add root:pw", "user grant-role root root", "auth enable"]) {
      execFileSync(join(dirname(program), "etcdctl"), ["--endpoints", endpoint, ...command.split(" ")], {
        stdio: "ignore",
      });
    }
    await assertWatchAndLeaseSurvive(cluster, { user: root });
  });
});
