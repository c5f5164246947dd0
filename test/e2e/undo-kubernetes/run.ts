/** Entry point of `npm test -- undo-kubernetes`. README.md in this folder describes its actions and options. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, rmSync } from "node:fs";
import { parseArgs } from "node:util";
import { repositoryRoot } from "../../support/harness/index.ts";
import { mocha } from "../../support/runner/suites.ts";
import { stateFolder } from "../deploy/kubernetes/cluster.ts";
import { localCluster } from "../deploy/kubernetes/local-cluster.ts";
import { missingPrograms } from "../deploy/tools.ts";
import { enterPath, startCluster } from "./cluster.ts";

const EXIT_USAGE = 2;
const USAGE = "Usage: npm test -- undo-kubernetes [up|down] [--store etcd|metastore] [--grep TITLE]";

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { store: { type: "string", default: "etcd" }, grep: { type: "string", default: "." } },
});

async function up(): Promise<void> {
  if (existsSync(stateFolder))
    throw new Error(`${stateFolder} belongs to another cluster\nRemove that cluster with the action down.`);
  mkdirSync(stateFolder, { mode: 0o711 });
  await startCluster(values.store === "etcd");
  console.log(`Kubernetes is up. Try: ${enterPath} kubectl get nodes`);
}

async function down(): Promise<void> {
  await localCluster.down();
  rmSync(stateFolder, { recursive: true, force: true });
}

async function runIncidents(): Promise<void> {
  const file = "test/e2e/undo-kubernetes/incidents.test.ts";
  const command = mocha("--slow=0", `--grep=${values.grep}`, "--fail-zero", file);
  const child = spawn(enterPath, command, { cwd: repositoryRoot, stdio: "inherit" });
  for (const signal of ["SIGINT", "SIGTERM"] as const) process.on(signal, () => child.kill(signal));
  const [code] = await once(child, "exit");
  process.exitCode = code ?? 1;
}

/** Runs the tests on the cluster that is up, or else on one that exists only for this run. */
const test = (): Promise<void> =>
  existsSync(stateFolder) ? runIncidents() : up().then(runIncidents).finally(down);

const action = new Map(Object.entries({ up, down, test })).get(positionals.join(" ") || "test");
const missing =
  (process.getuid?.() !== 0 && "requires root on Linux") ||
  localCluster.missingSupport() ||
  missingPrograms(
    "etcd",
    "etcdctl",
    "busybox",
    "helm",
    "kubectl",
    "nsenter",
    "argocd",
    "redis-server",
    "git",
    "python3",
  );
if (action === undefined || !["etcd", "metastore"].includes(values.store)) {
  console.error(USAGE);
  process.exitCode = EXIT_USAGE;
} else if (missing) {
  console.error(`this suite ${missing}\ntest/e2e/undo-kubernetes/README.md says what to install.`);
  process.exitCode = EXIT_USAGE;
} else await action();
