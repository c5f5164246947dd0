/**
 * Tests MetaStore as the storage of Kubernetes. kube-apiserver stores its objects in a three-member cluster
 * with TLS and authentication, while the members are killed and restarted.
 *
 * Usage: `npm test -- kubernetes [--objects N]`. The first run builds kube-apiserver with Go, which takes
 * half an hour on two cores.
 *
 * A paginated list must return exactly the acknowledged objects, and three watches must each see every change once and in order.
 * kube-apiserver's compaction must take effect, and a restored backup must serve the same objects to a second kube-apiserver.
 */
import { spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { checkBuild, findProgram, repositoryRoot } from "../../../support/harness/index.ts";
import { skipSuite } from "../../../support/harness/summary.ts";
import { buildFolder } from "../../etcd-suites/programs.ts";
import { ApiServer } from "./api-server.ts";
import { Objects, ObjectWatch } from "./objects.ts";
import { Store } from "./store.ts";

const WATCHES = 3;
const SEEN_MS_MAX = 60_000;
/** Fraction of the objects that are not deleted, so that the backup has something to restore. */
const KEPT_FRACTION = 0.1;
const USER = "kubernetes";

function buildApiServer(): string {
  const module = join(repositoryRoot, "test/compatibility/clients/kubernetes");
  const program = join(buildFolder(module), "kube-apiserver");
  if (existsSync(program)) return program;
  const args = ["build", "-o", program, "k8s.io/kubernetes/cmd/kube-apiserver"];
  const { status } = spawnSync(findProgram("go") as string, args, { cwd: module, stdio: "inherit" });
  if (status !== 0) throw new Error("could not build kube-apiserver");
  return program;
}

/**
 * Waits until every watch has seen every acknowledged write. Throws if events are still missing at the
 * timeout.
 */
async function checkWatches(watches: readonly ObjectWatch[], objects: Objects): Promise<void> {
  const endMs = performance.now() + SEEN_MS_MAX;
  for (const watch of watches) {
    const missing = (): number =>
      [...objects.revisions].filter((revision) => !watch.seen.has(revision)).length +
      [...objects.deleted].filter((name) => !watch.deleted.has(name)).length;
    while (missing() > 0 && performance.now() < endMs) await Promise.race([sleep(250), watch.ended]);
    if (missing() > 0) throw new Error(`a watch has missed ${missing()} events`);
    watch.stop();
  }
}

function assertEqual(what: string, found: readonly object[], expected: Iterable<object>): void {
  const text = (objects: Iterable<object>): string[] =>
    [...objects].map((each) => JSON.stringify(each)).sort();
  const [left, right] = [text(found), text(expected)];
  const differing = left.findIndex((each, i) => each !== right[i]);
  if (left.length === right.length && differing === -1) return;
  throw new Error(
    `${what}: found ${left.length} objects, expected ${right.length}; first difference: found ${left[differing]}, expected ${right[differing]}`,
  );
}

async function run(program: string, count: number): Promise<void> {
  const root = mkdtempSync(join(tmpdir(), "metastore-kubernetes-"));
  const certificates = join(root, "certificates");
  const stores: Store[] = [];
  const servers: ApiServer[] = [];
  const startMs = performance.now();
  const reportSuccess = (text: string): void =>
    console.log(`ok   ${text} (${((performance.now() - startMs) / 1_000).toFixed(0)} s)`);
  let hasPassed = false;
  try {
    const store = await Store.prepare(join(root, "store"), 3, certificates);
    stores.push(store);
    await store.makeCertificates("root", USER);
    await store.start();
    await store.enableAuth(USER);
    const server = await ApiServer.start([program], join(root, "server"), store.apiServerFlags(USER));
    servers.push(server);
    reportSuccess(
      "kube-apiserver is ready and authenticates to three TLS members with its client certificate",
    );

    const objects = new Objects(server);
    const { resourceVersion } = (
      JSON.parse((await server.call("GET", "/api/v1/configmaps")).text) as {
        readonly metadata: { readonly resourceVersion: string };
      }
    ).metadata;
    const watches = Array.from({ length: WATCHES }, () => new ObjectWatch(server, Number(resourceVersion)));
    let isRestarting = true;
    const restarts = store.restartMembers().finally(() => {
      isRestarting = false;
    });
    restarts.catch(() => undefined);
    await objects.create(count);
    assertEqual("pages", await objects.list(), objects.stored.values());
    reportSuccess(`created ${count} objects and listed them with pagination`);
    let rounds = 0;
    do await objects.update(++rounds);
    while (isRestarting);
    await restarts;
    await objects.delete(Math.floor(count * (1 - KEPT_FRACTION)));
    assertEqual("after the deletes", await objects.list(), objects.stored.values());
    reportSuccess(
      `updated each object ${rounds} times while the leader was killed and every member restarted, then deleted ${objects.deleted.size}`,
    );
    await checkWatches(watches, objects);
    const reopened = watches.reduce((sum, watch) => sum + watch.reopened, 0);
    reportSuccess(
      `${WATCHES} watches saw all ${objects.revisions.size + objects.deleted.size} changes exactly once and in order, with ${reopened} reconnections`,
    );
    for (const [reason, times] of objects.retries) console.log(`     retried ${times} times: ${reason}`);
    await store.waitUntilCompacted(2);
    reportSuccess("kube-apiserver compacted the store");

    const backup = join(root, "backup.db");
    await store.command("snapshot", "save", backup);
    const second = await Store.prepare(join(root, "restored"), 3, certificates);
    stores.push(second);
    await second.restore(backup);
    await second.start();
    const restored = await ApiServer.start(
      [program],
      join(root, "second-server"),
      second.apiServerFlags(USER),
    );
    servers.push(restored);
    assertEqual("restored", await new Objects(restored).list(), objects.stored.values());
    reportSuccess(`a backup restored into a new cluster serves the same ${objects.stored.size} objects`);
    hasPassed = true;
  } finally {
    for (const server of servers) await server.stop();
    for (const store of stores) await store.close();
    if (hasPassed) rmSync(root, { recursive: true, force: true });
    else console.log(`logs are kept in ${root}`);
  }
}

const { values } = parseArgs({ options: { objects: { type: "string", default: "10000" } } });
checkBuild();
if (findProgram("go") === undefined) {
  skipSuite("kubernetes", "go is not on the PATH");
} else {
  try {
    await run(buildApiServer(), Number(values.objects));
    console.log("1 passed, 0 failed, 0 skipped");
  } catch (error) {
    console.log(
      `FAIL ${error instanceof Error ? error.message : String(error)}\n0 passed, 1 failed, 0 skipped`,
    );
    process.exitCode = 1;
  }
}
process.exit();
