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
/** The client may say nothing for so long, whatever happens. */
const silenceMsMax = 5_000;
const root = { name: "root", password: "pw" };

/** Counts up `key`, one revision for each number, until it is stopped; an answer that was lost is looked up. */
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
        await this.#client.kv.txn({ timeoutMs: 1_500 }).if(before).do(next).commit();
        this.count = Number((await this.#client.kv.get(key))!.string());
      } catch (error) {
        if (!(error instanceof MetaStoreError)) throw error;
      }
      await sleep(20);
    }
  }
}

/** What the user of a client sees of one watch and one lease. */
class Witness {
  readonly seen: number[] = [];
  /** Longest time without an event, or a word on why there is none. */
  silenceMs = 0;
  lastRevision = 0;
  readonly watcher: Watcher;
  readonly failures: Error[] = [];
  #heardMs = performance.now();

  constructor(client: MetaStoreClient, lease: bigint, startRevision: number) {
    this.watcher = client.watch(key, { startRevision });
    this.watcher.on("event", ({ kv, revision }) => {
      this.seen.push(Number(kv.string()));
      this.lastRevision = revision;
      this.#heard();
    });
    this.watcher.on("disconnected", () => this.#heard());
    this.watcher.on("error", (error) => this.failures.push(error));
    client.lease.keepAlive(lease).on("lost", (error) => this.failures.push(error));
  }

  #heard(): void {
    const nowMs = performance.now();
    this.silenceMs = Math.max(this.silenceMs, nowMs - this.#heardMs);
    this.#heardMs = nowMs;
  }
}

/** Everything that the title promises, one after the other. */
async function trouble(
  cluster: Cluster,
  networks: readonly FakeNetwork[],
  direct: MetaStoreClient,
  witness: Witness,
) {
  for (let i = 0; i < reconnects; i++) {
    const again = once(witness.watcher, "created");
    for (const network of networks) network.cut();
    await again;
    await sleep(10 * (i % 10));
    if (i === reconnects / 2) await direct.kv.compact(witness.lastRevision);
  }
  // One of them has the watch, and one leads.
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

async function survive(cluster: Cluster, options: ConnectOptions): Promise<void> {
  const direct = connect({ ...options, endpoints: cluster.members.map(({ endpoint }) => endpoint) });
  const networks = await Promise.all(
    cluster.members.map(({ endpoint }) => startFakeNetwork(Number(endpoint.split(":")[1]))),
  );
  const client = connect({ ...options, endpoints: networks.map(({ endpoint }) => endpoint) });
  try {
    const { header } = await direct.kv.put(key, "0");
    const { id } = await client.lease.grant(10);
    await client.kv.put("survival/lease", "", { lease: id });
    const witness = new Witness(client, id, header.revision + 1);
    const counter = new Counter(direct);
    await trouble(cluster, networks, direct, witness);
    await counter.stop();
    await sleep(500);
    assert.deepEqual(witness.failures, []);
    assert.deepEqual(
      witness.seen,
      Array.from({ length: counter.count }, (_, index) => index + 1),
    );
    assert.ok(witness.silenceMs < silenceMsMax, `silent for ${witness.silenceMs} ms`);
    assert.equal((await direct.kv.get("survival/lease"))?.version, 1);
  } finally {
    client.close();
    direct.close();
  }
}

describe(`A watch and a lease live through ${reconnects} reconnects, a compaction, paused members and a change of leader`, function () {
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

  it("on MetaStore", async () => {
    cluster = await Cluster.start({ kind: "metastore", size: 3, folder, isProxied: false });
    await survive(cluster, {});
  });

  it("on etcd with authentication, whose tokens grow old in 3 s", async function () {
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
    await survive(cluster, { user: root });
  });
});
