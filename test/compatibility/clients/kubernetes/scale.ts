/**
 * Measures a store under a Kubernetes control plane that creates, lists and deletes pods on simulated nodes.
 *
 * Usage: `npm test -- kubernetes-scale [--nodes N] [--pods N] [--server metastore,rocksdb,etcd] [--limit-minutes N]`
 *
 * A run creates the nodes, and Deployments of 100 pods each. Once all pods are running, it lists them from the watch cache, and
 * through a second API server that has no cache. It then kills and restarts the first API server, and deletes the Deployments. The
 * API server compacts the store every five seconds. A run fails if a request to the store fails, if a list or the store has other
 * pods than expected, if the store was never compacted, or if the controllers make no progress for three minutes.
 *
 * To leave CPU time for the store, Kubernetes runs at `nice 5` with `GOGC=200`, and without scheduler scoring, leader election, or
 * priority and fairness. Each node writes its status only once, and holds 110 pods.
 *
 * It needs Linux, and kwok and Kubernetes' server binaries on the PATH, which .ci/install-tools installs.
 *
 * The printed latencies are kube-apiserver's `etcd_request_duration_seconds`, so they include the time that it waits for a core.
 */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import {
  checkBuild,
  findProgram,
  prefixEnd,
  RawClient,
  ServerProcess,
} from "../../../support/harness/index.ts";
import { untilSucceeds } from "../../../support/harness/polling.ts";
import { usageOf } from "../../../support/harness/server-process.ts";
import type { ApiServer } from "./api-server.ts";
import { ControlPlane, missingControlPlane, startApiServer } from "./control-plane.ts";
import { type Phase, type ScaleResult, type ServerName, serverTitles, tablesOf } from "./scale-report.ts";
import { StoreRequests } from "./store-requests.ts";
import { listRows, PODS, PODS_PER_NODE_MAX, Workload } from "./workload.ts";

/** Interval at which kube-apiserver compacts the store. With the default of five minutes, a short run would never compact. */
const COMPACTION = "5s";
/** The page size of kubectl and of the controllers. */
const PAGE_SIZE = 500;
/** Time that a restarted API server may take to fill its watch cache. Until then, it rejects large lists. */
const CACHE_FILL_MS_MAX = 180_000;

const { values: flags } = parseArgs({
  options: {
    nodes: { type: "string", default: "100" },
    pods: { type: "string", default: "3000" },
    server: { type: "string", default: Object.keys(serverTitles).join() },
    "limit-minutes": { type: "string", default: "60" },
  },
});

function positiveInteger(flag: "nodes" | "pods" | "limit-minutes"): number {
  if (/^[1-9]\d*$/.test(flags[flag])) return Number(flags[flag]);
  throw new Error(`--${flag} must be a positive integer, got "${flags[flag]}"`);
}

function serverNameOf(text: string): ServerName {
  if (Object.hasOwn(serverTitles, text)) return text as ServerName;
  throw new Error(`--server must list some of ${Object.keys(serverTitles).join(", ")}, got "${text}"`);
}

/** Lists the pods, checks that all of them are running, and returns their names. */
async function runningPods(server: ApiServer, pageSize?: number): Promise<string> {
  const rows = await listRows(server, PODS, pageSize);
  const names = rows.filter(([, , status]) => status === "Running").map(([name]) => name);
  assert.deepEqual({ listed: rows.length, running: new Set(names).size }, { listed: pods, running: pods });
  return names.sort().join();
}

/** One run of the workload on one store. */
class Trial {
  readonly #store: ServerProcess;
  readonly #client: RawClient;
  readonly #phases: Phase[] = [];
  readonly #requests = new StoreRequests();
  /** The functions that stop what this run has started. */
  readonly #stops: (() => Promise<void>)[] = [];
  #sizeBytesMax = 0;

  constructor(store: ServerProcess) {
    this.#store = store;
    this.#client = new RawClient(store.endpoint);
  }

  async run(server: ServerName): Promise<ScaleResult> {
    const { folder, endpoint } = this.#store;
    const plane = await this.#phase("Start the control plane", () =>
      ControlPlane.start(join(folder, "kubernetes"), endpoint, { "etcd-compaction-interval": COMPACTION }),
    );
    this.#stops.push(() => plane.stop());
    const { apiServer } = plane;
    const workload = new Workload(plane);
    await this.#phase("Create the nodes", () => workload.createNodes(nodes));
    await this.#assertKeys("/registry/minions/", nodes);
    await this.#phase("Create the pods", () => workload.createPods(pods));
    await this.#assertKeys("/registry/pods/", pods);

    const names = await this.#phase("List from the watch cache", () => runningPods(apiServer, PAGE_SIZE));
    const assertSamePods = async (listing: Promise<string>): Promise<void> =>
      assert.ok((await listing) === names, "the list contains other pods than the first list");
    const uncached = await this.#phase("Start an API server without a cache", () =>
      startApiServer(join(folder, "uncached"), endpoint, {
        "watch-cache": false,
        "etcd-compaction-interval": 0,
      }),
    );
    this.#stops.push(() => uncached.stop());
    await this.#phase("List from the store, in pages", () =>
      assertSamePods(runningPods(uncached, PAGE_SIZE)),
    );
    await this.#phase("List from the store, at once", () => assertSamePods(runningPods(uncached)));
    await this.#requests.collect(uncached);
    await uncached.stop();

    await this.#requests.collect(apiServer);
    const cpuBeforeRestartMs = usageOf(apiServer.program.process.pid!).cpuMs;
    await this.#phase("Restart the API server", async () => {
      await apiServer.restart();
      await assertSamePods(untilSucceeds(() => runningPods(apiServer), CACHE_FILL_MS_MAX));
    });
    await this.#phase("Delete the pods", () => workload.deletePods());
    await this.#assertKeys("/registry/pods/", 0);
    await this.#requests.collect(apiServer);
    assert.deepEqual(this.#requests.failures(), []);
    assert.ok(this.#requests.latencies().length > 0, "the API server reported no requests to the store");
    assert.ok(
      (await this.#metric("etcd_debugging_mvcc_compact_revision")) > 0,
      "the store was never compacted",
    );

    return {
      server,
      phases: this.#phases,
      kubernetesCpuMs: cpuBeforeRestartMs + plane.cpuMs(),
      residentBytesMax: usageOf(this.#store.pid).residentBytesMax,
      sizeBytesMax: this.#sizeBytesMax,
      revisions: (await this.#client.range("revision")).revision,
      latencies: this.#requests.latencies(),
    };
  }

  async stop(): Promise<void> {
    for (const stop of this.#stops) await stop();
    this.#client.close();
    await this.#store.stop();
  }

  async #phase<T>(title: string, work: () => Promise<T>): Promise<T> {
    const [startMs, startCpuMs] = [performance.now(), this.#store.usage().cpuMs];
    const result = await work();
    const elapsedMs = Math.round(performance.now() - startMs);
    const storeCpuMs = this.#store.usage().cpuMs - startCpuMs;
    this.#phases.push({ title, elapsedMs, storeCpuMs });
    this.#sizeBytesMax = Math.max(this.#sizeBytesMax, await this.#metric("etcd_mvcc_db_total_size_in_bytes"));
    console.log(`ok   ${title} (${elapsedMs} ms; the store used ${storeCpuMs} ms of CPU)`);
    return result;
  }

  async #metric(name: string): Promise<number> {
    return Number(new RegExp(`^${name} (\\S+)$`, "m").exec(await this.#store.metrics())?.[1]);
  }

  async #assertKeys(prefix: string, expected: number): Promise<void> {
    const count = await this.#client.count(prefix, prefixEnd(prefix));
    assert.equal(count, expected, `the store has ${count} keys under ${prefix}, expected ${expected}`);
  }
}

/** Runs the workload on a new store. Returns undefined if the run fails. */
async function measure(server: ServerName): Promise<ScaleResult | undefined> {
  console.log(`--- ${serverTitles[server]}: ${nodes} nodes, ${pods} pods`);
  const folder = mkdtempSync(join(tmpdir(), "metastore-kubernetes-scale-"));
  const trial = new Trial(
    await ServerProcess.start({
      kind: server === "etcd" ? "etcd" : "metastore",
      folder,
      flags: server === "rocksdb" ? ["--storage=rocksdb"] : [],
    }),
  );
  const limit = sleep(limitMinutes * 60_000, undefined, { ref: false }).then(() => {
    throw new Error(
      `the run did not finish within ${limitMinutes} minutes; raise --limit-minutes or lower --pods`,
    );
  });
  const result = await Promise.race([trial.run(server), limit]).catch((error: Error) => {
    console.log(`FAIL ${error.message}\nlogs are kept in ${folder}`);
    return undefined;
  });
  await trial.stop();
  if (result !== undefined) rmSync(folder, { recursive: true, force: true });
  return result;
}

const nodes = positiveInteger("nodes");
const pods = positiveInteger("pods");
const limitMinutes = positiveInteger("limit-minutes");
const servers = flags.server.split(",").map(serverNameOf);
if (pods > nodes * PODS_PER_NODE_MAX)
  throw new Error(`${pods} pods need at least --nodes ${Math.ceil(pods / PODS_PER_NODE_MAX)}, got ${nodes}`);
checkBuild();
// Exiting kills the child processes, which the default action of this signal would not do.
process.once("SIGTERM", () => process.exit(1));

const results: ScaleResult[] = [];
let [failed, skipped] = [0, 0];
for (const server of servers) {
  const isEtcdMissing = server === "etcd" && findProgram("etcd") === undefined;
  const reason = isEtcdMissing ? "etcd is not on the PATH" : missingControlPlane();
  if (reason !== undefined) {
    console.log(`skipped: Kubernetes at scale, ${serverTitles[server]}: ${reason}`);
    skipped++;
    continue;
  }
  const result = await measure(server);
  if (result === undefined) {
    failed++;
    continue;
  }
  results.push(result);
}
console.log(
  ["", ...tablesOf(results), `${results.length} passed, ${failed} failed, ${skipped} skipped`].join("\n"),
);
process.exit(failed === 0 ? 0 : 1);
