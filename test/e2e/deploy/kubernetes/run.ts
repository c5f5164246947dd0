/**
 * Entry point of `npm test -- deploy-kubernetes`. README.md in this folder describes its actions and options.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { repositoryRoot } from "../../../support/harness/index.ts";
import { mocha } from "../../../support/runner/suites.ts";
import { buildImage, missingContainerSupport } from "../image.ts";
import { missingPrograms } from "../tools.ts";
import { kubeconfigPath, stateFolder } from "./cluster.ts";
import { packCheckout, packImage } from "./images.ts";
import { kindCluster } from "./kind-cluster.ts";
import { localCluster } from "./local-cluster.ts";

const EXIT_USAGE = 2;
const USAGE =
  "Usage: npm test -- deploy-kubernetes [up|load|down] [--engine memory|rocksdb] [--grep STEP] [--kind]";
/** A script that runs its arguments in the cluster's network. It exists once the cluster is up. */
const enterPath = join(stateFolder, "enter");

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    engine: { type: "string", default: "memory" },
    grep: { type: "string", default: "." },
    kind: { type: "boolean", default: false },
  },
});
const cluster = values.kind ? kindCluster : localCluster;

async function writeEnterScript(): Promise<void> {
  const { pid, nameserver } = await cluster.controlNetwork();
  const resolver = join(stateFolder, "resolv.conf");
  writeFileSync(resolver, `nameserver ${nameserver}\n`);
  const inner = `mount --bind "${resolver}" /etc/resolv.conf && exec "$@"`;
  const lines = [
    "#!/bin/sh",
    `export KUBECONFIG="${kubeconfigPath}" KUBECACHEDIR="${stateFolder}/cache"`,
    `exec nsenter --target=${pid} --net unshare --mount sh -c '${inner}' sh "$@"`,
  ];
  writeFileSync(enterPath, `${lines.join("\n")}\n`, { mode: 0o700 });
}

async function up(): Promise<void> {
  if (existsSync(stateFolder))
    throw new Error(`${stateFolder} belongs to another cluster\nRemove that cluster with the action down.`);
  mkdirSync(stateFolder, { mode: 0o711 });
  console.log(`Building the image and starting Kubernetes. The logs are in ${stateFolder}.`);
  const archivePath = await packImage(await buildImage());
  await cluster.up();
  await cluster.loadImages(archivePath);
  await writeEnterScript();
  console.log(`Kubernetes is up. Try: ${enterPath} kubectl get nodes`);
}

async function load(): Promise<void> {
  if (!existsSync(enterPath)) throw new Error("no cluster is up\nStart one with the action up.");
  await cluster.loadImages(await packCheckout());
}

async function down(): Promise<void> {
  await cluster.down();
  rmSync(stateFolder, { recursive: true, force: true });
}

async function runScenario(): Promise<void> {
  const command = mocha(
    "--bail",
    "--slow=0",
    `--grep=${values.grep}`,
    "--fail-zero",
    "test/e2e/deploy/kubernetes/scenario.test.ts",
  );
  const env = {
    ...process.env,
    METASTORE_TEST_ENGINE: values.engine,
    METASTORE_TEST_KIND: values.kind ? "1" : "",
  };
  const child = spawn(enterPath, command, { cwd: repositoryRoot, env, stdio: "inherit" });
  for (const signal of ["SIGINT", "SIGTERM"] as const) process.on(signal, () => child.kill(signal));
  const [code] = await once(child, "exit");
  process.exitCode = code ?? 1;
}

/** Runs the scenario on the cluster that is up, or else on one that exists only for this run. */
async function test(): Promise<void> {
  if (existsSync(stateFolder)) return load().then(runScenario);
  await up().then(runScenario).finally(down);
}

const action = new Map(Object.entries({ up, load, down, test })).get(positionals.join(" ") || "test");
const missing =
  missingContainerSupport() ||
  cluster.missingSupport() ||
  missingPrograms("helm", "kubectl", "nsenter", "prometheus", "weed", "argocd", "redis-server", "git");
if (action === undefined || !["memory", "rocksdb"].includes(values.engine)) {
  console.error(USAGE);
  process.exitCode = EXIT_USAGE;
} else if (missing) {
  console.error(`this suite ${missing}\ntest/e2e/deploy/kubernetes/README.md says what to install.`);
  process.exitCode = EXIT_USAGE;
} else await action();
